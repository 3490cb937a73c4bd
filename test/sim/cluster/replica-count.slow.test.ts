/** An operator changes the number of replicas of a running cluster. */
import { expect, spyOn, test } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import type { Client } from "../../../src/client/cluster-client.ts";
import { Repair } from "../../../src/leaderless/repair.ts";
import { keyOfEachShard } from "../../support/keys.ts";
import { testSeed } from "../../support/seed.ts";
import { fiveMachines, SHARDS } from "./five-machines.ts";

const SEED = testSeed("replica-count");
const KEYS = keyOfEachShard(SHARDS, "key");

const start = fiveMachines.bind(null, SEED);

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
);

test("a number above that of the nodes keeps one group while they join, and a lower one then splits it", async () => {
  const { machines, client, pass, settle, groupsNow, untilReplicas } = await start(3, "auto");
  expect(await settle(client.setReplicas(5))).toEqual([]);
  for (const machine of machines.slice(3)) machine.install();
  await pass(6000);
  await untilReplicas(5);
  expect(groupsNow()).toHaveLength(1);
  expect(await settle(client.setReplicas(3))).toEqual([expect.stringContaining("split into 4 Raft groups")]);
  await untilReplicas(3);
  expect(groupsNow()).toHaveLength(4);
});

test("a voter leaves only after the remaining ones have merged its leaderless records", async () => {
  const { machines, client, pass, settle, until, untilReplicas, leaderless } = await start(5, 1);
  await settle((await leaderless()).put("k", "v"));
  await settle(client.setReplicas(5));
  await untilReplicas(5);
  let isDelayed = true;
  const { repair } = Repair.prototype;
  using _repairs = spyOn(Repair.prototype, "repair").mockImplementation(async function (this: Repair, shard) {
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
});

test("the number falls while two of five nodes are down, and the running ones keep the replicas", async () => {
  const { machines, client, pass, settle, groupsNow, untilReplicas } = await start(5, 2);
  await settle(client.setReplicas(5));
  await untilReplicas(5);
  for (const machine of machines.slice(0, 2)) machine.end("killed");
  await pass(6000);
  await settle(client.setReplicas(3));
  await untilReplicas(3);
  expect(groupsNow().map(({ current }) => current.voters.join())).toEqual(["n3,n4,n5", "n3,n4,n5"]);
});
