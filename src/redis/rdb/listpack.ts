/**
 * The listpack of Redis 7, which RDB stores as a string: its size in four bytes, the number of items in two,
 * the items, and 0xff. Each item is followed by its own size, for readers that go backwards.
 *
 * | first byte | item |
 * |---|---|
 * | `0xxxxxxx`, `110xxxxx` | an unsigned integer of 7 bits, a signed one of 13 |
 * | `10xxxxxx`, `1110xxxx`, 0xf0 | a string whose length has 6, 12 or 32 bits |
 * | 0xf1 to 0xf4 | a signed integer of 16, 24, 32 or 64 bits |
 */
import { ByteWriter } from "../../../protocol/cbor.ts";
import { formatInt64 } from "../../data/integer.ts";
import { ArraySource, readSigned, readUnsigned, viewOf } from "./byte-source.ts";
import { writeLittleEndian } from "./primitives.ts";
import { malformed } from "./value.ts";

/** Redis packs a string of digits as an integer. */
export type PackedItem = Uint8Array | number | bigint;

const HEADER_BYTES = 6;
const END = 0xff;
const COUNT_UNKNOWN = 0xffff;
const LONG_STRING = 0xf0;
const INTEGER_BYTES = [2, 3, 4, 8];

export function* listpackItems(bytes: Uint8Array): Generator<PackedItem, void> {
  const source = new ArraySource(bytes);
  if (readUnsigned(source, 4) !== bytes.length) malformed("a listpack declares a wrong size");
  const declared = readUnsigned(source, 2);
  let count = 0;
  for (let first = source.byte(); first !== END; first = source.byte(), count++) {
    const start = source.offset - 1;
    const item = readItem(source, first);
    const size = source.offset - start;
    let stored = source.byte();
    while (stored < size) stored = stored * 128 + (source.byte() & 127);
    if (stored !== size) malformed("an item of a listpack declares a wrong size");
    yield item;
  }
  if (source.remaining > 0 || (declared !== count && declared !== COUNT_UNKNOWN)) {
    malformed("a listpack declares a wrong number of items");
  }
}

export function bytesOf(item: PackedItem): Uint8Array {
  return typeof item === "object" ? item : formatInt64(item);
}

function readItem(source: ArraySource, first: number): PackedItem {
  if (first < 0x80) return first;
  if (first < 0xc0) return source.bytes(first & 0x3f);
  if (first < 0xe0) return ((((first & 0x1f) << 8) | source.byte()) << 19) >> 19;
  if (first < LONG_STRING) return source.bytes(((first & 0x0f) << 8) | source.byte());
  if (first === LONG_STRING) return source.bytes(readUnsigned(source, 4));
  return readSigned(
    source,
    INTEGER_BYTES[first - 0xf1] ?? malformed(`a listpack has an item of type ${first}`),
  );
}

/** Writes one listpack after another. */
export class ListpackWriter {
  /** The number of items so far. */
  count = 0;
  /** See `isDisputed`. */
  hasDisputedString = false;
  readonly #writer = new ByteWriter(256);

  /** Discards the previous listpack. */
  begin(): void {
    this.count = 0;
    this.#writer.truncate(0);
    this.#writer.extend(HEADER_BYTES);
  }

  string(bytes: Uint8Array, start = 0, end = bytes.length): void {
    const writer = this.#writer;
    const before = writer.length;
    const length = end - start;
    if (length < 64) writer.u8(0x80 | length);
    else if (length < 4096) writer.u16(0xe000 | length);
    else {
      writer.u8(LONG_STRING);
      writeLittleEndian(writer, length, 4);
      this.hasDisputedString ||= isDisputed({ length });
    }
    writer.appendRange(bytes, start, end);
    this.#endItem(writer.length - before);
  }

  integer(value: number | bigint): void {
    const before = this.#writer.length;
    writeIntegerItem(this.#writer, value);
    this.#endItem(this.#writer.length - before);
  }

  /** Replaces the first item. Both must be integers from 0 to 127. */
  replaceFirst(value: number): void {
    this.#writer.extend(0)[HEADER_BYTES] = value;
  }

  /** The result is borrowed until `begin`. */
  finish(): Uint8Array {
    this.#writer.u8(END);
    const bytes = this.#writer.view();
    const header = viewOf(bytes);
    header.setUint32(0, bytes.length, true);
    header.setUint16(4, Math.min(this.count, COUNT_UNKNOWN), true);
    return bytes;
  }

  #endItem(size: number): void {
    this.count++;
    // Redis 7 expects a leading zero for the largest sizes that two and three bytes could hold. Redis 8.8 and
    // Valkey 9 reject it.
    const highest = size < 128 ? 0 : size < 16_383 ? 7 : size < 2_097_151 ? 14 : 21;
    this.#writer.u8(size >> highest);
    for (let shift = highest - 7; shift >= 0; shift -= 7) this.#writer.u8(128 | (size >> shift));
  }
}

/** Whether Redis 7 and Redis 8.8 expect different bytes after this string. No encoding of it suits both. */
export function isDisputed({ length }: { readonly length: number }): boolean {
  return length === 16_378 || length === 2_097_146;
}

function writeIntegerItem(writer: ByteWriter, value: number | bigint): void {
  if (value >= 0 && value < 128) writer.u8(Number(value));
  else {
    const form = INTEGER_BYTES.findIndex(
      (bytes) => value >= -(2 ** (8 * bytes - 1)) && value < 2 ** (8 * bytes - 1),
    );
    writer.u8(0xf1 + form);
    writeLittleEndian(writer, value, INTEGER_BYTES[form]!);
  }
}
