import { compareBytes } from "../../lib/bytes.ts";
import type { Work } from "../work-meter.ts";

/** A double holds four bytes of a key and an index below this number exactly. */
const INDEX_END = 2 ** 21;
const DIGIT_BYTES = 4;
/** A comparison function sorts this many keys, and keys that have this many first bytes in common. */
const COMPARED_KEYS_MAX = 8;
const COMMON_BYTES_MAX = 64;

/**
 * Returns the indexes of `keys` in the byte order of the keys. Equal keys keep their order. This is a radix
 * sort on four bytes at a time, because the native sort of numbers is several times as fast as a sort that
 * calls a function.
 */
export function sortedIndexes(keys: readonly Uint8Array[], work: Work): number[] {
  const order = keys.map((_, index) => index);
  if (keys.length > 1) sortPart(keys, order, 0, keys.length, 0, work);
  return order;
}

/** Sorts `order[from, to)`, whose keys agree in their first `common` bytes if they are padded with zeros. */
function sortPart(
  keys: readonly Uint8Array[],
  order: number[],
  from: number,
  to: number,
  common: number,
  work: Work,
): void {
  const count = to - from;
  if (count <= COMPARED_KEYS_MAX || common === COMMON_BYTES_MAX) {
    const sorted = order.slice(from, to).sort((a, b) => {
      work.chargeBytes(keys[a]!.length);
      return compareBytes(keys[a]!, keys[b]!);
    });
    for (let i = 0; i < count; i++) order[from + i] = sorted[i]!;
    return;
  }
  const numbers = new Float64Array(count);
  for (let i = 0; i < count; i++) {
    const index = order[from + i]!;
    numbers[i] = digitAt(keys[index]!, common) * INDEX_END + index;
  }
  work.chargeBytes(numbers.sort().byteLength);
  for (let end = 0; end < count; ) {
    const start = end;
    const base = Math.floor(numbers[start]! / INDEX_END) * INDEX_END;
    for (; end < count && numbers[end]! < base + INDEX_END; end++)
      order[from + end] = (numbers[end]! - base) | 0;
    if (end - start > 1) sortPart(keys, order, from + start, from + end, common + DIGIT_BYTES, work);
  }
}

function digitAt(key: Uint8Array, start: number): number {
  let digit = 0;
  for (let at = start; at < start + DIGIT_BYTES; at++)
    digit = (digit << 8) | (at < key.length ? key[at]! : 0);
  return digit >>> 0;
}
