/** What `limits` and `backup-limits` hold. `released/README.md` describes them. */
import { expect } from "bun:test";
import type { Client } from "../../src/client/client.ts";
import { eventually } from "../support/eventually.ts";

export const LIMITS_PORT = 17481;
const VALUE = "x".repeat(1000);
const CACHE_BYTES = 512 * 1024;

/** Checks the keys and limits, that database 1 still evicts and counts, and that database 2 still refuses. */
export async function checkLimitedData(client: Client): Promise<void> {
  const [cache, full] = [await client.keyspace("1"), await client.keyspace("2")];
  const usageOf = async (name: string) => (await client.keyspaceUsage()).find((usage) => usage.name === name);
  expect((await usageOf("1"))?.limit).toEqual({ bytes: CACHE_BYTES, whenFull: "evict" });
  expect((await usageOf("2"))?.limit).toEqual({ bytes: 256 * 1024, whenFull: "refuse" });

  const kept = Array.from({ length: 200 }, (_, n) => `full:${n}`);
  expect(await full.command<string[]>(["MGET", ...kept])).toEqual(kept.map(() => VALUE));
  await eventually("database 2 is counted", async () => !(await usageOf("2"))?.isEstimate);
  await expect(full.put("more", VALUE)).rejects.toMatchObject({ code: "KEYSPACE_FULL" });

  const cached = await cache.command<string[]>(["KEYS", "cache:*"]);
  expect(cached.length).toBeGreaterThan(100);
  const values = await cache.command<(string | null)[]>(["MGET", ...cached]);
  expect(new Set(values.filter((value) => value !== null))).toEqual(new Set([VALUE]));
  await Promise.all(kept.map((_, n) => cache.put(`cache:${cached.length}:${n}`, VALUE)));
  await eventually("database 1 is within its limit, and its counter is exact", async () => {
    const { keys, bytes } = (await usageOf("1"))!;
    return bytes <= CACHE_BYTES && keys === (await cache.command<string[]>(["KEYS", "*"])).length;
  });
}
