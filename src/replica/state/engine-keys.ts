/**
 * The layout of keys in a node's engine. The first byte is the kind of key. Numbers are big-endian, so a
 * shard's keys are contiguous and in order.
 *
 * | key | value |
 * |---|---|
 * | 00 group(2) | the group's meta: its applied index and its state outside of the keys (`group-meta.ts`) |
 * | 01 shard(2) bank(1) keyspace(1 or 5) key | a value, in one bank of the shard's space (`group-space.ts`) |
 * | 01 shard(2) bank(1) F1 keyspace id(7) page(6) | a page of a collection (`src/data/tree`) |
 * | 01 shard(2) bank(1) F3 session(8) sequence(8) | a long reply that a session keeps for a retry (`stored-replies.ts`) |
 * | 01 shard(2) bank(1) F4 keyspace deadline(7) key | nothing: a row of the expiry index (`expiry-index.ts`) |
 * | 01 shard(2) bank(1) F5 keyspace key | the directory of a long value's chunks (`chunks/`) |
 * | 01 shard(2) bank(1) F6 keyspace key number(6) | a chunk of a long value |
 *
 * A keyspace id up to EF takes one byte, and 00 is the default keyspace. A higher id is written as F0 and
 * four bytes. So no encoded id is a prefix of another, and the common ids cost one byte.
 */

import { type GroupId, type KeyspaceId, keyspaceId, type ShardId, shardId } from "../../../protocol/ids.ts";
import { KEY_BYTES_MAX, SHARDS_MAX } from "../../../protocol/limits.ts";
import type { ShardRange } from "../../../protocol/shard-range.ts";
import { readUint, writeUint } from "../../lib/big-endian.ts";
import { prefixEnd } from "../../lib/bytes.ts";
import { copyBytes } from "../../lib/copy-bytes.ts";

const META = 0;
const DATA = 1;
/** The length of an engine key's prefix: kind, shard and bank. A snapshot stores keys without this prefix. */
export const DATA_PREFIX_BYTES = 4;
const SHORT_KEYSPACE_MAX = 0xef;
const LONG_KEYSPACE = 0xf0;
const LONG_KEYSPACE_BYTES = 5;
const REPLY = 0xf3;
const PREFIX_BYTES_MAX = DATA_PREFIX_BYTES + LONG_KEYSPACE_BYTES;
const ID_BYTES = 7;
const PAGE_NUMBER_BYTES = 6;
export const CHUNK_NUMBER_BYTES = 6;
const DEADLINE_BYTES = 7;
const ENGINE_KEY_BYTES_MAX = PREFIX_BYTES_MAX + 1 + DEADLINE_BYTES + KEY_BYTES_MAX;

/** The ranges of engine keys that a keyspace has, with the byte that marks each. Values have no marker. */
export const SECTIONS = {
  values: undefined,
  pages: 0xf1,
  expiry: 0xf4,
  directories: 0xf5,
  chunks: 0xf6,
} as const;
export type Section = (typeof SECTIONS)[keyof typeof SECTIONS];

/** One of a shard's two key ranges in the engine: one is active, the other receives snapshots. */
export type Bank = 0 | 1;

/**
 * The size limits that the engine is opened with. The largest key is a client's key with its prefix, the
 * largest value is a group's metadata, and the largest batch is all that the groups apply in one turn.
 */
export const ENGINE_LIMITS = {
  keyBytesMax: ENGINE_KEY_BYTES_MAX,
  valueBytesMax: 512 * 1024 * 1024,
  batchBytesMax: 1024 * 1024 * 1024,
} as const;

export function metaKey(group: GroupId): Uint8Array {
  return Uint8Array.of(META, group >> 8, group & 0xff);
}

const NO_KEY = new Uint8Array(0);

/** The range of all keys of some shards, in both banks. */
export function spanOfShards({ first, end }: ShardRange): readonly [gte: Uint8Array, lt: Uint8Array] {
  const start = (shard: ShardId): Uint8Array => Uint8Array.of(DATA, shard >> 8, shard & 0xff, 0);
  return [start(first), start(end)];
}

/** The range of a shard's values and pages in one bank, without its replies and its expiry index. */
export function spanOfValuesAndPages(shard: ShardId, bank: Bank): readonly [gte: Uint8Array, lt: Uint8Array] {
  const gte = Uint8Array.of(DATA, shard >> 8, shard & 0xff, bank);
  return [gte, Uint8Array.of(...gte, SECTIONS.pages + 1)];
}

/** The number of bytes that precede a key of this keyspace in its engine key. */
export function prefixBytesOf(keyspace: KeyspaceId | undefined): number {
  return (keyspace ?? 0) <= SHORT_KEYSPACE_MAX ? DATA_PREFIX_BYTES + 1 : PREFIX_BYTES_MAX;
}

export function shardOfEngineKey(engineKey: Uint8Array): ShardId {
  return shardId(readUint(engineKey, 1, 2));
}

/**
 * Extracts the keyspace and the client's key from the engine key of a value. The returned key is a view of
 * `engineKey`.
 */
export function partsOf(engineKey: Uint8Array): {
  readonly keyspace: KeyspaceId | undefined;
  readonly key: Uint8Array;
} {
  const first = engineKey[DATA_PREFIX_BYTES]!;
  if (first !== LONG_KEYSPACE) {
    const keyspace = first === 0 ? undefined : keyspaceId(first);
    return { keyspace, key: engineKey.subarray(DATA_PREFIX_BYTES + 1) };
  }
  const number = Buffer.from(engineKey.buffer, engineKey.byteOffset, engineKey.length).readUInt32BE(
    DATA_PREFIX_BYTES + 1,
  );
  return { keyspace: keyspaceId(number), key: engineKey.subarray(PREFIX_BYTES_MAX) };
}

/** Splits the engine key of a row of the expiry index. The returned key is a view of `engineKey`. */
export function parseExpiryRow(
  engineKey: Uint8Array,
  keyspace: KeyspaceId | undefined,
): { readonly deadline: number; readonly key: Uint8Array } {
  const at = prefixBytesOf(keyspace) + 1;
  return { deadline: readUint(engineKey, at, DEADLINE_BYTES), key: engineKey.subarray(at + DEADLINE_BYTES) };
}

export function pagePartsOf(engineKey: Uint8Array): {
  readonly keyspace: KeyspaceId | undefined;
  readonly id: number;
  readonly page: number;
} {
  const { keyspace, key } = partsOf(engineKey.subarray(1));
  return { keyspace, id: readUint(key, 0, ID_BYTES), page: pageNumberOf(engineKey) };
}

export function pageNumberOf(engineKey: Uint8Array): number {
  return readUint(engineKey, engineKey.length - PAGE_NUMBER_BYTES, PAGE_NUMBER_BYTES);
}

/** The engine key of the directory of the value with this engine key. The caller owns the result. */
export function directoryKeyOf(engineKey: Uint8Array): Uint8Array {
  const key = new Uint8Array(engineKey.length + 1);
  key.set(engineKey, 1);
  copyBytes(key, 0, engineKey, 0, DATA_PREFIX_BYTES);
  key[DATA_PREFIX_BYTES] = SECTIONS.directories;
  return key;
}

/** The caller owns the result. */
export function chunkKeyOf(directoryKey: Uint8Array, number: number): Uint8Array {
  const key = new Uint8Array(directoryKey.length + CHUNK_NUMBER_BYTES);
  key.set(directoryKey);
  key[DATA_PREFIX_BYTES] = SECTIONS.chunks;
  writeUint(key, directoryKey.length, CHUNK_NUMBER_BYTES, number);
  return key;
}

/** Splits the engine key of a chunk. The returned key is a view of `engineKey`. */
export function chunkPartsOf(engineKey: Uint8Array): {
  readonly keyspace: KeyspaceId | undefined;
  readonly key: Uint8Array;
  readonly number: number;
} {
  const end = engineKey.length - CHUNK_NUMBER_BYTES;
  return { ...partsOf(engineKey.subarray(1, end)), number: readUint(engineKey, end, CHUNK_NUMBER_BYTES) };
}

/** `EngineKeys` creates a view of its buffer in advance for each key length up to this one. */
const VIEWS_KEY_BYTES_MAX = 128;

/**
 * Builds engine keys in one buffer that all shards of a node share. So a request allocates no key, and an
 * idle shard takes no memory.
 */
export class EngineKeys {
  readonly #scratch = new Uint8Array(ENGINE_KEY_BYTES_MAX);
  /** The active bank of each shard. */
  readonly #banks = new Uint8Array(SHARDS_MAX);
  /** One reusable view of `#scratch` for each short key length, so that building a key allocates nothing. */
  readonly #views: readonly Uint8Array[];

  constructor() {
    this.#scratch[0] = DATA;
    this.#views = Array.from({ length: VIEWS_KEY_BYTES_MAX + 1 }, (_, length) => this.#view(length));
  }

  bank(shard: ShardId): Bank {
    return this.#banks[shard] as Bank;
  }

  use({ first, end }: ShardRange, bank: Bank): void {
    this.#banks.fill(bank, first, end);
  }

  /** The engine key of `key` in a keyspace. Valid until the next call, for any shard. */
  of(shard: ShardId, keyspace: KeyspaceId | undefined, key: Uint8Array): Uint8Array {
    return this.#endWith(this.#begin(shard, keyspace, SECTIONS.values), key);
  }

  /** The engine key of a page of the collection `id`. Valid until the next call. */
  ofPage(shard: ShardId, keyspace: KeyspaceId | undefined, id: number, page: number): Uint8Array {
    const at = writeUint(this.#scratch, this.#begin(shard, keyspace, SECTIONS.pages), ID_BYTES, id);
    return this.#endWith(writeUint(this.#scratch, at, PAGE_NUMBER_BYTES, page), NO_KEY);
  }

  /** The engine key of a row of the expiry index. Valid until the next call. */
  ofExpiryRow(
    shard: ShardId,
    keyspace: KeyspaceId | undefined,
    deadline: number,
    key: Uint8Array,
  ): Uint8Array {
    const at = this.#begin(shard, keyspace, SECTIONS.expiry);
    return this.#endWith(writeUint(this.#scratch, at, DEADLINE_BYTES, deadline), key);
  }

  /**
   * Returns the engine key of `tail` in the given bank. `tail` is an engine key without its prefix, as a
   * snapshot stores it. The result is valid until the next call.
   */
  in(shard: ShardId, bank: number, tail: Uint8Array): Uint8Array {
    this.#scratch[1] = shard >> 8;
    this.#scratch[2] = shard & 0xff;
    this.#scratch[3] = bank;
    this.#scratch.set(tail, DATA_PREFIX_BYTES);
    return this.#views[tail.length] ?? this.#view(tail.length);
  }

  /** The engine key of a stored reply. Valid until the next call. */
  ofReply(shard: ShardId, session: number, sequence: number): Uint8Array {
    const tail = Buffer.allocUnsafe(17);
    tail[0] = REPLY;
    tail.writeBigUInt64BE(BigInt(session), 1);
    tail.writeBigUInt64BE(BigInt(sequence), 9);
    return this.in(shard, this.bank(shard), tail);
  }

  /** The range of engine keys that holds one section of a keyspace. The caller owns the result. */
  keyspaceSpan(
    shard: ShardId,
    keyspace: KeyspaceId | undefined,
    section: Section = SECTIONS.values,
  ): readonly [gte: Uint8Array, lt: Uint8Array] {
    const gte = this.#scratch.slice(0, this.#begin(shard, keyspace, section));
    // `prefixEnd` returns `undefined` only if all bytes are FF, and this prefix begins with 01.
    return [gte, prefixEnd(gte)!];
  }

  /** The range of engine keys that holds the pages of the collection `id`. The caller owns the result. */
  pageSpan(
    shard: ShardId,
    keyspace: KeyspaceId | undefined,
    id: number,
  ): readonly [gte: Uint8Array, lt: Uint8Array] {
    return [this.ofPage(shard, keyspace, id, 0).slice(), this.ofPage(shard, keyspace, id + 1, 0).slice()];
  }

  /** The range of engine keys of one bank of a shard. The caller owns the result. */
  span(shard: ShardId, bank: Bank): readonly [gte: Uint8Array, lt: Uint8Array] {
    const at = (last: number) => Uint8Array.of(DATA, shard >> 8, shard & 0xff, last);
    return [at(bank), at(bank + 1)];
  }

  /** Writes the prefix of a keyspace's section, and returns its length. */
  #begin(shard: ShardId, keyspace: KeyspaceId | undefined, section: Section): number {
    const scratch = this.#scratch;
    scratch[1] = shard >> 8;
    scratch[2] = shard & 0xff;
    scratch[3] = this.#banks[shard]!;
    let at = DATA_PREFIX_BYTES;
    if (section !== undefined) scratch[at++] = section;
    if (keyspace === undefined || keyspace <= SHORT_KEYSPACE_MAX) {
      scratch[at] = keyspace ?? 0;
      return at + 1;
    }
    scratch[at] = LONG_KEYSPACE;
    return writeUint(scratch, at + 1, LONG_KEYSPACE_BYTES - 1, keyspace);
  }

  #endWith(at: number, key: Uint8Array): Uint8Array {
    copyBytes(this.#scratch, at, key, 0, key.length);
    const tailLength = at - DATA_PREFIX_BYTES + key.length;
    return this.#views[tailLength] ?? this.#view(tailLength);
  }

  #view(tailLength: number): Uint8Array {
    return this.#scratch.subarray(0, DATA_PREFIX_BYTES + tailLength);
  }
}
