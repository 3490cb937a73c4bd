/**
 * A node of a stream: a base id, and a listpack of consecutive entries.
 *
 * | part of the listpack | items |
 * |---|---|
 * | header | the numbers of live entries, of deleted entries and of shared fields; those fields; 0 |
 * | each entry | flags; the two halves of its id, less those of the base; its content; the number of these items |
 * | content | values for the shared fields, or the number of fields and then fields and values in turn |
 */
import type { ByteWriter } from "../../../protocol/cbor.ts";
import { RESP_ARGUMENTS_MAX } from "../../../protocol/limits.ts";
import { writeFields } from "../../data/stream/entry.ts";
import { ID_BYTES, MIN_ID, type StreamId } from "../../data/stream/id.ts";
import { NODE_BYTES_MAX, NODE_ENTRIES_MAX } from "../../data/stream/stream.ts";
import { viewOf } from "./byte-source.ts";
import { bytesOf, ListpackWriter, listpackItems, type PackedItem } from "./listpack.ts";
import { writeCount, writeString } from "./primitives.ts";
import { malformed, type RdbEntry } from "./value.ts";

const DELETED = 1;
const HAS_SHARED_FIELDS = 2;

/** The live entries of a node. */
export function* nodeEntries(base: StreamId, listpack: Uint8Array): Generator<RdbEntry, void> {
  const items = listpackItems(listpack);
  const next = (): PackedItem => items.next().value ?? malformed("a node of the stream ends too early");
  const integer = (): number | bigint => {
    const item = next();
    return item instanceof Uint8Array
      ? malformed("a node of the stream has a string in place of a number")
      : item;
  };
  const count = (): number => {
    const value = Number(integer());
    return value < 0 ? malformed("a node of the stream has a negative count") : value;
  };
  const fieldCount = (): number => {
    const value = count();
    return 2 * value > RESP_ARGUMENTS_MAX ? malformed("an entry of the stream has too many fields") : value;
  };

  let live = count();
  const total = live + count();
  const shared: Uint8Array[] = [];
  for (let rest = fieldCount(); rest > 0; rest--) shared.push(bytesOf(next()));
  if (count() !== 0) malformed("a node of the stream has a wrong header");
  for (let i = 0; i < total; i++) {
    const flags = count();
    const id = offsetId(base, integer(), integer());
    const isShared = (flags & HAS_SHARED_FIELDS) !== 0;
    const length = isShared ? shared.length : fieldCount();
    const fields: Uint8Array[] = [];
    for (let j = 0; j < length; j++) fields.push(isShared ? shared[j]! : bytesOf(next()), bytesOf(next()));
    if (length === 0 || count() !== (isShared ? length + 3 : 2 * length + 4)) {
      malformed("an entry of the stream declares a wrong number of fields");
    }
    if ((flags & DELETED) !== 0) continue;
    live--;
    yield { id, fields };
  }
  if (live !== 0 || !items.next().done) malformed("a node of the stream declares a wrong number of entries");
}

/**
 * Divides the entries of a stream into nodes, and writes those. A node's base is the id of its first entry.
 */
export class NodeWriter {
  nodes = 0;
  entries = 0;
  firstId: StreamId | undefined;
  readonly #listpack = new ListpackWriter();
  /** The current node. */
  #base = MIN_ID;
  #shared: readonly Uint8Array[] = [];
  #count = 0;
  #bytes = 0;
  /** The start and the end of each field and value of the current entry. */
  readonly #offsets: number[] = [];
  #offsetCount = 0;

  get hasDisputedString(): boolean {
    return this.#listpack.hasDisputedString;
  }

  /** `encoded` has the stored form of the fields from the offset `start` on. */
  add(writer: ByteWriter, id: StreamId, encoded: Uint8Array, start: number): void {
    this.#offsetCount = 0;
    writeFields(this, encoded, start);
    if (this.#count++ === 0) this.#begin(id, encoded);
    const listpack = this.#listpack;
    const offsets = this.#offsets;
    const isShared = this.#hasSharedFields(encoded);
    const before = listpack.count;
    listpack.integer(isShared ? HAS_SHARED_FIELDS : 0);
    listpack.integer(difference(id, this.#base, 0));
    listpack.integer(difference(id, this.#base, 8));
    if (!isShared) listpack.integer(this.#offsetCount / 4);
    for (let i = isShared ? 2 : 0; i < this.#offsetCount; i += isShared ? 4 : 2)
      listpack.string(encoded, offsets[i], offsets[i + 1]);
    listpack.integer(listpack.count - before);
    if (this.#count === NODE_ENTRIES_MAX || this.#bytes >= NODE_BYTES_MAX) this.flush(writer);
  }

  /** For `writeFields`. */
  bulk(_encoded: Uint8Array, start: number, end: number): void {
    this.#offsets[this.#offsetCount++] = start;
    this.#offsets[this.#offsetCount++] = end;
    this.#bytes += end - start;
  }

  /** Writes the current node, if it has entries. */
  flush(writer: ByteWriter): void {
    if (this.#count === 0) return;
    this.#listpack.replaceFirst(this.#count);
    writeCount(writer, ID_BYTES);
    writer.append(this.#base);
    writeString(writer, this.#listpack.finish());
    this.nodes++;
    this.entries += this.#count;
    this.#count = 0;
    this.#bytes = 0;
  }

  #begin(id: StreamId, encoded: Uint8Array): void {
    const listpack = this.#listpack;
    const offsets = this.#offsets;
    this.#base = new Uint8Array(id);
    this.firstId ??= this.#base;
    this.#shared = Array.from(
      { length: this.#offsetCount / 4 },
      (_, i) => new Uint8Array(encoded.subarray(offsets[4 * i], offsets[4 * i + 1])),
    );
    listpack.begin();
    for (const count of [0, 0, this.#shared.length]) listpack.integer(count);
    for (const field of this.#shared) listpack.string(field);
    listpack.integer(0);
  }

  #hasSharedFields(encoded: Uint8Array): boolean {
    const offsets = this.#offsets;
    if (this.#offsetCount !== 4 * this.#shared.length) return false;
    for (let i = 0; i < this.#offsetCount; i += 4) {
      const field = this.#shared[i >> 2]!;
      const start = offsets[i]!;
      if (offsets[i + 1]! - start !== field.length) return false;
      for (let at = 0; at < field.length; at++) if (encoded[start + at] !== field[at]) return false;
    }
    return true;
  }
}

/** The difference of the halves at the offset `at` of two ids, as a signed integer of 64 bits. */
function difference(id: StreamId, base: StreamId, at: number): number | bigint {
  let value = 0;
  for (let i = at; i < at + 8; i++) value = value * 256 + (id[i]! - base[i]!);
  if (Math.abs(value) < 2 ** 52) return value;
  return BigInt.asIntN(64, viewOf(id).getBigUint64(at) - viewOf(base).getBigUint64(at));
}

/** Adds to each half of `base`. A `number` has 32 bits. Longer offsets are rare, and `bigint` is slow. */
function offsetId(base: StreamId, ms: number | bigint, sequence: number | bigint): StreamId {
  if (typeof ms === "bigint" || typeof sequence === "bigint") {
    const [baseMs, baseSequence] = halvesOf(base);
    return idOfHalves(baseMs + BigInt(ms), baseSequence + BigInt(sequence));
  }
  const id = new Uint8Array(ID_BYTES);
  for (let at = ID_BYTES - 1, carry = sequence; at >= 0; at--) {
    const sum = base[at]! + (carry & 0xff);
    id[at] = sum;
    carry = at === 8 ? ms : (carry >> 8) + (sum >> 8);
  }
  return id;
}

export function halvesOf(id: StreamId): [ms: bigint, sequence: bigint] {
  const view = viewOf(id);
  return [view.getBigUint64(0), view.getBigUint64(8)];
}

/** Takes the lowest 64 bits of each half. */
export function idOfHalves(ms: bigint, sequence: bigint): StreamId {
  const id = new Uint8Array(ID_BYTES);
  const view = viewOf(id);
  view.setBigUint64(0, ms);
  view.setBigUint64(8, sequence);
  return id;
}
