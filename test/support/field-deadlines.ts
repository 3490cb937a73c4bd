/** Hashes whose fields have deadlines, for tests that move them between servers, files and backups. */
import { DEADLINE_MS, run } from "./server/redis-peers.ts";
import type { RespClient } from "./server/resp-client.ts";

/**
 * The number of fields and the bytes of each value. The importer writes `large` in chunks, and the exporter
 * reads it in pages.
 */
const SIZES = { packed: [4, 3], table: [600, 80], large: [6000, 800] } as const;

export const HASHES = Object.keys(SIZES) as (keyof typeof SIZES)[];

const fieldsOf = (key: keyof typeof SIZES): string[] =>
  Array.from({ length: SIZES[key][0] }, (_, i) => `f${i}`);

/** Every second field gets a deadline. */
export async function writeHashes(client: RespClient): Promise<void> {
  for (const key of HASHES) {
    const fields = fieldsOf(key);
    await run(client, [
      ["HSET", key, ...fields.flatMap((field) => [field, field.padEnd(SIZES[key][1], "-")])],
      ...fields
        .filter((_, i) => i % 2 === 1)
        .map((field, i) => ["HPEXPIREAT", key, `${DEADLINE_MS + (i % 300)}`, "FIELDS", "1", field]),
    ]);
  }
  await run(client, [["PEXPIREAT", "table", `${DEADLINE_MS + 500}`]]);
}

/**
 * The fields, values and deadlines of the hashes. Long replies are digested, so that a failure stays
 * readable.
 */
export async function stateOfHashes(client: RespClient): Promise<Record<string, string[]>> {
  const state: Record<string, string[]> = {};
  for (const key of HASHES) {
    const fields = fieldsOf(key);
    const replies = await run(client, [
      ["HLEN", key],
      ["PEXPIRETIME", key],
      ["HMGET", key, ...fields],
      ["HPEXPIRETIME", key, "FIELDS", `${fields.length}`, ...fields],
    ]);
    state[key] = replies.map((reply) => `${reply.slice(0, 80)} ${Bun.hash(reply)}`);
  }
  return state;
}
