/** The accuracy of the sketches, and their behavior at sizes that the cases do not reach. */
import { afterAll, expect, test } from "bun:test";
import { testSeed } from "../../../../test/support/seed.ts";
import { startMemoryNodes } from "../../../../test/support/server/memory-node.ts";
import { type CommandArgument, connect } from "../../../client/client.ts";
import { seededRandom } from "../../../lib/prng.ts";

const { node, port } = (await startMemoryNodes(1))[0]!;
const client = await connect(`127.0.0.1:${port}`);
afterAll(async () => {
  client.close();
  await node.stop();
});

const random = seededRandom(testSeed("sketches"));
const call = <Reply = number[]>(...words: CommandArgument[]) => client.command<Reply>(words);
const itemsOf = (count: number, prefix = "item") =>
  Array.from({ length: count }, (_, at) => `${prefix}${at}`);

test("a cuckoo filter keeps its items through growth, deletions and compaction", async () => {
  const items = itemsOf(3000);
  await call("CF.RESERVE", "cf", 256, "BUCKETSIZE", 3, "EXPANSION", 2);
  await call("CF.INSERT", "cf", "ITEMS", ...items);
  const subfilters = async () => (await call<Record<string, number>>("CF.INFO", "cf"))["Number of filters"]!;
  const grown = await subfilters();
  expect(grown).toBeGreaterThan(2);
  expect((await call("CF.MEXISTS", "cf", ...itemsOf(1000, "other"))).filter(Boolean).length).toBeLessThan(
    150,
  );
  await Promise.all(items.slice(100).map((item) => call("CF.DEL", "cf", item)));
  expect(await subfilters()).toBeLessThan(grown);
  expect((await call("CF.MEXISTS", "cf", ...items.slice(0, 100))).filter(Boolean)).toHaveLength(100);
});

test("a count-min sketch never estimates too low, and rarely beyond its error", async () => {
  const counts = itemsOf(2000).map((item) => [item, 1 + random.below(20)] as const);
  const total = counts.reduce((sum, [, count]) => sum + count, 0);
  await call("CMS.INITBYPROB", "cms", 0.002, 0.01);
  await call("CMS.INCRBY", "cms", ...counts.flat());
  const errors = (await call("CMS.QUERY", "cms", ...itemsOf(2000))).map(
    (count, at) => count - counts[at]![1],
  );
  expect(Math.min(...errors)).toBeGreaterThanOrEqual(0);
  expect(errors.filter((error) => error > 0.002 * total).length).toBeLessThan(20);
});

test("count-min sketches of 4 GB take the space of their items, and merge by those", async () => {
  for (const key of ["{m}a", "{m}b"]) await call("CMS.INITBYDIM", key, 200_000_000, 5);
  await call("CMS.INCRBY", "{m}a", "x", 3, "y", 1);
  await call("CMS.INCRBY", "{m}b", "y", 2, "z", 5);
  await call("CMS.MERGE", "{m}a", 2, "{m}a", "{m}b", "WEIGHTS", 1, 10);
  expect(await call("CMS.QUERY", "{m}a", "x", "y", "z", "w")).toEqual([3, 21, 50, 0]);
  expect(await call<number>("MEMORY", "USAGE", "{m}a")).toBeLessThan(10_000);
});

test("a merge whose weights are too large for exact sums fails", async () => {
  await call("CMS.INITBYDIM", "weighted", 10, 2);
  await call("CMS.INCRBY", "weighted", "x", 1);
  const weights = ["1152921504606846977", "-1152921504606846976"];
  await expect(
    call("CMS.MERGE", "weighted", 2, "weighted", "weighted", "WEIGHTS", ...weights),
  ).rejects.toThrow("overflow");
});

test("a cuckoo filter with the highest number of items stays readable", async () => {
  await call("CF.ADD", "{o}a", "x");
  const [, header] = await client.commandBytes<[number, Uint8Array]>(["CF.SCANDUMP", "{o}a", 0]);
  const changed = Buffer.from(header);
  for (const at of [0, 16]) changed.writeBigUInt64LE(BigInt(Number.MAX_SAFE_INTEGER), at);
  await call("CF.LOADCHUNK", "{o}b", 1, changed);
  for (const name of ["CF.ADD", "CF.DEL", "CF.ADD", "CF.EXISTS"])
    expect(await call(name, "{o}b", "y")).toBeTruthy();
});

test("a Top-K list refuses an item that no chunk could hold", async () => {
  await call("TOPK.RESERVE", "long", 1);
  await expect(call("TOPK.ADD", "long", "a", "x".repeat(8 * 1024 * 1024))).rejects.toThrow("at most");
  expect(await call("TOPK.LIST", "long")).toEqual([]);
});

test("a Top-K list finds the frequent items among many rare ones", async () => {
  const frequent = itemsOf(10, "frequent");
  await call("TOPK.RESERVE", "topk", 10, 100, 5, 0.9);
  for (let round = 0; round < 10; round++) {
    const draw = () => (random.below(4) === 0 ? frequent[random.below(10)]! : `rare${random.below(1e6)}`);
    await call("TOPK.ADD", "topk", ...Array.from({ length: 500 }, draw));
  }
  expect((await call<string[]>("TOPK.LIST", "topk")).sort()).toEqual(frequent);
});

test("an increment wears another item's count down as that many single additions would", async () => {
  const worn = async (key: string, add: CommandArgument[]): Promise<number> => {
    await call("TOPK.RESERVE", key, 2, 1, 1, 0.999);
    await call("TOPK.INCRBY", key, "owner", 1000);
    await call(add[0]!, key, ...add.slice(1));
    return (await call("TOPK.COUNT", key, "owner"))[0]!;
  };
  // The count falls with the rate 0.999 ** count, so 1,000 attempts leave 541, with a deviation near 20.
  expect(Math.abs((await worn("bulk", ["TOPK.INCRBY", "other", 1000])) - 541)).toBeLessThan(120);
  expect(Math.abs((await worn("single", ["TOPK.ADD", ...Array(1000).fill("other")])) - 541)).toBeLessThan(
    120,
  );
});

test("a Top-K list keeps long and binary items through DUMP and RESTORE", async () => {
  const items = ["", "a\0b", "x".repeat(700_000), "y".repeat(700_000)];
  await call("TOPK.RESERVE", "{n}a", 5, 100, 3, 1);
  await call("TOPK.INCRBY", "{n}a", ...items.flatMap((item, at) => [item, 9 - at]));
  await call("RESTORE", "{n}b", 0, await client.commandBytes<Uint8Array>(["DUMP", "{n}a"]));
  expect(await call<string[]>("TOPK.LIST", "{n}b")).toEqual(items);
  expect((await call("TOPK.QUERY", "{n}b", ...items, "a")).map(Number)).toEqual([1, 1, 1, 1, 0]);
});

test("merged t-digests estimate quantiles and ranks, best near the ends", async () => {
  const values = Array.from({ length: 20_000 }, () => Math.exp(4 * random.float()));
  for (const [at, key] of ["{t}a", "{t}b"].entries()) {
    await call("TDIGEST.CREATE", key);
    await call("TDIGEST.ADD", key, ...values.slice(10_000 * at, 10_000 * (at + 1)));
  }
  await call("TDIGEST.MERGE", "{t}a", 1, "{t}b");
  values.sort((a, b) => a - b);
  for (const share of [0, 0.001, 0.01, 0.25, 0.5, 0.9, 0.99, 0.999, 1]) {
    const tolerance = 0.0005 + 0.1 * share * (1 - share);
    const [value] = await call("TDIGEST.QUANTILE", "{t}a", share);
    expect(Math.abs(values.findIndex((own) => own >= value!) / 20_000 - share)).toBeLessThan(tolerance);
    const [rank] = await call("TDIGEST.RANK", "{t}a", values[Math.round(share * 19_999)]!);
    expect(Math.abs(rank! / 20_000 - share)).toBeLessThan(tolerance);
  }
});

test("a t-digest of the largest numbers has finite quantiles, and can be restored", async () => {
  await call("TDIGEST.CREATE", "{x}a", "COMPRESSION", 1);
  await call("TDIGEST.ADD", "{x}a", ...Array.from({ length: 200 }, (_, at) => (at % 2 ? 1.7e308 : -1.7e308)));
  await call("RESTORE", "{x}b", 0, await client.commandBytes<Uint8Array>(["DUMP", "{x}a"]));
  expect((await call("TDIGEST.QUANTILE", "{x}b", 0.2, 0.5, 0.8)).every(Number.isFinite)).toBe(true);
});
