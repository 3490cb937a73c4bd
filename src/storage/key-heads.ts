/**
 * Heads of sorted keys: four bytes of each, behind the prefix that all of them share, in one array. A binary
 * search in the keys themselves fetches one or two lines of the processor's cache for each step. So indexes,
 * blocks and runs of tables search the heads, and read whole keys only where several have the same head.
 */

/**
 * The first four bytes of `bytes[start, end)`, padded with zeros, as a number: the order of heads is that of
 * the keys. It is a signed 32-bit integer, because comparing those takes half the time of comparing unsigned
 * ones.
 */
export function keyHead(bytes: Uint8Array, start: number, end: number): number {
  let value = 0;
  for (let i = start; i < start + 4; i++) value = (value << 8) | (i < end ? bytes[i]! : 0);
  return value ^ SIGN;
}

/** Writes the four bytes of `head`. */
export function writeHead(bytes: Uint8Array, at: number, head: number): void {
  const value = head ^ SIGN;
  bytes[at] = value >>> 24;
  bytes[at + 1] = value >>> 16;
  bytes[at + 2] = value >>> 8;
  bytes[at + 3] = value;
}

const SIGN = 1 << 31;

/** The first place in `heads[start, end)` whose head is not below `sought`; `end` if there is none. */
export function firstHead(heads: Int32Array, start: number, end: number, sought: number): number {
  let low = start;
  let high = end;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (heads[middle]! < sought) low = middle + 1;
    else high = middle;
  }
  return low;
}

/**
 * Compares `key` with keys that share the prefix `bytes[at, at + length)`. 0: it has the prefix, too. A key
 * that ends within the prefix sorts before all of them.
 */
export function orderByPrefix(bytes: Uint8Array, at: number, length: number, key: Uint8Array): number {
  for (let i = 0; i < length; i++) {
    const difference = i < key.length ? key[i]! - bytes[at + i]! : -1;
    if (difference !== 0) return difference;
  }
  return 0;
}
