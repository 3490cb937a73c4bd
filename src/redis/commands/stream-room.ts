/**
 * Limits the entries of XREADGROUP and XAUTOCLAIM, whose writes and reply must fit into one step. A command
 * first delivers entries until it has reached `BASE_BYTES`, however long the last one is. With an explicit
 * COUNT, it then adds the entries that certainly fit into its `Room`.
 *
 * The reply is replicated, and its size is unknown when the command is admitted. Many long replies at once
 * would time out, and leave their entries pending. So only a node with little load has any room.
 */
import { stringCountOf } from "../../data/stream/entry.ts";
import type { Transaction } from "../../data/transaction.ts";
import type { MemoryAccount } from "../../memory/memory-account.ts";

export const BASE_BYTES = 2 * 1024 * 1024;
/** The first command of a burst finds the node idle, so its reply must not delay the others for long. */
const ROOM_BYTES = 3 * BASE_BYTES;
/** A command has no room once the node has this many unapplied bytes, or uses this share of its account. */
const BUSY_BYTES = BASE_BYTES;
const BUSY_MEMORY_SHARE = 1 / 2;
/** Upper bounds on what an entry adds to the log and the reply, besides its fields. */
const ENTRY_BYTES = 512;
const STRING_BYTES = 16;
const COPIES_OF_NAME = 4;
/** The least costs of an entry and of each of its strings. They keep a command within its CPU limit. */
const ENTRY_COST_MIN = Math.floor(ROOM_BYTES / 2800);
const STRING_COST_MIN = Math.floor(ROOM_BYTES / 90_000);

export class Room {
  readonly #entryBytes: number;
  #leftBytes: number;

  constructor({ work, scope, pendingBytesOfNode }: Transaction, memory: MemoryAccount, consumer: Uint8Array) {
    const isBusy =
      (pendingBytesOfNode?.() ?? 0) >= BUSY_BYTES || memory.usedBytes >= BUSY_MEMORY_SHARE * memory.maxBytes;
    this.#entryBytes = ENTRY_BYTES + COPIES_OF_NAME * consumer.length;
    // A script or MULTI block needs the room for its other commands, and the coordinator must fetch each
    // entry.
    this.#leftBytes = work.isShared || !scope.isOneGroup || isBusy ? 0 : ROOM_BYTES;
  }

  /** A deleted entry has no `fields`. */
  fits(fields: Uint8Array | undefined): boolean {
    return this.#costOf(fields) <= this.#leftBytes;
  }

  /** Counts an entry, and returns whether it has fit. */
  take(fields: Uint8Array | undefined): boolean {
    this.#leftBytes -= this.#costOf(fields);
    return this.#leftBytes >= 0;
  }

  #costOf(fields: Uint8Array | undefined): number {
    const strings = fields === undefined ? 0 : stringCountOf(fields);
    const bytes = this.#entryBytes + (fields?.length ?? 0) + STRING_BYTES * strings;
    return Math.max(bytes, ENTRY_COST_MIN, STRING_COST_MIN * strings);
  }
}
