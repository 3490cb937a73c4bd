import { broken } from "../../lib/assert.ts";
import { compareBytes } from "../../lib/bytes.ts";
import type { SkipOptions } from "../engine.ts";
import { NO_BYTES, NO_ENTRY, SEQUENCE_MAX } from "../entry.ts";
import { unlessDamaged } from "../storage-error.ts";
import type { SortedRun } from "../table/sorted-run.ts";
import type { Cursor } from "./cursor.ts";
import { LevelCursor } from "./level-cursor.ts";

/** A forward cursor over a sorted run that leaves out the entries of damaged blocks and tables. */
export class SkippingCursor implements Cursor {
  valid = false;
  entry = NO_ENTRY;
  readonly #run: SortedRun;
  readonly #survives: (error: unknown) => boolean;
  readonly #onDamagedIndex: SkipOptions["onDamagedIndex"];
  #cursor: LevelCursor;

  /** `survives` sees each error, and returns whether the cursor may continue after it. */
  constructor(
    run: SortedRun,
    survives: (error: unknown) => boolean,
    onDamagedIndex: SkipOptions["onDamagedIndex"],
  ) {
    this.#onDamagedIndex = onDamagedIndex;
    this.#run = run;
    this.#survives = survives;
    this.#cursor = new LevelCursor(run);
  }

  close(): void {
    this.#cursor.close();
  }

  seekToFirst(): void {
    this.seek(NO_BYTES, SEQUENCE_MAX);
  }

  seek(key: Uint8Array, sequence: number): void {
    if (!this.#tryTo(() => this.#cursor.seek(key, sequence))) this.#resumeAfter(key);
  }

  next(): void {
    const key = this.entry.keyBytes.slice(this.entry.keyStart, this.entry.keyEnd);
    if (!this.#tryTo(() => this.#cursor.next())) this.#resumeAfter(key);
  }

  readonly prev = (): void => broken("a scan that skips damage cannot move backward");
  readonly seekBefore = this.prev;
  readonly seekToLast = this.prev;

  #resumeAfter(key: Uint8Array): void {
    for (let start = this.#nextBlock(key); start !== undefined; start = this.#nextBlock(start)) {
      const sought = start;
      if (this.#tryTo(() => this.#cursor.seek(sought, SEQUENCE_MAX))) return;
    }
  }

  #tryTo(move: () => void): boolean {
    try {
      move();
    } catch (error) {
      if (!this.#survives(error)) throw error;
      this.#cursor.close();
      this.#cursor = new LevelCursor(this.#run);
      this.valid = false;
      return false;
    }
    this.valid = this.#cursor.valid;
    this.entry = this.#cursor.entry;
    return true;
  }

  /** The first key after the block that holds `key`; `undefined` at the end of the run. */
  #nextBlock(key: Uint8Array): Uint8Array | undefined {
    const index = this.#run.firstNotBelow(key);
    const table = this.#run.tables[index];
    if (table === undefined) return undefined;
    const onDamagedIndex = (): void => this.#onDamagedIndex?.(table.meta.number);
    const reader = unlessDamaged(() => table.reader);
    if (reader === undefined) onDamagedIndex();
    const end = reader?.endOfBlock(key, onDamagedIndex);
    if (end !== undefined && compareBytes(end, table.meta.largestKey) < 0) return successorOf(end);
    const start = this.#run.tables[index + 1]?.meta.smallestKey;
    return start === undefined || compareBytes(start, key) > 0 ? start : successorOf(key);
  }
}

function successorOf(key: Uint8Array): Uint8Array {
  const successor = new Uint8Array(key.length + 1);
  successor.set(key);
  return successor;
}
