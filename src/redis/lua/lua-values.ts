/** Values between JavaScript and Lua, on the stack of a Lua state. */

import { TransactionAborted } from "../../data/errors.ts";
import type { WorkMeter } from "../../data/work-meter.ts";
import { badArgument } from "./lua-error.ts";
import type { LuaInstance } from "./lua-instance.ts";
import { LUA_TYPE, type LuaModule } from "./lua-module.ts";
import { READ_ONLY_FLAG } from "./lua-patches.ts";
import { outOfMemory } from "./script-limits.ts";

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

export class LuaStack {
  readonly module: LuaModule;
  readonly instance: LuaInstance;
  readonly work: WorkMeter;
  readonly #bytesMax: number;
  /** Where C functions write the length of a string. */
  readonly #length: number;
  /** Room for strings on their way to Lua. */
  #buffer = 0;
  #bufferBytes = 0;
  /** The names of fields in UTF-8. */
  readonly #names = new Map<string, Uint8Array>();

  constructor(instance: LuaInstance, work: WorkMeter, bytesMax: number) {
    this.instance = instance;
    this.module = instance.module;
    this.work = work;
    this.#bytesMax = bytesMax;
    this.#length = instance.module.malloc(4);
  }

  /** The thread whose stack this is. */
  get state(): number {
    return this.instance.runningThread;
  }

  /** Stops the script if data that it builds outside of Lua's heap exceeds the memory limit. */
  checkSize(bytes: number): void {
    if (bytes > this.#bytesMax) throw outOfMemory();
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
    return this.module.lua_topointer(this.state, index) + READ_ONLY_FLAG.offset;
  }

  /** Copies `bytes` into the memory of the module; valid until the next call. */
  place(bytes: Uint8Array): number {
    const { module } = this;
    this.work.charge(bytes.length);
    if (bytes.length >= this.#bufferBytes) {
      module.free(this.#buffer);
      this.#bufferBytes = bytes.length + 1024;
      this.#buffer = module.malloc(this.#bufferBytes);
    }
    const { heap } = this.instance;
    const at = this.#buffer;
    if (bytes.length > LOOPED_BYTES_MAX) heap.set(bytes, at);
    else for (let i = 0; i < bytes.length; i++) heap[at + i] = bytes[i]!;
    return at;
  }

  /**
   * Makes room for `count` more values. A function has room for 20. Lua does not check that, and would write over other memory.
   */
  reserve(count: number): void {
    if (this.module.lua_checkstack(this.state, count) === 0)
      throw new TransactionAborted(
        "BAD_REQUEST",
        "the script has too many values, or nests them too deeply; nothing was changed",
      );
  }

  pushBytes(bytes: Uint8Array): void {
    this.module.lua_pushlstring(this.state, this.place(bytes), bytes.length);
  }

  /** The number of values, which is the number of arguments when a function is called. */
  get top(): number {
    return this.module.lua_gettop(this.state);
  }

  pushNumber(value: number): void {
    this.module.lua_pushnumber(this.state, value);
  }

  pushBoolean(value: boolean): void {
    this.module.lua_pushboolean(this.state, value ? 1 : 0);
  }

  pushNil(): void {
    this.module.lua_pushnil(this.state);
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
    this.work.charge();
    this.module.lua_rawgeti(this.state, -1, position);
    if (this.type(-1) !== LUA_TYPE.nil) return true;
    this.pop(1);
    return false;
  }

  /** Pushes a field of the table on top. `false`: it is of another type, and was taken again. */
  pushField(name: string, type: number): boolean {
    this.pushName(name);
    this.module.lua_rawget(this.state, -2);
    if (this.type(-1) === type) return true;
    this.pop(1);
    return false;
  }

  /** The number of fields of the table at `index`, and its largest key if all keys are positive 32-bit integers. */
  measureTable(index: number): { readonly count: number; readonly length: number | undefined } {
    let count = 0;
    let length = 0;
    this.eachField(index, (key) => {
      count++;
      const position = this.type(key) === LUA_TYPE.number ? this.number(key) : 0;
      length = position > 0 && position === (position | 0) ? Math.max(length, position) : Number.NaN;
    });
    return { count, length: Number.isNaN(length) ? undefined : length };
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

  /** Calls `visit` for each field of the table at `index`, with the index of its key. The value is behind it. */
  eachField(index: number, visit: (key: number) => void): void {
    const { module, state } = this;
    this.reserve(4);
    module.lua_pushnil(state);
    const key = this.top;
    while (module.lua_next(state, index) !== 0) {
      visit(key);
      this.pop(1);
    }
  }

  pushText(text: string): void {
    this.pushBytes(Buffer.from(text));
  }

  /** Pushes one byte for each character. */
  pushLatin1(text: string): void {
    this.pushBytes(Buffer.from(text, "latin1"));
  }

  /** Moves the value on top to `index`. */
  replace(index: number): void {
    this.module.lua_replace(this.state, index);
  }

  /** Pushes the name of a field. The program has few of them. */
  pushName(name: string): void {
    let bytes = this.#names.get(name);
    if (bytes === undefined) {
      bytes = Buffer.from(name);
      this.#names.set(name, bytes);
    }
    this.pushBytes(bytes);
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
    this.pushName(name);
    push();
    this.module.lua_rawset(this.state, -3);
  }

  type(index: number): number {
    return this.module.lua_type(this.state, index);
  }

  /** Whether an argument is missing or nil. */
  isAbsent(index: number): boolean {
    return this.type(index) <= LUA_TYPE.nil;
  }

  /** Whether a value is a number or the text of one. */
  isNumber(index: number): boolean {
    return this.module.lua_isnumber(this.state, index) !== 0;
  }

  typeName(index: number): string {
    const type = this.type(index);
    return type === -1 ? "no value" : TYPE_NAMES[type]!;
  }

  boolean(index: number): boolean {
    return this.module.lua_toboolean(this.state, index) === 1;
  }

  /** The argument at `index`, which must be a string or a number. */
  checkBytes(index: number, functionName: string): Uint8Array {
    const type = this.type(index);
    if (type === LUA_TYPE.string || type === LUA_TYPE.number) return this.bytes(index);
    throw badArgument(index, functionName, `string expected, got ${this.typeName(index)}`);
  }

  /** The argument at `index`, which must be a number or the text of one. */
  checkNumber(index: number, functionName: string): number {
    if (this.isNumber(index)) return this.number(index);
    throw badArgument(index, functionName, `number expected, got ${this.typeName(index)}`);
  }

  /** A copy of a string, or of a number as Lua prints it. */
  bytes(index: number): Uint8Array {
    const { module } = this;
    const at = module.lua_tolstring(this.state, index, this.#length);
    const length = this.instance.view.getUint32(this.#length, true);
    this.work.charge(length);
    const { heap } = this.instance;
    if (length > LOOPED_BYTES_MAX) return heap.slice(at, at + length);
    const copy = new Uint8Array(length);
    for (let i = 0; i < length; i++) copy[i] = heap[at + i]!;
    return copy;
  }

  /** A string with one character for each byte. */
  latin1(index: number): string {
    return Buffer.from(this.bytes(index)).toString("latin1");
  }

  number(index: number): number {
    return this.module.lua_tonumber(this.state, index);
  }

  /** The field of the table at `index`, if it is a string. */
  stringField(index: number, name: string): Uint8Array | undefined {
    const { module, state } = this;
    const table = index < 0 ? index - 1 : index;
    this.pushName(name);
    module.lua_rawget(state, table);
    const value = this.type(-1) === LUA_TYPE.string ? this.bytes(-1) : undefined;
    this.pop(1);
    return value;
  }

  pop(count: number): void {
    this.module.lua_settop(this.state, -count - 1);
  }
}
