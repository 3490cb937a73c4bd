/**
 * Values between JavaScript and Lua, on the stack of a Lua state.
 *
 * The stack is read directly from the instance's memory, and numbers, booleans and nil are written there.
 * Whatever allocates or changes a table calls Lua, which may move the stack or grow the memory. So no address
 * of a stack slot and no view is kept across such a call. Strings never move. Indexes are those of Lua's C
 * API, but only `pushCopy` takes a pseudo-index.
 */

import type { RespWriter } from "../../../protocol/resp/resp.ts";
import { TransactionAborted } from "../../data/errors.ts";
import type { WorkMeter } from "../../data/work-meter.ts";
import { bytesOfName, nameOfBytes } from "../../lib/bytes.ts";
import { badArgument } from "./lua-error.ts";
import type { LuaInstance } from "./lua-instance.ts";
import {
  LUA_TYPE,
  type LuaModule,
  STATE_BASE,
  STATE_TOP,
  STRING_LENGTH,
  STRING_TEXT,
  VALUE_BYTES,
  VALUE_TYPE,
} from "./lua-module.ts";
import { READ_ONLY_FLAG } from "./lua-patches.ts";
import { type LuaMemory, outOfMemory } from "./script-limits.ts";

/** By the numbers that Lua has for them. */
const TYPE_NAMES = [
  "nil",
  "boolean",
  "userdata",
  "number",
  "string",
  "table",
  "function",
  "userdata",
  "thread",
] as const;

/** Up to this length a loop copies faster than `slice` or `set`. */
const LOOPED_BYTES_MAX = 48;
const NO_VALUE = -1;

export class LuaStack {
  readonly module: LuaModule;
  readonly instance: LuaInstance;
  readonly work: WorkMeter;
  readonly #memory: () => LuaMemory;
  /** Room for strings on their way to Lua. */
  #buffer = 0;
  #bufferBytes = 0;

  constructor(instance: LuaInstance, work: WorkMeter, memory: () => LuaMemory) {
    this.instance = instance;
    this.module = instance.module;
    this.work = work;
    this.#memory = memory;
  }

  /** The thread whose stack this is. */
  get state(): number {
    return this.instance.runningThread;
  }

  /** Stops the script if data that it builds outside of Lua's heap exceeds the memory limit. */
  checkSize(bytes: number): void {
    if (bytes > this.#memory().luaBytesMax) throw outOfMemory(this.#memory());
  }

  /** Raises a Lua error with the position of the running function (level 0) or of its caller (level 1). */
  raise(message: string, level: 0 | 1): never {
    const { module, state } = this;
    module.luaL_where(state, level);
    this.pushText(message);
    module.lua_concat(state, 2);
    return module.lua_error(state);
  }

  isReadOnly(index: number): boolean {
    return (
      this.type(index) === LUA_TYPE.table &&
      (this.instance.heap[this.#flagsAddress(index)]! & READ_ONLY_FLAG.bit) !== 0
    );
  }

  /** The value at `index` must be a table. */
  setReadOnly(index: number, isReadOnly: boolean): void {
    const { heap } = this.instance;
    const at = this.#flagsAddress(index);
    heap[at] = isReadOnly ? heap[at]! | READ_ONLY_FLAG.bit : heap[at]! & ~READ_ONLY_FLAG.bit;
  }

  #flagsAddress(index: number): number {
    return this.#int(this.#slot(index)) + READ_ONLY_FLAG.offset;
  }

  #int(address: number): number {
    return this.instance.view.getInt32(address, true);
  }

  /** The address of the value at `index`. */
  #slot(index: number): number {
    return index < 0
      ? this.#int(this.state + STATE_TOP) + index * VALUE_BYTES
      : this.#int(this.state + STATE_BASE) + (index - 1) * VALUE_BYTES;
  }

  /** Pushes a value of this type, and returns the address for its content. */
  #pushSlot(type: number): number {
    const { view } = this.instance;
    const slot = this.#int(this.state + STATE_TOP);
    view.setInt32(slot + VALUE_TYPE, type, true);
    view.setInt32(this.state + STATE_TOP, slot + VALUE_BYTES, true);
    return slot;
  }

  /** The address of room for `length` bytes; valid until the next call. */
  #room(length: number): number {
    this.work.chargeBytes(length);
    if (length >= this.#bufferBytes) {
      this.module.free(this.#buffer);
      this.#bufferBytes = length + 1024;
      this.#buffer = this.module.malloc(this.#bufferBytes);
    }
    return this.#buffer;
  }

  /** Copies `bytes` into the memory of the module; valid until the next call. */
  place(bytes: Uint8Array, start = 0, end = bytes.length): number {
    const at = this.#room(end - start);
    const { heap } = this.instance;
    if (end - start <= LOOPED_BYTES_MAX) for (let i = start; i < end; i++) heap[at + i - start] = bytes[i]!;
    else heap.set(end - start === bytes.length ? bytes : bytes.subarray(start, end), at);
    return at;
  }

  /**
   * Makes room for `count` more values. A function has room for 20. Lua does not check that, and would write
   * over other memory.
   */
  reserve(count: number): void {
    if (this.module.lua_checkstack(this.state, count) === 0)
      throw new TransactionAborted(
        "BAD_REQUEST",
        "the script has too many values, or nests them too deeply; nothing was changed",
      );
  }

  pushBytes(bytes: Uint8Array, start = 0, end = bytes.length): void {
    this.module.lua_pushlstring(this.state, this.place(bytes, start, end), end - start);
  }

  /** Pushes a part of the string at `index`. */
  pushSlice(index: number, start: number, end: number): void {
    this.work.chargeBytes(end - start);
    this.module.lua_pushlstring(this.state, this.textAddress(index) + start, end - start);
  }

  /** The number of values, which is the number of arguments when a function is called. */
  get top(): number {
    return (this.#int(this.state + STATE_TOP) - this.#int(this.state + STATE_BASE)) / VALUE_BYTES;
  }

  pushNumber(value: number): void {
    this.instance.view.setFloat64(this.#pushSlot(LUA_TYPE.number), value, true);
  }

  pushBoolean(value: boolean): void {
    this.instance.view.setInt32(this.#pushSlot(LUA_TYPE.boolean), value ? 1 : 0, true);
  }

  pushNil(): void {
    this.#pushSlot(LUA_TYPE.nil);
  }

  /** Pushes what stands for a missing value in a table, where Lua can't keep nil: `cjson.null`. */
  pushNull(): void {
    this.module.lua_pushlightuserdata(this.state, 0);
  }

  /** Pushes an empty table, and makes room for a field. */
  pushTable(): void {
    this.reserve(4);
    this.module.lua_createtable(this.state, 0, 0);
  }

  /** Sets a field of the table below the two values on top, its name and its value, and takes them. */
  setPushed(): void {
    this.module.lua_rawset(this.state, -3);
  }

  /** The same for an item, whose value is on top. */
  setItem(position: number): void {
    this.module.lua_rawseti(this.state, -2, position);
  }

  /** Pushes a copy of the value at `index`. */
  pushCopy(index: number): void {
    this.module.lua_pushvalue(this.state, index);
  }

  /** Pushes an item of the table on top. `false`: it is nil, and was taken again. */
  pushItem(position: number): boolean {
    this.work.chargeBytes();
    this.module.lua_rawgeti(this.state, -1, position);
    if (this.type(-1) !== LUA_TYPE.nil) return true;
    this.pop(1);
    return false;
  }

  /** Pushes a field of the table on top. `false`: it is of another type, and was taken again. */
  pushField(name: string, type: number): boolean {
    this.pushText(name);
    this.module.lua_rawget(this.state, -2);
    if (this.type(-1) === type) return true;
    this.pop(1);
    return false;
  }

  /** Calls `visit` for the items 1 to `length` of the table at `index`, with the index of the item. */
  eachItem(index: number, length: number, visit: (item: number, position: number) => void): void {
    this.reserve(4);
    const item = this.top + 1;
    for (let position = 1; position <= length; position++) {
      this.module.lua_rawgeti(this.state, index, position);
      visit(item, position);
      this.pop(1);
    }
  }

  /**
   * Calls `visit` for each field of the table at `index`, with the index of its key. The value is behind it.
   */
  eachField(index: number, visit: (key: number) => void): void {
    const { module, state } = this;
    this.reserve(4);
    this.pushNil();
    const key = this.top;
    while (module.lua_next(state, index) !== 0) {
      visit(key);
      this.pop(1);
    }
  }

  pushText(text: string): void {
    const { length } = text;
    if (length > LOOPED_BYTES_MAX || !isAscii(text)) {
      this.pushBytes(Buffer.from(text));
      return;
    }
    const at = this.#room(length);
    const { heap } = this.instance;
    for (let i = 0; i < length; i++) heap[at + i] = text.charCodeAt(i);
    this.module.lua_pushlstring(this.state, at, length);
  }

  /** Pushes one byte for each character. */
  pushLatin1(text: string): void {
    this.pushBytes(bytesOfName(text));
  }

  /** Moves the value on top to `index`. */
  replace(index: number): void {
    this.module.lua_replace(this.state, index);
  }

  /** A list of strings. */
  pushList(items: readonly Uint8Array[]): void {
    const { module, state } = this;
    module.lua_createtable(state, items.length, 0);
    for (let i = 0; i < items.length; i++) {
      this.pushBytes(items[i]!);
      module.lua_rawseti(state, -2, i + 1);
    }
  }

  /** Sets a field of the table on top, whose value `push` pushes. */
  setField(name: string, push: () => void): void {
    this.pushText(name);
    push();
    this.module.lua_rawset(this.state, -3);
  }

  type(index: number): number {
    const slot = this.#slot(index);
    return slot < this.#int(this.state + STATE_TOP) ? this.#int(slot + VALUE_TYPE) : NO_VALUE;
  }

  /** Whether an argument is missing or nil. */
  isAbsent(index: number): boolean {
    return this.type(index) <= LUA_TYPE.nil;
  }

  /** Whether a value is a number or the text of one. */
  isNumber(index: number): boolean {
    return this.type(index) === LUA_TYPE.number || this.module.lua_isnumber(this.state, index) !== 0;
  }

  typeName(index: number): string {
    const type = this.type(index);
    return type === NO_VALUE ? "no value" : TYPE_NAMES[type]!;
  }

  boolean(index: number): boolean {
    const type = this.type(index);
    return type === LUA_TYPE.boolean ? this.#int(this.#slot(index)) !== 0 : type > LUA_TYPE.nil;
  }

  /** The argument at `index`, which must be a string or a number. */
  checkBytes(index: number, functionName: string): Uint8Array {
    this.checkText(index, functionName);
    return this.bytes(index);
  }

  /** Converts the argument at `index` to a string. It must be a string or a number. */
  checkText(index: number, functionName: string): void {
    if (!this.#toText(index))
      throw badArgument(index, functionName, `string expected, got ${this.typeName(index)}`);
  }

  /** Replaces a number by its text. Returns whether the value is a string now. */
  #toText(index: number): boolean {
    return this.type(index) === LUA_TYPE.string || this.module.lua_tolstring(this.state, index, 0) !== 0;
  }

  /**
   * Where the bytes of the string at `index` are in `instance.heap`, for as long as it is on the stack. It
   * must be a string.
   */
  textAddress(index: number): number {
    return this.#int(this.#slot(index)) + STRING_TEXT;
  }

  /** The value at `index` must be a string. */
  textLength(index: number): number {
    return this.#int(this.#int(this.#slot(index)) + STRING_LENGTH);
  }

  /** One byte of the string at `index`. */
  byteAt(index: number, offset: number): number {
    return this.instance.heap[this.textAddress(index) + offset]!;
  }

  /** Writes the string at `index` as a bulk string. */
  writeText(index: number, writer: RespWriter): void {
    const at = this.textAddress(index);
    const length = this.textLength(index);
    this.work.chargeBytes(length);
    writer.bulk(this.instance.heap, at, at + length);
  }

  /** The argument at `index`, which must be a number or the text of one. */
  checkNumber(index: number, functionName: string): number {
    if (this.isNumber(index)) return this.number(index);
    throw badArgument(index, functionName, `number expected, got ${this.typeName(index)}`);
  }

  /** A copy of a string, or of a number as Lua prints it. */
  bytes(index: number): Uint8Array {
    if (!this.#toText(index)) return new Uint8Array(0);
    const at = this.textAddress(index);
    const length = this.textLength(index);
    this.work.chargeBytes(length);
    const { heap } = this.instance;
    if (length > LOOPED_BYTES_MAX) return heap.slice(at, at + length);
    const copy = new Uint8Array(length);
    for (let i = 0; i < length; i++) copy[i] = heap[at + i]!;
    return copy;
  }

  /** A string with one character for each byte. */
  latin1(index: number): string {
    return nameOfBytes(this.bytes(index));
  }

  number(index: number): number {
    return this.type(index) === LUA_TYPE.number
      ? this.instance.view.getFloat64(this.#slot(index), true)
      : this.module.lua_tonumber(this.state, index);
  }

  /** The field of the table at `index`, if it is a string. */
  stringField(index: number, name: string): Uint8Array | undefined {
    const { module, state } = this;
    const table = index < 0 ? index - 1 : index;
    this.pushText(name);
    module.lua_rawget(state, table);
    const value = this.type(-1) === LUA_TYPE.string ? this.bytes(-1) : undefined;
    this.pop(1);
    return value;
  }

  pop(count: number): void {
    this.instance.view.setInt32(
      this.state + STATE_TOP,
      this.#int(this.state + STATE_TOP) - count * VALUE_BYTES,
      true,
    );
  }
}

function isAscii(text: string): boolean {
  for (let i = 0; i < text.length; i++) if (text.charCodeAt(i) > 0x7f) return false;
  return true;
}
