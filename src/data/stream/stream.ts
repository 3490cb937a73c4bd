/**
 * A stream is one sorted tree. Its entries come last, so that appending leaves full pages behind.
 *
 *     00 ...   consumer groups (`group.ts`)
 *     01 ...   their consumers and pending entries
 *     02 ...   the records of idempotent producers (`producers.ts`)
 *     FF id    the fields of an entry (`entry.ts`)
 *
 *     state = last id, greatest deleted id, u56 entries added, u48 length, u48 next number,
 *             and a zero byte if the stream `needsLevel10`
 */
import { readUint, writeUint } from "../../lib/big-endian.ts";
import { copyBytes } from "../../lib/copy-bytes.ts";
import { Collection } from "../collection.ts";
import { decodeHeader, STATE_OFFSET, typeOf } from "../collection-header.ts";
import type { EventName } from "../events.ts";
import type { KeyEntry, Transaction } from "../transaction.ts";
import type { Item } from "../tree/fields.ts";
import type { Spans } from "../tree/spans.ts";
import type { Tree } from "../tree/tree.ts";
import { compareIds, ID_BYTES, MIN_ID, type StreamId } from "./id.ts";
import { Section, type Span } from "./section.ts";

const ENTRIES = Uint8Array.of(0xff);
const ADDED_AT = 2 * ID_BYTES;
const LENGTH_AT = ADDED_AT + 7;
const NUMBER_AT = LENGTH_AT + 6;
const STATE_BYTES = NUMBER_AT + 6;
const NEW_STATE = new Uint8Array(STATE_BYTES);

/**
 * The defaults of Redis' `stream-node-max-entries` and `stream-node-max-bytes`. Approximate trimming removes
 * whole nodes, as in Redis. A node here is only a run of entries of about the same size.
 */
export const NODE_ENTRIES_MAX = 100;
export const NODE_BYTES_MAX = 4096;
/** `bytes` assumes pages that are three quarters full, but appending fills them. */
const FULL_PAGE_FACTOR = 4 / 3;
/**
 * An entry takes about this much more in the tree than in a node of Redis, which stores ids as differences
 * and field names once.
 */
const TREE_EXCESS_BYTES = 20;
/** At most what an entry takes in a node of Redis besides its fields. */
const NODE_ENTRY_BYTES_MAX = 24;

/** A stream during one command. See `Collection`. */
export class Stream {
  /** For reading. Keys are ids; pass the values to `decodeFields`. */
  readonly entries: Section;
  /** The greatest id that was added. The entry may be gone. */
  lastId: StreamId;
  /** The greatest id that XDEL has removed. */
  maxDeletedId: StreamId;
  entriesAdded: number;
  /** Whether the stream has ever had idempotent producers, or an index by time. */
  needsLevel10: boolean;
  readonly collection: Collection;
  #length: number;
  #nextNumber: number;

  private constructor(collection: Collection, state: Uint8Array) {
    this.collection = collection;
    this.entries = new Section(collection.tree, ENTRIES);
    // The first view of an array costs more than several small copies.
    this.lastId = state.slice(0, ID_BYTES);
    this.maxDeletedId = state.slice(ID_BYTES, ADDED_AT);
    this.entriesAdded = readUint(state, ADDED_AT, 7);
    this.#length = readUint(state, LENGTH_AT, 6);
    this.#nextNumber = readUint(state, NUMBER_AT, 6);
    this.needsLevel10 = state.length > STATE_BYTES;
  }

  static open(transaction: Transaction, key: Uint8Array): Stream | undefined {
    const collection = Collection.open(transaction, key, "stream");
    return collection && new Stream(collection, collection.state);
  }

  /** The `lastId` of a stored stream, or `undefined` if the key has another type. */
  static lastIdOf(entry: KeyEntry): StreamId | undefined {
    return typeOf(entry) === "stream" ? decodeHeader(entry.value).state.slice(0, ID_BYTES) : undefined;
  }

  /** `needsLevel10`, from the value of a collection of any type. */
  static needsLevel10(value: Uint8Array): boolean {
    return typeOf({ value, isCollection: true }) === "stream" && value[STATE_OFFSET - 1]! > STATE_BYTES;
  }

  static create(transaction: Transaction, key: Uint8Array, deadline = 0): Stream {
    return new Stream(Collection.create(transaction, key, "stream", deadline), NEW_STATE);
  }

  get tree(): Tree {
    return this.collection.tree;
  }

  /** The estimated size, including consumer groups. */
  get bytes(): number {
    return this.collection.bytes;
  }

  get length(): number {
    return this.#length;
  }

  get span(): Span {
    const to = this.tree.size;
    return { from: to - this.#length, to };
  }

  /** `MIN_ID` if the stream is empty. */
  get firstId(): StreamId {
    return this.#length === 0 ? MIN_ID : this.entries.keyAt(this.span.from);
  }

  /** `id` must be greater than `lastId`. `fields`: the result of `encodeFields`. */
  append(id: StreamId, fields: Uint8Array): void {
    this.entries.set(id, fields, true);
    this.lastId = id;
    this.entriesAdded = Math.min(this.entriesAdded + 1, Number.MAX_SAFE_INTEGER);
    this.#length++;
  }

  /**
   * Gives a new stream its entries, as ascending ids with encoded fields. The caller sets `lastId` and
   * `entriesAdded`.
   */
  fill(entries: readonly Item[]): void {
    const items = entries.map(({ key: id, value }) => {
      const key = new Uint8Array(ENTRIES.length + ID_BYTES);
      key[0] = ENTRIES[0]!;
      copyBytes(key, ENTRIES.length, id, 0, ID_BYTES);
      return { key, value };
    });
    this.tree.insertAt(0, items);
    this.#length = items.length;
  }

  /** Returns whether the entry existed. */
  delete(id: StreamId): boolean {
    if (!this.entries.delete(id)) return false;
    if (compareIds(id, this.maxDeletedId) > 0) this.maxDeletedId = id;
    this.#length--;
    return true;
  }

  /** Removes the `count` oldest entries. */
  trim(count: number): void {
    const { from } = this.span;
    this.tree.removeRange(from, from + count);
    this.#length -= count;
  }

  /** Trims the entries at these ranks of the tree. Returns their number. */
  trimSpans(spans: Spans): number {
    const count = this.tree.removeSpans(spans);
    this.#length -= count;
    return count;
  }

  /**
   * How many of the `excess` oldest entries approximate trimming removes, if it may remove at most `limit`.
   */
  approximateCount(excess: number, limit: number): number {
    const count = this.#wholeNodes(Math.min(excess, limit));
    // Nodes are estimated from the average entry. If that made them longer than `limit`, the stream would
    // never be trimmed.
    return count === 0 && excess > limit && this.#fillsNode(limit + 1) ? limit : count;
  }

  /** Whether the `count` oldest entries are too large for one node. */
  #fillsNode(count: number): boolean {
    const { from } = this.span;
    let bytes = 0;
    for (const cursor = this.tree.range(from, from + count); bytes < NODE_BYTES_MAX && cursor.next(); )
      bytes += NODE_ENTRY_BYTES_MAX + cursor.value().length;
    return bytes >= NODE_BYTES_MAX;
  }

  /** Rounds a number of the oldest entries down to the end of a node. */
  #wholeNodes(count: number): number {
    if (count === this.#length) return count;
    const entryBytes = (FULL_PAGE_FACTOR * this.bytes) / this.tree.size - TREE_EXCESS_BYTES;
    const fitting = Math.ceil(NODE_BYTES_MAX / Math.max(1, entryBytes));
    if (fitting < NODE_ENTRIES_MAX) return count - (count % fitting);
    // Full nodes are counted from the first entry ever added. An estimate varies, so it gives no such fixed
    // boundaries.
    const position = this.entriesAdded - this.#length + count;
    return Math.max(0, count - (position % NODE_ENTRIES_MAX));
  }

  /** Six bytes that identify a new group or consumer in the keys of the tree. */
  newNumber(): Uint8Array {
    const number = new Uint8Array(6);
    writeUint(number, 0, 6, this.#nextNumber++);
    return number;
  }

  save(event: EventName): void {
    const state = new Uint8Array(STATE_BYTES + Number(this.needsLevel10));
    // A new mark is logged with the key's whole value, because the check of a backup ignores edits.
    const isNewlyMarked = this.needsLevel10 && this.collection.state.length < state.length;
    state.set(this.lastId);
    state.set(this.maxDeletedId, ID_BYTES);
    writeUint(state, ADDED_AT, 7, this.entriesAdded);
    writeUint(state, LENGTH_AT, 6, this.#length);
    writeUint(state, NUMBER_AT, 6, this.#nextNumber);
    this.collection.state = state;
    this.collection.save(event, isNewlyMarked ? -1 : undefined);
  }
}
