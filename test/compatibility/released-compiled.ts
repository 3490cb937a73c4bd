/**
 * What `compiled`, `backup-compiled` and `export-compiled.jsonl` hold. `released/README.md` describes them.
 */
import { expect } from "bun:test";
import type { Client } from "../../src/client/client.ts";
import { expectFound } from "./released-search.ts";

export const COMPILED_PORT = 17521;

const NUMBERS = Array.from({ length: 2000 }, (_, n) => 1001 + n);

/** Checks the collections that the script has written, and the indexes of two languages. */
export async function checkCompiledData(client: Client): Promise<void> {
  expect(await client.command<string[]>(["LRANGE", "hot:list", 0, -1])).toEqual(NUMBERS.map((n) => `e${n}`));
  expect(await client.command<string[]>(["ZRANGE", "hot:zset", 0, -1])).toEqual(NUMBERS.map((n) => `m${n}`));
  expect(await client.command<number>(["HLEN", "hot:hash"])).toBe(7);
  expect(await client.command<string>(["HGET", "hot:hash", "f4"])).toBe("3000");
  const entries = await client.command<[id: string][]>(["XRANGE", "hot:stream", "-", "+"]);
  expect(entries.map(([id]) => id)).toEqual(NUMBERS.slice(-100).map((n) => `${n}-1`));
  await expectFound(client, "german", "Haus", ["de:1"]);
  await expectFound(client, "chinese", "数据", ["zh:1"]);
}
