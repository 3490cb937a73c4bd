/**
 * Keys of a tree that have a number, such as a score or a deadline, and an index by that number in the same
 * tree:
 *
 *     key                    -> number
 *     one byte, number, name -> nothing
 */
import { copyBytes } from "../lib/copy-bytes.ts";
import { NO_BYTES } from "./tree/page.ts";
import type { Tree } from "./tree/tree.ts";

export interface NumberFormat {
  readonly numberBytes: number;
  decode(value: Uint8Array): number;
  indexKey(number: number, name: Uint8Array): Uint8Array;
}

/**
 * Gives each of a batch of hashed `keys` the number that `numberOf` returns, where `undefined` stands for a
 * missing key. The pass over the keys finds their old numbers, and so the changes of the index.
 */
export function updateNumbers(
  tree: Tree,
  { numberBytes, decode, indexKey }: NumberFormat,
  keys: readonly Uint8Array[],
  names: readonly Uint8Array[],
  numberOf: (index: number, before: number | undefined) => number | undefined,
): void {
  const indexKeys: Uint8Array[] = [];
  const indexValues: (Uint8Array | null)[] = [];
  tree.update({
    keys,
    isScattered: true,
    change: (index, found) => {
      const before = found && decode(found.value());
      const number = numberOf(index, before);
      if (number === before) return undefined;
      if (before !== undefined) {
        indexKeys.push(indexKey(before, names[index]!));
        indexValues.push(null);
      }
      if (number === undefined) return null;
      const key = indexKey(number, names[index]!);
      indexKeys.push(key);
      indexValues.push(NO_BYTES);
      const value = new Uint8Array(numberBytes);
      copyBytes(value, 0, key, 1, 1 + numberBytes);
      return value;
    },
  });
  tree.update({ keys: indexKeys, isScattered: false, change: (index) => indexValues[index] });
}
