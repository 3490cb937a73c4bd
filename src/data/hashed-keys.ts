/**
 * Tree keys that sort by the hash of a field or member. HSCAN, SSCAN and ZSCAN use a hash value as their
 * cursor, which stays valid on every node, however the collection changes. The first byte of a hashed key is
 * below 0x80, so the same tree can hold other keys after the hashed ones.
 */
import { readUint, writeUint } from "../lib/big-endian.ts";
import { copyBytes } from "../lib/copy-bytes.ts";
import { xxh32Of } from "../lib/hash.ts";
import type { Tree } from "./tree/tree.ts";
import type { Work } from "./work-meter.ts";

/** The first byte of `Collection.state` in a hash or set that is sorted by `hashedKey`. */
export const HASHED: Uint8Array = Uint8Array.of(1);
export const HASH_BYTES = 4;
const HASH_END = 2 ** 31;

/** Redis returns a small collection in one scan reply, unless one of its strings is longer than this. */
export const WHOLE_SCAN_STRING_BYTES_MAX = 64;

/** The hash of the member in `bytes[start, end)`. */
export function hashOf(bytes: Uint8Array, start = 0, end = bytes.length): number {
  return xxh32Of(bytes, start, end) >>> 1;
}

export function hashedKey(member: Uint8Array): Uint8Array {
  const key = new Uint8Array(HASH_BYTES + member.length);
  writeUint(key, 0, HASH_BYTES, hashOf(member));
  copyBytes(key, HASH_BYTES, member, 0, member.length);
  return key;
}

export function hashedKeys(members: readonly Uint8Array[], work: Work): Uint8Array[] {
  return members.map((member) => {
    work.chargeBytes(member.length);
    return hashedKey(member);
  });
}

/** The items for one scan command, as index ranges [from, to), and the next cursor (0 at the end). */
export interface ScanRange {
  readonly ranges: readonly { readonly from: number; readonly to: number }[];
  readonly cursor: number;
}

/**
 * Selects about `count` items for one HSCAN, SSCAN or ZSCAN, starting at the hash `cursor`. The cursor cannot
 * point between items with equal hashes, so those are selected together, even beyond `count`. `size` is the
 * number of hashed keys, which come first in the tree.
 */
export function scanHashed(tree: Tree, size: number, cursor: number, count: number): ScanRange {
  const from = rankOfHash(tree, cursor);
  if (from + count >= size) return { ranges: [{ from, to: size }], cursor: 0 };
  const next = readUint(tree.keyAt(from + count - 1), 0, HASH_BYTES) + 1;
  const to = rankOfHash(tree, next);
  return { ranges: [{ from, to }], cursor: to === size ? 0 : next };
}

/**
 * Selects the items for one HSCAN or SSCAN of a collection that is not sorted by hash. `hashes[i]` is the
 * hash of item i. Of the items whose hash is at least `cursor`, the `count` with the lowest hashes are
 * selected.
 */
export function scanUnsorted(hashes: readonly number[], cursor: number, count: number): ScanRange {
  const left = hashes.filter((hash) => hash >= cursor).sort((a, b) => a - b);
  const end = (left[count - 1] ?? HASH_END) + 1;
  return {
    ranges: hashes.flatMap((hash, rank) =>
      hash >= cursor && hash < end ? { from: rank, to: rank + 1 } : [],
    ),
    cursor: (left.at(-1) ?? 0) < end ? 0 : end,
  };
}

function rankOfHash(tree: Tree, hash: number): number {
  const key = new Uint8Array(HASH_BYTES);
  writeUint(key, 0, HASH_BYTES, Math.min(hash, HASH_END));
  return tree.rankOf(key);
}
