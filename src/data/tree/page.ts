/**
 * A page of a tree, and the edits that were made to it.
 *
 *     page  = u8 height, items           (height 0: a leaf)
 *     item  = key field, value field
 *     field = u16 length, bytes          (the highest bit of the length marks an overflow reference, see `fields.ts`)
 *
 * In an inner page, an item's key is the lower bound of a child, empty for the first child. Its value is the number of items below the
 * child and the child's page number, as two u48.
 */
import { readUint, writeUint } from "../../lib/big-endian.ts";

/** Replaces `length` bytes at `offset`. */
export interface PageEdit {
  readonly offset: number;
  readonly length: number;
  readonly bytes: Uint8Array;
}

/** The number of the root, which is stored in the collection's metadata. */
export const ROOT = -1;
export const FIELD_HEADER_BYTES = 2;
export const OVERFLOW_FLAG = 0x8000;
export const NO_BYTES: Uint8Array = new Uint8Array(0);
const U48 = 6;
const CHILD_BYTES = 2 * U48;
/** A page with more edits is logged whole. */
const EDITS_MAX = 4;
const SPARE_BYTES = 128;

export class Page {
  readonly number: number;
  /** The edits since the page was loaded or saved; `undefined`: it must be written whole. */
  edits: PageEdit[] | undefined;
  #bytes: Uint8Array;
  /** The start of each item, and the end of the last one. */
  readonly #offsets: number[] = [1];
  /** Views of `#bytes` exist, so the next edit must copy them. */
  #isShared = false;

  private constructor(number: number, bytes: Uint8Array, size: number, edits: PageEdit[] | undefined) {
    this.number = number;
    this.edits = edits;
    this.#bytes = bytes;
    this.#index(0, size);
  }

  /** Copies a stored page. */
  static load(number: number, stored: Uint8Array): Page {
    const bytes = new Uint8Array(stored.length + SPARE_BYTES);
    bytes.set(stored);
    return new Page(number, bytes, stored.length, []);
  }

  static create(number: number, height: number, items: Uint8Array): Page {
    const bytes = new Uint8Array(1 + items.length + SPARE_BYTES);
    bytes[0] = height;
    bytes.set(items, 1);
    return new Page(number, bytes, 1 + items.length, undefined);
  }

  /** The item that refers to `child`. `keyField`: its encoded lower bound. */
  static childItem(keyField: Uint8Array, child: Page): Uint8Array {
    const item = new Uint8Array(keyField.length + FIELD_HEADER_BYTES + CHILD_BYTES);
    item.set(keyField);
    const at = writeUint(item, keyField.length, FIELD_HEADER_BYTES, CHILD_BYTES);
    writeUint(item, writeUint(item, at, U48, child.weight), U48, child.number);
    return item;
  }

  /** For reading in place. Valid until the next edit. */
  get bytes(): Uint8Array {
    return this.#bytes;
  }

  get height(): number {
    return this.#bytes[0]!;
  }

  /** The number of items. */
  get length(): number {
    return this.#offsets.length - 1;
  }

  /** The number of bytes. */
  get size(): number {
    return this.#offsets[this.#offsets.length - 1]!;
  }

  /** The number of leaf items in and below this page. */
  get weight(): number {
    return this.height === 0 ? this.length : this.weightBefore(this.length);
  }

  /** The offset of an item, which is that of its key field. */
  keyAt(index: number): number {
    return this.#offsets[index]!;
  }

  valueAt(index: number): number {
    return this.endOfField(this.#offsets[index]!);
  }

  endOfField(at: number): number {
    return at + FIELD_HEADER_BYTES + (((this.#bytes[at]! & 0x7f) << 8) | this.#bytes[at + 1]!);
  }

  isOverflow(at: number): boolean {
    return this.#bytes[at]! >= OVERFLOW_FLAG >> 8;
  }

  /** A view that later edits do not change. */
  view(start: number, end: number): Uint8Array {
    this.#isShared = true;
    return this.#bytes.subarray(start, end);
  }

  /** The encoded items from `from` up to `to`. */
  items(from: number, to: number): Uint8Array {
    return this.view(this.keyAt(from), this.keyAt(to));
  }

  childNumber(index: number): number {
    return readUint(this.#bytes, this.#offsets[index + 1]! - U48, U48);
  }

  childWeight(index: number): number {
    return readUint(this.#bytes, this.#offsets[index + 1]! - CHILD_BYTES, U48);
  }

  weightBefore(index: number): number {
    let weight = 0;
    for (let i = 0; i < index; i++) weight += this.childWeight(i);
    return weight;
  }

  setChildWeight(index: number, weight: number): void {
    const bytes = new Uint8Array(U48);
    writeUint(bytes, 0, U48, weight);
    this.#edit(this.#offsets[index + 1]! - CHILD_BYTES, U48, bytes, this.size);
  }

  /** Replaces `count` items from `index` on with encoded items, which the page keeps. */
  replaceItems(index: number, count: number, items: Uint8Array): void {
    this.replace(index, this.keyAt(index), this.keyAt(index + count), items);
  }

  /** Replaces whole fields from `start` to `end`. The first one belongs to the item `index`. */
  replace(index: number, start: number, end: number, bytes: Uint8Array): void {
    const size = this.size - (end - start) + bytes.length;
    this.#edit(start, end - start, bytes, size);
    this.#index(index, size);
  }

  #edit(offset: number, length: number, bytes: Uint8Array, size: number): void {
    const before = this.size;
    if (this.#isShared || size > this.#bytes.length) {
      const copy = new Uint8Array(Math.max(before, size + (size >> 2)) + SPARE_BYTES);
      copy.set(this.#bytes.subarray(0, before));
      this.#bytes = copy;
      this.#isShared = false;
    }
    if (size !== before) this.#bytes.copyWithin(offset + bytes.length, offset + length, before);
    this.#bytes.set(bytes, offset);
    if (this.edits?.length === EDITS_MAX) this.edits = undefined;
    this.edits?.push({ offset, length, bytes });
  }

  /** Finds the items from `index` on. */
  #index(index: number, size: number): void {
    const offsets = this.#offsets;
    let count = index + 1;
    for (let at = offsets[index]!; at < size; count++) {
      at = this.endOfField(this.endOfField(at));
      offsets[count] = at;
    }
    if (offsets.length > count) offsets.length = count;
  }
}
