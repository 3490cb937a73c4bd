/** The layout of FT.INFO, which some clients read by position. */
import { expect, test } from "bun:test";
import type { Reply } from "../sim/clients/redis-replies.ts";
import { SearchClient } from "../support/search/search-client.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";

/** Where version 4 of node-redis expects the values of these entries. */
const POSITIONS = {
  attributes: 7,
  num_docs: 9,
  hash_indexing_failures: 39,
  indexing: 41,
  percent_indexed: 43,
  gc_stats: 45,
  cursor_stats: 47,
  stopwords_list: 49,
};

test("FT.INFO has its entries at fixed positions, also with stop words and an alias", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { node, port } = (await startMemoryNodes(1))[0]!;
  cleanup.defer(() => node.stop());
  using redis = await SearchClient.connect(port);
  await redis.run("FT.CREATE books STOPWORDS 1 the SCHEMA title TEXT");
  await redis.run("FT.ALIASADD library books");
  const reply = (await redis.run("FT.INFO books")) as Reply[];
  for (const [name, position] of Object.entries(POSITIONS)) expect(reply[position - 1]).toBe(name);
});
