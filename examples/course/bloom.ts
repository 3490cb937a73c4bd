/**
 * Counts the data blocks that lookups of missing keys read. Arguments: sizes of the bloom filter, in bits per
 * key.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { open } from "flotilla/engine";

const KEYS = 100_000;
const key = (number: number): Buffer => Buffer.from(`key:${String(number).padStart(6, "0")}`);

/** Stores the even keys in one table, and looks up the odd keys between them. */
async function blocksRead(directory: string, bloomBitsPerKey: number): Promise<number> {
  await using store = await open(directory, { bloomBitsPerKey });
  const batch = store.batch();
  for (let i = 0; i <= KEYS; i++) batch.put(key(2 * i), Buffer.from("value"));
  await store.write(batch);
  await store.flush();

  for (let i = 0; i < KEYS; i++) store.getSync(key(2 * i + 1));
  const { blockCacheHits, blockCacheMisses } = store.stats();
  // Each lookup asks the cache for a filter. All other requests are for data blocks.
  return blockCacheHits + blockCacheMisses - KEYS;
}

const directory = mkdtempSync(join(tmpdir(), "flotilla-bloom-"));
try {
  for (const [i, bits] of process.argv.slice(2).entries()) {
    const blocks = await blocksRead(join(directory, String(i)), Number(bits));
    console.log(`${bits.padStart(2)} bits per key: ${KEYS} lookups read ${blocks} data blocks`);
  }
} finally {
  rmSync(directory, { recursive: true });
}
