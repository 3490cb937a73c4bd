/** A damaged node may be unable to send a snapshot, so a lagging member must catch up from its log. */
import { expect, test } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import { testSeed } from "../../support/seed.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { DamagedCluster } from "./damaged-cluster.ts";

const SEED = testSeed("log retention");
const SHORT_LOG = { logBytesMax: 4096, log: { segmentBytes: 4096, cacheBytes: 1024 } };

/** Stops a follower, damages the other one and perhaps the leader, and writes beyond the limit of the log. */
async function outgrowLog(isLeaderDamaged: boolean) {
  const cluster = await DamagedCluster.start(SEED, {
    sizes: SHORT_LOG,
    historyMs: 0,
    autoRebuild: isLeaderDamaged ? "on" : "off",
  });
  const { leader } = cluster;
  const [follower, absent] = cluster.followers as [SimulatedMachine, SimulatedMachine];
  const { lastIndex } = absent.describeGroup(cluster.replicaOn(absent)!.group, 0)!;
  absent.end("killed");
  for (const machine of isLeaderDamaged ? [leader, follower] : [follower]) cluster.damage(machine);
  const send = await cluster.connect(leader);
  for (let count = 0; count < 20; count++) await cluster.run(send(`SET new ${"x".repeat(1000)}`));
  await cluster.flush();
  return { cluster, follower, absent, lastIndex };
}

test("two damaged nodes keep the entries that the only intact node lacks", async () => {
  const { cluster, absent } = await outgrowLog(true);
  absent.boot();
  await cluster.untilRepaired(cluster.machines);
  await cluster.expectAllKeys(absent);
  // With so short a log, the leader appends empty entries, so the replicas are compared between two of them.
  const digests = () => cluster.machines.map((machine) => JSON.stringify(machine.digest(shardId(0))));
  await cluster.until("the replicas are equal", () => new Set(digests()).size === 1);
});

test("a damaged node limits its log while an intact node leads", async () => {
  const { cluster, follower, lastIndex } = await outgrowLog(false);
  const { firstIndex } = follower.describeGroup(cluster.replicaOn(follower)!.group, 0)!;
  expect(firstIndex).toBeGreaterThan(lastIndex + 1);
});

test("a leader without data lets a distant intact node catch up, before it tries a damaged one", async () => {
  const cluster = await DamagedCluster.start(SEED);
  const { leader } = cluster;
  const [follower, distant] = cluster.followers as [SimulatedMachine, SimulatedMachine];
  distant.end("killed");
  await cluster.run((await cluster.connect(leader))("SET missed 1"));
  for (const machine of [leader, follower]) cluster.loseEngine(machine);
  cluster.moveAway(distant, { megabitsPerSecond: 100, roundTripMs: 200, bufferMs: 100 });
  distant.boot();
  await cluster.untilRepaired([leader, follower]);
  expect(await cluster.run((await cluster.connect(leader))("GET missed"))).toEqual(["1"]);
});
