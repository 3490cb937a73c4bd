import type { ShardId } from "../../../protocol/ids.ts";
import { newBuffer } from "../../data/buffer-pool.ts";
import type { KeyEntry, Transaction } from "../../data/transaction.ts";
import { UNMETERED } from "../../data/work-meter.ts";
import { loadValue } from "../../redis/rdb/stored-value.ts";
import type { RdbValue } from "../../redis/rdb/value.ts";

/** A key as a node stores it, outside of a node. */
export interface StoredKey {
  readonly shard: ShardId;
  readonly key: Uint8Array;
  readonly entry: Omit<KeyEntry, "revision">;
  page(id: number, page: number): Uint8Array;
}

/** Decodes the value. Its elements are read from the pages on demand. */
export function valueOfStored(
  { shard, key, entry, page }: StoredKey,
  { nowMs, wallMs, expiredMs }: Pick<Transaction, "nowMs" | "wallMs" | "expiredMs">,
): RdbValue {
  // The part of a transaction that reading one key needs.
  const reader: Partial<Transaction> = {
    scope: { shardOf: (_key) => shard } as Transaction["scope"],
    buffers: { take: newBuffer },
    work: UNMETERED,
    nowMs,
    wallMs,
    expiredMs,
    get: () => ({ ...entry, revision: 0 }),
    getPage: (_shard, id, number) => page(id, number),
    touch: () => {},
  };
  return loadValue(reader as Transaction, key, Number.POSITIVE_INFINITY)!;
}
