/**
 * A request to split has a deadline by the time of the system group's leader. The leader of another group
 * carries it out.
 */
import { expect, test } from "bun:test";
import { type GroupId, groupId, nodeId, SYSTEM_GROUP, shardId } from "../../../protocol/ids.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { DEFAULT_TIMING_OPTIONS } from "../../../src/settings/timings.ts";
import { testSeed } from "../../support/seed.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { bootFounders } from "../world/boot-founders.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { MemoryNetwork } from "../world/network.ts";

const SEED = testSeed("split-deadline");
const [PARENT, CHILD] = [groupId(1), groupId(2)];
const SPLIT = { kind: "splitGroup", at: shardId(1), isForced: false, forwarded: false } as const;
const HOUR_MS = 3_600_000;

async function start(names: readonly string[]) {
  const clock = new VirtualClock();
  const random = seededRandom(SEED);
  const network = new MemoryNetwork(clock, random);
  const machines = bootFounders(names, { network, random, shards: 2, groups: 1 });
  const pass = (durationMs: number): Promise<void> => {
    const endMs = clock.nowMs() + durationMs;
    return clock.until(() => clock.nowMs() >= endMs);
  };
  const lead = async (machine: SimulatedMachine, group: GroupId): Promise<void> => {
    const shard = group === SYSTEM_GROUP ? undefined : shardId(0);
    const to = nodeId(machine.name);
    void machine.execute({ kind: "transferLeader", to, shard, forwarded: false }, "forward");
    await clock.until(() => machine.components!.host.group(group)!.isLeader);
    await pass(100);
  };
  await pass(3000);
  return { clock, network, machines, pass, lead };
}

test("a group splits although its leader's time is far ahead of the system leader's", async () => {
  const { clock, machines, pass, lead } = await start(["n1", "n2"]);
  const [behind, ahead] = machines as [SimulatedMachine, SimulatedMachine];
  // One node keeps the time from before its clock jumped. The other one restarts, and takes the earlier of
  // the two clocks.
  ahead.setWallClock(-HOUR_MS);
  behind.end("killed");
  behind.boot();
  await pass(3000);
  await lead(behind, SYSTEM_GROUP);
  await lead(ahead, PARENT);
  const [behindMs, aheadMs] = machines.map((machine) => machine.topology()!.timeMs!);
  expect(aheadMs! - behindMs!).toBeGreaterThan(HOUR_MS / 2);

  const answer = behind.execute(SPLIT, "redirect");
  await clock.until(() => behind.oldestCall === undefined);
  expect(await answer).toEqual({ kind: "boolean", value: true });
});

test("an expired request that cannot be withdrawn causes no split, even if one of three clocks is wrong", async () => {
  const { clock, network, machines, pass, lead } = await start(["n1", "n2", "n3"]);
  const [leader, follower] = machines as [SimulatedMachine, SimulatedMachine];
  leader.setWallClock(-HOUR_MS);
  await lead(leader, SYSTEM_GROUP);
  await lead(leader, PARENT);
  const isRequested = () => leader.components!.membership.metadata.shards[0]!.split !== undefined;
  // A split waits until every member has the whole log.
  network.filters.add((group, _from, to) => group === PARENT && to === follower.name);
  leader.components!.host.group(PARENT)!.proposeRaw(undefined);
  void leader.execute(SPLIT, "redirect");
  await clock.until(isRequested);
  network.filters.add((group) => group === SYSTEM_GROUP);
  await pass(DEFAULT_TIMING_OPTIONS.requestTimeoutMs + 2000);

  network.filters.clear();
  network.filters.add((group) => group === SYSTEM_GROUP);
  await pass(3000);
  expect(isRequested()).toBe(true);
  expect(leader.components!.host.group(CHILD)).toBeUndefined();
});
