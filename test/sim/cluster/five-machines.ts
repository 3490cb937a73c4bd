/** A small simulated cluster that a test grows and shrinks step by step. */
import { nodeId, shardId } from "../../../protocol/ids.ts";
import { Client } from "../../../src/client/cluster-client.ts";
import { groupsOf } from "../../../src/cluster/system/cluster-metadata.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { memberAt } from "../../../src/settings/config.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { SimulatedMachine } from "../world/machine.ts";
import { MemoryNetwork } from "../world/network.ts";
import { SimulatedProcess } from "../world/process.ts";

export const SHARDS = 4;
export const LOST_AFTER_MS = 40_000;

/** Five machines, of which `founders` create a cluster with three replicas. */
export async function fiveMachines(seed: number, founders: number, groups: number | "auto") {
  const clock = new VirtualClock();
  const random = seededRandom(seed);
  const network = new MemoryNetwork(clock, random);
  const all = ["n1", "n2", "n3", "n4", "n5"].map((name) => memberAt(nodeId(name), name, 7001));
  const common = {
    network,
    random,
    shards: SHARDS,
    groups,
    replicas: 3,
    lostAfterMs: LOST_AFTER_MS,
    stopsWhenRemoved: true,
    sizes: {},
    trace: () => {},
  };
  const machines = all.map(
    (member, at) =>
      new SimulatedMachine({ ...common, member, members: all.slice(0, founders), joins: at >= founders }),
  );
  for (const machine of machines.slice(0, founders)) machine.boot();
  const until = (condition: () => unknown) => clock.until(() => Boolean(condition()), 60_000);
  const pass = (durationMs: number): Promise<void> => {
    const endMs = clock.nowMs() + durationMs;
    return until(() => clock.nowMs() >= endMs);
  };
  const settle = async <T>(work: Promise<T>): Promise<T> => {
    let isSettled = false;
    void Promise.allSettled([work]).then(() => {
      isSettled = true;
    });
    await until(() => isSettled);
    return work;
  };
  await pass(2000);
  const process = new SimulatedProcess(clock, (error) => void machines[0]!.failures.push(String(error)));
  const env = { clock: process, transport: network.attach("client", process), random };
  const client = await settle(Client.open({ addresses: all.map(({ address }) => address) }, env));
  /** A removed node hears of no more changes, so the newest metadata counts. */
  const groupsNow = () => {
    const known = machines.flatMap(({ components }) => components?.membership.metadata ?? []);
    return groupsOf(known.sort((a, b) => b.version - a.version)[0]?.shards ?? []);
  };
  /** Waits until each group has this many voters, and no other running node stores it. */
  const untilReplicas = (count: number) =>
    until(() =>
      groupsNow().every(({ current: { voters, outgoing, learners }, shards }) => {
        const holders = machines.filter(({ components }) =>
          components?.host.replicaOf(shardId(shards.first)),
        );
        const isExact = holders.every(({ name }) => voters.includes(nodeId(name)));
        return voters.length === count && outgoing.length + learners.length === 0 && isExact;
      }),
    );
  const leaderless = async () => {
    await settle(client.createKeyspace("leaderless", { mode: "quorum" }));
    return settle(client.keyspace("leaderless"));
  };
  const sleep = (ms: number) => new Promise<void>((resolve) => void process.timer(ms, resolve));
  return { machines, client, until, pass, settle, sleep, groupsNow, untilReplicas, leaderless };
}
