import type { RespWriter } from "../../../../protocol/resp/resp.ts";
import { bytesOfName, nameOfSlice } from "../../../lib/bytes.ts";
import { LUA_TYPE } from "../lua-module.ts";
import type { ScriptStack } from "../script-stack.ts";
import { type Budget, bail } from "./budget.ts";
import { LuaTable, sliceOf, type TableLayouts, type Value } from "./values.ts";

/** Far below the limits of Lua's stack, and of the recursion of the codecs. */
const VALUES_MAX = 200;
/** Far below the limit of the interpreter, which counts the earlier replies of a MULTI block too. */
const OUTPUT_BYTES_MAX = 8 * 1024 * 1024;
const TABLE_UNITS = 4;
const NO_VALUE = -1;

/**
 * The values of a compiled script on a stack like Lua's. With it, compiled and interpreted scripts share
 * `cjson`, `cmsgpack`, and the conversions of replies and results. Whatever is unusual bails out.
 */
export class ValueStack implements ScriptStack {
  readonly work: Budget;
  readonly #layouts: TableLayouts;
  readonly #values: Value[] = [];

  constructor(budget: Budget, layouts: TableLayouts) {
    this.work = budget;
    this.#layouts = layouts;
  }

  get top(): number {
    return this.#values.length;
  }

  push(value: Value): void {
    this.#values.push(value);
  }

  /** Removes the value on top, and returns it. */
  take(): Value {
    return this.#values.pop();
  }

  pop(count: number): void {
    for (let i = 0; i < count; i++) this.#values.pop();
  }

  replace(index: number): void {
    this.#values[index - 1] = this.#values.pop();
  }

  reserve(count: number): void {
    if (this.#values.length + count > VALUES_MAX) bail("budget");
  }

  checkSize(bytes: number): void {
    if (bytes > OUTPUT_BYTES_MAX) bail("budget");
  }

  type(index: number): number {
    if (index > this.#values.length) return NO_VALUE;
    const value = this.#at(index);
    if (typeof value === "string") return LUA_TYPE.string;
    if (typeof value === "number") return LUA_TYPE.number;
    if (value instanceof LuaTable) return LUA_TYPE.table;
    if (typeof value === "boolean") return LUA_TYPE.boolean;
    if (value === undefined) return LUA_TYPE.nil;
    return value === null ? LUA_TYPE.pointer : LUA_TYPE.function;
  }

  /** Only the texts of errors name types. */
  typeName(): never {
    return bail("error");
  }

  isAbsent(index: number): boolean {
    return this.#at(index) === undefined;
  }

  boolean(index: number): boolean {
    const value = this.#at(index);
    return value !== undefined && value !== false;
  }

  /** A codec would show the sign of a NaN, which JavaScript does not keep. */
  number(index: number): number {
    const value = this.#at(index);
    return typeof value === "number" && !Number.isNaN(value) ? value : bail("unsupported");
  }

  checkNumber(index: number): number {
    return this.number(index);
  }

  bytes(index: number): Uint8Array {
    const text = this.#text(index);
    this.work.chargeBytes(text.length);
    return bytesOfName(text);
  }

  checkBytes(index: number): Uint8Array {
    return this.bytes(index);
  }

  checkText(index: number): void {
    this.#text(index);
  }

  textLength(index: number): number {
    return this.#text(index).length;
  }

  byteAt(index: number, offset: number): number {
    return this.#text(index).charCodeAt(offset);
  }

  writeText(index: number, writer: RespWriter): void {
    const text = this.#text(index);
    this.work.chargeBytes(text.length);
    writer.latin1(text);
  }

  pushNil(): void {
    this.#values.push(undefined);
  }

  pushNull(): void {
    this.#values.push(null);
  }

  pushBoolean(value: boolean): void {
    this.#values.push(value);
  }

  pushNumber(value: number): void {
    this.#values.push(value);
  }

  pushBytes(bytes: Uint8Array, start = 0, end = bytes.length): void {
    this.work.chargeBytes(end - start);
    this.#values.push(nameOfSlice(bytes, start, end));
  }

  pushText(text: string): void {
    for (let i = 0; i < text.length; i++) {
      if (text.charCodeAt(i) < 0x80) continue;
      this.pushBytes(Buffer.from(text));
      return;
    }
    this.work.chargeBytes(text.length);
    this.#values.push(text);
  }

  pushSlice(index: number, start: number, end: number): void {
    this.work.chargeBytes(end - start);
    this.#values.push(sliceOf(this.#text(index), start, end));
  }

  pushCopy(index: number): void {
    this.#values.push(this.#at(index));
  }

  pushTable(): void {
    this.reserve(4);
    this.work.spend(TABLE_UNITS);
    this.#values.push(new LuaTable([]));
  }

  setPushed(): void {
    const value = this.#values.pop();
    const key = this.#values.pop();
    this.#table(-1).set(key, value);
  }

  setItem(position: number): void {
    const value = this.#values.pop();
    this.#table(-1).set(position, value);
  }

  setField(name: string, push: () => void): void {
    this.pushText(name);
    push();
    this.setPushed();
  }

  pushItem(position: number): boolean {
    this.work.spend(1);
    const value = this.#table(-1).get(position);
    if (value !== undefined) this.#values.push(value);
    return value !== undefined;
  }

  pushField(name: string, type: number): boolean {
    const value = this.#table(-1).field(name);
    if (value === undefined) return false;
    this.#values.push(value);
    if (this.type(-1) === type) return true;
    this.#values.pop();
    return false;
  }

  stringField(index: number, name: string): Uint8Array | undefined {
    const value = this.#table(index).field(name);
    if (typeof value !== "string") return undefined;
    this.work.chargeBytes(value.length);
    return bytesOfName(value);
  }

  eachItem(index: number, length: number, visit: (item: number, position: number) => void): void {
    const table = this.#table(index);
    this.reserve(4);
    this.work.spend(length);
    for (let position = 1; position <= length; position++) {
      visit(this.#values.push(table.get(position)), position);
      this.#values.pop();
    }
  }

  eachField(index: number, visit: (key: number) => void): void {
    const table = this.#table(index);
    const keys = table.keys(this.#layouts);
    this.reserve(4);
    this.work.spend(keys.length);
    for (const key of keys) {
      const value = table.get(key);
      if (value === undefined) continue;
      visit(this.#values.push(key, value) - 1);
      this.pop(2);
    }
  }

  #at(index: number): Value {
    return this.#values[index < 0 ? this.#values.length + index : index - 1];
  }

  #text(index: number): string {
    const value = this.#at(index);
    return typeof value === "string" ? value : bail("unsupported");
  }

  #table(index: number): LuaTable {
    return this.#at(index) as LuaTable;
  }
}
