/** The values of compiled scripts. */
import { bytesOfName, nameOfBytes } from "../../../lib/bytes.ts";
import { bail } from "./budget.ts";

/** A string has one character for each byte. `undefined` is nil, and `null` is `cjson.null`. */
export type Value = undefined | null | boolean | number | string | LuaTable | LuaFunction;
/** What a function returns. An array holds any number of values, and is never a value itself. */
export type Results = Value | readonly Value[];
/** `depth` measures the calls that are in progress. */
export type LuaFunction = (depth: number, ...args: Value[]) => Results;

export const NO_RESULTS: readonly Value[] = [];

/** A part of a longer string is copied. */
const SHARED_BYTES_MAX = 256;

/** A JavaScript slice keeps its whole string in memory, and `Words` may keep the slice for long. */
export function sliceOf(text: string, start: number, end: number): string {
  const slice = text.slice(start, end);
  return text.length <= SHARED_BYTES_MAX ? slice : nameOfBytes(bytesOfName(slice));
}

/** What decides where Lua stores the fields of a table, and so the order of `pairs` and the result of `#`. */
export interface TableHistory {
  /** The room that the table had at first, in its array part and in its hash part. */
  readonly arraySize: number;
  readonly hashSize: number;
  /** The table first got the items from 1 to this number. */
  readonly items: number;
  /** Keys and values in turn: every later write, except those that replaced one value with another. */
  readonly writes: readonly Value[];
}

/** Builds a table in the interpreter, and reports what Lua makes of it. */
export interface TableLayouts {
  /** The keys of a plain list. */
  positionsUpTo(count: number): readonly Value[];
  keysOf(history: TableHistory): readonly Value[];
  lengthOf(history: TableHistory): number;
}

/** A longer log of writes gets an index. */
const SEARCHED_WRITES_MAX = 32;

/**
 * A Lua table without a metatable. It keeps its values in arrays and a `Map`, so no key can name a property
 * of a JavaScript object.
 */
export class LuaTable {
  /** The items from 1 on. Only a sparse table has nil among them. */
  readonly list: Value[];
  /** The index in `keys` of the key that `next` has returned last. */
  cursor = 0;
  readonly #arraySize: number;
  readonly #hashSize: number;
  /** See `TableHistory.writes`. The last write of a key holds its value, unless the key is in `list`. */
  #writes: Value[] | undefined;
  #itemsBeforeWrites = 0;
  /** By key: the index of its last value in `#writes`. */
  #positions: Map<Value, number> | undefined;
  /** Whether the table may have a gap between its items, so that `#` has several valid results. */
  #isSparse = false;
  /** Whether the layout depends on addresses in memory, or on when Lua collects garbage. */
  #isUnpredictable = false;
  /** The last result of `keys`, until the table gets a new key. */
  #order: readonly Value[] | undefined;

  /** `list` must not contain nil. The table takes it over. */
  constructor(list: Value[], arraySize = 0, hashSize = 0) {
    this.list = list;
    this.#arraySize = arraySize;
    this.#hashSize = hashSize;
  }

  /** Whether the table has only the items of `list`, and Lua visits them in order. */
  get isPlainList(): boolean {
    return this.#writes === undefined && this.#hashSize === 0;
  }

  get(key: Value): Value {
    if (typeof key === "number" && this.#isListed(key)) return this.list[key - 1];
    return this.field(key);
  }

  /** Like `get`, for a key that is known not to be in `list`. */
  field(key: Value): Value {
    if (this.#writes === undefined) return undefined;
    const position = this.#positionOf(key);
    return position < 0 ? undefined : this.#writes[position];
  }

  set(key: Value, value: Value): void {
    if (typeof key === "number") {
      if (this.#setItem(key, value)) return;
      // Lua refuses NaN as a key, and keeps the sign of a zero.
      if (Number.isNaN(key) || Object.is(key, -0)) bail("unsupported");
      if (value !== undefined && key > 0) this.#isSparse = true;
    } else if (key === undefined) bail("error");
    else if (typeof key === "object" || typeof key === "function") this.#isUnpredictable = true;
    const position = this.#writes === undefined ? -1 : this.#positionOf(key);
    const isPresent = position >= 0 && this.#writes![position] !== undefined;
    if (isPresent && value !== undefined) {
      this.#writes![position] = value;
      return;
    }
    // A string whose value is nil keeps its place only until the next garbage collection.
    if (position >= 0 && !isPresent && typeof key === "string") this.#isUnpredictable = true;
    this.#log(key, value, isPresent);
  }

  /** The result of `#`. */
  length(layouts: TableLayouts): number {
    return this.#isSparse ? layouts.lengthOf(this.#history()) : this.list.length;
  }

  /**
   * The keys in the order of `pairs`. The result stays valid while values are only replaced or removed, and
   * then includes the removed keys.
   */
  keys(layouts: TableLayouts): readonly Value[] {
    this.#order ??= this.isPlainList
      ? layouts.positionsUpTo(this.list.length)
      : layouts.keysOf(this.#history());
    return this.#order;
  }

  #isListed(key: number): boolean {
    return key >= 1 && key <= this.list.length && (key | 0) === key;
  }

  /** Returns `false` if the item does not belong in `list`. */
  #setItem(key: number, value: Value): boolean {
    const { list } = this;
    if (this.#isListed(key)) {
      const isPresent = list[key - 1] !== undefined;
      if (!isPresent || value === undefined) this.#log(key, value, isPresent);
      if (value === undefined && key === list.length) list.pop();
      else {
        list[key - 1] = value;
        if (value === undefined) this.#isSparse = true;
      }
      return true;
    }
    if (key !== list.length + 1 || value === undefined || this.#isSparse) return false;
    if (this.#writes !== undefined) this.#log(key, value, false);
    this.#order = undefined;
    list.push(value);
    return true;
  }

  #positionOf(key: Value): number {
    if (this.#positions !== undefined) return this.#positions.get(key) ?? -1;
    const writes = this.#writes!;
    for (let at = writes.length - 2; at >= 0; at -= 2) if (writes[at] === key) return at + 1;
    return -1;
  }

  /** `wasPresent`: the key had a value, so Lua moves no field. */
  #log(key: Value, value: Value, wasPresent: boolean): void {
    if (!wasPresent) this.#order = undefined;
    const writes = this.#writes;
    if (writes === undefined) {
      this.#writes = [key, value];
      this.#itemsBeforeWrites = this.list.length;
      return;
    }
    writes.push(key, value);
    if (writes.length <= SEARCHED_WRITES_MAX) return;
    const start = this.#positions === undefined ? 0 : writes.length - 2;
    this.#positions ??= new Map();
    for (let at = start; at < writes.length; at += 2) this.#positions.set(writes[at], at + 1);
  }

  #history(): TableHistory {
    if (this.#isUnpredictable) bail("unsupported");
    return {
      arraySize: this.#arraySize,
      hashSize: this.#hashSize,
      items: this.#writes === undefined ? this.list.length : this.#itemsBeforeWrites,
      writes: this.#writes ?? NO_RESULTS,
    };
  }
}
