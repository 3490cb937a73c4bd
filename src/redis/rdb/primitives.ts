/**
 * The integers and strings of RDB. The first byte of either selects the form:
 *
 * | first byte | meaning |
 * |---|---|
 * | `00xxxxxx`, `01xxxxxx` | an integer or length of 6 or 14 bits |
 * | 0x80, 0x81 | one of 32 or 64 bits follows, big-endian |
 * | 0xc0, 0xc1, 0xc2 | a string of digits, as a little-endian integer of 8, 16 or 32 bits |
 * | 0xc3 | a compressed string: its two lengths, and LZF |
 */
import type { ByteWriter } from "../../../protocol/cbor.ts";
import { formatInt64, parseRounded } from "../../data/integer.ts";
import { UNMETERED, type Work } from "../../data/work-meter.ts";
import { type ByteSource, readSigned, viewOf } from "./byte-source.ts";
import { decompress, decompressInParts, LZF_RATIO_MAX } from "./lzf.ts";
import { malformed, RdbError } from "./value.ts";

const UINT32 = 0x80;
const UINT64 = 0x81;
const DIGITS = 0xc0;
const COMPRESSED = 0xc3;
const IMPOSSIBLE_LENGTH = "a compressed string declares an impossible length";
const SCRATCH = new DataView(new ArrayBuffer(8));

/** Reads the parts of one value. Its methods throw `RdbError`. */
export class RdbInput {
  readonly source: ByteSource;
  /** A node meters the decoding of a payload, because a short one may expand to megabytes. */
  readonly work: Work;
  readonly #expandedBytesMax: number;
  #expandedBytes = 0;

  /** `expandedBytesMax` limits the total size of the strings that are decompressed. */
  constructor(source: ByteSource, expandedBytesMax: number, work = UNMETERED) {
    this.source = source;
    this.work = work;
    this.#expandedBytesMax = expandedBytesMax;
  }

  /** Another input at the same position, which can only skip strings that are compressed. */
  ahead(): RdbInput {
    const { source } = this;
    return new RdbInput(source.range(source.offset, source.offset + source.remaining), 0);
  }

  /** Reads the tag that precedes an item of a module. */
  tagged(tag: number): this {
    return this.count() === tag ? this : malformed("the value of a module has an unexpected item");
  }

  uint64(): bigint {
    return BigInt(this.#integer(this.source.byte()));
  }

  /** A length or a number of elements. The source may hold fewer. */
  count(): number {
    return Number(this.#integer(this.source.byte()));
  }

  string(): Uint8Array {
    const { source } = this;
    const first = source.byte();
    if (first < DIGITS || first > COMPRESSED) return source.bytes(Number(this.#integer(first)));
    if (first < COMPRESSED) return formatInt64(BigInt(readSigned(source, 1 << (first - DIGITS))));
    const packedLength = this.count();
    const length = this.count();
    const packed = source.bytes(packedLength);
    this.#countExpansion(packedLength, length);
    return decompress(packed, length);
  }

  /**
   * Reads a string that may exceed memory, in parts of at most `partBytes`. The string must not be stored as
   * an integer.
   */
  *stringParts(partBytes: number): Generator<Uint8Array, void> {
    const { source } = this;
    const first = source.byte();
    if (first !== COMPRESSED) {
      for (let rest = Number(this.#integer(first)); rest > 0; rest -= partBytes)
        yield source.bytes(Math.min(rest, partBytes));
      return;
    }
    const packedLength = this.count();
    const length = this.count();
    source.skip(packedLength);
    this.#countExpansion(packedLength, length);
    yield* decompressInParts(source.range(source.offset - packedLength, source.offset), length, partBytes);
  }

  /**
   * Passes over a string without reading it. Returns its length, or that of its binary form if it is stored
   * as an integer.
   */
  skipString(): number {
    const first = this.source.byte();
    const stored =
      first === COMPRESSED
        ? this.count()
        : first >= DIGITS && first < COMPRESSED
          ? 1 << (first - DIGITS)
          : Number(this.#integer(first));
    const length = first === COMPRESSED ? this.count() : stored;
    this.source.skip(stored);
    return length > stored * LZF_RATIO_MAX ? malformed(IMPOSSIBLE_LENGTH) : length;
  }

  #countExpansion(packedLength: number, length: number): void {
    if (length > packedLength * LZF_RATIO_MAX) malformed(IMPOSSIBLE_LENGTH);
    this.#expandedBytes += length;
    if (this.#expandedBytes > this.#expandedBytesMax) {
      throw new RdbError("tooLarge", `the value expands to more than ${this.#expandedBytesMax} bytes`);
    }
    this.work.chargeBytes(length);
  }

  #integer(first: number): number | bigint {
    if (first < 0x40) return first;
    if (first < 0x80) return ((first & 0x3f) << 8) | this.source.byte();
    if (first === UINT32) return viewOf(this.source.bytes(4)).getUint32(0);
    if (first === UINT64) return viewOf(this.source.bytes(8)).getBigUint64(0);
    return malformed(`a length begins with the byte ${first}`);
  }
}

export function writeCount(writer: ByteWriter, count: number): void {
  if (count < 0x40) writer.u8(count);
  else if (count < 0x4000) writer.u16(0x4000 | count);
  else writeWideCount(writer, count);
}

/** Takes five bytes for any count, so that it can be overwritten later. */
export function writeWideCount(writer: ByteWriter, count: number): void {
  writer.u8(UINT32);
  writer.u32(count);
}

/** Writes the lowest 64 bits of `value`. */
export function writeUint64(writer: ByteWriter, value: number | bigint): void {
  const bits = typeof value === "number" && value >= 0 ? value : BigInt.asUintN(64, BigInt(value));
  if (bits < 2 ** 32) writeCount(writer, Number(bits));
  else {
    writer.u8(UINT64);
    writer.u32(Number(BigInt(bits) >> 32n));
    writer.u32(Number(BigInt.asUintN(32, BigInt(bits))));
  }
}

/** Writes `bytes[start, end)`. Never compresses. */
export function writeString(writer: ByteWriter, bytes: Uint8Array, start = 0, end = bytes.length): void {
  const integer = parseRounded(bytes, start, end);
  if (integer === undefined || (integer | 0) !== integer) {
    writeCount(writer, end - start);
    writer.appendRange(bytes, start, end);
  } else {
    const form = (integer << 24) >> 24 === integer ? 0 : (integer << 16) >> 16 === integer ? 1 : 2;
    writer.u8(DIGITS + form);
    writeLittleEndian(writer, integer, 1 << form);
  }
}

export function writeDouble(writer: ByteWriter, value: number): void {
  SCRATCH.setFloat64(0, value, true);
  writer.u32(SCRATCH.getUint32(0));
  writer.u32(SCRATCH.getUint32(4));
}

export function writeLittleEndian(writer: ByteWriter, value: number | bigint, length: number): void {
  if (length > 4) {
    writeLittleEndian(writer, value, 4);
    const high = typeof value === "number" ? Math.floor(value / 2 ** 32) : value >> 32n;
    writeLittleEndian(writer, high, length - 4);
    return;
  }
  const bits = typeof value === "number" ? value : Number(BigInt.asUintN(32, value));
  for (let i = 0; i < length; i++) writer.u8(bits >> (8 * i));
}
