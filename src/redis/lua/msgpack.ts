/** The library `cmsgpack` of scripts: MessagePack, as https://msgpack.org/ defines it. */
import { toInt, toLong } from "./c-integers.ts";
import { CodecOutput } from "./codec-output.ts";
import { badArgument, LuaError } from "./lua-error.ts";
import { LUA_TYPE } from "./lua-module.ts";
import { measureTable, type ScriptStack } from "./script-stack.ts";

export const MSGPACK_LIBRARY: Readonly<Record<string, (stack: ScriptStack) => number>> = {
  pack: (stack) => {
    const count = stack.top;
    if (count === 0) throw badArgument(0, "pack", "MessagePack pack needs input.");
    const output = new CodecOutput(stack);
    for (let i = 1; i <= count; i++) pack(stack, i, 0, output);
    output.push();
    return 1;
  },
  unpack: (stack) => unpackFrom(stack, "unpack", 0, 0),
  unpack_one: (stack) => unpackFrom(stack, "unpack_one", offsetOf(stack, 2, "unpack_one"), 1),
  unpack_limit: (stack) =>
    unpackFrom(
      stack,
      "unpack_limit",
      offsetOf(stack, 3, "unpack_limit"),
      toLong(stack.checkNumber(2, "unpack_limit")),
    ),
};

/** Deeper tables become nil. */
const DEPTH_MAX = 16;
const UNPACKED_DEPTH_MAX = 1000;
const NUMBER = new DataView(new ArrayBuffer(8));

type LengthCodes = readonly [
  short: number,
  shortMax: number,
  one: number | undefined,
  two: number,
  four: number,
];
const STRING: LengthCodes = [0xa0, 32, 0xd9, 0xda, 0xdb];
const ARRAY: LengthCodes = [0x90, 16, undefined, 0xdc, 0xdd];
const MAP: LengthCodes = [0x80, 16, undefined, 0xde, 0xdf];

/** Adds the value at `index`, which is counted from the bottom, to `output`. */
function pack(stack: ScriptStack, index: number, depth: number, output: CodecOutput): void {
  switch (stack.type(index)) {
    case LUA_TYPE.boolean:
      output.writeInteger(stack.boolean(index) ? 0xc3 : 0xc2, 1);
      return;
    case LUA_TYPE.number:
      packNumber(output, stack.number(index));
      return;
    case LUA_TYPE.string: {
      const bytes = stack.bytes(index);
      packLength(output, bytes.length, STRING);
      output.write(bytes);
      return;
    }
    case LUA_TYPE.table:
      if (depth < DEPTH_MAX) {
        packTable(stack, index, depth, output);
        return;
      }
  }
  output.writeInteger(0xc0, 1);
}

function packTable(stack: ScriptStack, index: number, depth: number, output: CodecOutput): void {
  const { count, length } = measureTable(stack, index);
  if (length === count) {
    packLength(output, count, ARRAY);
    stack.eachItem(index, count, (item) => pack(stack, item, depth + 1, output));
    return;
  }
  packLength(output, count, MAP);
  stack.eachField(index, (key) => {
    pack(stack, key, depth + 1, output);
    pack(stack, key + 1, depth + 1, output);
  });
}

/**
 * The length of something: in the first byte below `shortMax`, else behind the code for its one, two or four
 * bytes.
 */
function packLength(
  output: CodecOutput,
  length: number,
  [short, shortMax, one, two, four]: LengthCodes,
): void {
  if (length < shortMax) output.writeInteger(short | length, 1);
  else if (length < 0x100 && one !== undefined) packCoded(output, one, length, 1);
  else if (length < 0x10000) packCoded(output, two, length, 2);
  else packCoded(output, four, length, 4);
}

function packNumber(output: CodecOutput, value: number): void {
  if (!Number.isInteger(value) || value < -(2 ** 63) || value >= 2 ** 63) {
    const isSingle = Math.fround(value) === value;
    const bytes = Buffer.allocUnsafe(isSingle ? 5 : 9);
    bytes[0] = isSingle ? 0xca : 0xcb;
    if (isSingle) bytes.writeFloatBE(value, 1);
    else bytes.writeDoubleBE(value, 1);
    output.write(bytes);
  } else if (value >= -32 && value < 0x80) output.writeInteger(value, 1);
  else {
    // A negative number needs a bit for its sign.
    const magnitude = value < 0 ? -2 * value - 1 : value;
    const size = magnitude < 2 ** 8 ? 0 : magnitude < 2 ** 16 ? 1 : magnitude < 2 ** 32 ? 2 : 3;
    packCoded(output, (value < 0 ? 0xd0 : 0xcc) + size, value, 1 << size);
  }
}

function packCoded(output: CodecOutput, code: number, value: number, bytes: number): void {
  output.writeInteger(code, 1);
  output.writeInteger(value, bytes);
}

function offsetOf(stack: ScriptStack, index: number, name: string): number {
  return stack.isAbsent(index) ? 0 : toLong(stack.checkNumber(index, name));
}

/**
 * Pushes the next offset (-1 at the end) and up to `limit` values. If `offset` and `limit` are 0, it pushes
 * all values and no offset.
 */
function unpackFrom(stack: ScriptStack, name: string, offset: number, limit: number): number {
  stack.checkText(1, name);
  const length = stack.textLength(1);
  if (offset < 0 || limit < 0) {
    throw new LuaError(`Invalid request to unpack with offset of ${toInt(offset)} and limit of ${length}.`);
  }
  if (offset > length) {
    throw new LuaError(`Start offset ${toInt(offset)} greater than input length ${length}.`);
  }
  const reader = new MsgpackReader(stack, offset);
  const takesAll = limit === 0 && offset === 0;
  // The offset will replace the first argument.
  stack.pop(stack.top - 1);
  let count = 0;
  for (; !reader.isAtEnd && (takesAll || count < limit); count++) reader.pushNext();
  if (takesAll) return count;
  stack.pushNumber(reader.isAtEnd ? -1 : reader.offset);
  stack.replace(1);
  return count + 1;
}

/**
 * Reads the string at index 1 in place, and builds values directly in Lua's heap, where they count toward the
 * memory limit.
 */
class MsgpackReader {
  readonly #stack: ScriptStack;
  readonly #length: number;
  offset: number;

  constructor(stack: ScriptStack, offset: number) {
    this.#stack = stack;
    this.#length = stack.textLength(1);
    this.offset = offset;
  }

  get isAtEnd(): boolean {
    return this.offset === this.#length;
  }

  pushNext(depth = 1): void {
    if (depth > UNPACKED_DEPTH_MAX) throw new LuaError("stack overflow (the input is nested too deep)");
    const stack = this.#stack;
    stack.work.chargeBytes();
    stack.reserve(2);
    const code = this.#uint(1);
    if (code < 0x80) stack.pushNumber(code);
    else if (code < 0x90) this.#pushMap(code & 0x0f, depth + 1);
    else if (code < 0xa0) this.#pushList(code & 0x0f, depth + 1);
    else if (code < 0xc0) this.#pushString(code & 0x1f);
    else if (code === 0xc0) stack.pushNil();
    else if (code === 0xc2 || code === 0xc3) stack.pushBoolean(code === 0xc3);
    else if (code >= 0xc4 && code <= 0xc6) this.#pushString(this.#uint(1 << (code - 0xc4)));
    else if (code >= 0xca && code <= 0xd3) stack.pushNumber(this.#number(code));
    else if (code >= 0xd9 && code <= 0xdb) this.#pushString(this.#uint(1 << (code - 0xd9)));
    else if (code === 0xdc || code === 0xdd) this.#pushList(this.#uint(2 << (code - 0xdc)), depth + 1);
    else if (code === 0xde || code === 0xdf) this.#pushMap(this.#uint(2 << (code - 0xde)), depth + 1);
    else if (code >= 0xe0) stack.pushNumber(code - 0x100);
    else throw new LuaError("Bad data format in input.");
  }

  #number(code: number): number {
    const length = code <= 0xcb ? 4 << (code - 0xca) : 1 << (code & 3);
    if (code >= 0xcc && code <= 0xce) return this.#uint(length);
    const start = this.#skip(length);
    for (let i = 0; i < length; i++) NUMBER.setUint8(i, this.#stack.byteAt(1, start + i));
    switch (code) {
      case 0xca:
        return NUMBER.getFloat32(0);
      case 0xcb:
        return NUMBER.getFloat64(0);
      case 0xd0:
        return NUMBER.getInt8(0);
      case 0xd1:
        return NUMBER.getInt16(0);
      case 0xd2:
        return NUMBER.getInt32(0);
      // Redis reads an unsigned 64-bit integer as a signed one.
      default:
        return NUMBER.getInt32(0) * 2 ** 32 + NUMBER.getUint32(4);
    }
  }

  /** Returns the offset of the skipped bytes. */
  #skip(length: number): number {
    if (this.offset + length > this.#length) throw new LuaError("Missing bytes in input.");
    this.offset += length;
    return this.offset - length;
  }

  #uint(length: number): number {
    let value = 0;
    for (let at = this.#skip(length); at < this.offset; at++) value = 256 * value + this.#stack.byteAt(1, at);
    return value;
  }

  #pushString(length: number): void {
    this.#stack.pushSlice(1, this.#skip(length), this.offset);
  }

  #pushList(length: number, depth: number): void {
    this.#stack.pushTable();
    for (let position = 1; position <= length; position++) {
      this.pushNext(depth);
      this.#stack.setItem(position);
    }
  }

  #pushMap(length: number, depth: number): void {
    this.#stack.pushTable();
    for (let i = 0; i < length; i++) {
      this.pushNext(depth);
      this.pushNext(depth);
      this.#stack.setPushed();
    }
  }
}
