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

/** Adds the value at `index`, which is counted from the bottom, to `output`. */
function pack(stack: LuaStack, index: number, depth: number, output: CodecOutput): void {
  switch (stack.type(index)) {
    case LUA_TYPE.boolean:
      output.write(Uint8Array.of(stack.boolean(index) ? 0xc3 : 0xc2));
      return;
    case LUA_TYPE.number:
      output.write(packNumber(stack.number(index)));
      return;
    case LUA_TYPE.string: {
      const bytes = stack.bytes(index);
      output.write(header(bytes.length, 0xa0, 32, [0xd9, 0xda, 0xdb]));
      output.write(bytes);
      return;
    }
    case LUA_TYPE.table:
      if (depth < DEPTH_MAX) {
        packTable(stack, index, depth, output);
        return;
      }
  }
  output.write(Uint8Array.of(0xc0));
}

function packTable(stack: LuaStack, index: number, depth: number, output: CodecOutput): void {
  const { count, length } = stack.measureTable(index);
  if (length === count) {
    output.write(header(count, 0x90, 16, [undefined, 0xdc, 0xdd]));
    stack.eachItem(index, count, (item) => pack(stack, item, depth + 1, output));
    return;
  }
  output.write(header(count, 0x80, 16, [undefined, 0xde, 0xdf]));
  stack.eachField(index, (key) => {
    pack(stack, key, depth + 1, output);
    pack(stack, key + 1, depth + 1, output);
  });
}

/** The length of something: in the first byte below `shortMax`, else behind the code for its one, two or four bytes. */
function header(
  length: number,
  short: number,
  shortMax: number,
  [one, two, four]: readonly [number | undefined, number, number],
): Uint8Array {
  if (length < shortMax) return Uint8Array.of(short | length);
  if (length < 0x100 && one !== undefined) return Uint8Array.of(one, length);
  if (length < 0x10000) return Uint8Array.of(two, length >> 8, length & 0xff);
  return withCode(four, 4, (bytes) => bytes.writeUInt32BE(length, 1));
}

function packNumber(value: number): Uint8Array {
  if (!Number.isInteger(value) || value < -(2 ** 63) || value >= 2 ** 63) {
    return Math.fround(value) === value
      ? withCode(0xca, 4, (bytes) => bytes.writeFloatBE(value, 1))
      : withCode(0xcb, 8, (bytes) => bytes.writeDoubleBE(value, 1));
  }
  if (value >= -32 && value < 0x80) return Uint8Array.of(value & 0xff);
  const bits = value < 0 ? [-(2 ** 7), -(2 ** 15), -(2 ** 31)] : [2 ** 8 - 1, 2 ** 16 - 1, 2 ** 32 - 1];
  const size = bits.findIndex((limit) => (value < 0 ? value >= limit : value <= limit));
  const code = (value < 0 ? 0xd0 : 0xcc) + (size < 0 ? 3 : size);
  const length = size < 0 ? 8 : 2 ** size;
  return withCode(code, length, (bytes) => {
    const all = Buffer.alloc(8);
    all.writeBigInt64BE(BigInt(value));
    all.copy(bytes, 1, 8 - length);
  });
}

function withCode(code: number, length: number, write: (bytes: Buffer) => void): Uint8Array {
  const bytes = Buffer.alloc(1 + length);
  bytes[0] = code;
  write(bytes);
  return bytes;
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
    stack.timer.charge();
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
        return Buffer.from(this.#take(4)).readFloatBE();
      case 0xcb:
        return Buffer.from(this.#take(8)).readDoubleBE();
      case 0xcc:
      case 0xcd:
      case 0xce:
        return this.#uint(2 ** (code - 0xcc));
      case 0xd0:
      case 0xd1:
      case 0xd2:
        return Buffer.from(this.#take(2 ** (code - 0xd0))).readIntBE(0, 2 ** (code - 0xd0));
      // Redis reads an unsigned 64-bit integer as a signed one.
      case 0xcf:
      case 0xd3:
        return Number(Buffer.from(this.#take(8)).readBigInt64BE());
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

  #take(length: number): Uint8Array {
    if (this.offset + length > this.#bytes.length) throw new LuaError("Missing bytes in input.");
    this.offset += length;
    return this.#bytes.subarray(this.offset - length, this.offset);
  }

  #uint(length: number): number {
    return this.#take(length).reduce((value, byte) => value * 256 + byte, 0);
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
