/**
 * Limits the entries of XREADGROUP and XAUTOCLAIM, whose writes and reply must fit into one step. A command
 * first delivers entries until it has reached `BASE_BYTES`, however long the last one is. It then adds the
 * entries that certainly fit into its `Room`.
 */
import { CALL_BYTES_MAX } from "../../../protocol/limits.ts";
import { stringCountOf } from "../../data/stream/entry.ts";
import type { Transaction } from "../../data/transaction.ts";

export const BASE_BYTES = 2 * 1024 * 1024;
const ROOM_BYTES = CALL_BYTES_MAX - 1024 * 1024;
/** These costs exceed the bytes in the log and in the reply, so that they also limit the CPU time. */
const ENTRY_BYTES = 512;
const STRING_BYTES = 16;
const COPIES_OF_NAME = 4;

export class Room {
  readonly #entryBytes: number;
  #leftBytes: number;

  constructor({ work, scope }: Transaction, consumer: Uint8Array) {
    this.#entryBytes = ENTRY_BYTES + COPIES_OF_NAME * consumer.length;
    // A script or MULTI block needs the room for its other commands, and the coordinator must fetch each
    // entry.
    this.#leftBytes = work.isShared || !scope.isOneGroup ? 0 : ROOM_BYTES;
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
    return (
      this.#entryBytes + (fields === undefined ? 0 : fields.length + STRING_BYTES * stringCountOf(fields))
    );
  }
}
