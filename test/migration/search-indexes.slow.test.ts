/** The definitions of search indexes in `export`, `import` and `import --follow`. */
import { afterAll, afterEach, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Client } from "../../src/client/client.ts";
import { cli } from "../support/cli.ts";
import { eventually } from "../support/eventually.ts";
import { FollowProcess } from "../support/followed-redis.ts";
import { freePorts } from "../support/free-port.ts";
import { startNode } from "../support/module-keys.ts";
import { Relay } from "../support/planted/relay.ts";
import { empty } from "../support/redis-round-trip.ts";
import { definitionsOf, runLines, totalOf } from "../support/search/definitions.ts";
import { MockRediSearch, type Reply } from "../support/search/mock-redisearch.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const cluster = sharedCluster({ nodes: 1, shards: 2 });
const directory = mkdtempSync(join(tmpdir(), "flotilla-indexes-"));
const pathOf = (name: string): string => join(directory, name);
const run = (...args: string[]) => cli(cluster().addresses(), ...args);
const namesIn = async (client: Client): Promise<string[]> => Object.keys(await definitionsOf(client)).sort();
afterEach(() => empty(cluster()));
afterAll(() => rmSync(directory, { recursive: true }));

const SOURCE = [
  "FT.CREATE books PREFIX 2 book: b\xff: FILTER @year>0 SCORE 0.5 SCORE_FIELD rank NOOFFSETS STOPWORDS 1 caf\xc3\xa9 SCHEMA " +
    "year NUMERIC SORTABLE isbn AS code TAG SEPARATOR ; CASESENSITIVE INDEXEMPTY flags GEO NOINDEX " +
    "near VECTOR HNSW 8 TYPE FLOAT16 DIM 2 DISTANCE_METRIC IP M 8 INDEXMISSING title TEXT WEIGHT 0.1 NOSTEM",
  // In FT.CREATE, these names would be options of the previous field.
  "FT.ALTER books SCHEMA ADD weight NUMERIC",
  "FT.ALTER books SCHEMA ADD sortable TAG",
  "FT.ALIASADD library books",
  "FT.ALIASADD b\xc3\xbccher books",
  "FT.CREATE \xff ON JSON STOPWORDS 0 SCHEMA $.tags[*] AS tags TAG",
  "HSET book:1 title roses year 1999 weight 3",
];

async function startSource() {
  const source = await startNode();
  await runLines(source.client, ...SOURCE);
  await source.client.createKeyspace("3", { colocated: true });
  await runLines(
    await source.client.keyspace("3"),
    "FT.CREATE carts SCHEMA owner TAG",
    "HSET cart owner ada",
  );
  return source;
}

async function expectCopyOf(source: Client): Promise<void> {
  const copy = await cluster().connect();
  expect(await definitionsOf(copy)).toEqual(await definitionsOf(source));
  expect(await definitionsOf(await copy.keyspace("3"))).toEqual(
    await definitionsOf(await source.keyspace("3")),
  );
  expect(await totalOf(copy, "library", "roses @weight:[3 3]")).toBe(1);
}

/** The reply of RediSearch to FT.INFO after the name. Each field is a name followed by its description. */
function infoOf(definition: string, ...fields: readonly string[]): Reply[] {
  const attributes = fields.map((field) => `identifier ${field.split(" ")[0]} attribute ${field}`.split(" "));
  const all = ["key_type", "HASH", "prefixes", ["book:"], ...definition.split(" ")];
  return ["index_options", [], "index_definition", all, "attributes", attributes, "num_docs", 0];
}

const BOOKS = infoOf(
  "default_language english language_field __language default_score 1 payload_field __payload indexes_all false",
  "title type TEXT WEIGHT 3 SORTABLE",
  "year type NUMERIC SORTABLE UNF",
  "near type VECTOR algorithm HNSW data_type FLOAT32 dim 2 distance_metric L2 M 16 ef_construction 200",
);
const CREATE_BOOKS =
  "FT.CREATE books PREFIX 1 book: SCHEMA title TEXT WEIGHT 3 SORTABLE year NUMERIC SORTABLE near VECTOR HNSW 6 DIM 2 TYPE FLOAT32 DISTANCE_METRIC L2";

test("JSON Lines carries indexes and aliases in version 4, and an import can be repeated", async () => {
  await using source = await startSource();
  const path = pathOf("all.jsonl");
  expect((await cli([source.address], "export", path)).output).toContain("2 keys and 3 search indexes");
  expect(readFileSync(path, "utf8")).toStartWith('{"format":"flotilla-export","version":4}');
  expect((await run("import", path, "--dry-run")).output).toContain(
    "would import 2 keys and 3 search indexes",
  );
  expect(await namesIn(await cluster().connect())).toEqual([]);
  expect(await run("import", path)).toMatchObject({ code: 0, errors: "" });
  await expectCopyOf(source.client);
  const again = await run("import", path);
  expect([again.code, again.output]).toEqual([0, expect.stringContaining("kept 3 existing search indexes")]);
});

test("an export of one keyspace has its indexes, one of a prefix has none, and an RDB file omits them", async () => {
  await using source = await startSource();
  await cli([source.address], "--keyspace", "3", "export", pathOf("one.jsonl"));
  const prefixed = await run("import", pathOf("one.jsonl"), "--key-prefix", "old:");
  expect([prefixed.code, prefixed.errors]).toEqual([1, expect.stringContaining('"carts": --key-prefix')]);
  await run("import", pathOf("one.jsonl"));
  expect(await namesIn(await cluster().connect())).toEqual(["carts"]);
  await cli([source.address], "export", pathOf("prefix.jsonl"), "--prefix", "book:");
  expect(readFileSync(pathOf("prefix.jsonl"), "utf8")).toStartWith(
    '{"format":"flotilla-export","version":1}',
  );
  const { code, errors } = await cli([source.address], "export", pathOf("all.rdb"));
  expect([code, errors]).toEqual([1, expect.stringContaining('the search index "books": only JSON Lines')]);
});

test("an import from Flotilla copies the indexes of each database", async () => {
  await using source = await startSource();
  expect(await run("import", `redis://${source.address}`)).toMatchObject({ code: 0, errors: "" });
  await expectCopyOf(source.client);
});

test("an import keeps an index with another definition, and an alias of another index", async () => {
  await using source = await startSource();
  const copy = await cluster().connect();
  await runLines(copy, "FT.CREATE \xff SCHEMA mine TAG", "FT.ALIASADD library \xff");
  const before = await definitionsOf(copy);
  const { code, errors } = await run("import", `redis://${source.address}`, "--replace");
  expect(code).toBe(1);
  expect(errors).toContain('the alias "library" of the search index "books": it names another index');
  expect(errors).toContain('"\\xff": it exists with another definition');
  expect(await definitionsOf(copy)).toEqual({ ...before, books: expect.anything() });
});

test("an import from RediSearch creates the same index, and names the features that it refuses", async () => {
  using redis = await MockRediSearch.start({
    german: infoOf("default_language german", "title type TEXT WEIGHT 1"),
    tagalog: infoOf("default_language tagalog", "title type TEXT WEIGHT 1"),
    shapes: infoOf("default_score 1", "area type GEOSHAPE coord_system FLAT"),
    books: BOOKS,
  });
  const { code, errors } = await run("import", redis.url);
  expect(code).toBe(1);
  expect(errors).toContain(
    'skipped in keyspace default: the search index "tagalog": search does not support the language tagalog',
  );
  expect(errors).toContain('"shapes": search does not support the field type GEOSHAPE');
  expect(errors).toContain("does not report the aliases");
  await using expected = await startNode();
  await runLines(
    expected.client,
    CREATE_BOOKS,
    "FT.CREATE german LANGUAGE german PREFIX 1 book: SCHEMA title TEXT",
  );
  expect(await definitionsOf(await cluster().connect())).toEqual(await definitionsOf(expected.client));
});

test("--follow copies the indexes, and applies their changes, also if they are repeated", async () => {
  using redis = await MockRediSearch.start({ books: BOOKS });
  const copy = await cluster().connect();
  await runLines(copy, "FT.CREATE mine SCHEMA owner TAG");
  const changes = [
    CREATE_BOOKS.replace("CREATE", "_CREATEIFNX").replace("books", "old"),
    "FT.CREATE older SCHEMA owner TAG",
    "HSET book:1 title roses shelf garden",
    "FT._ALTERIFNX books SCHEMA ADD shelf TAG",
    "FT._ALIASADDIFNX library old",
    "FT.ALIASUPDATE library books",
    "FT.ALIASADD brief books",
    "FT._ALIASDELIFX brief",
    "_FT._DROPINDEXIFX old _FORCEKEEPDOCS",
    "FT._DROPIFX older KEEPDOCS",
  ];
  redis.replicate(CREATE_BOOKS, ...changes.flatMap((line) => [line, line]), ...changes);
  await using follow = new FollowProcess(cluster(), redis.url, "--accept", "indexes");
  await follow.caughtUp();
  expect(follow.err).not.toContain("skipped");
  redis.replicate("FT._CREATEIFNX brief TEMPORARY 9 SCHEMA a TAG", "FT._CREATEIFNX mine SCHEMA other TAG");
  redis.replicate("FT._ALTERIFNX unreported SCHEMA ADD year NUMERIC");
  await follow.complete();
  expect(follow.err).toContain('FT.ALTER of the search index "unreported": Unknown');
  expect(follow.err).toContain('"brief": search does not support the option TEMPORARY');
  expect(follow.err).toContain('"mine": it exists with another definition');
  expect(await namesIn(copy)).toEqual(["books", "mine"]);
  expect(await totalOf(copy, "library", "@shelf:{garden}")).toBe(1);
  await expect(totalOf(copy, "brief", "*")).rejects.toThrow("no such index");
});

test("--follow drops the indexes at each kind of flush, and when it may empty the cluster", async () => {
  using redis = await MockRediSearch.start({ books: BOOKS });
  const copy = await cluster().connect();
  await using first = new FollowProcess(cluster(), redis.url);
  await first.caughtUp();
  for (const [at, flush] of [["FLUSHDB"], ["FLUSHALL"], ["MULTI", "SET k v", "FLUSHDB", "EXEC"]].entries()) {
    redis.replicate(...flush, `FT._CREATEIFNX after${at} SCHEMA a TAG`, `SET step ${at}`);
    await eventually(
      "the copy has the writes",
      async () => (await copy.command(["GET", "step"])) === `${at}`,
    );
    expect(await namesIn(copy)).toEqual([`after${at}`]);
  }
  await first.kill();
  using other = await MockRediSearch.start({ books: BOOKS });
  await using second = new FollowProcess(cluster(), other.url, "--yes");
  await second.complete();
  expect(await namesIn(copy)).toEqual(["books"]);
});

test.each([
  ["FT.ALTER books SCHEMA ADD shelf TAG", /"books": it exists with another definition/, "FT.DROPINDEX books"],
  ["FT.ALIASDEL library", /the alias "library"/, undefined],
  ["FT.ALIASUPDATE library mine", /the alias "library"/, undefined],
  ["FT.ALIASADD extra books", /the alias "extra"/, "FT.ALIASDEL extra"],
])("--follow notices a client's %s, also in a later run", async (change, message, undo) => {
  // The mock does not list the aliases. The relay turns the reply for the second one into an error.
  const aliases = { library: { value: ["index_name", "books", ...BOOKS] }, extra: { value: ["unknown"] } };
  using redis = await MockRediSearch.start(Object.defineProperties({ books: BOOKS }, aliases));
  const port = freePorts(1)[0]!;
  using relay = await Relay.listen(port, Number(new URL(redis.url).port));
  let offset = 0;
  relay.edit = (text) => {
    offset = Number(/PSYNC\r\n\$40\r\n\w+\r\n\$\d+\r\n(\d+)/.exec(text)?.[1] ?? offset);
    // The mock cannot continue its stream by itself.
    if (offset > 0 && text.startsWith("+FULLRESYNC"))
      return `+CONTINUE\r\n${text.slice(text.indexOf("*") + offset - 1)}`;
    return text.endsWith("\nunknown\r\n") ? "-Unknown index name\r\n" : text;
  };
  const copy = await cluster().connect();
  await runLines(copy, "FT.CREATE mine SCHEMA owner TAG", "FT.ALIASADD own mine");
  redis.replicate("FT._ALIASADDIFNX library books");
  for (const isFirst of [true, false]) {
    await using follow = new FollowProcess(cluster(), `redis://127.0.0.1:${port}`);
    await follow.caughtUp();
    if (isFirst) await runLines(copy, change);
    else expect(follow.err).toContain("continuing the import");
    follow.process.kill("SIGINT");
    await follow.fails(message);
  }
  if (undo !== undefined) await runLines(copy, undo);
  if (undo?.includes("DROP")) await runLines(copy, CREATE_BOOKS);
  await runLines(copy, "FT.ALIASUPDATE library books");
  await using last = new FollowProcess(cluster(), `redis://127.0.0.1:${port}`);
  await last.complete();
});
