/** VSIM with the codes that a node keeps of its vector sets, against a comparison with every vector. */
import { afterAll, expect, mock, spyOn, test } from "bun:test";
import { type CommandArgument, connect } from "../../src/client/client.ts";
import { Nearest } from "../../src/data/vector-sets/nearest.ts";
import { UNMETERED, WorkMeter } from "../../src/data/work-meter.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { seededRandom } from "../../src/lib/prng.ts";
import { compileFilter } from "../../src/redis/commands/vector-filter.ts";
import { SetCodes } from "../../src/search/vector/set-codes.ts";
import { embeddings } from "../support/search/embeddings.ts";
import { testSeed } from "../support/seed.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";

const SEED = testSeed(import.meta.file);
const random = seededRandom(SEED);
const { node, port } = (await startMemoryNodes(1, { shards: 2, groups: 2 }))[0]!;
const client = await connect({ addresses: [`127.0.0.1:${port}`], requestTimeoutMs: 60_000 });
afterAll(async () => {
  client.close();
  await node.stop();
});

const run = <Reply = string[]>(...words: CommandArgument[]) => client.command<Reply>(words);
const next = embeddings(SEED, 100);
const draw = () => ["FP32", new Uint8Array(next().buffer)] as const;
const LONG = "x".repeat(2000);

async function fill(key: string, count: number, ...options: string[]): Promise<void> {
  for (let first = 0; first < count; first += 500)
    await Promise.all(
      Array.from({ length: Math.min(500, count - first) }, (_, at) => {
        const attributes = JSON.stringify({ long: at === 7 ? LONG : "", n: first + at });
        return run("VADD", key, ...draw(), `e${first + at}`, "SETATTR", attributes, ...options);
      }),
    );
}

/** Runs a search that reads every row. */
async function withoutCodes<Result>(search: () => Promise<Result>): Promise<Result> {
  using codes = spyOn(SetCodes.prototype, "search");
  codes.mockImplementation((_, nearest) => nearest.readAll(0, nearest.set.size));
  return await search();
}

async function expectExact(key: string, ...options: CommandArgument[]): Promise<void> {
  const vector = draw();
  const search = () => run("VSIM", key, ...vector, "TRUTH", "WITHATTRIBS", ...options).then(Object.entries);
  expect(await search()).toEqual(await withoutCodes(search));
}

test.each(["Q8", "NOQUANT", "BIN"])("searches follow the changes of a set with %s", async (option) => {
  await fill(option, 1100, option);
  for (let round = 0; round < 9; round++) {
    for (let change = 0; change < 40; change++) {
      const name = `e${random.below(1100)}`;
      const kind = random.below(6);
      if (kind === 0) await run("VADD", option, ...draw(), name, option);
      else if (kind === 1) await run("VSETATTR", option, name, `{"n":${random.below(10)}}`);
      else await run("VREM", option, name);
    }
    await expectExact(option, "COUNT", [1, 10, 2000][round % 3]!);
    await expectExact(option, "FILTER", ".n % 10 == 7", "COUNT", 200, "EPSILON", 0.3 + random.float() / 10);
  }
  const names = await run("VRANGE", option, "-", "+");
  expect(names.length).toBeLessThan(1024);
  expect((await run("VSIM", option, ...draw(), "COUNT", 9999)).sort()).toEqual(names);
});

test("a search of several segments reads few rows, and finds nearly all neighbors", async () => {
  await fill("large", 17_000);
  await expectExact("large", "FILTER", ".n % 500 == 7");
  using reads = spyOn(Nearest.prototype, "read");
  using scans = spyOn(Nearest.prototype, "readAll");
  let found = 0;
  for (let round = 0; round < 30; round++) {
    const query = ["VSIM", "large", ...draw(), ...(round % 2 ? ["FILTER", ".n % 20 == 0"] : [])];
    found += new Set(await run(...query)).intersection(new Set(await run(...query, "TRUTH"))).size;
  }
  expect(found).toBeGreaterThan(295);
  expect(scans).not.toHaveBeenCalled();
  expect(reads.mock.calls.length).toBeLessThan(60 * 60);
});

test.each([
  ["many terms", "", Array.from({ length: 300 }, (_, n) => `.n == ${1000 * n + 7}`).join(" or ")],
  ["long attributes", LONG, ".n == 7"],
])("a search can pause between the tests of a filter with %s", async (key, long, filter) => {
  await fill(key, 300);
  await Promise.all(
    Array.from({ length: 300 }, (_, n) => run("VSETATTR", key, `e${n}`, JSON.stringify({ long, n }))),
  );
  await expectExact(key, "FILTER", filter);
  await expectExact(key, "FILTER", `!(${filter})`);
  const { search } = SetCodes.prototype;
  using charges = spyOn(WorkMeter.prototype, "chargeBytes");
  using searches = spyOn(SetCodes.prototype, "search");
  let chargesMax = 0;
  searches.mockImplementation(function* (this: SetCodes, name, nearest) {
    charges.mockClear();
    for (const _ of search.call(this, name, nearest)) {
      chargesMax = Math.max(chargesMax, charges.mock.calls.length);
      yield;
      charges.mockClear();
    }
  });
  expect(await run("VSIM", key, ...draw(), "FILTER", filter)).toEqual(["e7"]);
  expect(chargesMax).toBeLessThan(30);
});

test.each([1, -1])("similar vectors tie by name, although their cosine may lie beyond %d", async (sign) => {
  const key = `ties${sign}`;
  const similar = (factor: number) => [
    ...["VALUES", 64],
    ...Array.from({ length: 64 }, (_, at) => factor * (1 + (at % 7) + random.float() / 20)),
  ];
  await Promise.all(Array.from({ length: 300 }, (_, n) => run("VADD", key, ...similar(1), `e${n}`)));
  const vector = similar(sign);
  const search = () => run("VSIM", key, ...vector, "TRUTH", "COUNT", sign > 0 ? 3 : 290);
  expect(await search()).toEqual(await withoutCodes(search));
});

test("a long list in a filter costs no more for each element than a short one", () => {
  const work = { ...UNMETERED, chargeBytes: mock() };
  const items = [...Array.from({ length: 10_000 }, (_, n) => n + 1), "a", "-5"];
  const passes = compileFilter(utf8(`.n in ${JSON.stringify(items)}`), work);
  const found = ["7", '"7"', "-5", '"a"'];
  expect([...found, "0.5", '"b"', '"-5.0"', "null"].filter((n) => passes(`{"n":${n}}`))).toEqual(found);
  expect(work.chargeBytes).not.toHaveBeenCalled();
});

test("the codes of a discarded transaction or a replaced key mislead no search", async () => {
  await fill("{k}a", 200);
  await fill("{k}b", 200);
  await expectExact("{k}a");
  using connection = await RespClient.connect(port);
  const vector = draw();
  const tooLarge = [
    "EVAL",
    "for i = 1, 999 do redis.call('SET', '{k}' .. i, string.rep('x', 2^20)) end",
    "0",
  ];
  const block = [["VADD", "{k}a", ...vector, "discarded"], ["VSIM", "{k}a", ...vector], tooLarge];
  expect((await connection.pipeline([["MULTI"], ...block, ["EXEC"]])).at(-1)).toContain(
    "nothing was changed",
  );
  const other = draw();
  await run("VADD", "{k}a", ...other, "kept");
  expect(await run("VSIM", "{k}a", ...other, "COUNT", 1)).toEqual(["kept"]);
  await run("RENAME", "{k}b", "{k}a");
  await expectExact("{k}a");
});

test("the codes stay within their memory, and the rest of a set is read", async () => {
  await fill("bounded", 300);
  const codes = new SetCodes();
  const { search } = SetCodes.prototype;
  using replaced = spyOn(SetCodes.prototype, "search");
  replaced.mockImplementation((name, nearest) => search.call(codes, name, nearest));
  const vector = draw();
  const replies = [];
  for (const bytesMax of [1_000_000, 10_000]) {
    codes.maintain(0, bytesMax);
    replies.push(await run("VSIM", "bounded", ...vector, "TRUTH"), codes.bytes > 0);
  }
  expect(replies).toEqual([replies[0]!, true, replies[0]!, false]);
});

test("sizes beyond the limits are refused, and change nothing", async () => {
  const add = (...words: CommandArgument[]) => run("VADD", "limits", ...words);
  await expect(add("FP32", new Uint8Array(4 * 65_537), "a")).rejects.toThrow("invalid vector specification");
  await expect(add("VALUES", 1, 1, "a".repeat(2 ** 20 + 1))).rejects.toThrow("at most 1048576 bytes");
  await expect(add("VALUES", 1, 1, "a", "SETATTR", " ".repeat(2 ** 22 + 1))).rejects.toThrow(
    "at most 4194304",
  );
  expect(await run<number>("EXISTS", "limits")).toBe(0);
  await add("FP32", new Uint8Array(4 * 65_536), "a", "SETATTR", `{"a":${"[".repeat(100_000)}`);
  const search = (filter: string) => run("VSIM", "limits", "ELE", "a", "FILTER", filter);
  for (const filter of [
    `${"(".repeat(2047)}1${")".repeat(2047)}`,
    `${"!".repeat(4094)}1`,
    `1${"+1".repeat(2047)}`,
  ])
    expect(await search(filter)).toEqual(["a"]);
  expect(await search(".a")).toEqual([]);
  await expect(search("(".repeat(4097))).rejects.toThrow("at most 4096 operators");
});
