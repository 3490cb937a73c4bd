import { expect, test } from "bun:test";
import { logIndex, type NodeId, nodeId } from "../../protocol/ids.ts";
import { LeaderlessCluster, LWW, SHARD } from "../../test/support/leaderless/leaderless-cluster.ts";
import { put, remove } from "../../test/support/leaderless/requests.ts";
import { testSeed } from "../../test/support/seed.ts";
import { seededRandom } from "../lib/prng.ts";
import { QuorumSets } from "./core/replica-sets.ts";
import { deletionsKey } from "./keys.ts";

const [n1, n2, n3] = [nodeId("n1"), nodeId("n2"), nodeId("n3")];
const SEED = testSeed("stale replicas");

function newCluster(): LeaderlessCluster {
  return new LeaderlessCluster(seededRandom(SEED), 3, LWW, {
    intervalMs: 1_000,
    graceMs: 2_000,
    timeoutMs: 500,
  });
}

function setsWith(learners: readonly NodeId[], version: number): QuorumSets {
  return new QuorumSets({ voters: [n1, n2], outgoing: [], learners }, logIndex(version));
}

test.each(["a voter", "a voter with hints", "a restarted voter", "a learner"])(
  "%s that has missed its removal does not bring deleted keys back",
  async (role) => {
    const cluster = newCluster();
    if (role === "a voter with hints") cluster.cut(n3, n2);
    await cluster.answer(n3, put("deleted"));
    if (role === "a learner") cluster.sets = setsWith([n3], 2);
    await cluster.pass(1_500);
    cluster.isolate(n3);
    cluster.outdated.set(n3, cluster.sets);
    cluster.sets = setsWith([], 3);
    await cluster.answer(n1, remove());
    await cluster.pass(6_000);
    expect(cluster.recordsOf(n1)).toEqual({});

    cluster.sets = setsWith([n3], 4);
    cluster.memberSince.set(n3, logIndex(4));
    cluster.outdated.clear();
    if (role === "a restarted voter") {
      cluster.stop(n3);
      cluster.start(n3);
    }
    cluster.heal();
    const { repair } = cluster.members.get(n1)!.host;
    expect(repair.isSynced(SHARD, n3)).toBe(false);
    await cluster.pass(3_000);
    expect(repair.isSynced(SHARD, n3)).toBe(true);
    for (const node of cluster.nodes) expect(cluster.recordsOf(node)).toEqual({});
  },
);

test("a learner that has been a member all along keeps its records, also after a restart", async () => {
  const cluster = newCluster();
  await cluster.answer(n3, put("kept"));
  cluster.stop(n3);
  cluster.sets = setsWith([n3], 2);
  cluster.start(n3);
  await cluster.pass(3_000);
  expect(cluster.recordsOf(n3)).toEqual(cluster.recordsOf(n1));
  expect(cluster.members.get(n3)!.engine.getSync(deletionsKey(SHARD))).toBeUndefined();
});
