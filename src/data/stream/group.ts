/**
 * Consumer groups in the tree of their stream. Groups and consumers have numbers, so that the keys of pending
 * entries are short.
 *
 *     00 name                   number, last delivered id, u56 entries read + 1 (0: unknown),
 *                               and `TimeIndex.nextId` if the group has that index
 *     01 group 00 name          a consumer: number, u56 seen time, u56 active time + 1 (0: never)
 *     01 group 01 id            a pending entry: u56 delivery time, u56 deliveries, the consumer's name
 *     01 group 02 consumer id   nothing: the pending entries of each consumer
 *     01 group 03 time id       nothing: the pending entries by their u56 delivery time (`time-index.ts`)
 */
import { readUint, writeUint } from "../../lib/big-endian.ts";
import { concatBytes, equalBytes, nameOfBytes } from "../../lib/bytes.ts";
import { hasValue } from "../tree/fields.ts";
import { NO_BYTES } from "../tree/page.ts";
import { ID_BYTES, MAX_ID, MIN_ID, type StreamId } from "./id.ts";
import { Section, type Span } from "./section.ts";
import type { Stream } from "./stream.ts";
import { TimeIndex } from "./time-index.ts";

/** Times are wall-clock times. */
export interface Consumer {
  readonly name: Uint8Array;
  readonly number: Uint8Array;
  /** Its last attempt to read or claim. */
  seenMs: number;
  /** Its last success; -1: none. */
  activeMs: number;
}

/** An entry that was delivered and not acknowledged. */
export interface Pending {
  /** The name of its consumer. */
  readonly owner: Uint8Array;
  readonly deliveredMs: number;
  readonly deliveries: number;
}

/** The value of `entriesRead` when the position of a group among all added entries is unknown. */
export const UNKNOWN = -1;

const GROUPS = Uint8Array.of(0);
const NUMBER_BYTES = 6;
const U56 = 7;
const GROUP_BYTES = NUMBER_BYTES + ID_BYTES + U56;
const BY_TIME = 3;
/** Deleting one pending entry by its id costs about as much as a pass over this many. */
const PASSED_PER_SEARCH = 32;

/** Changes reach the transaction with `Stream.save`. */
export class ConsumerGroup {
  readonly stream: Stream;
  readonly name: Uint8Array;
  /** Call `save` after changing this or `entriesRead`. */
  lastId: StreamId;
  entriesRead: number;
  /** For reading. Keys are ids; pass the values to `decodePending`. */
  readonly pending: Section;
  /** See `indexByTime`. */
  byTime: TimeIndex | undefined;
  readonly #number: Uint8Array;
  readonly #consumers: Section;

  private constructor(stream: Stream, name: Uint8Array, number: Uint8Array, id: StreamId, read: number) {
    this.stream = stream;
    this.name = name;
    this.lastId = id;
    this.entriesRead = read;
    this.#number = number;
    this.#consumers = this.#section(0);
    this.pending = this.#section(1);
  }

  static open(stream: Stream, name: Uint8Array): ConsumerGroup | undefined {
    const record = groupsOf(stream).get(name);
    return record && ConsumerGroup.#decode(stream, name, record);
  }

  /** The name must be unused. */
  static create(stream: Stream, name: Uint8Array, lastId: StreamId, entriesRead: number): ConsumerGroup {
    const group = new ConsumerGroup(stream, name, stream.newNumber(), lastId, entriesRead);
    group.save();
    return group;
  }

  static count(stream: Stream): number {
    return groupsOf(stream).size;
  }

  /** In the order of their names. The stream must not change meanwhile. */
  static *all(stream: Stream): Generator<ConsumerGroup, void> {
    const groups = groupsOf(stream);
    for (const cursor = groups.range(); cursor.next(); )
      yield ConsumerGroup.#decode(stream, groups.keyOf(cursor), cursor.value());
  }

  static #decode(stream: Stream, name: Uint8Array, record: Uint8Array): ConsumerGroup {
    const end = NUMBER_BYTES + ID_BYTES;
    const lastId = record.slice(NUMBER_BYTES, end);
    const read = readUint(record, end, U56) - 1;
    const group = new ConsumerGroup(stream, name, record.slice(0, NUMBER_BYTES), lastId, read);
    if (record.length > GROUP_BYTES)
      group.byTime = new TimeIndex(group.#section(BY_TIME), record.slice(GROUP_BYTES));
    return group;
  }

  save(): void {
    const record = new Uint8Array(GROUP_BYTES + (this.byTime === undefined ? 0 : ID_BYTES));
    record.set(this.#number);
    record.set(this.lastId, NUMBER_BYTES);
    writeUint(record, NUMBER_BYTES + ID_BYTES, U56, this.entriesRead + 1);
    if (this.byTime !== undefined) record.set(this.byTime.nextId, GROUP_BYTES);
    groupsOf(this.stream).set(this.name, record);
  }

  destroy(): void {
    new Section(this.stream.tree, Uint8Array.of(1, ...this.#number)).clear();
    groupsOf(this.stream).delete(this.name);
  }

  get consumerCount(): number {
    return this.#consumers.size;
  }

  /** In the order of their names. The stream must not change meanwhile. */
  *consumers(): Generator<Consumer, void> {
    for (const cursor = this.#consumers.range(); cursor.next(); )
      yield decodeConsumer(this.#consumers.keyOf(cursor), cursor.value());
  }

  consumer(name: Uint8Array): Consumer | undefined {
    const record = this.#consumers.get(name);
    return record && decodeConsumer(name, record);
  }

  /** The name must be unused. */
  createConsumer(name: Uint8Array, seenMs: number, activeMs = -1): Consumer {
    const consumer = { name, number: this.stream.newNumber(), seenMs, activeMs };
    this.saveConsumer(consumer);
    return consumer;
  }

  saveConsumer({ name, number, seenMs, activeMs }: Consumer): void {
    const record = new Uint8Array(NUMBER_BYTES + 2 * U56);
    record.set(number);
    writeUint(record, writeUint(record, NUMBER_BYTES, U56, seenMs), U56, activeMs + 1);
    this.#consumers.set(name, record);
  }

  /** Also deletes its pending entries, and returns their number. */
  deleteConsumer(consumer: Consumer): number {
    const owned = this.pendingOf(consumer);
    const { tree } = this.stream;
    const { from, to } = owned.all();
    const count = to - from;
    if (count > 0) {
      this.#unindex(owned, { from, to });
      const span = this.pending.between(owned.keyAt(from), owned.keyAt(to - 1));
      if (count * PASSED_PER_SEARCH >= span.to - span.from)
        tree.removeSpans([span.from, span.to], hasValue(consumer.name, 2 * U56));
      // `owned` follows `pending`, so each deletion moves the next id to the rank `from`.
      else for (let i = 0; i < count; i++) this.pending.delete(owned.keyAt(from));
    }
    owned.clear();
    this.#consumers.delete(consumer.name);
    return count;
  }

  /** For reading. Keys are the ids of the consumer's pending entries. */
  pendingOf({ number }: Consumer): Section {
    return this.#section(2, number);
  }

  /**
   * Creates `byTime` if necessary, which needs feature level 10. Adds up to `countMax` of the pending entries
   * that it lacks, and returns their number.
   */
  indexByTime(countMax: number): number {
    this.byTime ??= new TimeIndex(this.#section(BY_TIME), MIN_ID);
    const { pending, byTime, stream } = this;
    stream.needsLevel10 = true;
    const { from, to } = pending.between(byTime.nextId, MAX_ID);
    const count = Math.min(to - from, countMax);
    // The index follows `pending` in the tree, so these ranks stay valid.
    for (let rank = from; rank < from + count; rank++)
      byTime.add(pending.keyAt(rank), decodePending(stream.tree.valueAt(rank)).deliveredMs);
    byTime.nextId = from + count < to ? pending.keyAt(from + count) : MAX_ID;
    this.save();
    return count;
  }

  findPending(id: StreamId): Pending | undefined {
    const record = this.pending.get(id);
    return record && decodePending(record);
  }

  /** Makes an entry pending for `consumer`, also if it is pending for another one. */
  assign(id: StreamId, consumer: Consumer, deliveredMs: number, deliveries: number): void {
    const old = this.findPending(id);
    if (old === undefined || !equalBytes(old.owner, consumer.name)) {
      if (old !== undefined) this.#disown(id, old.owner);
      this.pendingOf(consumer).set(id, NO_BYTES);
    }
    if (old !== undefined) this.byTime?.delete(id, old.deliveredMs);
    this.byTime?.add(id, deliveredMs);
    const numbers = new Uint8Array(2 * U56);
    const count = Math.min(deliveries, Number.MAX_SAFE_INTEGER);
    writeUint(numbers, writeUint(numbers, 0, U56, deliveredMs), U56, count);
    this.pending.set(id, concatBytes([numbers, consumer.name]));
  }

  /** Returns whether the entry was pending. */
  acknowledge(id: StreamId): boolean {
    const old = this.findPending(id);
    if (old === undefined) return false;
    this.#disown(id, old.owner);
    this.byTime?.delete(id, old.deliveredMs);
    return this.pending.delete(id);
  }

  /** Acknowledges the pending entries from `first` to `last`, except those whose ids are in `kept`. */
  acknowledgeBetween(first: StreamId, last: StreamId, kept: ReadonlySet<string>): void {
    const { pending } = this;
    const span = pending.between(first, last);
    const count = span.to - span.from;
    if (count === kept.size) return;
    // Removing a range costs a few searches for each consumer, and removing one entry costs about as much.
    if (count <= this.consumerCount) {
      const ids: StreamId[] = [];
      for (const cursor = pending.range(span); cursor.next(); ) ids.push(pending.keyOf(cursor));
      for (const id of ids) if (!kept.has(nameOfBytes(id))) this.acknowledge(id);
      return;
    }
    this.#unindex(pending, span);
    for (const section of [pending, ...this.consumers().map((consumer) => this.pendingOf(consumer))])
      section.deleteBetween(first, last, kept);
  }

  /**
   * Removes the pending entries whose ids are in a span from `byTime`. If they are a large share of all, it
   * costs less to drop the index, and to build it again when it is needed.
   */
  #unindex(ids: Section, { from, to }: Span): void {
    if (this.byTime === undefined) return;
    if ((to - from) * PASSED_PER_SEARCH >= this.pending.size) {
      this.#section(BY_TIME).clear();
      this.byTime = undefined;
      this.save();
      return;
    }
    for (let rank = from; rank < to; rank++) {
      const id = ids.keyAt(rank);
      this.byTime.delete(id, this.findPending(id)!.deliveredMs);
    }
  }

  #disown(id: StreamId, owner: Uint8Array): void {
    this.pendingOf(this.consumer(owner)!).delete(id);
  }

  #section(kind: number, consumer = NO_BYTES): Section {
    const prefix = new Uint8Array(2 + NUMBER_BYTES + consumer.length);
    prefix[0] = 1;
    prefix.set(this.#number, 1);
    prefix[1 + NUMBER_BYTES] = kind;
    prefix.set(consumer, 2 + NUMBER_BYTES);
    return new Section(this.stream.tree, prefix);
  }
}

export function decodePending(record: Uint8Array): Pending {
  return {
    owner: record.slice(2 * U56),
    deliveredMs: readUint(record, 0, U56),
    deliveries: readUint(record, U56, U56),
  };
}

function decodeConsumer(name: Uint8Array, record: Uint8Array): Consumer {
  return {
    name,
    number: record.slice(0, NUMBER_BYTES),
    seenMs: readUint(record, NUMBER_BYTES, U56),
    activeMs: readUint(record, NUMBER_BYTES + U56, U56) - 1,
  };
}

function groupsOf({ tree }: Stream): Section {
  return new Section(tree, GROUPS);
}
