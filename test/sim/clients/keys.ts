/** The keys of a simulated run: their names in the history, and in the store. */
import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import { shardOfSlot, slotOf } from "../../../protocol/slots.ts";
import { utf8 } from "../../../src/lib/bytes.ts";

/** The keys of a row. They are written in batches only, so all of them always have one value. */
export const ROW_PARTS = ["a", "b", "c"] as const;

/**
 * In the history, the prefix of keys in the second keyspace. Their names also exist in the default keyspace.
 */
const OTHER = "other/";

/** All keys of the history. A third of `keys` are counters, and some also exist in the second keyspace. */
export function allKeys(keys: number, rows: number): string[] {
  const names = Array.from({ length: keys }, (_, number) => `key${number}`);
  const rowNames = Array.from({ length: rows }, (_, number) => `row${number}`);
  const others = [...names.slice(0, Math.ceil(keys / 3)), rowNames[0]!].map((name) => OTHER + name);
  return [...names, ...rowNames, ...others];
}

export function isInSecondKeyspace(key: string): boolean {
  return key.startsWith(OTHER);
}

/** `other` is the id of the second keyspace. */
export function keyspaceOf(key: string, other: KeyspaceId | undefined): KeyspaceId | undefined {
  return isInSecondKeyspace(key) ? other : undefined;
}

export function isCounter(key: string): boolean {
  const name = nameInKeyspace(key);
  return !isRow(key) && Number(name.slice("key".length)) % 3 === 0;
}

export function isRow(key: string): boolean {
  return nameInKeyspace(key).startsWith("row");
}

/** The name in the store of a key of the history. `part` selects one key of a row. */
export function nameOf(key: string, part: string = ROW_PARTS[0]): string {
  return isRow(key) ? `{${nameInKeyspace(key)}}${part}` : nameInKeyspace(key);
}

export function shardOf(key: string, shards: number): ShardId {
  return shardOfSlot(slotOf(utf8(nameOf(key))), shards);
}

export function spansShards(keys: readonly string[], shards: number): boolean {
  return new Set(keys.map((key) => shardOf(key, shards))).size > 1;
}

function nameInKeyspace(key: string): string {
  return isInSecondKeyspace(key) ? key.slice(OTHER.length) : key;
}
