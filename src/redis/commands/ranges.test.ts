/** The reads that write a collection a leaf at a time. */
import { expect, spyOn, test } from "bun:test";
import { eventually } from "../../../test/support/eventually.ts";
import { RespClient } from "../../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../../test/support/server/test-server.ts";
import { Hash } from "../../data/hash.ts";
import { PageCache } from "../../data/tree/page-cache.ts";
import { WorkMeter } from "../../data/work-meter.ts";
import { WORK } from "../../time/kinds.ts";
import { TimeBudget } from "../../time/time-budget.ts";
import { PausedReads } from "../runner/paused-reads.ts";

const start = serverPerTest();

/** Around the limits of inline keys and values, and of each number of digits. */
const LENGTHS = [1, 7, 8, 9, 10, 16, 17, 99, 100, 101, 247, 248, 256, 257, 512, 513, 999, 1000];
/** Distinct texts, of which the first is empty. */
const TEXTS = [
  "",
  ...LENGTHS.flatMap((length) => [..."abc"].map((last) => last.padStart(length, "0123456"))),
];
const bulk = (text: string): string => `$${text.length}\r\n${text}`;
const array = (items: readonly string[], header = `*${items.length}`): string =>
  [header, ...items].join("\r\n");

test.each(["2", "3"])("in RESP%s, ranges are the same alone, in MULTI and in a script", async (version) => {
  using client = await RespClient.connect((await start()).port);
  await client.call("HELLO", version);
  const reversed = TEXTS.toReversed();
  const pairs = TEXTS.flatMap((text, i) => [text, reversed[i]!]);
  const scoreOf = (text: string): string => `${TEXTS.indexOf(text) / 2 - 3}`;
  await client.pipeline([
    ["RPUSH", "list", ...TEXTS],
    ["SADD", "set", ...TEXTS],
    ["HSET", "hash", ...pairs],
    ["ZADD", "zset", ...TEXTS.flatMap((text) => [scoreOf(text), text])],
  ]);
  const scored = reversed.slice(2, -1);
  for (const [read, items, inResp3] of [
    ["LRANGE list 0 -1", TEXTS],
    ["LRANGE list 5 -9", TEXTS.slice(5, -8)],
    ["HKEYS hash", TEXTS],
    ["HVALS hash", reversed],
    ["HGETALL hash", pairs, array(pairs.map(bulk), `%${TEXTS.length}`)],
    ["SMEMBERS set", TEXTS, array(TEXTS.map(bulk), `~${TEXTS.length}`)],
    ["ZRANGE zset 0 -1", TEXTS],
    [
      "ZREVRANGE zset 2 -2 WITHSCORES",
      scored.flatMap((text) => [text, scoreOf(text)]),
      array(scored.map((text) => array([bulk(text), `,${scoreOf(text)}`]))),
    ],
  ] as const) {
    const words = read.split(" ");
    const flat = array(items.map(bulk));
    const expected = version === "3" ? (inResp3 ?? flat) : flat;
    expect(await client.call(...words), read).toBe(expected);
    expect((await client.pipeline([["MULTI"], words, ["EXEC"]])).at(-1), read).toBe(array([expected]));
    expect(await client.call("EVAL", "return redis.call(unpack(ARGV))", "0", ...words), read).toBe(flat);
  }
});

test("each field of a compact hash is found, whatever its length", async () => {
  using client = await RespClient.connect((await start()).port);
  await client.call("HSET", "hash", ...TEXTS.flatMap((text, i) => [text, `${i}`]));
  const missing = TEXTS.map((text) => `x${text.slice(1)}`);
  const replies = await client.pipeline([...TEXTS, ...missing].map((field) => ["HGET", "hash", field]));
  expect(replies).toEqual([...TEXTS.map((_, i) => bulk(`${i}`)), ...missing.map(() => "$-1")]);
});

test.each([
  ["RPUSH", "LRANGE k 0 -1"],
  ["SADD", "SMEMBERS k"],
])("after %s of long items, a read can pause within a leaf", async (write, read) => {
  using client = await RespClient.connect((await start()).port);
  const items = [..."abcdef"].map((letter) => letter.repeat(300_000));
  await client.call(write, "k", ...items);
  using pause = spyOn(PausedReads.prototype, "add");
  expect((await client.call(...read.split(" "))).length).toBe(array(items.map(bulk)).length);
  expect(pause).toHaveBeenCalledTimes(items.length - 1);
});

test("a range stays on the fast path for 32 KiB", async () => {
  const { port, handler } = await start();
  using client = await RespClient.connect(port);
  const items = Array.from({ length: 400 }, (_, i) => `${i}`.padStart(100));
  await client.call("RPUSH", "k", ...items);
  const execute = spyOn(handler, "execute");
  const isFast = async (count: number): Promise<boolean> => {
    execute.mockClear();
    expect(await client.call("LRANGE", "k", "0", `${count - 1}`)).toBe(
      array(items.slice(0, count).map(bulk)),
    );
    return execute.mock.calls.every(([{ kind }]) => kind !== "query");
  };
  await eventually("300 elements take the fast path", () => isFast(300));
  expect(await isFast(400)).toBe(false);
});

test("long ranges wait for the time of pipelines, and short reads pass them", async () => {
  const { port } = await start();
  using long = await RespClient.connect(port);
  using short = await RespClient.connect(port);
  const items = Array<string>(100).fill("x".repeat(100));
  const [range, reply] = [["LRANGE", "k", "0", "-1"], array(items.map(bulk))];
  await long.call("RPUSH", "k", ...items);
  using run = spyOn(TimeBudget.prototype, "run");
  await eventually("the ranges count as long", async () => {
    run.mockClear();
    await long.call(...range);
    return run.mock.calls.some(([kind]) => kind === WORK.pipelines);
  });
  using defer = spyOn(TimeBudget.prototype, "defer");
  using hasTime = spyOn(TimeBudget.prototype, "hasTime").mockImplementation(
    (kind) => kind !== WORK.pipelines,
  );
  expect(await long.call("LLEN", "k")).toBe(":100");
  const replies = long.pipeline([range, ["DEL", "k"], range]);
  await eventually("the range waits", () => defer.mock.calls.some(([kind]) => kind === WORK.pipelines));
  for (let i = 0; i < 3; i++)
    expect(await short.call("LRANGE", "k", "0", "0")).toBe(array([bulk(items[0]!)]));
  hasTime.mockReturnValue(true);
  expect(await replies).toEqual([reply, ":1", "*0"]);
});

test("the listings of a hash skip its expired fields", async () => {
  using client = await RespClient.connect((await start()).port);
  await client.call("HSET", "h", "a", "1", "b", "2");
  using _ = spyOn(Hash.prototype, "removeExpired").mockReturnValue(false);
  await client.call("HPEXPIRE", "h", "1", "FIELDS", "1", "a");
  await eventually("the field has expired", async () => (await client.call("HLEN", "h")) === ":1");
  expect(await client.pipeline(["HGETALL", "HKEYS", "HVALS"].map((name) => [name, "h"]))).toEqual(
    [["b", "2"], ["b"], ["2"]].map((items) => array(items.map(bulk))),
  );
});

test("a range of tiny elements is charged for their number", async () => {
  using client = await RespClient.connect((await start()).port);
  const items = Array<string>(3200).fill("");
  await client.call("RPUSH", "k", ...items);
  using charge = spyOn(WorkMeter.prototype, "chargeBytes");
  expect(await client.call("LRANGE", "k", "0", "-1")).toBe(array(items.map(bulk)));
  expect(charge.mock.calls.length).toBeGreaterThanOrEqual(items.length / 16);
});

test("many searches of a small set do not each read its long members", async () => {
  using client = await RespClient.connect((await start()).port);
  const urls = Array.from({ length: 110 }, (_, i) => `${i}`.padStart(300));
  await client.call("SADD", "k", ...urls.slice(0, 10));
  using read = spyOn(PageCache.prototype, "peekOverflow");
  expect(await client.call("SMISMEMBER", "k", ...urls.slice(10))).toBe(array(Array(100).fill(":0")));
  expect(read.mock.calls.length).toBeWithin(1, 100);
});
