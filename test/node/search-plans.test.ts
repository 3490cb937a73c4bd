/** The steps that leaders run give the same reply as the plain plan, in which they send all their matches. */
import { afterAll, describe, expect, spyOn, test } from "bun:test";
import { seededRandom } from "../../src/lib/prng.ts";
import { IndexView } from "../../src/replica/search/index-view.ts";
import * as command from "../../src/search/aggregate/aggregate-command.ts";
import { Groups } from "../../src/search/aggregate/groups.ts";
import { MatchGroups } from "../../src/search/aggregate/match-groups.ts";
import { eventually } from "../support/eventually.ts";
import { SearchClient } from "../support/search/search-client.ts";
import { testSeed } from "../support/seed.ts";
import { type MemoryNode, startMemoryNodes } from "../support/server/memory-node.ts";

const random = seededRandom(testSeed("search-plans"));
const pick = <Item>(items: readonly Item[]): Item => items[random.below(items.length)]!;
const some = <Item>(max: number, draw: (at: number) => Item): Item[] =>
  Array.from({ length: random.below(max + 1) }, (_, at) => draw(at));

const DOCUMENTS = 240;
const ROUNDS = 100;
const SMALL_BYTES = 64 * 1024;
const SCHEMA = { n: "NUMERIC", t: "NUMERIC", g: "TAG SORTABLE", s: "TEXT SORTABLE", u: "TAG" };
const TEXTS = ["ann", "Ann", "ANN", "bob", "Zoe", "Émile", "émile", "a,B", "10", "9", ""];
/** Their sums are exact, and so the same in any order. */
const NUMBERS = [-2, 0, 0.5, 1, 1, 3, 10, 2 ** 40];
const LONG_TEXTS = ["x".repeat(200), "X".repeat(200)];

/** The last documents have the values that the index cannot give. */
function documentOf(number: number, isJson: boolean): Record<string, unknown> {
  const isOdd = () => number > 0.8 * DOCUMENTS && random.below(4) === 0;
  const text = () => pick<unknown>(!isOdd() ? TEXTS : isJson ? [["Zoe", "ann"], [], null] : LONG_TEXTS);
  const fields = {
    n: pick<unknown>(isJson && isOdd() ? [[3, 1], [], null] : NUMBERS),
    g: isJson && isOdd() ? pick([true, false]) : text(),
    s: text(),
    u: pick(TEXTS),
    note: pick(TEXTS),
  };
  return { t: number, ...Object.fromEntries(Object.entries(fields).filter(() => random.below(12) > 0)) };
}

function drawSteps(isJson: boolean): readonly string[] {
  const note = isJson ? "LOAD 3 $.note AS note" : "LOAD 1 note";
  const load = pick(["", "", note, isJson ? note : "LOAD *"]);
  const names = ["@n", "@t", "@g", "@g", "@s", "@u", "@__key", "@__score", ...(load ? ["@note"] : [])];
  const steps = [load, "ADDSCORES"];
  const addRowSteps = (): void => {
    for (let count = pick([0, 0, 0, 1, 2]); count > 0; count--) {
      const name = pick(names);
      const [known, made] = [`exists(${name})`, `x${names.length}`];
      const expression = pick([known, `${name}>1`, `${name}*-1`, `case(${known},split(${name}),NULL)`]);
      const isFilter = random.below(2) === 0 && !expression.includes("split");
      steps.push(isFilter ? `FILTER ${expression}` : `APPLY ${expression} AS ${made}`);
      if (!isFilter) names.push(`@${made}`);
    }
  };
  const addArrangement = (): void => {
    const keys = some(2, () => [pick(names), pick(["ASC", "DESC"])]).flat();
    if (keys.length > 0) steps.push(`SORTBY ${keys.length} ${keys.join(" ")}`);
    if (keys.length === 0 || random.below(2))
      steps.push(`LIMIT ${pick([0, 0, 7, 40, 100])} ${pick([0, 1, 5, 500])}`);
  };
  addRowSteps();
  if (random.below(2) === 0) addArrangement();
  addRowSteps();
  if (random.below(2) === 0) {
    const properties = [...new Set(some(2, () => pick(names)))];
    const reducers = random.below(3) === 0 ? ["COUNT 0"] : some(3, () => drawReducer(() => pick(names)));
    steps.push(`GROUPBY ${properties.length}`, ...properties);
    steps.push(...reducers.map((reducer, at) => `REDUCE ${reducer} AS r${at}`));
    names.splice(0, names.length, ...properties, ...reducers.map((_, at) => `@r${at}`));
    if (names.length > 0 && random.below(2) === 0) addArrangement();
  }
  const query = pick(["*", "*", "@n:[0 5]", "-@g:{ann}", "@t:[0 150]"]);
  return [
    query,
    ...steps.join(" ").split(" ").filter(Boolean),
    "SCORER",
    "DOCSCORE",
    "DIALECT",
    pick(["2", "2", "3"]),
  ];
}

function drawReducer(name: () => string): string {
  return pick([
    `${pick(["SUM", "AVG", "MIN", "MAX", "COUNT_DISTINCT", "TOLIST", "FIRST_VALUE"])} 1 ${name()}`,
    `FIRST_VALUE 4 ${name()} BY ${name()} ${pick(["ASC", "DESC"])}`,
    pick([`QUANTILE 2 ${name()} 0.5`, `RANDOM_SAMPLE 2 ${name()} 1000`, "COUNT 0"]),
  ]);
}

async function plainly<Result>(run: () => Promise<Result>): Promise<Result> {
  const parse = command.parseAggregate;
  using _ = spyOn(command, "parseAggregate").mockImplementation((...args) => ({
    ...parse(...args),
    plan: undefined,
  }));
  return await run();
}

async function start(groups: number, bytesMax: number) {
  const options = { shards: 16, groups, indexMemory: { ownBytes: bytesMax, bytesMax } };
  const [{ node, port }] = (await startMemoryNodes(1, options)) as [MemoryNode];
  const redis = await SearchClient.connect(port);
  afterAll(async () => {
    redis[Symbol.dispose]();
    await node.stop();
  });
  const untilBuilt = async (index: string): Promise<void> => {
    await redis.search(index, "*");
    await eventually("no index is built", () => node.components!.searches.indexes.status?.building === 0);
  };
  const compare = async (index: string, words: readonly string[]): Promise<string> => {
    const run = () => redis.client.call("FT.AGGREGATE", index, ...words);
    const reply = await run();
    expect(reply, words.join(" ")).toBe(await plainly(run));
    return reply;
  };
  return { redis, untilBuilt, compare };
}

describe.each([
  ["one group", 1, 64 * 1024 * 1024],
  ["two groups whose small segments do not all fit into memory", 2, SMALL_BYTES],
])("%s", async (_, groups, bytesMax) => {
  const { redis, untilBuilt, compare } = await start(groups, bytesMax);

  test.each(["HASH", "JSON"])("random steps on documents of the type %s", async (type) => {
    const isJson = type === "JSON";
    const write = (number: number): string[] => {
      const [key, document] = [`${type}:${number}`, documentOf(number, isJson)];
      if (isJson) return ["JSON.SET", key, "$", JSON.stringify(document)];
      return ["HSET", key, ...Object.entries(document).flat().map(String)];
    };
    const writes = Array.from({ length: DOCUMENTS }, (_, number) => write(number));
    const fields = Object.entries(SCHEMA).map(
      ([name, rest]) => `${isJson ? "$." : ""}${name} AS ${name} ${rest}`,
    );
    // The rows of the older documents are not in the order of their writes.
    await redis.runAll(writes.slice(0, DOCUMENTS / 2));
    await redis.run(`FT.CREATE ${type} ON ${type} PREFIX 1 ${type}: SCHEMA ${fields.join(" ")}`);
    await redis.runAll([...writes.slice(DOCUMENTS / 2), ["DEL", `${type}:3`, `${type}:200`]]);
    await untilBuilt(type);
    const { missing_index_memory_sz_mb: missing, total_index_memory_sz_mb: held } = await redis.info(type);
    expect([Number(held) > 0, Number(missing) > 0]).toEqual([true, bytesMax === SMALL_BYTES]);
    let errors = 0;
    for (let round = 0; round < ROUNDS; round++)
      if ((await compare(type, drawSteps(isJson))).startsWith("-")) errors++;
    expect(errors).toBeLessThan(0.7 * ROUNDS);
    await redis.run(`FT.DROPINDEX ${type}`);
  });
});

describe("several segments in memory", async () => {
  const { redis, compare } = await start(1, 512 * 1024);
  await redis.run("FT.CREATE days SCHEMA day NUMERIC g TAG SORTABLE");
  const write = (n: number) => ["HSET", `k${n}`, "day", `${Math.floor(n / 700)}`, "g", TEXTS[n % 5]!];
  await redis.runAll(Array.from({ length: 3000 }, (_, n) => write(n)));

  test("ties keep their order although the newest segment is searched first", async () => {
    using segments = spyOn(IndexView.prototype, "segments");
    await compare("days", "* LOAD 1 @__key SORTBY 2 @day DESC MAX 1000".split(" "));
    expect(segments.mock.calls[0]![1]).toBe(true);
  });

  test("counted groups are in the order of their earliest writes", async () => {
    // These writes change no indexed value, so the rows stay where they are.
    await redis.runAll([0, 1, 5].map((n) => ["HSET", `k${n}`, "note", "x"]));
    expect(await compare("days", "* GROUPBY 1 @g".split(" "))).toMatch(/ANN.*Zoe.*Ann.*ann/s);
  });
});

describe("ten groups", async () => {
  const { redis, compare } = await start(10, 64 * 1024 * 1024);
  await redis.run("FT.CREATE all PREFIX 1 k SCHEMA n NUMERIC g TAG SORTABLE");
  await redis.runAll(
    Array.from({ length: 1000 }, (_, n) => ["HSET", `k${n}`, "n", `${n}`, "g", TEXTS[n % 5]!, "note", "x"]),
  );

  test.each([
    ["LOAD 1 note SORTBY 2 @n DESC MAX 2", 20],
    ["LOAD * SORTBY 4 @g ASC @n DESC MAX 2", 20],
    ["APPLY @n%7 AS d FILTER @d>1 SORTBY 1 @d MAX 2", 20],
    ["LOAD 1 note SORTBY 2 @g DESC LIMIT 500 3", 3],
    ["LOAD 1 note GROUPBY 1 @g REDUCE SUM 1 @n", 0],
  ])("%s reads %d documents", async (steps, count) => {
    await compare("all", ["*", ...steps.split(" ")]);
    using open = spyOn(IndexView.prototype, "open");
    await redis.run(`FT.AGGREGATE all * ${steps}`);
    expect(open).toHaveBeenCalledTimes(count);
  });

  test("counting by a sortable tag builds no rows", async () => {
    using add = spyOn(Groups.prototype, "add");
    expect(await redis.run("FT.AGGREGATE all * GROUPBY 1 @g REDUCE COUNT 0 AS c SORTBY 1 @g MAX 2")).toEqual([
      "5",
      ["g", "ANN", "c", "200"],
      ["g", "Ann", "c", "200"],
    ]);
    expect(add).not.toHaveBeenCalled();
  });

  test("a partial group keeps the sign of a zero", async () => {
    const steps = "@n:[0] APPLY @n*-1 AS z GROUPBY 0 REDUCE FIRST_VALUE 1 @z AS z APPLY @z^-1 AS x";
    expect(await compare("all", steps.split(" "))).toContain("-inf");
  });

  test("the error of an earlier row comes first, also if its step follows a LIMIT", async () => {
    const steps = "* FILTER @n<990||@g+1 LIMIT 0 1 APPLY @__key+1 AS x";
    expect(await compare("all", steps.split(" "))).toMatch(/^-.*\bk\d/);
  });

  test("a JSON value that becomes an array with the same element is seen as the array", async () => {
    await redis.run("FT.CREATE json ON JSON PREFIX 1 j SCHEMA $.a[*] AS a TAG SORTABLE");
    for (const [value, shown] of [
      ['["x"]', "x"],
      ['[["x"]]', '["x"]'],
      ['[null,"x"]', undefined],
      ['["true"]', "true"],
      ["[true]", "1"],
    ]) {
      await redis.run(`JSON.SET j $ {"a":${value}}`);
      expect(await redis.run("FT.AGGREGATE json * GROUPBY 1 @a")).toEqual(["1", ["a", shown]]);
    }
  });

  test("leaders send their groups early if these are large, and the node merges them", async () => {
    await redis.run("FT.CREATE large PREFIX 1 large: SCHEMA n NUMERIC");
    const write = (n: number) => [
      "HSET",
      `large:{${n % 2}}${n}`,
      "n",
      `${n}`,
      "text",
      `${n % 61}`.padEnd(60_000),
    ];
    await redis.runAll(Array.from({ length: 200 }, (_, n) => write(n)));
    using flush = spyOn(MatchGroups.prototype, "flush");
    const reducers = "REDUCE COUNT 0 AS c REDUCE TOLIST 1 @n AS l";
    await compare(
      "large",
      `* LOAD 1 text GROUPBY 1 @text ${reducers} GROUPBY 1 @l REDUCE SUM 1 @c`.split(" "),
    );
    expect(flush.mock.calls.length).toBeGreaterThan(12);
  });
});
