/**
 * Tree keys that sort by the hash of a field or member. The hash is then a cursor for HSCAN, SSCAN and ZSCAN that survives any change of
 * the collection, and is valid on every node. The first byte of such a key is below 0x80, so other keys can follow in the same tree.
 */
import { readUint, writeUint } from "../lib/big-endian.ts";
import { xxh32Of } from "../lib/hash.ts";
import type { Tree } from "./tree/tree.ts";

export const HASH_BYTES = 4;
const HASH_END = 2 ** 31;

export function hashedKey(member: Uint8Array): Uint8Array {
  const key = new Uint8Array(HASH_BYTES + member.length);
  writeUint(key, 0, HASH_BYTES, xxh32Of(member, 0, member.length) >>> 1);
  key.set(member, HASH_BYTES);
  return key;
}

/** The ranks that one step of a scan covers, and the next cursor; 0 ends the scan. */
export interface ScanStep {
  readonly from: number;
  readonly to: number;
  readonly cursor: number;
}

/** Covers `count` of the first `size` items, or more if equal hashes follow. */
export function scanHashed(tree: Tree, size: number, cursor: number, count: number): ScanStep {
  const from = rankOfHash(tree, cursor);
  if (from + count >= size) return { from, to: size, cursor: 0 };
  const next = readUint(tree.keyAt(from + count - 1), 0, HASH_BYTES) + 1;
  const to = rankOfHash(tree, next);
  return { from, to, cursor: to === size ? 0 : next };
}

function rankOfHash(tree: Tree, hash: number): number {
  const key = new Uint8Array(HASH_BYTES);
  writeUint(key, 0, HASH_BYTES, Math.min(hash, HASH_END));
  return tree.rankOf(key);
}
