/** Time series on a node with two groups: retention, rules across groups, and queries by labels. */
import { afterAll, beforeEach, expect, spyOn, test } from "bun:test";
import { testSeed } from "../../../../test/support/seed.ts";
import { keyPerShard, split } from "../../../../test/support/server/groups.ts";
import { startMemoryNodes } from "../../../../test/support/server/memory-node.ts";
import { RespClient } from "../../../../test/support/server/resp-client.ts";
import { type CommandArgument, connect } from "../../../client/client.ts";
import { Accumulator, AGGREGATORS } from "../../../data/time-series/accumulator.ts";
import { newRule } from "../../../data/time-series/rule.ts";
import { DEFAULT_SETTINGS } from "../../../data/time-series/series.ts";
import { seededRandom } from "../../../lib/prng.ts";
import { encodeHead } from "../../../redis/rdb/time-series-head.ts";
import { Documents } from "../../../replica/search/documents.ts";

const { node, port, handler } = (
  await startMemoryNodes(1, { shards: 2, groups: 2, allowAnonymous: true })
)[0]!;
const client = await connect(`127.0.0.1:${port}`);
const connection = await RespClient.connect(port);
afterAll(async () => {
  connection[Symbol.dispose]();
  client.close();
  await node.stop();
});
beforeEach(() => connection.call("FLUSHALL"));

const random = seededRandom(testSeed("time series"));
const [near, far] = keyPerShard(2) as [string, string];
const call = <Reply = number[][]>(...words: CommandArgument[]) => client.command<Reply>(words);
const send = (...lines: string[]) => connection.pipeline(lines.map((line) => line.split(" ")));
const find = async (...filters: string[]) =>
  (await connection.call("TS.QUERYINDEX", ...filters)).split("\r\n").filter((line) => !/^[*$]/.test(line));
const linksOf = async (key: string) => {
  const { sourceKey, rules } = await call<{ sourceKey: string | null; rules: object }>("TS.INFO", key);
  return [sourceKey, Object.keys(rules)];
};
const withRule = (from: string, to: string, rule = "sum 10") => [
  `TS.CREATE ${from} DUPLICATE_POLICY LAST`,
  `TS.CREATE ${to}`,
  `TS.CREATERULE ${from} ${to} AGGREGATION ${rule}`,
];

test("timestamps are exact beyond 53 bits", async () => {
  const replies = await send(
    "TS.ADD a 9223372036854775807 1",
    "TS.ADD a 9223372036854775806 2",
    "TS.RANGE a 9223372036854775806 + AGGREGATION sum 1",
  );
  expect(replies[2]).toBe("*2\r\n*2\r\n:9223372036854775806\r\n+2\r\n*2\r\n:9223372036854775807\r\n+1");
});

test.each([
  ["BLOCK", [5]],
  ["FIRST", [5]],
  ["LAST", [3]],
  ["MIN", [3]],
  ["MAX", [8]],
  ["SUM", [16]],
])("the duplicate policy %s leaves %p", async (policy, values) => {
  await send(`TS.ADD a 1 5 DUPLICATE_POLICY ${policy}`, "TS.ADD a 1 8", "TS.ADD a 1 nan", "TS.ADD a 1 3");
  expect(await call("TS.RANGE", "a", "-", "+")).toEqual([[1, ...values]]);
});

test("IGNORE drops only the samples that are close in both time and value", async () => {
  await send("TS.CREATE a DUPLICATE_POLICY LAST IGNORE 5 1");
  expect(await call<number[]>("TS.MADD", ..."a 10 1 a 15 2 a 15 2.5 a 21 2.5 a 20 2.5".split(" "))).toEqual([
    10, 10, 15, 21, 20,
  ]);
});

test("a shorter retention hides samples at once, and later writes free them", async () => {
  const add = (from: number, length: number) =>
    call("TS.MADD", ...Array.from({ length }, (_, at) => ["a", from + at, 1]).flat());
  await call("TS.CREATE", "a");
  await add(0, 10_000);
  await call("TS.ALTER", "a", "RETENTION", 2);
  expect(await call("TS.RANGE", "a", "-", "+", "AGGREGATION", "count", 100_000)).toEqual([[0, 3]]);
  expect(await connection.call("TS.ADD", "a", "9996", "1")).toContain("older than retention");
  await add(10_000, 64);
  expect(await call<number>("MEMORY", "USAGE", "a")).toBeGreaterThan(50_000);
  await add(10_064, 200);
  expect(await call<number>("MEMORY", "USAGE", "a")).toBeLessThan(5000);
});

test.each([...AGGREGATORS])(
  "a rule and both ranges agree on %s, through late samples and deletions",
  async (name) => {
    await send(...withRule(near, far, `${name} 10 3`));
    const rangeOf = async (...words: CommandArgument[]) =>
      (await call(...words)).map(([time, value]) => [time, Number(value!.toFixed(6))]);
    let last = 0;
    for (let round = 0; round < 30; round++) {
      // A change of one bucket leaves the time-weighted averages of its neighbors as they are.
      const kind = name === "twa" ? 9 : random.below(10);
      const value = name !== "twa" && random.below(5) === 0 ? "nan" : random.below(100);
      const earlier = Math.max(0, last - random.below(30));
      if (kind === 0) await call("TS.DEL", near, earlier, earlier + random.below(25));
      else if (kind < 3) await call("TS.ADD", near, earlier, value);
      else last = await call<number>("TS.ADD", near, last + 1 + random.below(8), value);
      while (kind >= 3 && random.below(3) === 0 && (name !== "twa" || (last + 7) % 10 > 7))
        await call("TS.ADD", near, last, random.below(100));
      const options = ["-", "+", "ALIGN", 3, "AGGREGATION", name, 10];
      const expected = await rangeOf("TS.RANGE", near, ...options);
      expect(await rangeOf("TS.RANGE", far, "-", "+", "LATEST")).toEqual(expected);
      expect(await rangeOf("TS.REVRANGE", near, ...options)).toEqual(expected.toReversed());
    }
  },
);

test("replacing the last sample does not read the rest of its bucket", async () => {
  await send(...withRule("a", "b", "sum 1000"));
  await call("TS.MADD", ...Array.from({ length: 500 }, (_, at) => ["a", at, 1]).flat(), "a", 7, 2);
  using adds = spyOn(Accumulator.prototype, "add");
  await send("TS.INCRBY a 1e20 TIMESTAMP 499", "TS.ADD a 499 3", "TS.ADD a 500 1", "TS.ADD a 500 4");
  expect(adds.mock.calls.length).toBeLessThan(100);
  expect(await call<number[]>("TS.GET", "b", "LATEST")).toEqual([0, 507]);
});

test("replacing the last sample counts the retained ones, also those from before the rule", async () => {
  await send("TS.ADD a 1 1 RETENTION 5", ...withRule("a", "b").slice(1), "TS.ADD a 2 2", "TS.ADD a 3 0");
  await send("TS.INCRBY a 4 TIMESTAMP 3");
  expect(await call<number[]>("TS.GET", "b", "LATEST")).toEqual([0, 7]);
  await send("TS.ADD a 7 0", "TS.INCRBY a 8 TIMESTAMP 7");
  expect(await call<number[]>("TS.GET", "b", "LATEST")).toEqual([0, 14]);
});

test("EMPTY fills the gaps in both directions, and COUNT ends a huge one", async () => {
  await send("TS.ADD a 0 10", "TS.ADD a 30 40", "TS.ADD a 9000000000000000 1");
  const options = ["AGGREGATION", "sum,last,max,twa", 10, "EMPTY"];
  const rows = [
    [10, 0, 10, Number.NaN, 25],
    [20, 0, 10, Number.NaN, 35],
  ];
  expect((await call("TS.RANGE", "a", 0, 30, ...options)).slice(1, 3)).toEqual(rows);
  expect((await call("TS.REVRANGE", "a", 0, 30, ...options)).slice(1, 3)).toEqual(rows.toReversed());
  expect(await call("TS.RANGE", "a", "-", "+", "COUNT", 7, ...options)).toHaveLength(7);
  await expect(call("TS.RANGE", "a", "-", "+", ...options)).rejects.toThrow("may hold at most");
});

test.each([
  ["the same group", `{${near}}sums`],
  ["another group", far],
])("a pipeline sees each write of a rule into %s", async (_, target) => {
  const times = Array.from({ length: 40 }, (_, at) => 10 * at);
  await send(...withRule(near, target), `TS.ADD ${near} 0 0`);
  const replies = await send(
    ...times.flatMap((time) => [`TS.ADD ${near} ${time + 10} ${time + 10}`, `TS.GET ${target}`]),
  );
  expect(replies.filter((_, at) => at % 2 === 1)).toEqual(times.map((time) => `*2\r\n:${time}\r\n+${time}`));
  await send("MULTI", `TS.MADD ${near} 500 1 ${near} 510 2`, "EXEC");
  await call("EVAL", "redis.pcall('TS.ADD', KEYS[1], 520, 3)", 1, near);
  expect(await call("TS.RANGE", target, 500, "+")).toEqual([
    [500, 1],
    [510, 2],
  ]);
});

test("RENAME keeps a rule with its open bucket, and COPY and DEL end it", async () => {
  await send(...withRule("a", "b"), "TS.ADD a 1 1", `RENAME a ${near}`, `RENAME b ${far}`);
  await send(`TS.ADD ${near} 2 2`, `TS.ADD ${near} 10 4`, `COPY ${near} copy`);
  expect([await linksOf(near), await linksOf(far)]).toEqual([
    [null, [far]],
    [near, []],
  ]);
  await send(`RENAME copy ${near}`, `TS.ADD ${near} 20 1`);
  expect(await call("TS.RANGE", far, "-", "+", "LATEST")).toEqual([[0, 3]]);
  await send(`TS.CREATERULE ${near} ${far} AGGREGATION sum 10`, `DEL ${far}`, `TS.CREATE ${far}`);
  await send(`TS.ADD ${near} 30 1`, `TS.ADD ${near} 40 1`);
  expect([await linksOf(near), await call("TS.RANGE", far, "-", "+")]).toEqual([[null, []], []]);
});

test("queries by labels follow every change of a key", async () => {
  const keys = Array.from({ length: 12 }, (_, at) => `key${at}`);
  const pick = () => keys[random.below(keys.length)]!;
  for (let round = 0; round < 80; round++) {
    const [key, other, labels] = [pick(), pick(), `LABELS kind sensor room ${random.below(3)}`];
    const changes = [
      [`TS.ADD ${key} ${round} 1 ${labels}`],
      [`TS.ALTER ${key} ${labels}`],
      [`TS.MADD ${Array.from({ length: 20 }, (_, at) => `${key} ${1000 * round + at} 1`).join(" ")}`],
      ["MULTI", `DEL ${key}`, `TS.ADD ${key} 1 1 ${labels}`, "EXEC"],
      [`SET ${key} text`],
      [`DEL ${key}`],
      [`RENAME ${key} ${other}`],
      [`COPY ${key} ${other} REPLACE`],
    ];
    await send(...changes[random.below(changes.length)]!);
    const infos = await send(...keys.map((one) => `TS.INFO ${one}`));
    const inRooms = (rooms: string) =>
      keys.filter((_, at) => new RegExp(`room\r\n\\$1\r\n[${rooms}]`).test(infos[at]!)).sort();
    expect(await find("room=1")).toEqual(inRooms("1"));
    expect(await find("room=(0,1,2)", "room!=1", "kind!=", "floor=")).toEqual(inRooms("02"));
  }
});

test("a query by labels lacks an expired series, and those of other databases", async () => {
  await send("TS.CREATE a LABELS x 1", "SELECT 1", "TS.CREATE b LABELS x 1", "SELECT 0");
  expect(await find("x=1")).toEqual(["a"]);
  await send("PEXPIRE a 1");
  while ((await connection.call("EXISTS", "a")) === ":1");
  expect(await find("x=1")).toEqual([]);
});

test("samples and other types do not make the index of labels read their keys", async () => {
  await send("TS.CREATE a LABELS x 1", "TS.QUERYINDEX x=1");
  using reads = spyOn(Documents.prototype, "open");
  await send("TS.ADD a 1 1", "TS.INCRBY a 1", "SET b 1", "HSET c d 1", "TS.QUERYINDEX x=1");
  expect(reads).not.toHaveBeenCalled();
  await send("TS.ALTER a LABELS x 2", "TS.QUERYINDEX x=1");
  expect(reads).toHaveBeenCalled();
});

test("TS.MRANGE reads many series after a split, with the open buckets of other groups", async () => {
  const own = (await startMemoryNodes(1, { shards: 2, groups: 1 }))[0]!;
  using other = await RespClient.connect(own.port);
  const lines = Array.from({ length: 700 }, (_, at) => `TS.ADD key${at} 0 1 LABELS x 1`);
  lines.push(
    ...withRule(near, far),
    `TS.ALTER ${far} LABELS x 1`,
    `TS.ADD ${near} 1 1000`,
    "TS.QUERYINDEX x=1",
  );
  await other.pipeline(lines.map((line) => line.split(" ")));
  await split(own, 1);
  const reply = await other.call(..."TS.MRANGE - + LATEST FILTER x=1 GROUPBY x REDUCE sum".split(" "));
  await own.node.stop();
  expect(reply).toEndWith(":0\r\n+1700");
});

test("TS.MRANGE reads a long series in several requests, between which others are served", async () => {
  await send("TS.CREATE {a}1 LABELS x 1", "TS.ADD {a}2 5 1 LABELS x 1", "TS.ADD {a}0 5 1 LABELS x 1");
  for (let from = 0; from < 50_000; from += 5000)
    await call("TS.MADD", ...Array.from({ length: 5000 }, (_, at) => ["{a}1", from + at, 1]).flat());
  using requests = spyOn(handler, "execute");
  const reply = await send("TS.MRANGE - + AGGREGATION sum 100000 FILTER x=1 GROUPBY x REDUCE sum");
  expect(reply[0]).toEndWith(":0\r\n+50002");
  expect(requests.mock.calls.filter(([{ kind }]) => kind === "query").length).toBeGreaterThan(3);
});

test.each([
  ["a", ["a"]],
  [undefined, ["a"]],
  ["b", ["b"]],
  [undefined, ["b", "b"]],
])("a series with the source %p and the destinations %p cannot be loaded", async (source, destinations) => {
  const rules = destinations.map((name) => newRule(name, "sum", { duration: 10n, alignment: 0n }));
  const empty = { settings: DEFAULT_SETTINGS, labels: [], last: { time: 0n, value: 0 }, count: 0 };
  const head = encodeHead({ ...empty, name: "a", source, rules });
  expect(await connection.call("LOADCHUNK", "a", "TSDB-TYPE", "1", head)).toStartWith("-ERR");
});

test("in MULTI, a query by labels sees the writes before it, and none may follow", async () => {
  expect((await send("MULTI", "TS.CREATE a LABELS x 1", "TS.QUERYINDEX x=1", "EXEC"))[3]).toEndWith("\r\na");
  expect((await send("MULTI", "TS.QUERYINDEX x=1", "DEL a", "EXEC"))[3]).toStartWith("-EXECABORT");
});

test("a limited user finds only the series that they may read", async () => {
  await send("TS.ADD own 1 1 LABELS x 1 y 1", "TS.ADD secret 1 1 LABELS x 1");
  await send("ACL SETUSER limited on >password ~own +ts.queryindex +ts.mget");
  using limited = await RespClient.connect(port);
  await limited.call("AUTH", "limited", "password");
  expect(await limited.call("TS.QUERYINDEX", "x=1")).toBe("*1\r\n$3\r\nown");
  expect(await limited.call("TS.MGET", "FILTER", "y=1")).toEndWith(":1\r\n+1");
  expect(await limited.call("TS.MGET", "FILTER", "x=1")).toStartWith("-NOPERM");
});

test("sizes beyond the limits are refused", async () => {
  const numbers = (length: number) => Array.from({ length }, (_, at) => at);
  await expect(call("TS.CREATE", "a", "LABELS", ...numbers(2002))).rejects.toThrow("at most 1000 labels");
  await expect(call("TS.CREATE", "a", "LABELS", "x", "y".repeat(65_536))).rejects.toThrow("65536 bytes");
  const replies = await send(
    "TS.CREATE a",
    ...numbers(101).flatMap((at) => withRule("a", `{a}${at}`).slice(1)),
  );
  expect(replies.slice(-3)).toEqual(["+OK", "+OK", "-ERR TSDB: a series may have at most 100 rules"]);
  await expect(call("TS.RANGE", "a", 0, 1, "FILTER_BY_TS", ...numbers(10_001))).rejects.toThrow(
    "at most 10000",
  );
});

test("filters work up to their limits, and are refused beyond them", async () => {
  const list = (name: string, length: number) => `${name}=(${Array.from({ length }, (_, at) => at)})`;
  const others = Array.from({ length: 999 }, (_, at) => `y${at}!=1`);
  await send("TS.CREATE a LABELS x 9000");
  expect(await find(list("x", 9001), ...others)).toEqual(["a"]);
  for (const filters of [["x=1", "x=2", ...others], [list("x", 100_000)], [list("x".repeat(2000), 1000)]])
    expect(await connection.call("TS.QUERYINDEX", ...filters)).toStartWith("-ERR TSDB: a query may have");
});
