/**
 * Values that were read from tables more than once, each beside its key. A lookup in the tables reads an
 * index, a filter and a block of each table that may have the key: a dozen places, and each is a miss of the
 * processor's cache. Here it reads two. A GET of a Redis client takes half the processor time.
 *
 *     entry = u32 length of the key, u8 kind, u24 length of the value, key, attributes (`attributes.ts`), value
 *
 * Entries are written around a ring, so a new one overwrites the oldest. An entry's place counts the units of
 * eight bytes that were written before it; every place below `#floor` is overwritten or forgotten.
 *
 * **Admission.** A value enters when its key is read for the second time. So reads that never return cost
 * little, and the ring, which starts small, only grows while many reads would have found their value in a
 * larger one.
 *
 * **Size.** The ring shares its memory with the block cache. It takes up to `ringBytes`, and up to twice that
 * while the blocks leave room.
 *
 * **Not here.** The cache does not know about writes. Its owner asks newer sources first, and calls `clear`
 * when their content has moved into tables.
 */

import { copyBytes } from "../lib/copy-bytes.ts";
import {
  type Attributes,
  attributeBytes,
  expiresByItself,
  readAttributes,
  valueKind,
  writeAttributes,
} from "./attributes.ts";
import type { Entry } from "./entry.ts";

const UNIT_BYTES = 8;
const HEADER_BYTES = 8;
/** Larger ones would push out many small ones, and copying them takes most of the time in any case. */
const ENTRY_BYTES_MAX = 4096;
const RING_BYTES_MIN = 256 * 1024;
/** Slots of one line of the processor's cache: a key has its place in any of them. */
const BUCKET_SLOTS = 4;
/** A slot has the key's hash and the place of the entry; 0: none. */
const SLOT_INTS = 2;
const BUCKET_INTS = BUCKET_SLOTS * SLOT_INTS;
/** So that about half of the slots are used by entries of 128 bytes. */
const RING_BYTES_PER_BUCKET = 256;
/** One byte for each key that was read once. */
const RING_BYTES_PER_MARK = 128;
/** The ring grows if more than this share of the reads since its last turn were repeated ones. */
const REPEATED_SHARE_MIN = 0.25;
/** Places must fit into the integers of the slots. */
const PLACE_MAX = 2 ** 31 - 1;

const NO_INTS = new Int32Array(0);

/** The memory that the cache shares with others. */
export interface SharedMemory {
  /** Called with the bytes of all memory of the cache when they have changed. */
  taken(bytes: number): void;
  /** The bytes that the others may use, and don't. */
  unused(): number;
}

const NOT_SHARED: SharedMemory = { taken: () => {}, unused: () => 0 };

export class ValueCache {
  readonly #ringBytesMax: number;
  readonly #memory: SharedMemory;
  #bytes = new Uint8Array(0);
  #ints = NO_INTS;
  /** Length of the ring in units. */
  #units = 0;
  #slots = NO_INTS;
  /** A hash shifted right by this is the number of its bucket. */
  #bucketShift = 0;
  /** By the lower bits of a hash: its upper byte, if a key with this hash was read. */
  #marks = new Uint8Array(0);
  /** The place of the next entry. */
  #next = 1;
  #floor = 1;
  /** Since the ring was last full: reads of the tables, and how many of them were repeated. */
  #reads = 0;
  #repeated = 0;
  /** Where the ring is full next. */
  #fullAt = 1;

  /** Less than a few hundred kilobytes are not worth it: nothing is cached then. */
  constructor(ringBytes: number, memory = NOT_SHARED) {
    this.#memory = memory;
    this.#ringBytesMax = ringBytes < RING_BYTES_MIN ? 0 : 2 ** Math.floor(Math.log2(ringBytes));
  }

  /**
   * A copy of the value of `key`, if it is cached and not gone at `now`. `hash`: the key's `bloomHash`.
   * `attributes` receives those of the value.
   */
  get(key: Uint8Array, hash: number, now: number, attributes: Attributes): Uint8Array | undefined {
    const slots = this.#slots;
    if (slots.length === 0) return undefined;
    const first = (hash >>> this.#bucketShift) * BUCKET_INTS;
    const signed = hash | 0;
    for (let slot = first; slot < first + BUCKET_INTS; slot += SLOT_INTS) {
      if (slots[slot] !== signed || slots[slot + 1]! < this.#floor) continue;
      const unit = slots[slot + 1]! & (this.#units - 1);
      if (!this.#hasKey(unit, key)) continue;
      const lengthAndKind = this.#ints[unit * 2 + 1]!;
      const kind = lengthAndKind & 0xff;
      const start = readAttributes(
        this.#bytes,
        unit * UNIT_BYTES + HEADER_BYTES + key.length,
        kind,
        attributes,
      );
      if (expiresByItself(kind) && attributes.expiresAt <= now) return undefined;
      return this.#bytes.slice(start, start + (lengthAndKind >> 8));
    }
    return undefined;
  }

  /** Called with every value that was found in the tables. */
  found(key: Uint8Array, hash: number, entry: Entry): void {
    const { valueBytes: bytes, valueStart: start, valueEnd: end, expiresAt, revision } = entry;
    const kind = valueKind(expiresAt, revision, entry.isCollection);
    const length = HEADER_BYTES + key.length + attributeBytes(kind) + end - start;
    if (this.#ringBytesMax === 0 || length > ENTRY_BYTES_MAX) return;
    if (this.#marks.length === 0)
      this.#marks = new Uint8Array((2 * this.#ringBytesMax) / RING_BYTES_PER_MARK);
    this.#reads++;
    const mark = hash & (this.#marks.length - 1);
    if (this.#marks[mark] !== hash >>> 24) {
      this.#marks[mark] = hash >>> 24;
      return;
    }
    this.#repeated++;
    const place = this.#reserve(Math.ceil(length / UNIT_BYTES));
    const unit = place & (this.#units - 1);
    this.#ints[unit * 2] = key.length;
    this.#ints[unit * 2 + 1] = ((end - start) << 8) | kind;
    let at = unit * UNIT_BYTES + HEADER_BYTES;
    for (let i = 0; i < key.length; i++) this.#bytes[at++] = key[i]!;
    at = writeAttributes(this.#bytes, at, kind, expiresAt, revision);
    copyBytes(this.#bytes, at, bytes, start, end);
    const slot = this.#slotFor(hash);
    this.#slots[slot] = hash | 0;
    this.#slots[slot + 1] = place;
  }

  /** Forgets all values. */
  clear(): void {
    this.#floor = this.#next;
  }

  #hasKey(unit: number, key: Uint8Array): boolean {
    if (this.#ints[unit * 2] !== key.length) return false;
    const bytes = this.#bytes;
    let at = unit * UNIT_BYTES + HEADER_BYTES;
    for (let i = 0; i < key.length; i++) if (bytes[at++] !== key[i]) return false;
    return true;
  }

  /** The slot of the bucket whose entry is the oldest. An older entry with the same hash goes. */
  #slotFor(hash: number): number {
    const slots = this.#slots;
    const first = (hash >>> this.#bucketShift) * BUCKET_INTS;
    let oldest = first;
    for (let slot = first; slot < first + BUCKET_INTS; slot += SLOT_INTS) {
      if (slots[slot] === (hash | 0)) return slot;
      if (slots[slot + 1]! < slots[oldest + 1]!) oldest = slot;
    }
    return oldest;
  }

  /** The place for an entry of `units`, which overwrites the oldest ones. */
  #reserve(units: number): number {
    if (this.#next >= this.#fullAt) this.#full();
    const ring = this.#units;
    const unit = this.#next & (ring - 1);
    // An entry does not go around the end.
    const place = unit + units <= ring ? this.#next : this.#next + ring - unit;
    this.#next = place + units;
    this.#floor = Math.max(this.#floor, this.#next - ring);
    return place;
  }

  /** The ring is full for the first time since its size has changed, or once more. */
  #full(): void {
    const ringBytes = this.#bytes.length;
    const isWorthIt = this.#repeated > this.#reads * REPEATED_SHARE_MIN;
    this.#reads = 0;
    this.#repeated = 0;
    if (ringBytes === 0) this.#resize(RING_BYTES_MIN);
    else if (isWorthIt && this.#mayGrow()) this.#resize(ringBytes * 2);
    else if (ringBytes > this.#ringBytesMax && this.#memory.unused() < ringBytes / 8)
      this.#resize(ringBytes / 2);
    // What follows until the ring is full again, and an entry that does not fit before its end.
    if (this.#next + 2 * this.#units > PLACE_MAX) {
      this.#slots.fill(0);
      this.#next = 1;
      this.#floor = 1;
    }
    this.#fullAt = this.#next + this.#units;
  }

  #mayGrow(): boolean {
    const ringBytes = this.#bytes.length;
    if (ringBytes < this.#ringBytesMax) return true;
    // Twice of what it takes, or the next blocks would take it back.
    return ringBytes === this.#ringBytesMax && this.#memory.unused() > ringBytes * 2;
  }

  /** The old entries are not worth moving: values that are read often are soon back. */
  #resize(ringBytes: number): void {
    const ring = new ArrayBuffer(ringBytes);
    this.#bytes = new Uint8Array(ring);
    this.#ints = new Int32Array(ring);
    this.#units = ringBytes / UNIT_BYTES;
    const buckets = ringBytes / RING_BYTES_PER_BUCKET;
    this.#slots = new Int32Array(buckets * BUCKET_INTS);
    this.#bucketShift = 32 - Math.log2(buckets);
    this.#next = 1;
    this.#floor = 1;
    this.#memory.taken(ringBytes + this.#slots.byteLength + this.#marks.length);
  }
}
