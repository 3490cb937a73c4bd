/**
 * A cuckoo filter stores a fingerprint of one byte for each item, in one of two buckets. Either bucket
 * follows from the other and the fingerprint, so a fingerprint can make room for another one by moving. If
 * that fails, the filter gets a further subfilter. All positions are those that Redis chooses.
 *
 *     header = u64 items, buckets, deletions, subfilters; u16 bucket size, moves, expansion; little-endian
 */
import { Collection } from "../collection.ts";
import type { Section } from "../sparse-bits.ts";
import type { Transaction } from "../transaction.ts";
import { ARRAY_BYTES_MAX, isWhole, Sketch } from "./sketch.ts";

export const CUCKOO_HEADER_BYTES = 38;
export const BUCKET_SIZE_MAX = 255;
export const MOVES_MAX = 65_535;
export const EXPANSION_MAX = 32_768;
/** The defaults of Redis. */
export const DEFAULT_CUCKOO = { bucketSize: 2, moves: 20, expansion: 1 } as const;
const SUBFILTERS_MAX = 256;
/** A deletion compacts only a filter with at most this many items, because that moves them all at once. */
const COMPACTED_ITEMS_MAX = 10_000;
const EMPTY = 0;

export interface CuckooHeader {
  items: number;
  /** Of the first subfilter; a power of two. */
  readonly buckets: number;
  /** Since the last compaction. */
  deletions: number;
  subfilters: number;
  readonly bucketSize: number;
  /** How many fingerprints an insertion may move. */
  readonly moves: number;
  /** Each subfilter has this many times the buckets of the one before; a power of two. 0: no growth. */
  readonly expansion: number;
}

/** `full`: the filter does not grow. `cannotGrow`: another subfilter would exceed a limit. */
export type Insertion = "added" | "full" | "cannotGrow";

/** `index` names a bucket in every subfilter, modulo the number of its buckets. */
interface Place {
  readonly fingerprint: number;
  readonly index: number;
}

export class CuckooFilter extends Sketch {
  readonly settings: CuckooHeader;
  #sections: readonly Section[];

  private constructor(collection: Collection, settings: CuckooHeader) {
    super(collection);
    this.settings = settings;
    this.#sections = sectionsOfCuckoo(settings);
  }

  /** Returns `undefined` if the key is missing. Throws `DataError` (WRONG_TYPE) if it has another type. */
  static open(transaction: Transaction, key: Uint8Array): CuckooFilter | undefined {
    const collection = Collection.open(transaction, key, "cuckoo");
    return collection && new CuckooFilter(collection, decodeCuckoo(collection.state)!);
  }

  static create(transaction: Transaction, key: Uint8Array, header: CuckooHeader, deadline = 0): CuckooFilter {
    return new CuckooFilter(Collection.create(transaction, key, "cuckoo", deadline), header);
  }

  header(): Uint8Array {
    return encodeCuckoo(this.settings);
  }

  /** The buckets of an item. */
  offsetsOf(item: Uint8Array): number[] {
    return this.#bucketsOf(this.#placeOf(item), this.#sections);
  }

  has(item: Uint8Array): boolean {
    const place = this.#placeOf(item);
    return this.#find(place.fingerprint, place, this.#sections) !== undefined;
  }

  countOf(item: Uint8Array): number {
    const place = this.#placeOf(item);
    let count = 0;
    for (const offset of this.#bucketsOf(place, this.#sections))
      for (const stored of this.#bucketAt(offset)) if (stored === place.fingerprint) count++;
    return count;
  }

  add(item: Uint8Array): Insertion {
    const { settings } = this;
    const place = this.#placeOf(item);
    while (!this.#store(place, this.#sections.toReversed()) && !this.#displace(place)) {
      if (settings.expansion === 0) return "full";
      if (!isValidCuckoo({ ...settings, subfilters: settings.subfilters + 1 })) return "cannotGrow";
      this.#resize(1);
    }
    settings.items = raised(settings.items);
    return "added";
  }

  /** Returns whether a fingerprint was found. */
  delete(item: Uint8Array): boolean {
    const { settings } = this;
    const place = this.#placeOf(item);
    const offset = this.#find(place.fingerprint, place, this.#sections.toReversed());
    if (offset === undefined) return false;
    this.#put(offset, EMPTY);
    settings.items = Math.max(0, settings.items - 1);
    settings.deletions = raised(settings.deletions);
    const isSparse = settings.deletions > 0.1 * settings.items;
    if (isSparse && settings.subfilters > 1 && settings.items <= COMPACTED_ITEMS_MAX) this.compact(false);
    return true;
  }

  /**
   * Moves fingerprints into earlier subfilters, and drops the last ones if they become empty. Unless
   * `isThorough`, it ends at the first subfilter that keeps a fingerprint.
   */
  compact(isThorough: boolean): void {
    for (let at = this.settings.subfilters - 1; at > 0; at--) {
      const isEmpty = this.#evacuate(this.#sections[at]!, this.#sections.slice(0, at));
      if (isEmpty && at === this.settings.subfilters - 1) this.#resize(-1);
      if (!isEmpty && !isThorough) break;
    }
    this.settings.deletions = 0;
  }

  #evacuate(from: Section, earlier: readonly Section[]): boolean {
    let isEmpty = true;
    for (let chunk = this.bits.readChunk([from], 0); chunk; chunk = this.bits.readChunk([from], chunk.end)) {
      const { data, end } = chunk;
      for (let at = 0; at < data.length; at++) {
        if (data[at] === EMPTY) continue;
        const index = Math.floor((end - data.length + at - from.start) / this.settings.bucketSize);
        if (this.#store({ fingerprint: data[at]!, index }, earlier)) data[at] = EMPTY;
        else isEmpty = false;
      }
      this.bits.write(end - data.length, data);
    }
    return isEmpty;
  }

  /** Makes room in the last subfilter by a chain of moves. Writes nothing unless the chain ends. */
  #displace(first: Place): boolean {
    const { bucketSize, moves } = this.settings;
    const last = this.#sections.slice(-1);
    const moved = new Map<number, number>();
    let { fingerprint, index } = first;
    for (let move = 0; move < moves; move++) {
      const offset = this.#offsetOf(index, last[0]!) + (move % bucketSize);
      const displaced = moved.get(offset) ?? this.bits.read(offset, offset + 1)[0]!;
      moved.set(offset, fingerprint);
      fingerprint = displaced;
      index = otherIndexOf({ fingerprint, index });
      const bucket = this.#offsetOf(index, last[0]!);
      const free = this.#bucketAt(bucket).indexOf(EMPTY);
      if (free < 0) continue;
      for (const [at, value] of moved.set(bucket + free, fingerprint)) this.#put(at, value);
      return true;
    }
    return false;
  }

  /** Returns whether one of the subfilters had room. */
  #store(place: Place, sections: readonly Section[]): boolean {
    const offset = this.#find(EMPTY, place, sections);
    if (offset !== undefined) this.#put(offset, place.fingerprint);
    return offset !== undefined;
  }

  /** The offset of the first byte with this value in the buckets of `place`. */
  #find(value: number, place: Place, sections: readonly Section[]): number | undefined {
    for (const offset of this.#bucketsOf(place, sections)) {
      const at = this.#bucketAt(offset).indexOf(value);
      if (at >= 0) return offset + at;
    }
    return undefined;
  }

  #bucketsOf(place: Place, sections: readonly Section[]): number[] {
    const offsets: number[] = [];
    for (const section of sections)
      offsets.push(this.#offsetOf(place.index, section), this.#offsetOf(otherIndexOf(place), section));
    return offsets;
  }

  #offsetOf(index: number, { start, bytes }: Section): number {
    const { bucketSize } = this.settings;
    return start + (index % (bytes / bucketSize)) * bucketSize;
  }

  #bucketAt(offset: number): Uint8Array {
    this.collection.work.chargeBytes();
    return this.bits.read(offset, offset + this.settings.bucketSize);
  }

  #put(offset: number, fingerprint: number): void {
    this.bits.write(offset, Uint8Array.of(fingerprint));
  }

  #placeOf(item: Uint8Array): Place {
    this.collection.work.chargeBytes(item.length);
    const hash = Bun.hash.murmur64v2(item, 0n);
    return { fingerprint: Number(hash % 255n) + 1, index: Number(BigInt.asUintN(32, hash)) };
  }

  #resize(subfilters: number): void {
    this.settings.subfilters += subfilters;
    this.#sections = sectionsOfCuckoo(this.settings);
  }
}

/** A loaded header may have any count. */
function raised(count: number): number {
  return Math.min(count + 1, Number.MAX_SAFE_INTEGER);
}

function otherIndexOf({ fingerprint, index }: Place): number {
  return (index ^ Math.imul(fingerprint, 0x5bd1_e995)) >>> 0;
}

export function isValidCuckoo(header: CuckooHeader): boolean {
  const { items, buckets, deletions, subfilters, bucketSize, moves, expansion } = header;
  return (
    [items, deletions, Math.log2(buckets), Math.log2(expansion || 1)].every(Number.isSafeInteger) &&
    isWhole(subfilters, 1, expansion === 0 ? 1 : SUBFILTERS_MAX) &&
    isWhole(bucketSize, 1, BUCKET_SIZE_MAX) &&
    isWhole(moves, 1, MOVES_MAX) &&
    expansion <= EXPANSION_MAX &&
    bucketSize * buckets * expansion ** (subfilters - 1) <= ARRAY_BYTES_MAX
  );
}

export function sectionsOfCuckoo({ buckets, subfilters, bucketSize, expansion }: CuckooHeader): Section[] {
  const sections = [{ start: 0, bytes: buckets * bucketSize }];
  while (sections.length < subfilters) {
    const { start, bytes } = sections.at(-1)!;
    sections.push({ start: start + bytes, bytes: bytes * expansion });
  }
  return sections;
}

export function encodeCuckoo(header: CuckooHeader): Uint8Array {
  const { items, buckets, deletions, subfilters, bucketSize, moves, expansion } = header;
  const view = new DataView(new ArrayBuffer(CUCKOO_HEADER_BYTES));
  for (const [at, value] of [items, buckets, deletions, subfilters].entries()) {
    view.setUint32(8 * at, value >>> 0, true);
    view.setUint32(8 * at + 4, value / 2 ** 32, true);
  }
  for (const [at, value] of [bucketSize, moves, expansion].entries())
    view.setUint16(32 + 2 * at, value, true);
  return new Uint8Array(view.buffer);
}

/** Returns `undefined` if the header is invalid. */
export function decodeCuckoo(bytes: Uint8Array): CuckooHeader | undefined {
  if (bytes.length !== CUCKOO_HEADER_BYTES) return undefined;
  const view = new DataView(bytes.buffer, bytes.byteOffset);
  const long = (at: number): number =>
    view.getUint32(8 * at, true) + 2 ** 32 * view.getUint32(8 * at + 4, true);
  const short = (at: number): number => view.getUint16(32 + 2 * at, true);
  const header = {
    items: long(0),
    buckets: long(1),
    deletions: long(2),
    subfilters: long(3),
    bucketSize: short(0),
    moves: short(1),
    expansion: short(2),
  };
  return isValidCuckoo(header) ? header : undefined;
}
