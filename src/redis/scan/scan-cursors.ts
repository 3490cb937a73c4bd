/**
 * The cursors of SCAN. Redis clients expect a number, but a scan here continues after a key. So the number
 * stands for a shard and the last key that was returned. It is below 2^53, because some clients turn it into
 * a floating point number.
 *
 * | bits | content |
 * |---|---|
 * | 10, the highest | the shard |
 * | 43 | a hash of the last key; 0 is the beginning of the shard, so cursor 0 is the beginning of all keys |
 *
 * In the cursors of the first release, which may still run on other nodes, the hash has ten more bits at its
 * upper end.
 *
 * The node that returned a cursor remembers its key. For any other node, and for this one after a restart or
 * much later, the hash is enough: the scan searches the shard for the key with that hash and continues after
 * it. If the key was deleted, the whole shard is scanned again. Keys may then be returned twice, but none
 * that existed throughout is missed, which is what SCAN promises.
 */
import { xxh64 } from "../../lib/hash.ts";

/** Where a scan continues: after a key of a shard, or at the shard's beginning. */
export interface ScanPosition {
  readonly shard: number;
  readonly after: Uint8Array | undefined;
}
/** A position whose key is known by its hash only. */
export interface HashedPosition {
  readonly shard: number;
  readonly hash: bigint;
}

const SHARD_BITS = 10n;
const HASH_BITS = 43n;
const CURSOR_END = 1n << (SHARD_BITS + HASH_BITS);
/** Of the first release. */
const OLD_HASH_BITS = 53n;
const OLD_CURSOR_END = 1n << (SHARD_BITS + OLD_HASH_BITS);

export class ScanCursors {
  readonly #keysMax: number;
  readonly #bytesMax: number;
  /** The key of each cursor. A `Map` keeps the order of insertion, so the oldest comes first. */
  readonly #keys = new Map<bigint, Uint8Array>();
  #bytes = 0;

  /**
   * `keysMax`, `bytesMax`: most keys to remember, and their length in all. The oldest are forgotten first.
   */
  constructor(keysMax: number, bytesMax = 16 * 1024 * 1024) {
    this.#keysMax = keysMax;
    this.#bytesMax = bytesMax;
  }

  /** The cursor of a position, whose key is copied. */
  cursorOf({ shard, after }: ScanPosition): bigint {
    const base = BigInt(shard) << HASH_BITS;
    if (after === undefined) return base;
    const cursor = base + hashOfKey(after);
    // Replaces another key with the same hash, and makes this one the newest.
    this.#forget(cursor);
    this.#keys.set(cursor, new Uint8Array(after));
    this.#bytes += after.length;
    for (const oldest of this.#keys.keys()) {
      if (this.#keys.size <= this.#keysMax && this.#bytes <= this.#bytesMax) break;
      this.#forget(oldest);
    }
    return cursor;
  }

  /**
   * The position of a cursor, as often as it is asked for: a client may lose a reply. `undefined`: `cursor`
   * is not valid.
   */
  positionOf(cursor: bigint): ScanPosition | HashedPosition | undefined {
    if (cursor < 0n || cursor >= OLD_CURSOR_END) return undefined;
    const hashBits = cursor < CURSOR_END ? HASH_BITS : OLD_HASH_BITS;
    const shard = Number(cursor >> hashBits);
    const whole = cursor & ((1n << hashBits) - 1n);
    if (whole === 0n) return { shard, after: undefined };
    const hash = shortened(whole);
    const after = this.#keys.get(cursor);
    return after === undefined ? { shard, hash } : { shard, after };
  }

  #forget(cursor: bigint): void {
    const key = this.#keys.get(cursor);
    if (key === undefined) return;
    this.#keys.delete(cursor);
    this.#bytes -= key.length;
  }
}

/** Never 0, which stands for the beginning of a shard. */
export function hashOfKey(key: Uint8Array): bigint {
  return shortened(xxh64(key));
}

function shortened(hash: bigint): bigint {
  return hash & ((1n << HASH_BITS) - 1n) || 1n;
}
