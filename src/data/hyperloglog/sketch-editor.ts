import {
  CorruptSketch,
  denseCopy,
  encodeRun,
  HEADER_BYTES,
  isDense,
  RANKED_RUN_MAX,
  REGISTERS,
  runBytes,
  runLength,
  runRank,
  SPARSE_RANK_MAX,
  STALE,
  STALE_OFFSET,
} from "./format.ts";

export interface Splice {
  readonly offset: number;
  readonly length: number;
  readonly bytes: Uint8Array;
}

/** The default of Redis' `hll-sparse-max-bytes`. It includes the header. */
const SPARSE_BYTES_MAX = 3000;
/** Each register has a run of two bytes. */
const VALID_BYTES_MAX = HEADER_BYTES + 2 * REGISTERS;
/** Each splice repeats the key in the log, so more of them cost about as much as the whole value. */
const SPLICES_MAX = 32;
/** Redis tries this many times to join runs near a change. Another number would give other bytes. */
const JOIN_ATTEMPTS = 5;

/** Raises the registers of a HyperLogLog, and records the changes. Its methods throw `CorruptSketch`. */
export class SketchEditor {
  /** The changes in their order; `undefined`: storing the whole value is cheaper. */
  splices: Splice[] | undefined = [];
  #bytes: Uint8Array;
  #isCopy = false;

  /** `sketch` is borrowed, and copied before the first change. */
  constructor(sketch: Uint8Array) {
    if (sketch.length > VALID_BYTES_MAX) throw new CorruptSketch();
    this.#bytes = sketch;
  }

  get bytes(): Uint8Array {
    return this.#bytes;
  }

  /** Sets a register to `rank` if that is higher, and returns whether it was. */
  raise(register: number, rank: number): boolean {
    if (rank > SPARSE_RANK_MAX) this.makeDense();
    return isDense(this.#bytes) ? this.#raiseDense(register, rank) : this.#raiseSparse(register, rank);
  }

  makeDense(): void {
    if (isDense(this.#bytes)) return;
    this.#bytes = denseCopy(this.#bytes);
    this.#isCopy = true;
    this.splices = undefined;
  }

  /** Marks the cached cardinality as stale. */
  markStale(): void {
    const byte = this.#bytes[STALE_OFFSET]!;
    if (byte < STALE) this.#splice(STALE_OFFSET, 1, [byte | STALE]);
  }

  #raiseDense(register: number, rank: number): boolean {
    const at = HEADER_BYTES + ((register * 6) >> 3);
    const shift = (register * 6) & 7;
    const both = this.#bytes[at]! | ((this.#bytes[at + 1] ?? 0) << 8);
    if (((both >> shift) & 63) >= rank) return false;
    const raised = (both & ~(63 << shift)) | (rank << shift);
    const bytes = shift > 2 ? [raised & 0xff, raised >> 8] : [raised & 0xff];
    this.#splice(at, bytes.length, bytes);
    return true;
  }

  #raiseSparse(register: number, rank: number): boolean {
    const sketch = this.#bytes;
    let previous = HEADER_BYTES;
    let at = HEADER_BYTES;
    let before = register;
    for (; at < sketch.length && before >= runLength(sketch, at); at += runBytes(sketch[at]!)) {
      before -= runLength(sketch, at);
      previous = at;
    }
    const size = runBytes(sketch[at] ?? 0);
    if (at + size > sketch.length) throw new CorruptSketch();
    const old = runRank(sketch[at]!);
    if (old >= rank) return false;
    const after = runLength(sketch, at) - before - 1;
    const runs = [...encodeRun(old, before), ...encodeRun(rank, 1), ...encodeRun(old, after)];
    if (runs.length > size && sketch.length + runs.length - size > SPARSE_BYTES_MAX) {
      this.makeDense();
      return this.#raiseDense(register, rank);
    }
    this.#splice(at, size, runs);
    this.#joinRuns(previous);
    return true;
  }

  #joinRuns(start: number): void {
    for (let attempt = 0, at = start; attempt < JOIN_ATTEMPTS && at + 1 < this.#bytes.length; attempt++) {
      const sketch = this.#bytes;
      const rank = runRank(sketch[at]!);
      const hasTwin = rank > 0 && rank === runRank(sketch[at + 1]!);
      const length = runLength(sketch, at) + runLength(sketch, at + 1);
      if (hasTwin && length <= RANKED_RUN_MAX) this.#splice(at, 2, encodeRun(rank, length));
      else at += runBytes(sketch[at]!);
    }
  }

  #splice(offset: number, length: number, bytes: readonly number[]): void {
    const old = this.#bytes;
    if (!this.#isCopy || length !== bytes.length) {
      this.#bytes = new Uint8Array(old.length - length + bytes.length);
      this.#bytes.set(old.subarray(0, offset));
      this.#bytes.set(old.subarray(offset + length), offset + bytes.length);
      this.#isCopy = true;
    }
    this.#bytes.set(bytes, offset);
    if (this.splices?.length === SPLICES_MAX) this.splices = undefined;
    this.splices?.push({ offset, length, bytes: Uint8Array.from(bytes) });
  }
}
