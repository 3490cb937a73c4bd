import { expect, test } from "bun:test";
import { DEFAULT_STOP_WORDS } from "../search/text.ts";
import { createIndex } from "./import/create-index.ts";
import { type Plain, readIndexes } from "./index-info.ts";
import { type IndexItem, Refusal } from "./items.ts";

const field = (name: string, words: string, ...rest: Plain[]): Plain => [
  ...["identifier", name, "attribute", name, "user_indexed_memory", "0"],
  ...words.split(" "),
  ...rest,
];

/** The form of valkey-search 1.2. */
async function readValkeyIndex(...settings: Plain[]): Promise<IndexItem> {
  const algorithm = "name HNSW m 8 ef_construction 100 ef_runtime 10".split(" ");
  const space = "capacity 10 dimensions 3 distance_metric L2 size 0 data_type FLOAT32 algorithm".split(" ");
  const attributes = [
    field("code", "type TAG SEPARATOR ; CASESENSITIVE 1 size 0"),
    field("genre", "type TAG SEPARATOR , CASESENSITIVE 0 size 0"),
    field("near", "type VECTOR index", [...space, algorithm]),
    field("title", "type TEXT WITH_SUFFIX_TRIE 0 NO_STEM 1 WEIGHT 1"),
    field("year", "type NUMERIC size 0"),
  ];
  const info = [
    ...[
      "index_name",
      "books",
      "index_definition",
      ["key_type", "HASH", "prefixes", ["book:"], "default_score", "1"],
    ],
    ...["attributes", attributes, "backfill_in_progress", "0", "stop_words", ["the"], ...settings],
  ];
  return (
    await readIndexes(async (name) => (name === "FT._LIST" ? ["books"] : info), undefined)
  )[0] as IndexItem;
}

async function refusalsOf(index: IndexItem): Promise<string[]> {
  const reasons: string[] = [];
  await createIndex(undefined, index, true, (reason) => reasons.push(reason));
  return reasons;
}

test("an index of valkey-search is read without its statistics", async () => {
  const index = await readValkeyIndex("min_stem_size", "4");
  expect(index.args.join(" ")).toBe(
    "ON HASH PREFIX 1 book: STOPWORDS 1 the SCHEMA code TAG SEPARATOR ; CASESENSITIVE genre TAG SEPARATOR , " +
      "near VECTOR HNSW 10 TYPE FLOAT32 DIM 3 DISTANCE_METRIC L2 M 8 EF_CONSTRUCTION 100 " +
      "title TEXT WEIGHT 1 NOSTEM year NUMERIC",
  );
  expect(await refusalsOf(index)).toEqual([]);
});

test("the default stop words, which valkey-search lists, are no other definition", async () => {
  const listed = await readValkeyIndex("stop_words", DEFAULT_STOP_WORDS);
  const info = ["index_name", "books", "attributes", [["identifier", "a", "attribute", "a", "type", "TEXT"]]];
  const args = [...listed.args.slice(5, listed.args.indexOf("SCHEMA")), "SCHEMA", "a", "TEXT"];
  const reasons: string[] = [];
  await createIndex(
    async () => info,
    { ...listed, args },
    true,
    (reason) => reasons.push(reason),
  );
  expect([args[0], reasons]).toEqual(["STOPWORDS", []]);
});

test("an index of valkey-search that splits words differently is refused", async () => {
  expect(await refusalsOf(await readValkeyIndex("punctuation", ","))).toEqual([
    expect.stringContaining("PUNCTUATION"),
  ]);
});

test.each(["ERR unknown command 'FT._LIST'", "ERR Command is not available: 'FT._LIST'"])(
  "a server that replies %p has no indexes",
  async (error) => {
    expect(await readIndexes(() => Promise.reject(new Refusal(error)), undefined)).toEqual([]);
  },
);
