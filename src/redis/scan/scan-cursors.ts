/**
 * The cursors of SCAN. Redis clients expect a number, but a scan here continues after a key. So the number
 * stands for a shard and the hash of the next key. The hash 0 is the beginning of the shard, so cursor 0 is
 * the beginning of all keys.
 *
 * From the highest bit, a cursor has the 3 low bits of the shard, its 7 high bits, and 36 bits of the hash.
 * That makes at most 14 digits, which is all that Lua's `tostring` prints.
 *
 * The node that returned a cursor remembers its position, and other nodes ask it. After that node's
 * restart or much later, the hash is enough: the scan searches the shard for the key with that hash. If the
 * key was deleted, the scan repeats that shard. Keys may then be returned twice, but none that
 * existed throughout is missed, which is what SCAN promises. Programs often delete the keys that a scan has
 * returned, and rarely the next one. That is why a cursor names the next key.
 */
import { xxh64 } from "../../lib/hash.ts";

/** Where a scan continues: at a key of a shard, or at the shard's beginning. */
export interface ScanPosition {
  readonly shard: number;
  readonly start: Uint8Array | undefined;
}
/** Where a call has stopped: before a key of a shard, or at the shard's beginning. */
export interface ScanStop {
  readonly shard: number;
  readonly next?: Uint8Array;
}
/** A position whose key is known by its hash only. */
export interface HashedPosition {
  readonly shard: number;
  readonly hash: bigint;
}

const SHARD_BITS = 10n;
const LOW_SHARD_BITS = 3n;
const HIGH_SHARD_BITS = SHARD_BITS - LOW_SHARD_BITS;
const HASH_BITS = 36n;
/** The share of its cursors that a full table keeps. */
const KEPT_SHARE = 0.99;

export class ScanCursors {
  readonly #keysMax: number;
  readonly #bytesMax: number;
  /** The position of each cursor. A `Map` keeps the order of insertion, so the oldest comes first. */
  readonly #positions = new Map<bigint, { readonly shard: number; readonly start: Uint8Array }>();
  #bytes = 0;

  /**
   * `keysMax`, `bytesMax`: most keys to remember, and their length in all. The oldest are forgotten first.
   */
  constructor(keysMax: number, bytesMax = 16 * 1024 * 1024) {
    this.#keysMax = keysMax;
    this.#bytesMax = bytesMax;
  }

  /** The length of the keys that the cursors remember. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The cursor of a position, whose key is copied. */
  cursorOf({ shard, next }: ScanStop): bigint {
    const base = cursorOfShard(BigInt(shard));
    if (next === undefined) return base;
    const cursor = base + hashOf(next);
    this.remember(cursor, shard, new Uint8Array(next));
    return cursor;
  }

  /** Takes ownership of `start`. */
  remember(cursor: bigint, shard: number, start: Uint8Array): void {
    // Replaces another key with the same hash, and makes this one the newest.
    this.#forget(cursor);
    this.#positions.set(cursor, { shard, start });
    this.#bytes += start.length;
    if (this.#positions.size <= this.#keysMax && this.#bytes <= this.#bytesMax) return;
    // An iteration passes the map's deleted entries, so forgetting one cursor at a time would be slow.
    const keysKept = Math.ceil(KEPT_SHARE * this.#keysMax);
    for (const oldest of this.#positions.keys()) {
      if (this.#positions.size <= keysKept && this.#bytes <= this.#bytesMax) break;
      this.#forget(oldest);
    }
  }

  /**
   * The position of a cursor, as often as it is asked for: a client may lose a reply. `undefined`: `cursor`
   * is not valid.
   */
  positionOf(cursor: bigint): ScanPosition | HashedPosition | undefined {
    if (cursor < 0n || cursor >> (SHARD_BITS + HASH_BITS) > 0n) return undefined;
    const remembered = this.#positions.get(cursor);
    if (remembered !== undefined) return remembered;
    const shard = shardOfCursor(cursor);
    const hash = lowBits(cursor, HASH_BITS);
    return hash === 0n ? { shard, start: undefined } : { shard, hash };
  }

  #forget(cursor: bigint): void {
    this.#bytes -= this.#positions.get(cursor)?.start.length ?? 0;
    this.#positions.delete(cursor);
  }
}

export function isKeyOf({ hash }: HashedPosition, key: Uint8Array): boolean {
  return hashOf(key) === hash;
}

/** Never 0, which stands for the beginning of a shard. */
function hashOf(key: Uint8Array): bigint {
  return xxh64(key) >> (64n - HASH_BITS) || 1n;
}

function cursorOfShard(shard: bigint): bigint {
  return ((lowBits(shard, LOW_SHARD_BITS) << HIGH_SHARD_BITS) + (shard >> LOW_SHARD_BITS)) << HASH_BITS;
}

function shardOfCursor(cursor: bigint): number {
  const bits = cursor >> HASH_BITS;
  return Number((lowBits(bits, HIGH_SHARD_BITS) << LOW_SHARD_BITS) + (bits >> HIGH_SHARD_BITS));
}

function lowBits(number: bigint, bits: bigint): bigint {
  return number & ((1n << bits) - 1n);
}
