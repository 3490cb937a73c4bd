/** The commands that describe an index. Some clients read the reply of FT.INFO by position. */
import { afterAll, expect, test } from "bun:test";
import type { Reply } from "../sim/clients/redis-replies.ts";
import { recordOf, SearchClient } from "../support/search/search-client.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";

/** The order in which version 4 of node-redis expects the first entries. */
const ENTRIES = `
  index_name index_options index_definition attributes num_docs max_doc_id num_terms num_records inverted_sz_mb
  vector_index_sz_mb total_inverted_index_blocks offset_vectors_sz_mb doc_table_size_mb sortable_values_size_mb
  key_table_size_mb records_per_doc_avg bytes_per_record_avg offsets_per_term_avg offset_bits_per_record_avg
  hash_indexing_failures indexing percent_indexed gc_stats cursor_stats stopwords_list`;

/** go-redis takes the first values of these lists by position, and panics if a list is shorter. */
const LISTS = {
  index_definition: ["key_type", "prefixes", "default_score"],
  cursor_stats: ["global_idle", "global_total", "index_capacity", "index_total"],
  "Index Errors": ["indexing failures", "last indexing error", "last indexing error key"],
};

const { node, port } = (await startMemoryNodes(1))[0]!;
const redis = await SearchClient.connect(port);
afterAll(async () => {
  redis[Symbol.dispose]();
  await node.stop();
});

test("FT.INFO has its entries at fixed positions, also with stop words and an alias", async () => {
  await redis.run("FT.CREATE books STOPWORDS 1 the SCHEMA title TEXT");
  await redis.run("FT.ALIASADD library books");
  const info = await redis.info("books");
  const names = ENTRIES.trim().split(/\s+/);
  expect(Object.keys(info).slice(0, names.length)).toEqual(names);
  for (const [list, first] of Object.entries(LISTS))
    expect(Object.keys(recordOf(info[list]!)).slice(0, first.length)).toEqual(first);
});

test("FT.INFO counts the open cursors of the node and of the index", async () => {
  for (const name of ["one", "two"]) await redis.run(`FT.CREATE ${name} SCHEMA n NUMERIC`);
  await redis.runAll(["a", "b"].map((key) => ["HSET", key, "n", "1"]));
  const open = async (name: string) =>
    ((await redis.run(`FT.AGGREGATE ${name} * WITHCURSOR COUNT 1`)) as Reply[])[1];
  const counts = async (name: string) =>
    Object.values(recordOf((await redis.info(name)).cursor_stats!)).join(" ");
  const id = await open("one");
  await open("one");
  await open("two");
  expect([await counts("one"), await counts("two")]).toEqual(["3 3 1024 2", "3 3 1024 1"]);
  await redis.run(`FT.CURSOR DEL one ${id}`);
  expect(await counts("one")).toBe("2 2 1024 1");
});

test("FT.ALIASLIST lists the aliases of an index, and takes no alias for its name", async () => {
  await redis.run("FT.CREATE named SCHEMA n NUMERIC");
  expect(await redis.run("FT.ALIASLIST named")).toEqual([]);
  for (const alias of ["first", "second"]) await redis.run(`FT.ALIASADD ${alias} named`);
  expect(await redis.run("FT.ALIASLIST named")).toEqual(["first", "second"]);
  for (const name of ["first", "none"])
    await expect(redis.run(`FT.ALIASLIST ${name}`)).rejects.toThrow(`Index not found: ${name}`);
});
