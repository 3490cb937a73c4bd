/**
 * The parts in which a snapshot is sent: first slices of the head (`snapshot-head.ts`), then the entries of
 * each shard in key order. A marker before an entry skips to a later shard of the group, so a group of one
 * shard has no markers.
 */
import { ByteWriter, CborReader } from "../../../protocol/cbor.ts";
import { compareBytes } from "../../lib/bytes.ts";
import type { StoredEntry } from "../../storage/engine.ts";
import { DATA_PREFIX_BYTES, ENGINE_LIMITS } from "../state/engine-keys.ts";
import { HEAD_BYTES_MAX } from "./snapshot-head.ts";

export type { SnapshotHead } from "./snapshot-head.ts";

/** How a snapshot is cut into parts and sent. */
export interface SnapshotSizes {
  /** Target size of a part. A part with one larger value exceeds it. */
  readonly partBytes: number;
  /**
   * The maximum number of bytes of unacknowledged parts. They stay in memory, to be sent again. A single part
   * may exceed this, and a distant receiver gets up to four times as much.
   */
  readonly windowBytes: number;
  /**
   * A transfer without progress fails after this time. A receiver that has got the whole snapshot has the
   * same time to reduce its lag (`CatchUp`). Must exceed the one second after which parts are sent again.
   */
  readonly giveUpMs: number;
}

export const DEFAULT_SNAPSHOT_SIZES: SnapshotSizes = {
  // A busy link cuts frames above 64 KiB into pieces, which the receiver must copy into a new buffer.
  partBytes: 48 * 1024,
  windowBytes: 1024 * 1024,
  giveUpMs: 30_000,
};

/** The key of an entry begins with the id of its keyspace. */
const ENTRY_KEY_BYTES_MAX = ENGINE_LIMITS.keyBytesMax - DATA_PREFIX_BYTES;

const HEAD = 0;
const ENTRIES = 1;

/** A part with the bytes [at, end) of the head. */
export function encodeHeadSlice(head: Uint8Array, at: number, end: number): Uint8Array {
  const writer = new ByteWriter();
  writer.arrayHeader(2);
  writer.uint(HEAD);
  writer.bytes(head.subarray(at, end));
  return writer.copy();
}

/** Builds the parts that hold entries. */
export class EntriesPart {
  readonly #partBytes: number;
  readonly #writer: ByteWriter;

  constructor(partBytes: number) {
    this.#partBytes = partBytes;
    this.#writer = new ByteWriter(partBytes);
    this.#begin();
  }

  get isFull(): boolean {
    return this.#writer.length >= this.#partBytes;
  }

  /** The following entries belong to the shard at this distance from the group's first one. */
  beginShard(offset: number): void {
    this.#writer.nil();
    this.#writer.uint(offset);
  }

  /** A value without a revision has no items before its key. */
  add(key: Uint8Array, { value, expiresAt, revision, isCollection }: StoredEntry): void {
    if (revision !== 0) {
      this.#writer.uint(revision);
      this.#writer.bool(isCollection);
    }
    this.#writer.bytes(key);
    this.#writer.bytes(value);
    this.#writer.uint(expiresAt);
  }

  /** Returns the part, owned by the caller, and begins the next one. */
  take(): Uint8Array {
    this.#writer.endArray();
    const part = this.#writer.take();
    this.#begin();
    return part;
  }

  #begin(): void {
    this.#writer.reset();
    this.#writer.beginArray();
    this.#writer.uint(ENTRIES);
  }
}

/** Receives an entry. Its bytes are borrowed. */
export type EntryVisitor = (key: Uint8Array, entry: StoredEntry, shardOffset: number) => void;

/**
 * Reads the parts of a stream in order, and joins the slices of the head. No slice may follow the first
 * entries.
 */
export class PartReader {
  #slices: Uint8Array[] = [];
  #bytes = 0;
  #hasEntries = false;
  #shardOffset = 0;
  /** The last key of the current shard. */
  #lastKey: Uint8Array | undefined;

  /**
   * Reads a part and passes its entries to `visit`. Throws `ProtocolError` (BAD_REQUEST), perhaps after some
   * visits.
   */
  read(part: Uint8Array, visit: EntryVisitor): void {
    const reader = new CborReader(part);
    const items = reader.arrayHeader();
    const kind = reader.uint();
    if (kind === HEAD && items === 2 && !this.#hasEntries) this.#addSlice(reader);
    else if (kind === ENTRIES && items === -1) {
      this.#hasEntries = true;
      while (!reader.atBreak()) {
        if (reader.takeNil()) this.#beginShard(reader);
        const revision = reader.isBytes() ? 0 : reader.uint();
        const isCollection = revision !== 0 && reader.bool();
        const key = reader.bytes();
        if (key.length > ENTRY_KEY_BYTES_MAX) reader.refuse(`a key of ${key.length} bytes in a snapshot`);
        if (this.#lastKey !== undefined && compareBytes(this.#lastKey, key) >= 0)
          reader.refuse("keys out of order in a snapshot");
        this.#lastKey = key;
        visit(
          key,
          { value: reader.bytes(), expiresAt: reader.uint(), revision, isCollection },
          this.#shardOffset,
        );
      }
      // The part's bytes are borrowed.
      this.#lastKey &&= Uint8Array.from(this.#lastKey);
    } else reader.refuse(`a snapshot's part of kind ${kind} with ${items} items`);
    reader.expectEnd();
  }

  /** Whether entries have arrived, so that the head is complete. */
  get hasEntries(): boolean {
    return this.#hasEntries;
  }

  /** Returns the complete head and releases it here. */
  takeHead(): Uint8Array {
    const bytes = new Uint8Array(this.#bytes);
    let at = 0;
    for (const slice of this.#slices) {
      bytes.set(slice, at);
      at += slice.length;
    }
    this.#slices = [];
    return bytes;
  }

  #beginShard(reader: CborReader): void {
    const offset = reader.uint();
    if (offset <= this.#shardOffset) reader.refuse("shards out of order in a snapshot");
    this.#shardOffset = offset;
    this.#lastKey = undefined;
  }

  #addSlice(reader: CborReader): void {
    const slice = reader.bytes().slice();
    this.#bytes += slice.length;
    if (this.#bytes > HEAD_BYTES_MAX) reader.refuse(`a snapshot's head of more than ${HEAD_BYTES_MAX} bytes`);
    this.#slices.push(slice);
  }
}
