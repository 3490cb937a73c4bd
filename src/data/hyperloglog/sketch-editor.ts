import { equalBytes } from "../../lib/bytes.ts";
import {
  CorruptSketch,
  denseOf,
  encodeRun,
  HEADER_BYTES,
  isDense,
  mergeRanks,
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
/** The room that a copy of a sparse sketch has for new runs. */
const SPARE_BYTES = 256;
/** Redis tries this many times to join runs near a change. Another number would give other bytes. */
const JOIN_ATTEMPTS = 5;

/** Raises the registers of a HyperLogLog, and records the changes. Its methods throw `CorruptSketch`. */
export class SketchEditor {
  /** The changes in their order; `undefined`: storing the whole value is cheaper. */
  splices: Splice[] | undefined = [];
  /** The sketch is the first `#length` bytes. */
  #bytes: Uint8Array;
  #length: number;
  #isCopy = false;
  /** A run before the last change, and its first register. Searches for later registers start there. */
  #knownAt = HEADER_BYTES;
  #knownRegister = 0;

  /** `sketch` is borrowed, and copied before the first change. */
  constructor(sketch: Uint8Array) {
    if (sketch.length > VALID_BYTES_MAX) throw new CorruptSketch();
    this.#bytes = sketch;
    this.#length = sketch.length;
  }

  get bytes(): Uint8Array {
    return this.#bytes.length === this.#length ? this.#bytes : this.#bytes.slice(0, this.#length);
  }

  /** Sets a register to `rank` if that is higher, and returns whether it was. */
  raise(register: number, rank: number): boolean {
    if (rank > SPARSE_RANK_MAX) this.#makeDense();
    return isDense(this.#bytes) ? this.#raiseDense(register, rank) : this.#raiseSparse(register, rank);
  }

  /** Sets all registers. `ranks` has one byte for each, which must not be below its present rank. */
  raiseAll(ranks: Uint8Array, becomesDense: boolean): void {
    if (!becomesDense) {
      for (let register = 0; register < REGISTERS; register++)
        if (ranks[register]! > 0) this.raise(register, ranks[register]!);
      return;
    }
    const dense = denseOf(ranks, this.#bytes);
    if (!equalBytes(dense, this.bytes)) this.#replace(dense);
  }

  /** Marks the cached cardinality as stale. */
  markStale(): void {
    const byte = this.#bytes[STALE_OFFSET]!;
    if (byte < STALE) this.#splice(STALE_OFFSET, 1, [byte | STALE]);
  }

  #makeDense(): void {
    if (isDense(this.#bytes)) return;
    const ranks = new Uint8Array(REGISTERS);
    mergeRanks(ranks, this.bytes);
    this.#replace(denseOf(ranks, this.#bytes));
  }

  #replace(sketch: Uint8Array): void {
    this.#bytes = sketch;
    this.#length = sketch.length;
    this.#isCopy = true;
    this.splices = undefined;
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
    const length = this.#length;
    // The run before the register's own is needed too, so the search must start before that.
    const resumes = register >= this.#knownRegister + runLength(sketch, this.#knownAt);
    let at = resumes ? this.#knownAt : HEADER_BYTES;
    let first = resumes ? this.#knownRegister : 0;
    let previous = at;
    let previousFirst = first;
    for (; at < length && register >= first + runLength(sketch, at); at += runBytes(sketch[at]!)) {
      previous = at;
      previousFirst = first;
      first += runLength(sketch, at);
    }
    this.#knownAt = previous;
    this.#knownRegister = previousFirst;
    const size = runBytes(sketch[at] ?? 0);
    if (at + size > length) throw new CorruptSketch();
    const before = register - first;
    const old = runRank(sketch[at]!);
    if (old >= rank) return false;
    const after = runLength(sketch, at) - before - 1;
    const runs = encodeRun(old, before).concat(encodeRun(rank, 1), encodeRun(old, after));
    if (runs.length > size && length + runs.length - size > SPARSE_BYTES_MAX) {
      this.#makeDense();
      return this.#raiseDense(register, rank);
    }
    this.#splice(at, size, runs);
    this.#joinRuns(previous);
    return true;
  }

  #joinRuns(start: number): void {
    for (let attempt = 0, at = start; attempt < JOIN_ATTEMPTS && at + 1 < this.#length; attempt++) {
      const sketch = this.#bytes;
      const rank = runRank(sketch[at]!);
      const hasTwin = rank > 0 && rank === runRank(sketch[at + 1]!);
      const length = runLength(sketch, at) + runLength(sketch, at + 1);
      if (hasTwin && length <= RANKED_RUN_MAX) this.#splice(at, 2, encodeRun(rank, length));
      else at += runBytes(sketch[at]!);
    }
  }

  #splice(offset: number, length: number, bytes: readonly number[]): void {
    const oldLength = this.#length;
    this.#length += bytes.length - length;
    if (!this.#isCopy || this.#length > this.#bytes.length) {
      const old = this.#bytes;
      this.#bytes = new Uint8Array(isDense(old) ? oldLength : old.length + SPARE_BYTES);
      this.#bytes.set(old);
      this.#isCopy = true;
    }
    if (length !== bytes.length) this.#bytes.copyWithin(offset + bytes.length, offset + length, oldLength);
    for (let i = 0; i < bytes.length; i++) this.#bytes[offset + i] = bytes[i]!;
    if (this.splices?.length === SPLICES_MAX) this.splices = undefined;
    this.splices?.push({ offset, length, bytes: new Uint8Array(bytes) });
  }
}
