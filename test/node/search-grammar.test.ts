/** The less common forms of queries, which Flotilla reads as Redis does. */
import { afterAll, describe, expect, test } from "bun:test";
import { SearchClient } from "../support/search/search-client.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";

const [running] = await startMemoryNodes(1, { shards: 4, groups: 1 });
const redis = await SearchClient.connect(running!.port);
afterAll(async () => {
  redis[Symbol.dispose]();
  await running!.node.stop();
});

const DOCUMENTS = {
  a: ["garden tools", "ann@example.com", "1", "a"],
  b: ["ΠΡΟΣΦΟΡΑ", "bob@example.org", "2", "b"],
  c: ["ΟΔΟΣ pi 3\\.14 \\-2\\.5 \\$price", "new york,C:\\temp,ΠΡΟΣΦΟΡΑ", "3", "c"],
  d: ["3 14 price 10.0.0.1", "5* hotel,$$,-x,50%,(a),rock 'n' roll", "4", "b"],
};
await redis.run("FT.CREATE i PREFIX 1 d: SCHEMA t TEXT g TAG n NUMERIC team TAG u TEXT p GEO");
await redis.runAll(
  Object.entries(DOCUMENTS).map(([key, [t, g, n, team]]) => [
    "HSET",
    `d:${key}`,
    "t",
    t!,
    "g",
    g!,
    "n",
    n!,
    "team",
    team!,
  ]),
);

const PARAMETERS = Object.entries({
  glob: "gar*",
  mail: "ann*",
  escaped: "ann\\@example\\.com",
  number: "3\\.14",
  path: "C:\\temp",
  first: "new",
  second: "york",
  stop: "the",
  price: "tools",
  all: "+inf",
}).flat();

/** The keys that a query finds, or the beginning of its error. */
function outcome(query: string, dialect = 2): Promise<string> {
  return redis.ranked("i", query, `DIALECT ${dialect} PARAMS ${PARAMETERS.length}`, ...PARAMETERS).then(
    (keys) => keys.split(" ").sort().join(" "),
    (error: Error) =>
      /Syntax error|Unknown field|Expected a \w+ field|No such parameter/.exec(error.message)![0],
  );
}

test.each([
  ['@g:{*"@example.com"}', "a"],
  ['-@g:{*"@example.com"}', "b c d"],
  ['@g:{"ann@"*}', "a"],
  ["@g:{ *'@example.'* | x}", "a b"],
  ['"gard"*', "a"],
  ['*"ools" | *"ric"*', "a c d"],
  ["@t:w'$glob'", "a"],
  ['w"g?rd*"', "a"],
  ["@g:{w'$mail'}", "a"],
  ['@g:{w"b?b*"}', "b"],
  ["w'$none'", "No such parameter"],
  ["@g:{$escaped}", "a"],
  ["$number", "c"],
  ["@g:{$path}", "c"],
  ['@g:{"C:\\temp"}', "c"],
  ["@g:{$first $second}", "c"],
  ['@g:{new  "york"}', "c"],
  ["@g:{new $second}", "c"],
  ["garden $stop", ""],
  ['"$price"', "c"],
  ["3.14", "c"],
  ["3.1*", "c"],
  ["-2.5", "c"],
  ["%3.15%", "c"],
  ["10.0.0.1", "d"],
  ["ΠΡΟΣ*", "b"],
  ["*ΡΟΣ*", "b"],
  ["οδοσ*", "c"],
  ["w'ΠΡΟΣ?ΟΡΑ'", "b"],
  ["w'*Σ'", "c"],
  ["@g:{ΠΡΟΣ*}", "c"],
  ["@n==1|@n==2", "a b"],
  ["@n:[-$all 1]", "a"],
  ["@n:[(1]", "Syntax error"],
  ["-@n==(1", "Syntax error"],
  ["garden\\tools", "a"],
  ["@u | t:garden", "a"],
  // These tags need escapes in Redis, but can mean nothing else.
  ["@g:{5* hotel}", "d"],
  ["@g:{$$}", "d"],
  ["@g:{-x | ann@example.com}", "a d"],
  ["@g:{rock 'n' roll}", "d"],
  ["@g:{50%}", "d"],
  ["@g:{(a)|x}", "d"],
  ["@g:{%york%}", "Syntax error"],
  ["@team:{(a|b)}", "Syntax error"],
  ['@g:{"ann"@example.com}', "Syntax error"],
  ["@g:{ann:$first}", "Syntax error"],
  ["@g:{w'ann*}", "Syntax error"],
  ["@t:(@u:garden)", "Syntax error"],
  ["@t:(@t:garden)", "a"],
  ["-@Team:{a}", "Unknown field"],
  ["@t|none:garden", "Unknown field"],
  ["@none!=1", "Unknown field"],
  ["-@n:{a}", "Expected a TAG field"],
  ["-@g:({a}|{b})  @n:({a})", "Expected a TAG field"],
  ["-@team:b", "Expected a TEXT field"],
  ["-@team:[1 2]", "Expected a NUMERIC field"],
  ["-@n:[1 2 3 km]", "Expected a GEO field"],
  ["*=>[KNN 1 @n $first]", "Expected a VECTOR field"],
])("%s gives %j", async (query, expected) => {
  expect(await outcome(query)).toBe(expected);
});

test("dialect 1 ignores a wrong field, as in Redis", async () => {
  expect(await outcome("-@Team:{a}", 1)).toBe("a b c d");
  expect(await outcome("@t:pi 3.14", 1)).toBe("c");
  expect(await redis.found("i", "*", "FILTER none 0 9")).toBe("");
});

test("an error names the field and its place", async () => {
  await expect(redis.found("i", "x -@Team:{a}", "DIALECT 2")).rejects.toThrow(
    "Unknown field at offset 3 near Team",
  );
  await expect(redis.found("i", "*", "FILTER none 0 9 DIALECT 2")).rejects.toThrow("Unknown field near none");
  await expect(redis.found("i", "*", "GEOFILTER n 0 0 1 m DIALECT 2")).rejects.toThrow(
    "Expected a GEO field near n",
  );
});

test.each([
  ["(@team:{a})=>{$weight:1} | (@team:{c})=>{$weight:10}", "c a"],
  ["@team:{c} | (@team:{a})=>{$weight:0.01}", "c a"],
  ["@n:[1 3] ~@team:{c}", "c a b"],
  ["@team:{a|b|c}", "a b c d"],
])("%s ranks %j", async (query, expected) => {
  expect(await redis.ranked("i", query, "DIALECT 2")).toBe(expected);
});

test("RETURN takes the key, and FT.CREATE takes INDEXALL", async () => {
  await redis.run("FT.CREATE all INDEXALL ENABLE PREFIX 1 d: SCHEMA n NUMERIC");
  expect(await redis.search("all", "@n==1", "RETURN 4 __key __key AS id")).toEqual([
    "1",
    "d:a",
    ["__key", "d:a", "id", "d:a"],
  ]);
});

test("a reply lacks the field with the score, unless RETURN names it", async () => {
  await redis.run("FT.CREATE scored PREFIX 1 s: SCORE_FIELD rank SCHEMA t TEXT");
  await redis.run("HSET s:a t x rank 0.5");
  expect(await redis.search("scored", "*")).toEqual(["1", "s:a", ["t", "x"]]);
  expect(await redis.search("scored", "*", "RETURN 1 rank")).toEqual(["1", "s:a", ["rank", "0.5"]]);
  await expect(redis.search("i", "*", "SORTBY t SORTBY n")).rejects.toThrow("Multiple SORTBY steps");
});

describe("a JSON document", async () => {
  const user = {
    name: "Ann",
    jobs: [
      { id: 7, title: "red" },
      { id: 3, title: "roses" },
    ],
    isNew: true,
    boss: null,
  };
  await redis.run(
    "FT.CREATE users ON JSON PREFIX 1 user: SCHEMA $.jobs[*].id AS id NUMERIC $.jobs[*].title AS title TEXT",
  );
  await redis.run("JSON.SET user:a $", JSON.stringify(user));

  test("has 99 words between the elements of an array", async () => {
    expect([
      await redis.found("users", "red roses", "SLOP 98"),
      await redis.found("users", "red roses", "SLOP 99"),
    ]).toEqual(["", "a"]);
  });

  test("returns all values of a path in dialect 3", async () => {
    const returned = async (options: string) => (await redis.search("users", "*", options))[2];
    expect(await returned("RETURN 7 id title $.name $.isNew $.boss $.none __key DIALECT 3")).toEqual([
      "id",
      "[7,3]",
      "title",
      '["red","roses"]',
      "$.name",
      '["Ann"]',
      "$.isNew",
      "[true]",
      "$.boss",
      "[null]",
      "__key",
      "user:a",
    ]);
    expect(await returned("DIALECT 3")).toEqual(["$", JSON.stringify([user])]);
    expect(await returned("RETURN 1 id DIALECT 2")).toEqual(["id", "7"]);
    expect(await redis.search("i", "@n==1", "RETURN 1 team DIALECT 3")).toEqual(["1", "d:a", ["team", "a"]]);
  });

  test("keeps the types of numbers and booleans outside of the schema", async () => {
    await redis.run("FT.CREATE flags ON JSON PREFIX 1 flag: SCHEMA $on AS on TAG SORTABLE");
    await redis.run("JSON.SET flag:a $", '{"n":9,"s":"9","on":true}');
    await redis.run("JSON.SET flag:b $", '{"n":10,"s":"10","on":false}');
    const rows = async (steps: string) =>
      ((await redis.run(`FT.AGGREGATE flags * ${steps}`)) as unknown[]).slice(1);
    expect(await rows("LOAD 3 $.n AS n SORTBY 1 @n")).toEqual([
      ["n", "9"],
      ["n", "10"],
    ]);
    expect(await rows("LOAD 3 $.s AS s SORTBY 1 @s")).toEqual([
      ["s", "10"],
      ["s", "9"],
    ]);
    expect(await rows("FILTER @on GROUPBY 0 REDUCE COUNT 0 AS count")).toEqual([["count", "1"]]);
    expect(await redis.found("flags", "@on:{false}")).toBe("b");
  });

  test("is aggregated by its first values in dialect 3, and shows all", async () => {
    await redis.run("JSON.SET user:b $", '{"jobs":[{"id":10,"title":"red"}]}');
    const rows = async (steps: string) =>
      ((await redis.run(`FT.AGGREGATE users * ${steps} DIALECT 3`)) as unknown[]).slice(1);
    expect(await rows("LOAD 1 @id APPLY @id*2 AS twice SORTBY 2 @id DESC")).toEqual([
      ["id", "[10]", "twice", "20"],
      ["id", "[7,3]", "twice", "14"],
    ]);
    expect(await rows("FILTER @id==7 APPLY @id+1 AS id")).toEqual([["id", "8"]]);
    expect(await rows("GROUPBY 1 @title REDUCE SUM 1 @id AS sum GROUPBY 2 @title @sum")).toEqual([
      ["title", '["red","roses"]', "sum", "17"],
    ]);
    expect(await rows("LOAD * LIMIT 0 1")).toEqual([["$", JSON.stringify([user])]]);
    await expect(rows("GROUPBY 0 REDUCE TOLIST 1 @id")).rejects.toThrow(
      "TOLIST of a JSON value in dialect 3",
    );
    await expect(rows("APPLY (@id) AS copy")).rejects.toThrow("use LOAD with AS");
  });
});

test.each([
  ["LIMIT 0 1 SORTBY 1 @n MAX 0", 4],
  ["LIMIT 0 1 SORTBY 1 @n MAX 2", 2],
  ["LIMIT 0 0 SORTBY 1 @n MAX 2", 0],
  ["SORTBY 1 @n MAX 0 LIMIT 0 1", 1],
])("%s gives %d rows", async (steps, count) => {
  expect(await redis.run(`FT.AGGREGATE i * ${steps}`)).toHaveLength(1 + count);
});

test("an empty text matches a short fuzzy word, and is highlighted", async () => {
  await redis.run("FT.CREATE empty PREFIX 1 e: SCHEMA t TEXT INDEXEMPTY u TEXT INDEXEMPTY");
  await redis.runAll([["HSET", "e:1", "t", "", "u", ""]]);
  const search = (query: string) => redis.run(`FT.SEARCH empty ${query} DIALECT 2 HIGHLIGHT`);
  for (const query of ['@t:""', "@t:%x%", "@t:%%xy%%"])
    expect(await search(query)).toEqual(["1", "e:1", ["t", "<b></b>", "u", ""]]);
  expect(await search("@t:%xy%")).toEqual(["0"]);
});

test("SORTBY an alias returns a hash's own field of that name if the aliased field is missing", async () => {
  await redis.run("FT.CREATE aliased PREFIX 1 own: SCHEMA price AS cost NUMERIC");
  await redis.runAll(["HSET own:1 price 5 cost high".split(" "), "HSET own:2 cost low".split(" ")]);
  expect(await redis.run("FT.SEARCH aliased * SORTBY cost")).toEqual([
    "2",
    "own:1",
    ["cost", "5", "price", "5"],
    "own:2",
    ["cost", "low"],
  ]);
});
