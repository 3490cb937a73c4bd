/** What the query language of FT.SEARCH finds, and the forms of its replies. */
import { afterAll, describe, expect, test } from "bun:test";
import { createClient } from "redis";
import { recordOf, SearchClient } from "../support/search/search-client.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";

const { node, port } = (await startMemoryNodes(1, { shards: 4, groups: 1 }))[0]!;
const redis = await SearchClient.connect(port);
afterAll(async () => {
  redis[Symbol.dispose]();
  await node.stop();
});

await redis.run(
  "FT.CREATE books PREFIX 1 book: SCHEMA title TEXT WEIGHT 3 SORTABLE blurb TEXT INDEXEMPTY " +
    "isbn AS code TAG CASESENSITIVE shelf TAG INDEXMISSING INDEXEMPTY year NUMERIC shop GEO",
);
const BOOKS = {
  a: {
    title: "Red Roses",
    blurb: "Roses and the red tulips",
    isbn: "A-1",
    shelf: "Home, Plants",
    year: 1999,
  },
  b: { title: "The Gardener", blurb: "He runs through red old roses", isbn: "a-1", shelf: "", year: 2010.5 },
  c: { title: "Running", blurb: "", year: -5, shop: "13.40,52.52" },
  d: { title: "ÉTÉ à Paris", blurb: "e\\-mail for tulip", shelf: "new york", shop: "2.35,48.85" },
};
await redis.runAll([
  ...Object.entries(BOOKS).map(([key, book]) => [
    "HSET",
    `book:${key}`,
    ...Object.entries(book).flat().map(String),
  ]),
  ["HSET", "other:x", "title", "roses"],
  ["SET", "book:string", "roses"],
]);

describe.each([1, 2])("in dialect %d", (dialect) => {
  test.each([
    ["*", "a b c d"],
    ["ROSE", "a b"],
    ["run", "b c"],
    ["été", "d"],
    ["e\\-mail", "d"],
    ["the", ""],
    ["the gardener", "b"],
    ["@title:roses", "a"],
    ["@title|blurb:running", "b c"],
    ["@title:(roses|running)", "a c"],
    ["roses -tulip", "b"],
    ["roses ~tulip", "a b"],
    ['"red roses"', "a"],
    ['"roses red"', "a"],
    ['"old red"', ""],
    ['@blurb:""', "c"],
    ["(red roses)=>{$slop:0;$inorder:true}", "a"],
    ["@blurb:(red roses)=>{$slop:1;$inorder:true}", "b"],
    ["gard*", "b"],
    ["*ips", "a"],
    ["*arden*", "b"],
    ["w'r?n*'", "b c"],
    ["w'?t?'", "d"],
    ["w'ét?'", "d"],
    ["w'?tè'", ""],
    ["%tulyp%", "d"],
    ["%%tulyp%%", "a d"],
    ["@shelf:{PLANTS}", "a"],
    ["@shelf:{new york | home}", "a d"],
    ["@shelf:{pla*}", "a"],
    ['@shelf:{""}', "b"],
    ["@code:{A\\-1}", "a"],
    ["ismissing(@shelf)", "c"],
    ["@year:[1999 2010.5]", "a b"],
    ["@year:[(1999 +inf]", "b"],
    ["@year:[-inf (1999]", "c"],
    ["-@year:[0 inf]", "c d"],
    ["@year>=1999 @year!=2010.5", "a"],
    ["@shop:[13 52 100 km]", "c"],
    ["@shop:[13 52 600 mi]", "c d"],
  ])("%s finds %j", async (query, keys) => {
    expect(await redis.found("books", query, `DIALECT ${dialect}`)).toBe(keys);
  });
});

test.each([
  ["@title:roses tulips", "", "a"],
  ["-roses tulips", "b c d", "d"],
  ["@year:[0 inf] @shelf:{home} | @shop:[13 52 100 km]", "a", "a c"],
  ["'old red'", "b", ""],
])("%s finds %j in dialect 1, and %j in dialect 2", async (query, first, second) => {
  expect(await redis.found("books", query)).toBe(first);
  expect(await redis.found("books", query, "DIALECT 2")).toBe(second);
});

test.each([
  ["rose", "VERBATIM", ""],
  ["red", "INFIELDS 1 title", "a"],
  ["*", "INKEYS 2 book:b other:x", "b"],
  ["*", "FILTER year 0 2000", "a"],
  ["*", "GEOFILTER shop 2 49 50 km", "d"],
  ["roses old", "INORDER", ""],
  ["runs red", "SLOP 0", ""],
  ["runs red", "SLOP 1", "b"],
  ["@shelf:{$tag} @year:[$low inf] $word", "PARAMS 6 tag home low 5 word rose DIALECT 2", "a"],
])("%s with %s finds %j", async (query, options, keys) => {
  expect(await redis.found("books", query, options)).toBe(keys);
});

test("results are ranked, sorted and paged", async () => {
  expect(await redis.ranked("books", "running")).toBe("c b");
  expect(await redis.ranked("books", "(@blurb:runs)=>{$weight:9} | @title:running")).toBe("b c");
  expect(await redis.ranked("books", "*", "SORTBY year")).toBe("c a b d");
  expect(await redis.ranked("books", "*", "SORTBY year DESC")).toBe("b a c d");
  expect(await redis.ranked("books", "*", "SORTBY title LIMIT 1 2")).toBe("c b");
  expect(await redis.search("books", "*", "LIMIT 0 0")).toEqual(["4"]);
  expect(await redis.search("books", "*", "LIMIT 9 9")).toEqual(["4"]);
});

test("BM25STD follows its formula", async () => {
  // One of four documents has the word, three times by its weight. Its length is 9, and the sum of all is 32.
  const expected = (Math.log(1 + 3.5 / 1.5) * 3 * 2.2) / (3 + 1.2 * (0.25 + (0.75 * 9) / (32 / 4)));
  const [, , score] = await redis.search("books", "gardener", "VERBATIM WITHSCORES NOCONTENT");
  expect(Number(score)).toBeCloseTo(expected, 9);
});

test("a numeric sort key is a string only beside the whole hash", async () => {
  const keyWith = async (options: string) =>
    (await redis.search("books", "*", `SORTBY year WITHSORTKEYS ${options}`))[2];
  expect([await keyWith(""), await keyWith("RETURN 1 title")]).toEqual(["$-5", "#-5"]);
});

test("RETURN chooses and renames fields", async () => {
  expect(await redis.search("books", "@year:[1999 1999]", "RETURN 5 code year AS y none")).toEqual([
    "1",
    "book:a",
    ["code", "A-1", "y", "1999"],
  ]);
});

test("node-redis reads the replies in RESP2 and RESP3", async () => {
  for (const RESP of [2, 3] as const) {
    const client = await createClient({ url: `redis://127.0.0.1:${port}`, RESP }).connect();
    const reply = await client.ft.search("books", "@year:[-9 0]", { RETURN: ["title"] });
    const info = await client.ft.info("books");
    client.destroy();
    expect(reply).toMatchObject({ total: 1, documents: [{ id: "book:c", value: { title: "Running" } }] });
    expect(info).toMatchObject({ index_name: "books", num_docs: 4 });
  }
});

test("JSON documents are indexed by paths, with all elements of arrays", async () => {
  await redis.run(
    "FT.CREATE users ON JSON PREFIX 1 user: SCHEMA $.notes[*] AS notes TEXT $.tags AS tags TAG " +
      "$..size AS size NUMERIC $.isNew AS isNew TAG",
  );
  const a = { notes: ["likes red", "roses grow"], tags: ["x,y", "z"], size: [1, 9], isNew: true };
  await redis.runAll([
    ["JSON.SET", "user:a", "$", JSON.stringify(a)],
    ["JSON.SET", "user:b", "$", '{"notes":["red\\u0020roses"],"tags":null,"home":{"size":5},"isNew":false}'],
    ["JSON.SET", "user:c", "$", '{"size":"large"}'],
    ["HSET", "user:d", "size", "5"],
  ]);
  const found = (query: string) => redis.found("users", query);
  expect(await found("*")).toBe("a b");
  expect([await found("red roses"), await found('"red roses"')]).toEqual(["a b", "b"]);
  expect([await found("@tags:{x\\,y}"), await found("@tags:{x}")]).toEqual(["a", ""]);
  expect([await found("@size:[8 10]"), await found("@size:[2 8]")]).toEqual(["a", "b"]);
  expect(await found("@isNew:{false}")).toBe("b");
  expect(await redis.search("users", "@tags:{z}")).toEqual(["1", "user:a", ["$", JSON.stringify(a)]]);
  expect(await redis.search("users", "@size:[5 5]", "RETURN 2 $.home size")).toEqual([
    "1",
    "user:b",
    ["$.home", '{"size":5}', "size", "5"],
  ]);
  expect(await redis.info("users")).toMatchObject({ num_docs: "2", hash_indexing_failures: "1" });
  await redis.run("JSON.SET user:c $.size 5");
  expect(await found("@size:[5 5]")).toBe("b c");
});

test.each([
  ["FT.SEARCH none x", "none: no such index"],
  ["FT.INFO none", "Unknown index name"],
  ["FT.DROPINDEX none", "Unknown Index name"],
  ["FT.CREATE books SCHEMA a TEXT", "Index already exists"],
  ["FT.CREATE new SCHEMA a TEXT a TAG", "Duplicate field in schema - a"],
  ["FT.CREATE new ON JSON SCHEMA $[ TEXT", "Invalid JSONPath"],
  ["FT.CREATE new TEMPORARY 5 SCHEMA a TEXT", "ERR search does not support the option TEMPORARY"],
  ["FT.CREATE new LANGUAGE tagalog SCHEMA a TEXT", "ERR search does not support the language tagalog"],
  ["FT.CREATE new FILTER 1<@a<5 SCHEMA a NUMERIC", "Syntax error"],
  ["FT.SEARCH books * RETURN title", "the number of arguments must come before `title`"],
  ["FT.SEARCH books @year:[1", "Syntax error at offset 8"],
  ["FT.SEARCH books * DIALECT 4", "ERR search does not support dialect 4"],
  ["FT.SEARCH books * SUMMARIZE", "ERR search does not support the option SUMMARIZE"],
  ["FT.SEARCH books * SORTBY none", "Property `none` not loaded nor in schema"],
  ["FT.SEARCH books * LIMIT 999999 2", "LIMIT exceeds maximum of 1000000"],
  ["FT.SEARCH books $none DIALECT 2", "No such parameter `none`"],
  ["FT.SUGADD a b 1", "search has no suggestions"],
  ["FT.ADD books book:9 1 FIELDS title Roses", "write a document with HSET"],
  ["FT.MGET books book:1", "read a document with HGETALL"],
])("%s fails with %j", async (line, message) => {
  await expect(redis.run(line)).rejects.toThrow(message);
});

test("HIGHLIGHT marks the words that match", async () => {
  expect(await redis.search("books", "@blurb:(run ol*)", "RETURN 2 title blurb HIGHLIGHT TAGS [ ]")).toEqual([
    "1",
    "book:b",
    ["title", "The Gardener", "blurb", "He [runs] through red [old] roses"],
  ]);
  const [, , fields] = await redis.search("books", "@shelf:{home} rose", "HIGHLIGHT FIELDS 1 title");
  expect(recordOf(fields)).toMatchObject({ title: "Red <b>Roses</b>", blurb: BOOKS.a.blurb, year: "1999" });
});

test("FT.TAGVALS lists the tags of the current documents", async () => {
  await redis.runAll([
    ["HSET", "book:gone", "shelf", "attic"],
    ["FT.SEARCH", "books", "*"],
    ["DEL", "book:gone"],
  ]);
  expect(await redis.run("FT.TAGVALS books shelf")).toEqual(["", "home", "new york", "plants"]);
});

test("an index keeps its filter and its aliases when fields are added", async () => {
  await redis.run("FT.CREATE old PREFIX 1 book: FILTER @year<2000&&@__key!='book:c' SCHEMA title TEXT");
  await redis.run("FT.ALIASADD shelf books");
  await expect(redis.run("FT.ALIASADD shelf old")).rejects.toThrow("Alias already exists");
  await redis.run("FT.ALIASUPDATE shelf old");
  await redis.run("FT.ALTER shelf SCHEMA ADD weight NUMERIC isbn TAG");
  expect(await redis.found("shelf", "@isbn:{a-1}")).toBe("a");
  await expect(redis.run("FT.ALTER old SCHEMA ADD isbn TAG")).rejects.toThrow("Duplicate field");
  await redis.run("FT.ALIASDEL shelf");
  await expect(redis.found("shelf", "*")).rejects.toThrow("no such index");
  await expect(redis.run("FT.ALIASDEL old")).rejects.toThrow("Alias does not exist");
});

test("a search in a transaction sees its writes, and none may follow it", async () => {
  const block = (...lines: string[]) =>
    redis.client.pipeline(["MULTI", ...lines, "EXEC"].map((line) => line.split(" ")));
  const search = "FT.SEARCH block * LIMIT 0 0";
  const replies = await block(
    "FT.CREATE block PREFIX 1 block: SCHEMA n TAG",
    "HSET block:1 n 1",
    search,
    "HLEN block:1",
  );
  expect(replies.at(-1)).toBe("*4\r\n+OK\r\n:1\r\n*1\r\n:1\r\n:1");
  expect((await block(search, "DEL block:1")).at(-1)).toStartWith("-EXECABORT");
  expect((await block("FT.DROPINDEX block DD", "HLEN block:1")).at(-1)).toStartWith("-EXECABORT");
  expect((await block(search)).at(-1)).toBe("*1\r\n*1\r\n:1");
});
