/**
 * The library `struct` of scripts: numbers and strings as C lays them out in memory, on a processor with 64
 * bits.
 */

import type { WorkMeter } from "../../data/work-meter.ts";
import { toLong, toUnsignedLong } from "./c-integers.ts";
import { CodecOutput } from "./codec-output.ts";
import type { Library } from "./library.ts";
import { badArgument, LuaError } from "./lua-error.ts";
import { LUA_TYPE } from "./lua-module.ts";
import type { LuaStack } from "./lua-values.ts";

export const STRUCT_LIBRARY: Library = { pack, unpack, size };

const INTEGER_BYTES_MAX = 32;
const ALIGNMENT_MAX = 8;
/** How many bytes an item has. 0 for strings, which have any length, and for settings. */
const SIZES: Readonly<Record<string, number>> = { b: 1, h: 2, l: 8, t: 8, f: 4, d: 8, x: 1, i: 4, c: 1 };

interface Item {
  readonly code: string;
  readonly bytes: number;
  readonly isLittle: boolean;
  /** Bytes before it, so that it lies at a multiple of its size. */
  readonly gap: number;
}

/** Reads a format item by item. */
class Format {
  readonly #text: string;
  readonly #name: string;
  readonly #work: WorkMeter;
  #at = 0;
  #isLittle = true;
  #alignment = 1;

  constructor(stack: LuaStack, name: string) {
    this.#text = Buffer.from(stack.checkBytes(1, name)).toString("latin1").split("\0", 1)[0]!;
    this.#name = name;
    this.#work = stack.work;
  }

  /** `offset`: where the item would begin. */
  next(offset: number): Item | undefined {
    for (;;) {
      this.#work.chargeBytes();
      const code = this.#text[this.#at++];
      if (code === undefined) return undefined;
      if (code === ">" || code === "<") this.#isLittle = code === "<";
      else if (code === "!") this.#align(this.#number(ALIGNMENT_MAX));
      else if (code !== " ") return this.#item(code, offset);
    }
  }

  #item(code: string, offset: number): Item {
    const kind = "bhlitBHLIT".includes(code) ? code.toLowerCase() : code;
    const hasLength = kind === "i" || kind === "c";
    const isKnown = code === "T" || kind === "s" || (Object.hasOwn(SIZES, kind) && code !== "t");
    if (!isKnown) throw badArgument(1, this.#name, `invalid format option '${code}'`);
    const bytes = hasLength ? this.#number(SIZES[kind]!) : (SIZES[kind] ?? 0);
    if (kind === "i" && bytes > INTEGER_BYTES_MAX) {
      throw new LuaError(`integral size ${bytes} is larger than limit of ${INTEGER_BYTES_MAX}`);
    }
    const unit = Math.min(bytes, this.#alignment);
    const gap = bytes === 0 || kind === "c" ? 0 : (unit - (offset & (unit - 1))) & (unit - 1);
    return { code, bytes, isLittle: this.#isLittle, gap };
  }

  #align(alignment: number): void {
    if (alignment <= 0 || (alignment & (alignment - 1)) !== 0) {
      throw new LuaError(`alignment ${alignment} is not a power of 2`);
    }
    this.#alignment = alignment;
  }

  #number(otherwise: number): number {
    const digits = /^\d+/.exec(this.#text.slice(this.#at))?.[0];
    if (digits === undefined) return otherwise;
    this.#at += digits.length;
    if (Number(digits) > 2 ** 31 - 1) throw new LuaError("integral size overflow");
    return Number(digits);
  }
}

function pack(stack: LuaStack): number {
  const format = new Format(stack, "pack");
  // As in the original, a missing argument is nil.
  stack.pushNil();
  const output = new CodecOutput(stack);
  let argument = 2;
  for (let item = format.next(0); item !== undefined; item = format.next(output.length)) {
    const { code, bytes, gap } = item;
    output.write(new Uint8Array(gap));
    let part: Uint8Array;
    if (code === "x") part = new Uint8Array(1);
    else if (code === "c" || code === "s") {
      const text = stack.checkBytes(argument++, "pack");
      if (text.length < bytes) throw badArgument(argument, "pack", "string too short");
      const taken = bytes === 0 ? text : text.subarray(0, bytes);
      part = code === "s" ? Buffer.concat([taken, new Uint8Array(1)]) : taken;
    } else part = packNumber(item, stack.checkNumber(argument++, "pack"));
    output.write(part);
  }
  output.push();
  return 1;
}

function packNumber({ code, bytes, isLittle }: Item, value: number): Uint8Array {
  const result = Buffer.alloc(bytes);
  if (code === "f") result.writeFloatLE(value);
  else if (code === "d") result.writeDoubleLE(value);
  else {
    let rest = toUnsignedLong(value);
    for (let i = 0; i < bytes; i++, rest >>= 8n) result[i] = Number(rest & 0xffn);
  }
  return isLittle ? result : result.reverse();
}

function unpack(stack: LuaStack): number {
  const format = new Format(stack, "unpack");
  const data = Buffer.from(stack.checkBytes(2, "unpack"));
  const position = stack.isAbsent(3) ? 1 : toLong(stack.checkNumber(3, "unpack"));
  if (position === 0) throw badArgument(3, "unpack", "offset must be 1 or greater");
  let offset = Number(toUnsignedLong(position)) - 1;
  const checkLength = (bytes: number): void => {
    if (offset + bytes > data.length) throw badArgument(2, "unpack", "data string too short");
  };
  let count = 0;
  for (let item = format.next(offset); item !== undefined; item = format.next(offset)) {
    const { code, gap } = item;
    let { bytes } = item;
    offset += gap;
    checkLength(bytes);
    stack.reserve(2);
    if (code === "c" && bytes === 0) {
      // The last number is the length.
      if (count === 0 || stack.type(-1) !== LUA_TYPE.number) {
        throw new LuaError("format 'c0' needs a previous size");
      }
      bytes = Number(toUnsignedLong(stack.number(-1)));
      stack.pop(1);
      count--;
      checkLength(bytes);
    }
    if (code === "s") {
      const end = data.indexOf(0, offset);
      if (end < 0) throw new LuaError("unfinished string in data");
      stack.pushBytes(data.subarray(offset, end));
      bytes = end + 1 - offset;
    } else if (code === "c") stack.pushBytes(data.subarray(offset, offset + bytes));
    else if (code !== "x") stack.pushNumber(unpackNumber(item, data.subarray(offset, offset + bytes)));
    if (code !== "x") count++;
    offset += bytes;
  }
  stack.reserve(1);
  stack.pushNumber(offset + 1);
  return count + 1;
}

function unpackNumber({ code, bytes, isLittle }: Item, data: Uint8Array): number {
  const ordered = isLittle ? Buffer.from(data) : Buffer.from(data).reverse();
  if (code === "f") return ordered.readFloatLE();
  if (code === "d") return ordered.readDoubleLE();
  const value = ordered.reduceRight((sum, byte) => (sum << 8n) | BigInt(byte), 0n);
  const isSigned = code === code.toLowerCase();
  return Number(isSigned ? BigInt.asIntN(Math.min(64, 8 * bytes), value) : BigInt.asUintN(64, value));
}

function size(stack: LuaStack): number {
  const format = new Format(stack, "size");
  let length = 0;
  for (let item = format.next(0); item !== undefined; item = format.next(length)) {
    if (item.code === "s") throw badArgument(1, "size", "option 's' has no fixed size");
    if (item.code === "c" && item.bytes === 0) throw badArgument(1, "size", "option 'c0' has no fixed size");
    length += item.gap + item.bytes;
  }
  stack.pushNumber(length);
  return 1;
}
