/**
 * What `documents`, `backup-documents` and `export-documents.jsonl` hold. `released/README.md` describes
 * them.
 */
import { expect } from "bun:test";
import type { Client } from "../../src/client/client.ts";
import { eventually } from "../support/eventually.ts";

export const DOCUMENTS_PORT = 17491;

/** Checks the document, the filters, the sorted set and the list, and that database 3 has redelivery. */
export async function checkDocumentData(client: Client): Promise<void> {
  expect(await client.command<string>(["JSON.GET", "document"])).toBe(
    '{"z":1.0,"big":9007199254740993,"count":42,"tags":["a","b"]}',
  );

  const items = Array.from({ length: 1000 }, (_, n) => `i${n}`);
  expect(await client.command<boolean[]>(["BF.MEXISTS", "filter", ...items, "one"])).toEqual([
    ...items.map(() => true),
    false,
  ]);
  expect(await client.command<boolean[]>(["BF.MEXISTS", "sparse", "one", "i0"])).toEqual([true, false]);

  const scores = Array.from({ length: 2000 }, (_, n) => 38_000 + n);
  expect(await client.command<[string, number][]>(["ZRANGE", "trimmed", 0, -1, "WITHSCORES"])).toEqual(
    scores.map((score) => [`m${score}`, score]),
  );
  expect(await client.command<number>(["ZCARD", "trimmed"])).toBe(scores.length);
  expect(await client.command<null>(["ZSCORE", "trimmed", "m37999"])).toBeNull();

  const queues = await client.keyspace("3");
  const jobs = () => queues.command<string[]>(["LRANGE", "jobs", 0, -1]);
  await eventually("the popped job is in its list", async () => (await jobs()).length > 1);
  expect(await jobs()).toEqual(["first", "second"]);
  const keyspaces = await client.listKeyspaces();
  expect(keyspaces.map(({ name, redeliver }) => [name, redeliver])).toEqual([["3", true]]);
}
