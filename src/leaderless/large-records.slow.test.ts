/** Keys and siblings at the size limits. */
import { expect, spyOn, test } from "bun:test";
import { type NodeId, nodeId } from "../../protocol/ids.ts";
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../../protocol/limits.ts";
import { KEYSPACE, LeaderlessCluster, LWW, SHARD } from "../../test/support/leaderless/leaderless-cluster.ts";
import { GET, put, remove } from "../../test/support/leaderless/requests.ts";
import { testSeed } from "../../test/support/seed.ts";
import { fromUtf8, utf8 } from "../lib/bytes.ts";
import { seededRandom } from "../lib/prng.ts";

const n1 = nodeId("n1");
const SEED = testSeed("large records");
const n2 = nodeId("n2");
const MIB = 1024 * 1024;
const ONE = { level: "one", context: undefined } as const;

function newCluster(): LeaderlessCluster {
  return new LeaderlessCluster(seededRandom(SEED), 3, { ...LWW, conflicts: "siblings" });
}

test("a scan continues after a page that ends with a key of the greatest length", async () => {
  const cluster = newCluster();
  for (const letter of "ab")
    await cluster.answer(n1, { ...remove(), key: utf8(letter.repeat(KEY_BYTES_MAX)) });
  await cluster.answer(n1, put("v"));
  const range = { start: utf8(""), end: undefined, limit: 1, keysOnly: true } as const;
  const scan = { ...range, kind: "scan", consistency: "all", shard: SHARD, keyspace: KEYSPACE } as const;
  expect(await cluster.answer(n1, scan)).toMatchObject({ entries: [{ key: utf8("k") }] });
});

test("a put is refused if the siblings would not fit into a response", async () => {
  const cluster = newCluster();
  cluster.isolate(n1);
  await cluster.answer(n1, put("a".repeat(VALUE_BYTES_MAX), ONE));
  expect(await cluster.answer(n1, put("b".repeat(VALUE_BYTES_MAX), ONE))).toMatchObject({
    error: "TOO_LARGE",
  });
});

test("siblings that exceed a frame after a partition are replicated, and can be replaced one by one", async () => {
  const cluster = newCluster();
  for (const node of cluster.nodes) {
    cluster.isolate(node);
    await cluster.answer(node, put(node.repeat(VALUE_BYTES_MAX / 2), ONE));
    await cluster.pass(10);
  }
  cluster.latencyMsMax = 1;
  cluster.heal();
  for (const expected of [["n3"], ["n1", "ok"], ["n2", "ok"], ["ok"]]) {
    const response = await cluster.answer(n1, { ...GET, consistency: "all" });
    if (response.kind !== "siblings") throw new Error(`found ${response.kind}`);
    expect(response.values.map((value) => fromUtf8(value.subarray(0, 2)))).toEqual(expected);
    expect(await cluster.answer(n1, put("ok", { level: "all", context: response.context }))).toMatchObject({
      value: true,
    });
  }
});

test("oversized siblings that two nodes wrote in turns can all be read and deleted with their contexts", async () => {
  const cluster = newCluster();
  cluster.stop(nodeId("n3"));
  cluster.isolate(n1);
  for (const [at, letter] of [..."abcd"].entries()) {
    await cluster.answer(cluster.nodes[at % 2]!, put(letter.repeat(6_000_000), ONE));
    await cluster.pass(10);
  }
  cluster.latencyMsMax = 1;
  cluster.heal();
  for (const expected of ["ad", "bd", "c", ""]) {
    const response = await cluster.answer(n1, GET);
    if (response.kind !== "siblings") throw new Error(`found ${response.kind}`);
    expect(response.values.map((value) => fromUtf8(value.subarray(0, 1))).join("")).toBe(expected);
    await cluster.answer(n1, remove({ level: undefined, context: response.context }));
  }
});

test("many reads of a large value that their coordinator lacks transfer it only a few times", async () => {
  const cluster = new LeaderlessCluster(seededRandom(SEED));
  const valueBytes = 8 * 1024 * 1024;
  await cluster.pass(200);
  cluster.paused.add(n1);
  await cluster.answer(n2, put("v".repeat(valueBytes)));
  cluster.paused.clear();
  cluster.sentBytes = 0;
  cluster.bytesPerMs = MIB;
  const responses: unknown[] = [];
  for (let i = 0; i < 60; i++)
    void cluster.execute(n1, { ...GET, kind: "exists" }).then((response) => responses.push(response));
  await cluster.clock.until(() => responses.length === 60);
  expect(responses).toMatchObject(Array(60).fill({ kind: "boolean", value: true }));
  expect(cluster.sentBytes / valueBytes).toBeLessThan(30);
});

/** A cluster in which `lacking` has missed large values, and gets no hints for them. */
async function clusterWithout(lacking: NodeId, count: number, valueBytes = MIB) {
  const cluster = new LeaderlessCluster(seededRandom(SEED));
  const writer = cluster.nodes.find((node) => node !== lacking)!;
  const keys = Array.from({ length: count }, (_, at) => utf8(`large ${at}`));
  spyOn(cluster.members.get(writer)!.host.hints, "add").mockImplementation(() => {});
  await cluster.pass(200);
  cluster.isolate(lacking);
  for (const key of keys) await cluster.answer(writer, { ...put("v".repeat(valueBytes)), key });
  cluster.heal();
  cluster.bytesPerMs = MIB / 2;
  return { cluster, keys };
}

test("reads of many large values that their coordinator lacks succeed, and do not delay a small read", async () => {
  const { cluster, keys } = await clusterWithout(n1, 200);
  cluster.stop(n2);
  cluster.sentBytes = 0;
  const responses: unknown[] = [];
  for (const key of keys)
    void cluster.execute(n1, { ...GET, kind: "exists", key }).then((response) => responses.push(response));
  expect(await cluster.answer(n1, GET)).toMatchObject({ kind: "value", value: undefined });
  expect(responses.length).toBeLessThan(20);
  await cluster.clock.until(() => responses.length === keys.length);
  expect(responses).toMatchObject(keys.map(() => ({ kind: "boolean", value: true })));
  // Read repair sends no value back. A few are sent twice, because a resend crosses its answer.
  expect(cluster.sentBytes / MIB).toBeLessThan(1.25 * keys.length);
});

test.each([
  ["its leader", n1],
  ["another replica", n2],
])("one repair brings many large values to %s", async (_, lacking) => {
  const { cluster, keys } = await clusterWithout(lacking, 40, 2 * MIB);
  const { host } = cluster.members.get(n1)!;
  const sinceMs = host.requestRepair(SHARD, undefined);
  await cluster.pass(5);
  let outcome = 0;
  while (outcome === 0) {
    await cluster.pass(100);
    outcome = host.requestRepair(SHARD, sinceMs);
  }
  expect(outcome).toBe(1);
  expect(
    await cluster.answer(lacking, { ...GET, kind: "exists", key: keys.at(-1)!, consistency: "one" }),
  ).toMatchObject({ value: true });
});

test("the time that a read waits for room counts toward its timeout", async () => {
  const cluster = new LeaderlessCluster(seededRandom(SEED));
  await cluster.answer(n1, put("v".repeat(VALUE_BYTES_MAX)));
  await cluster.pass(200);
  cluster.lossPercent = 100;
  for (let i = 0; i < 4; i++) void cluster.execute(n1, GET);
  await cluster.pass(200);
  const startedMs = cluster.clock.nowMs();
  expect(await cluster.answer(n1, GET)).toMatchObject({ error: "UNAVAILABLE" });
  expect(cluster.clock.nowMs() - startedMs).toBeWithin(1000, 1200);
});
