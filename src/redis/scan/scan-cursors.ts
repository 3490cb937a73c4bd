/**
 * The cursors of SCAN. Redis clients expect a number, but a scan here continues after a key. So the number
 * stands for a shard and the hash of a key. The hash 0 is the beginning of the shard,
 * so cursor 0 is the beginning of all keys.
 *
 * | layout | used | bits, from the highest |
 * |---|---|---|
 * | short | from feature level 6 on | the 3 low bits of the shard, its 7 high bits, 36 bits of the next key's hash |
 * | long | below that level | 10 bits of the shard, 43 bits of the last key's hash |
 * | first | by the first release | 10 bits of the shard, 53 bits of the last key's hash |
 *
 * A short cursor has at most 14 digits, which is all that Lua's `tostring` prints. It is also a valid long
 * cursor, and a scan that began before an upgrade may bring either. Read as a long cursor, it names the same
 * or an earlier shard, so a node that cannot tell which it is can safely continue at that shard.
 *
 * The node that returned a cursor remembers its position, and other nodes ask it. After that node's
 * restart or much later, the hash is enough: the scan searches the shard for the key with that hash. If the
 * key was deleted, the scan repeats at least that shard. Keys may then be returned twice, but none that
 * existed throughout is missed, which is what SCAN promises. Programs often delete the keys that a scan has
 * returned, and rarely the next one. That is why a short cursor names the next key.
 */
import type { Features } from "../../../protocol/features.ts";
import { keyAfter } from "../../../protocol/key-after.ts";
import { xxh64 } from "../../lib/hash.ts";

/** Where a scan continues: at a key of a shard, or at the shard's beginning. */
export interface ScanPosition {
  readonly shard: number;
  readonly start: Uint8Array | undefined;
}
/** Where a call has stopped: between two keys of a shard, or at the shard's beginning. */
export interface ScanStop {
  readonly shard: number;
  readonly keys?: readonly [last: Uint8Array, next: Uint8Array];
}
/** A position whose key is known by its hash only. */
export interface HashedPosition {
  readonly shard: number;
  readonly hash: bigint;
  /** Whether the key is the next one, and not the last returned one. */
  readonly isShort: boolean;
}
/** The positions that a cursor may stand for, the earliest shard first. */
export interface PossiblePositions {
  readonly candidates: readonly HashedPosition[];
}

const SHARD_BITS = 10n;
const SHORT_HASH_BITS = 36n;
const LONG_HASH_BITS = 43n;
const FIRST_HASH_BITS = 53n;
/** The bits of the shard that stand where a long cursor has its shard. */
const LOW_SHARD_BITS = SHARD_BITS + SHORT_HASH_BITS - LONG_HASH_BITS;
/** The share of its cursors that a full table keeps. */
const KEPT_SHARE = 0.99;

export class ScanCursors {
  readonly #features: Features;
  readonly #keysMax: number;
  readonly #bytesMax: number;
  /** The position of each cursor. A `Map` keeps the order of insertion, so the oldest comes first. */
  readonly #positions = new Map<bigint, { readonly shard: number; readonly start: Uint8Array }>();
  #bytes = 0;

  /**
   * `keysMax`, `bytesMax`: most keys to remember, and their length in all. The oldest are forgotten first.
   */
  constructor(features: Features, keysMax: number, bytesMax = 16 * 1024 * 1024) {
    this.#features = features;
    this.#keysMax = keysMax;
    this.#bytesMax = bytesMax;
  }

  /** The length of the keys that the cursors remember. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The cursor of a position, whose key is copied. */
  cursorOf({ shard, keys }: ScanStop): bigint {
    const isShort = this.#features.isActive("shortCursors");
    const base = isShort ? shortCursorOfShard(BigInt(shard)) : BigInt(shard) << LONG_HASH_BITS;
    if (keys === undefined) return base;
    const [last, next] = keys;
    const cursor = base + hashOf(isShort ? next : last, isShort);
    // Another scan may get the same cursor later, with another neighbor of that key. So the position must
    // depend only on the key that the cursor names.
    this.remember(cursor, shard, isShort ? new Uint8Array(next) : keyAfter(last)!);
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
  positionOf(cursor: bigint): ScanPosition | PossiblePositions | undefined {
    if (cursor < 0n || cursor >> (SHARD_BITS + FIRST_HASH_BITS) > 0n) return undefined;
    const remembered = this.#positions.get(cursor);
    if (remembered !== undefined) return remembered;
    const isFirst = cursor >> (SHARD_BITS + LONG_HASH_BITS) > 0n;
    const hashBits = isFirst ? FIRST_HASH_BITS : LONG_HASH_BITS;
    const shard = Number(cursor >> hashBits);
    if (lowBits(cursor, hashBits) === 0n) return { shard, start: undefined };
    const long = hashedPosition(shard, cursor, false);
    if (cursor >> (SHARD_BITS + SHORT_HASH_BITS) > 0n) return { candidates: [long] };
    const shortShard = shard + Number((lowBits(cursor, LONG_HASH_BITS) >> SHORT_HASH_BITS) << LOW_SHARD_BITS);
    if (lowBits(cursor, SHORT_HASH_BITS) === 0n) return { shard: shortShard, start: undefined };
    return { candidates: [long, hashedPosition(shortShard, cursor, true)] };
  }

  #forget(cursor: bigint): void {
    this.#bytes -= this.#positions.get(cursor)?.start.length ?? 0;
    this.#positions.delete(cursor);
  }
}

export function isKeyOf({ hash, isShort }: HashedPosition, key: Uint8Array): boolean {
  return hashOf(key, isShort) === hash;
}

/**
 * The layouts take different bits. Otherwise the key of a short cursor could match the long reading too, and
 * the scan would continue after it.
 */
function hashOf(key: Uint8Array, isShort: boolean): bigint {
  return shortened(isShort ? xxh64(key) >> (64n - SHORT_HASH_BITS) : xxh64(key), isShort);
}

function shortCursorOfShard(shard: bigint): bigint {
  return (lowBits(shard, LOW_SHARD_BITS) << LONG_HASH_BITS) + ((shard >> LOW_SHARD_BITS) << SHORT_HASH_BITS);
}

function hashedPosition(shard: number, cursor: bigint, isShort: boolean): HashedPosition {
  return { shard, hash: shortened(cursor, isShort), isShort };
}

/** Never 0, which stands for the beginning of a shard. */
function shortened(hash: bigint, isShort: boolean): bigint {
  return lowBits(hash, isShort ? SHORT_HASH_BITS : LONG_HASH_BITS) || 1n;
}

function lowBits(number: bigint, bits: bigint): bigint {
  return number & ((1n << bits) - 1n);
}
