/** The library `cmsgpack` of scripts: MessagePack, as https://msgpack.org/ defines it. */
import { toInt, toLong } from "./c-integers.ts";
import { CodecOutput } from "./codec-output.ts";
import type { Library } from "./library.ts";
import { badArgument, LuaError } from "./lua-error.ts";
import { LUA_TYPE } from "./lua-module.ts";
import type { LuaStack } from "./lua-values.ts";

export const MSGPACK_LIBRARY: Library = {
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
function pack(stack: LuaStack, index: number, depth: number, output: CodecOutput): void {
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

function packTable(stack: LuaStack, index: number, depth: number, output: CodecOutput): void {
  const { count, length } = stack.measureTable(index);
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

/** The length of something: in the first byte below `shortMax`, else behind the code for its one, two or four bytes. */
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

function offsetOf(stack: LuaStack, index: number, name: string): number {
  return stack.isAbsent(index) ? 0 : toLong(stack.checkNumber(index, name));
}

/** Pushes the next offset (-1 at the end) and up to `limit` values. If `offset` and `limit` are 0, it pushes all values and no offset. */
function unpackFrom(stack: LuaStack, name: string, offset: number, limit: number): number {
  const bytes = stack.checkBytes(1, name);
  if (offset < 0 || limit < 0) {
    throw new LuaError(
      `Invalid request to unpack with offset of ${toInt(offset)} and limit of ${bytes.length}.`,
    );
  }
  if (offset > bytes.length) {
    throw new LuaError(`Start offset ${toInt(offset)} greater than input length ${bytes.length}.`);
  }
  const reader = new MsgpackReader(stack, bytes, offset);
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

/** A value, or the header of a table. */
type Item = null | boolean | number | Uint8Array | { readonly items: number } | { readonly fields: number };

/** Builds values directly in Lua's heap, where they count toward the memory limit. */
class MsgpackReader {
  readonly #stack: LuaStack;
  readonly #bytes: Buffer;
  offset: number;

  constructor(stack: LuaStack, bytes: Uint8Array, offset: number) {
    this.#stack = stack;
    this.#bytes = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    this.offset = offset;
  }

  get isAtEnd(): boolean {
    return this.offset === this.#bytes.length;
  }

  pushNext(depth = 1): void {
    if (depth > UNPACKED_DEPTH_MAX) throw new LuaError("stack overflow (the input is nested too deep)");
    const stack = this.#stack;
    stack.work.charge();
    stack.reserve(2);
    const item = this.#read(this.#uint(1));
    if (item === null) stack.pushNil();
    else if (typeof item === "boolean") stack.pushBoolean(item);
    else if (typeof item === "number") stack.pushNumber(item);
    else if (item instanceof Uint8Array) stack.pushBytes(item);
    else if ("items" in item) this.#pushList(item.items, depth + 1);
    else this.#pushMap(item.fields, depth + 1);
  }

  #read(code: number): Item {
    if (code < 0x80) return code;
    if (code < 0x90) return { fields: code & 0x0f };
    if (code < 0xa0) return { items: code & 0x0f };
    if (code < 0xc0) return this.#take(code & 0x1f);
    if (code >= 0xe0) return code - 0x100;
    switch (code) {
      case 0xc0:
        return null;
      case 0xc2:
      case 0xc3:
        return code === 0xc3;
      case 0xc4:
      case 0xc5:
      case 0xc6:
        return this.#take(this.#uint(2 ** (code - 0xc4)));
      case 0xca:
        return this.#bytes.readFloatBE(this.#skip(4));
      case 0xcb:
        return this.#bytes.readDoubleBE(this.#skip(8));
      case 0xcc:
      case 0xcd:
      case 0xce:
        return this.#uint(2 ** (code - 0xcc));
      case 0xd0:
      case 0xd1:
      case 0xd2:
        return this.#bytes.readIntBE(this.#skip(2 ** (code - 0xd0)), 2 ** (code - 0xd0));
      // Redis reads an unsigned 64-bit integer as a signed one.
      case 0xcf:
      case 0xd3:
        return Number(this.#bytes.readBigInt64BE(this.#skip(8)));
      case 0xd9:
      case 0xda:
      case 0xdb:
        return this.#take(this.#uint(2 ** (code - 0xd9)));
      case 0xdc:
      case 0xdd:
        return { items: this.#uint(2 ** (code - 0xdb)) };
      case 0xde:
      case 0xdf:
        return { fields: this.#uint(2 ** (code - 0xdd)) };
      default:
        throw new LuaError("Bad data format in input.");
    }
  }

  /** Returns the offset of the skipped bytes. */
  #skip(length: number): number {
    if (this.offset + length > this.#bytes.length) throw new LuaError("Missing bytes in input.");
    this.offset += length;
    return this.offset - length;
  }

  #take(length: number): Uint8Array {
    return this.#bytes.subarray(this.#skip(length), this.offset);
  }

  #uint(length: number): number {
    return this.#bytes.readUIntBE(this.#skip(length), length);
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
