/** Starts a small cluster, for tests that inject their own faults. */
import { nodeId } from "../../../protocol/ids.ts";
import { memberAt } from "../../../src/settings/config.ts";
import { type MachineOptions, SimulatedMachine } from "./machine.ts";

export type Choices = Pick<
  MachineOptions,
  "network" | "random" | "shards" | "groups" | "replicas" | "leaseDriftPercent" | "timings" | "coldDisk"
> &
  Partial<
    Pick<
      MachineOptions,
      | "sizes"
      | "redisReads"
      | "pipelineOrder"
      | "redisOutage"
      | "costFactor"
      | "autoRebuild"
      | "repairsLeaderless"
      | "compileScripts"
    >
  >;

/** Boots machines with these names. All of them are founders. */
export function bootFounders(names: readonly string[], choices: Choices): readonly SimulatedMachine[] {
  const members = names.map((name) => memberAt(nodeId(name), name, 7001));
  const machines = members.map(
    (member) =>
      new SimulatedMachine({ sizes: {}, ...choices, member, members, joins: false, trace: () => {} }),
  );
  for (const machine of machines) machine.boot();
  return machines;
}
