/** What `search`, `backup-search` and `export-search.jsonl` hold. `released/README.md` describes them. */
import { expect } from "bun:test";
import type { Client } from "../../src/client/client.ts";
import { eventually } from "../support/eventually.ts";

export const SEARCH_PORT = 17511;

interface SearchReply {
  readonly total_results: number;
  readonly results: readonly { readonly id: string }[];
}

/** Checks the large value, the alias, and a query on each field of both indexes. */
export async function checkSearchData(client: Client): Promise<void> {
  expect(Buffer.alloc(20 * 1024 * 1024, "h").equals((await client.get("huge"))!)).toBe(true);

  const search = (...args: (string | Uint8Array)[]): Promise<SearchReply> =>
    client.command<SearchReply>(["FT.SEARCH", ...args, "NOCONTENT", "LIMIT", 0, 100, "DIALECT", 2]);
  const keysOf = async (...args: (string | Uint8Array)[]): Promise<string[]> =>
    (await search(...args)).results.map(({ id }) => id).sort();

  await eventually(
    "the books are indexed",
    async () => (await search("books", "rose")).total_results === 500,
  );
  const shelf = Array.from({ length: 50 }, (_, n) => `book:${10 * n + 3}`);
  expect(await keysOf("library", "@shelf:{s3}")).toEqual(shelf.sort());
  const vector = new Uint8Array(Float32Array.of(250, 1, 2, 3).buffer);
  expect(await keysOf("books", "*=>[KNN 3 @v $near]", "PARAMS", "2", "near", vector)).toEqual([
    "book:249",
    "book:250",
    "book:251",
  ]);
  expect(await keysOf("users", "@roles:{editor}")).toEqual(["user:1"]);
  expect(await keysOf("users", "@roles:{guest}")).toEqual([]);
}

/** Waits until the index is built, and checks the keys that a query finds. */
export async function expectFound(
  client: Client,
  index: string,
  query: string,
  keys: readonly string[],
): Promise<void> {
  await eventually(`${index} finds ${keys} for ${query}`, async () => {
    const { results } = await client.command<SearchReply>(["FT.SEARCH", index, query, "NOCONTENT"]);
    expect(results.map(({ id }) => id).sort()).toEqual([...keys]);
    return true;
  });
}
