/**
 * What the sketches have in common. A sketch is a collection whose state holds its parameters and totals, and
 * whose tree holds the array that Redis would keep in memory. Zeros are not stored, so creating a sketch
 * takes the same time for any size, and a sketch may exceed memory.
 */
import type { Collection } from "../collection.ts";
import type { EventName } from "../events.ts";
import { SparseBits } from "../sparse-bits.ts";

/** The longest array of a count-min sketch or a Top-K list, and the longest subfilter of a cuckoo filter. */
export const ARRAY_BYTES_MAX = 2 ** 32;
/** The most counters that one item may change. */
export const DEPTH_MAX = 1000;

export abstract class Sketch {
  readonly bits: SparseBits;
  protected readonly collection: Collection;

  protected constructor(collection: Collection) {
    this.collection = collection;
    this.bits = new SparseBits(collection.tree);
  }

  /** The parameters and totals. */
  abstract header(): Uint8Array;

  save(event: EventName): void {
    this.collection.state = this.header();
    this.collection.save(event);
  }

  /** The place of an item in a row of `width` counters, as Redis chooses it. */
  protected columnOf(item: Uint8Array, row: number, width: number): number {
    this.collection.work.chargeBytes(item.length);
    return Bun.hash.murmur32v2(item, row) % width;
  }
}

export function isWhole(value: number, min: number, max: number): boolean {
  return Number.isInteger(value) && value >= min && value <= max;
}

export function bytesOfDoubles(values: ArrayLike<number>): Uint8Array {
  return new Uint8Array(new Float64Array(values).buffer);
}

/** Ignores an incomplete number at the end. */
export function doublesOf(bytes: Uint8Array): Float64Array {
  return new Float64Array(new Uint8Array(bytes).buffer, 0, bytes.length >> 3);
}

export function bytesOfWords(...words: readonly number[]): Uint8Array {
  return new Uint8Array(new Uint32Array(words).buffer);
}

/** `bytes` must be a whole buffer, as `SparseBits.read` returns it. */
export function wordsOf(bytes: Uint8Array): Uint32Array {
  return new Uint32Array(bytes.buffer);
}
