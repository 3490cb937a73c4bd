/**
 * Encodes the keys and values in a page, each as a field. A long key or value has an overflow page of its
 * own, so that it is not rewritten with its neighbors. Its field then holds a reference:
 *
 *     reference = prefix, u48 page number, u32 length
 *
 * Only keys have a prefix. The prefix decides most comparisons without a read of the overflow page.
 */
import { readUint, writeUint } from "../../lib/big-endian.ts";
import { compareBytes } from "../../lib/bytes.ts";
import { FIELD_HEADER_BYTES, OVERFLOW_FLAG, type Page } from "./page.ts";
import type { PageCache } from "./page-cache.ts";

const INLINE_KEY_BYTES_MAX = 256;
const INLINE_VALUE_BYTES_MAX = 512;
const KEY_PREFIX_BYTES = 128;
const NUMBER_BYTES = 6;
const LENGTH_BYTES = 4;
const REFERENCE_BYTES = NUMBER_BYTES + LENGTH_BYTES;

export const EMPTY_FIELD: Uint8Array = new Uint8Array(FIELD_HEADER_BYTES);

export function encodeItem(pages: PageCache, key: Uint8Array, value: Uint8Array): Uint8Array {
  const item = new Uint8Array(keyFieldBytes(key) + valueFieldBytes(value));
  writeValue(pages, item, writeKey(pages, item, key), value);
  return item;
}

export function encodeKey(pages: PageCache, key: Uint8Array): Uint8Array {
  const field = new Uint8Array(keyFieldBytes(key));
  writeKey(pages, field, key);
  return field;
}

export function encodeValue(pages: PageCache, value: Uint8Array): Uint8Array {
  const field = new Uint8Array(valueFieldBytes(value));
  writeValue(pages, field, 0, value);
  return field;
}

/**
 * Returns the content of the field at the offset `at`, without its first `skip` bytes. Later edits of the
 * page do not change the returned bytes.
 */
export function readField(pages: PageCache, page: Page, at: number, skip = 0): Uint8Array {
  if (!page.isOverflow(at)) return page.copy(at + FIELD_HEADER_BYTES + skip, page.endOfField(at));
  return pages.loadOverflow(overflowPageOf(page, at)).subarray(skip);
}

/** The number of the page that the overflow field at the offset `at` refers to. */
export function overflowPageOf(page: Page, at: number): number {
  return readUint(page.bytes, page.endOfField(at) - REFERENCE_BYTES, NUMBER_BYTES);
}

/** The length of the overflow page that the field at the offset `at` refers to. */
export function overflowBytesOf(page: Page, at: number): number {
  return readUint(page.bytes, page.endOfField(at) - LENGTH_BYTES, LENGTH_BYTES);
}

/** A destination for bytes, such as a reply. It must copy the bytes if it needs them after the call. */
export interface ByteSink {
  bulk(bytes: Uint8Array, start?: number, end?: number): void;
}

/** Writes the content of the field at the offset `at` to `sink`, without the copy that `readField` makes. */
export function writeField(pages: PageCache, page: Page, at: number, sink: ByteSink): void {
  if (page.isOverflow(at)) sink.bulk(readField(pages, page, at));
  else sink.bulk(page.bytes, at + FIELD_HEADER_BYTES, page.endOfField(at));
}

/** Deletes the overflow page of a field that is being removed. */
export function releaseField(pages: PageCache, page: Page, at: number): void {
  if (page.isOverflow(at)) pages.deleteOverflow(overflowPageOf(page, at), overflowBytesOf(page, at));
}

/** Compares the key of an item with `key`, as `compareBytes` does. */
export function compareKey(pages: PageCache, page: Page, index: number, key: Uint8Array): number {
  const { bytes } = page;
  const at = page.keyAt(index);
  const start = at + FIELD_HEADER_BYTES;
  const isOverflow = page.isOverflow(at);
  const length = isOverflow ? KEY_PREFIX_BYTES : page.endOfField(at) - start;
  const common = Math.min(length, key.length);
  for (let i = 0; i < common; i++) if (bytes[start + i] !== key[i]) return bytes[start + i]! - key[i]!;
  return isOverflow ? compareBytes(readField(pages, page, at), key) : length - key.length;
}

function keyFieldBytes({ length }: Uint8Array): number {
  return FIELD_HEADER_BYTES + (length > INLINE_KEY_BYTES_MAX ? KEY_PREFIX_BYTES + REFERENCE_BYTES : length);
}

function valueFieldBytes({ length }: Uint8Array): number {
  return FIELD_HEADER_BYTES + (length > INLINE_VALUE_BYTES_MAX ? REFERENCE_BYTES : length);
}

function writeKey(pages: PageCache, out: Uint8Array, key: Uint8Array): number {
  return key.length > INLINE_KEY_BYTES_MAX
    ? writeReference(pages, out, 0, key, KEY_PREFIX_BYTES)
    : writeInline(out, 0, key);
}

function writeValue(pages: PageCache, out: Uint8Array, at: number, value: Uint8Array): number {
  return value.length > INLINE_VALUE_BYTES_MAX
    ? writeReference(pages, out, at, value, 0)
    : writeInline(out, at, value);
}

function writeInline(out: Uint8Array, at: number, bytes: Uint8Array): number {
  out[at] = bytes.length >> 8;
  out[at + 1] = bytes.length;
  if (bytes.length > 0) out.set(bytes, at + FIELD_HEADER_BYTES);
  return at + FIELD_HEADER_BYTES + bytes.length;
}

function writeReference(
  pages: PageCache,
  out: Uint8Array,
  at: number,
  bytes: Uint8Array,
  prefixBytes: number,
): number {
  const start = writeUint(out, at, FIELD_HEADER_BYTES, OVERFLOW_FLAG | (prefixBytes + REFERENCE_BYTES));
  out.set(bytes.subarray(0, prefixBytes), start);
  const end = writeUint(out, start + prefixBytes, NUMBER_BYTES, pages.createOverflow(bytes));
  return writeUint(out, end, LENGTH_BYTES, bytes.length);
}
