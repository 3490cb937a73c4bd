/** Typed arrays that grow, and sets of rows as bits. */

type Numbers = Uint8Array | Int8Array | Uint16Array | Int32Array | Float32Array | Float64Array;

/** Returns `array`, or a larger copy if it has fewer than `length` items. */
export function grown<Array extends Numbers>(array: Array, length: number): Array {
  if (length <= array.length) return array;
  const larger = new (array.constructor as new (length: number) => Array)(Math.ceil(1.5 * length) + 8);
  larger.set(array);
  return larger;
}

/** Rows are stored in 14 bits. */
export const SEGMENT_ROWS_MAX = 16_384;

const SPARE_MAX = 4;
const spare: Float64Array[] = [];

/**
 * One arbitrary number for each row that a segment can have. Allocating these would cost more than a short
 * search.
 */
export function borrowNumbers(): Float64Array {
  return spare.pop() ?? new Float64Array(SEGMENT_ROWS_MAX);
}

/** A search that ends early need not return its numbers. */
export function returnNumbers(...arrays: readonly Float64Array[]): void {
  for (const array of arrays) if (spare.length < SPARE_MAX) spare.push(array);
}

/** A set of the rows of a segment. All sets that one query uses for a segment have the same length. */
export type Bits = Int32Array;

export function hasRow(bits: Bits, row: number): boolean {
  return (bits[row >> 5]! & (1 << row)) !== 0;
}

export function addRow(bits: Bits, row: number): void {
  bits[row >> 5]! |= 1 << row;
}

export function deleteRow(bits: Bits, row: number): void {
  bits[row >> 5]! &= ~(1 << row);
}

export function isEmpty(bits: Bits): boolean {
  for (let word = 0; word < bits.length; word++) if (bits[word] !== 0) return false;
  return true;
}

/** Adds the rows of `other` to `bits`. */
export function unite(bits: Bits, other: Bits): void {
  for (let word = 0; word < bits.length; word++) bits[word]! |= other[word]!;
}

/** Returns a new set with the rows of `bits` that `other` lacks. `other` may be shorter. */
export function without(bits: Bits, other: Bits): Bits {
  const rest = bits.slice();
  for (let word = Math.min(bits.length, other.length) - 1; word >= 0; word--) rest[word]! &= ~other[word]!;
  return rest;
}

export function countRows(bits: Bits): number {
  let count = 0;
  for (let word = 0; word < bits.length; word++) {
    if (bits[word] === 0) continue;
    let sums = bits[word]! - ((bits[word]! >>> 1) & 0x55555555);
    sums = (sums & 0x33333333) + ((sums >>> 2) & 0x33333333);
    count += Math.imul((sums + (sums >>> 4)) & 0x0f0f0f0f, 0x01010101) >>> 24;
  }
  return count;
}

/** In ascending order. */
export function rowsOf(bits: Bits): Uint16Array {
  const rows = new Uint16Array(countRows(bits));
  for (let word = 0, count = 0; count < rows.length; word++)
    for (let rest = bits[word]!; rest !== 0; rest &= rest - 1)
      rows[count++] = 32 * word + 31 - Math.clz32(rest & -rest);
  return rows;
}
