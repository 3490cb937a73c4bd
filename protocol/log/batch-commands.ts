/**
 * The log commands of transactions across groups. The coordinator runs such transactions in batches
 * (`docs/internals/decisions/transactions.md#the-coordinator`). `docs/internals/formats/raft-log.md`
 * describes the bytes.
 */

import { xxh32Of } from "../../src/lib/hash.ts";
import type { ByteWriter, CborReader } from "../cbor.ts";
import {
  BOOL,
  BYTES,
  type Item,
  KEYSPACE,
  listOf,
  orNil,
  SHARD,
  tupleOf,
  UINT,
  unionOf,
  type ValueOf,
} from "../client/body-items.ts";
import { SHARDS_MAX } from "../limits.ts";

/** Each coordinator has a higher generation than all before it, and numbers its batches from 1. */
export interface BatchId {
  readonly generation: number;
  readonly number: number;
}

export const BATCH_ID: Item<BatchId> = tupleOf({ generation: UINT, number: UINT });
export const SHARD_LIST = listOf(SHARD, SHARDS_MAX, "shards");
/**
 * A lock request and a batch of the coordinator are limited by their size, which allows fewer items than
 * this.
 */
export const ITEMS_MAX = 1 << 24;

/**
 * The coordinator numbers its runs, and so its collections, from here on. No group reaches such a revision.
 */
export const BATCH_REVISIONS = 2 ** 52;

/**
 * The revision from which the id of a collection was taken: one of its own group, or of the coordinator's.
 */
export function revisionOfId(id: number): number {
  return id % BATCH_REVISIONS;
}

/** Locks in one keyspace of one shard: the results of `lockHashOf`, or `undefined` for all keys. */
const KEYSPACE_LOCKS = tupleOf({
  shard: SHARD,
  keyspace: orNil(KEYSPACE),
  hashes: orNil(listOf(UINT, ITEMS_MAX, "locks")),
});

export type BatchCommand = ValueOf<typeof BATCH_COMMAND>;
/** `isStrict` is unused, and is written as `true`. */
const BATCH_COMMAND = unionOf("the command of a batch", {
  // In the log of each participant.
  lock: { id: BATCH_ID, locks: listOf(KEYSPACE_LOCKS, ITEMS_MAX, "locked keyspaces") },
  /** Releases the locks of the shards. They refuse this batch and earlier ones from now on. */
  unlock: { id: BATCH_ID, shards: SHARD_LIST },
  /** The next record of effects is a part of a batch that was committed at this log time. */
  commitTime: { timeMs: UINT, isStrict: BOOL },

  // In the log of the coordinator's group.
  /**
   * The group was recovered from a replica that may know nothing of the locks in other groups, so a
   * coordinator must start.
   */
  recover: {},
  /** Begins a generation. */
  start: {},
  /** Decides a batch. `shards`: those that it may have locked. `mutations`: see `encodeMutations`. */
  commit: { id: BATCH_ID, shards: SHARD_LIST, mutations: BYTES, isStrict: BOOL },
  /** All participants have finished these batches. */
  forget: { ids: listOf(BATCH_ID, ITEMS_MAX, "batches") },
});

/** A log command that holds one of these. */
export interface BatchLogCommand {
  readonly kind: "batchCommand";
  readonly command: BatchCommand;
}

export function encodeBatchCommand(writer: ByteWriter, { command }: BatchLogCommand): void {
  BATCH_COMMAND.encode(writer, command);
}

export function decodeBatchCommand(reader: CborReader): BatchLogCommand {
  return { kind: "batchCommand", command: BATCH_COMMAND.decode(reader) };
}

export function compareBatchIds(a: BatchId, b: BatchId): number {
  return a.generation - b.generation || a.number - b.number;
}

/**
 * What a lock stores of its key: 30 bits, which are a small integer in every engine. A collision only makes
 * another key wait.
 */
export function lockHashOf(key: Uint8Array): number {
  return xxh32Of(key, 0, key.length) >>> 2;
}
