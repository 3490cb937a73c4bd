import { expect, test } from "bun:test";
import { nodeId } from "../../protocol/ids.ts";
import { KEYSPACE, LeaderlessCluster, SHARD } from "../../test/support/leaderless/leaderless-cluster.ts";
import { GET, put, remove } from "../../test/support/leaderless/requests.ts";
import { testSeed } from "../../test/support/seed.ts";
import { utf8 } from "../lib/bytes.ts";
import { seededRandom } from "../lib/prng.ts";

const [n1, n2, n3] = [nodeId("n1"), nodeId("n2"), nodeId("n3")];
const ONE = { level: "one", context: undefined } as const;
const RANGE = { start: utf8(""), end: undefined, limit: 10, keysOnly: false } as const;
const SCAN = { ...RANGE, kind: "scan", consistency: "quorum", shard: SHARD, keyspace: KEYSPACE } as const;

test.each([
  ["a value", put("new", ONE), utf8("new")],
  ["a deletion", remove(ONE), undefined],
])("after a scan at quorum has seen %s, later reads see it too", async (_, write, value) => {
  const cluster = new LeaderlessCluster(seededRandom(testSeed("leaderless scans")));
  await cluster.answer(n1, put("old"));
  await cluster.pass(200);
  cluster.lossPercent = 100;
  await cluster.answer(n1, write);
  await cluster.pass(1);
  cluster.lossPercent = 0;
  expect(await cluster.answer(n1, SCAN)).toMatchObject({ entries: value === undefined ? [] : [{ value }] });
  cluster.isolate(n1);
  for (const node of [n2, n3])
    expect(await cluster.answer(node, GET)).toEqual({ kind: "value", value, ageMs: 0 });
});

test("a read at quorum responds only when a majority has its result", async () => {
  const cluster = new LeaderlessCluster(seededRandom(testSeed("leaderless reads")));
  await cluster.pass(200);
  cluster.lossPercent = 100;
  await cluster.answer(n1, put("new", ONE));
  await cluster.pass(1);
  cluster.lossPercent = 0;
  expect(await cluster.answer(n1, GET)).toMatchObject({ value: utf8("new") });
  cluster.isolate(n1);
  expect(await cluster.answer(n2, GET)).toMatchObject({ value: utf8("new") });
});
