import { TransactionAborted } from "../../data/errors.ts";
import type { ReadSnapshot, Transaction } from "../../data/transaction.ts";
import type { Clock, Random } from "../../env/env.ts";
import type { MemoryAccount } from "../../memory/memory-account.ts";
import { USE } from "../../memory/uses.ts";
import type { Resumable } from "../command.ts";

export interface PausedRead {
  readonly resumable: Resumable;
  readonly snapshot: ReadSnapshot;
  readonly user: string | undefined;
  /** See `Work.hold`. */
  readonly heldBytes: number;
}

/** With this many, further long reads run to their end without a pause. */
const READS_MAX = 4096;
/** A read that is not continued within this time releases its snapshot. */
const IDLE_MS_MAX = 30_000;
/** The same at `READS_MAX`. A node that has failed does not release its reads. */
const CROWDED_IDLE_MS_MAX = 5_000;

/** A read may hold this much memory, whatever the others hold. */
const SMALL_READ_BYTES = 1024 * 1024;

/**
 * The long reads that wait for their client's node to request the next part. Each cursor is valid once, so a
 * repeated request skips no part.
 */
export class PausedReads {
  readonly #clock: Pick<Clock, "nowMs" | "timer">;
  readonly #random: Random;
  readonly #reads = new Map<number, PausedRead & { readonly pausedMs: number }>();
  readonly #memory: MemoryAccount;
  #isSweepScheduled = false;

  constructor(clock: Pick<Clock, "nowMs" | "timer">, random: Random, memory: MemoryAccount) {
    this.#memory = memory;
    this.#clock = clock;
    this.#random = random;
  }

  /** Returns whether another read may pause. */
  makeRoom(): boolean {
    if (this.#reads.size >= READS_MAX) this.#releaseIdle(CROWDED_IDLE_MS_MAX);
    return this.#reads.size < READS_MAX;
  }

  /**
   * Throws `TransactionAborted` if the node has no memory for a read that has grown to `heldBytes`. Reads
   * take their memory before their reply begins, so the client gets the error.
   */
  admit(heldBytes: number): void {
    // Only the others count, so that a read of any allowed size can run.
    if (heldBytes <= SMALL_READ_BYTES || this.#memory.mayKeep(USE.pausedReads, 0, SMALL_READ_BYTES)) return;
    const { keptBytes } = this.#memory;
    throw new TransactionAborted(
      "OVERLOADED",
      `other long reads and clients hold ${keptBytes} bytes of this node's memory; try again when they have ended`,
    );
  }

  /** Returns the cursor. */
  add(read: PausedRead): number {
    this.#memory.add(USE.pausedReads, read.heldBytes);
    const cursor = 1 + this.#random.below(2 ** 20) * 2 ** 32 + this.#random.below(2 ** 32);
    this.#reads.set(cursor, { ...read, pausedMs: this.#clock.nowMs() });
    this.#scheduleSweep();
    return cursor;
  }

  /**
   * Makes the transaction read from the snapshot, which the caller then owns. `undefined`: the read must
   * start again.
   */
  take(cursor: number, user: string | undefined, transaction: Transaction): PausedRead | undefined {
    const read = this.#reads.get(cursor);
    if (read === undefined || read.user !== user || !read.snapshot.resume(transaction)) return undefined;
    this.#reads.delete(cursor);
    this.#memory.add(USE.pausedReads, -read.heldBytes);
    return read;
  }

  /** Ends a read that will not be continued. Ignores an unknown cursor. */
  release(cursor: number): void {
    const read = this.#reads.get(cursor);
    if (read === undefined) return;
    read.snapshot.release();
    this.#memory.add(USE.pausedReads, -read.heldBytes);
    this.#reads.delete(cursor);
  }

  #scheduleSweep(): void {
    if (this.#isSweepScheduled || this.#reads.size === 0) return;
    this.#isSweepScheduled = true;
    this.#clock.timer(IDLE_MS_MAX / 4, () => {
      this.#isSweepScheduled = false;
      this.#releaseIdle(IDLE_MS_MAX);
      this.#scheduleSweep();
    });
  }

  #releaseIdle(idleMsMax: number): void {
    for (const [cursor, { pausedMs }] of this.#reads) {
      if (pausedMs + idleMsMax > this.#clock.nowMs()) break;
      this.release(cursor);
    }
  }
}
