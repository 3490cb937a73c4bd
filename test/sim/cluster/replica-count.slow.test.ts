/** An operator changes the number of replicas of a running cluster. */
import { expect, spyOn, test } from "bun:test";
import { featureLevel } from "../../../protocol/features.ts";
import { nodeId, shardId } from "../../../protocol/ids.ts";
import { Client } from "../../../src/client/cluster-client.ts";
import { groupsOf } from "../../../src/cluster/system/cluster-metadata.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { Repair } from "../../../src/quorum/repair.ts";
import { memberAt } from "../../../src/settings/config.ts";
import { keyOfEachShard } from "../../support/keys.ts";
import { testSeed } from "../../support/seed.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { SimulatedMachine } from "../world/machine.ts";
import { MemoryNetwork } from "../world/network.ts";
import { SimulatedProcess } from "../world/process.ts";

const SEED = testSeed("replica-count");
const SHARDS = 4;
const KEYS = keyOfEachShard(SHARDS, "key");
const TEST_MS = 60_000;

/** Five machines, of which `founders` create a cluster with three replicas. The first `old` ones run a version of feature level 3. */
async function start(founders: number, groups: number | "auto", old = 0) {
  const clock = new VirtualClock();
  const random = seededRandom(SEED);
  const network = new MemoryNetwork(clock, random);
  const all = ["n1", "n2", "n3", "n4", "n5"].map((name) => memberAt(nodeId(name), name, 7001));
  const common = { network, random, shards: SHARDS, groups, replicas: 3, sizes: {}, trace: () => {} };
  const machines = all.map(
    (member, at) =>
      new SimulatedMachine({ ...common, member, members: all.slice(0, founders), joins: at >= founders }),
  );
  for (const machine of machines.slice(0, old))
    machine.program = { version: featureLevel(3).since, featureLevel: 3 };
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
  const groupsNow = () =>
    groupsOf(machines.findLast(({ components }) => components)!.components!.membership.metadata.shards);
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

test.each([1, 2])(
  "3 to 5 to 3 replicas of %d groups: no write is lost, also while two of five nodes are down",
  async (groups) => {
    const { machines, client, pass, settle, sleep, untilReplicas, leaderless } = await start(5, groups);
    let isDone = false;
    const count = async (store: Client): Promise<number> => {
      let round = 0;
      for (let isLast = false; !isLast; round++) {
        isLast = isDone;
        for (const key of KEYS) {
          expect(await store.getText(key)).toBe(round === 0 ? undefined : String(round - 1));
          await store.put(key, String(round));
          await sleep(5);
        }
      }
      return round;
    };
    const load = Promise.all([client, await leaderless()].map(count));
    await pass(300);
    const original = machines.filter(({ components }) => components!.host.replicaOf(shardId(0))).slice(0, 2);

    await settle(client.setReplicas(5));
    await untilReplicas(5);
    for (const machine of original) machine.end("powerLost");
    await pass(3000);
    await settle(client.put("with two nodes down", "v"));
    for (const machine of original) machine.boot();
    await pass(3000);
    expect((await settle(client.status())).redundancy).toMatchObject({ replicas: 5, toleratedFailures: 2 });

    await settle(client.setReplicas(3));
    await untilReplicas(3);
    await pass(300);
    isDone = true;
    expect(Math.min(...(await settle(load)))).toBeGreaterThan(20);
    expect(machines.flatMap(({ failures }) => failures)).toEqual([]);
  },
  TEST_MS,
);

test(
  "a number above that of the nodes keeps one group while they join, and a lower one then splits it",
  async () => {
    const { machines, client, pass, settle, groupsNow, untilReplicas } = await start(3, "auto");
    expect(await settle(client.setReplicas(5))).toEqual([]);
    for (const machine of machines.slice(3)) machine.install();
    await pass(6000);
    await untilReplicas(5);
    expect(groupsNow()).toHaveLength(1);
    expect(await settle(client.setReplicas(3))).toEqual([
      expect.stringContaining("split into 4 Raft groups"),
    ]);
    await untilReplicas(3);
    expect(groupsNow()).toHaveLength(4);
  },
  TEST_MS,
);

test(
  "a voter leaves only after the remaining ones have merged its leaderless records",
  async () => {
    const { machines, client, pass, settle, until, untilReplicas, leaderless } = await start(5, 1);
    await settle((await leaderless()).put("k", "v"));
    await settle(client.setReplicas(5));
    await untilReplicas(5);
    let isDelayed = true;
    const { repair } = Repair.prototype;
    using _repairs = spyOn(Repair.prototype, "repair").mockImplementation(async function (
      this: Repair,
      shard,
    ) {
      return !isDelayed && repair.call(this, shard);
    });
    const outgoing = () =>
      machines.map((machine) => machine.describe(shardId(0), 0)).find((log) => log?.role === "leader")
        ?.outgoing;
    await settle(client.setReplicas(3));
    await until(() => outgoing()?.length);
    await pass(2000);
    expect(outgoing()).toHaveLength(5);
    isDelayed = false;
    await untilReplicas(3);
  },
  TEST_MS,
);

test(
  "the number falls while two of five nodes are down, and the running ones keep the replicas",
  async () => {
    const { machines, client, pass, settle, groupsNow, untilReplicas } = await start(5, 2);
    await settle(client.setReplicas(5));
    await untilReplicas(5);
    for (const machine of machines.slice(0, 2)) machine.end("killed");
    await pass(6000);
    await settle(client.setReplicas(3));
    await untilReplicas(3);
    expect(groupsNow().map(({ current }) => current.voters.join())).toEqual(["n3,n4,n5", "n3,n4,n5"]);
  },
  TEST_MS,
);

test(
  "a cluster with a node of an earlier version refuses the change",
  async () => {
    const { machines, client, settle } = await start(3, 1, 1);
    await expect(settle(client.setReplicas(5).catch(String))).resolves.toContain("needs feature level 4");
    expect(machines.flatMap(({ failures }) => failures)).toEqual([]);
  },
  TEST_MS,
);
