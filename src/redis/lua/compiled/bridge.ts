import { nameOfBytes } from "../../../lib/bytes.ts";
import { GLOBALS, LUA_TYPE } from "../lua-module.ts";
import type { LuaStack } from "../lua-values.ts";
import { type Budget, bail } from "./budget.ts";
import { LuaTable, type TableHistory, type TableLayouts, type Value } from "./values.ts";

/** Lends the interpreter's empty stack to `action`. */
export type StackLender = <Result>(action: (stack: LuaStack) => Result) => Result;

const ARGUMENTS_MAX = 100;
const RESULTS_MAX = 4000;
const SHAPE_VALUES_MAX = 64;
const SHAPE_KEY_BYTES_MAX = 64;
const ALL_RESULTS = -1;
/** What it costs to enter the interpreter, and to pass it one value. */
const CALL_UNITS = 16;
const VALUE_UNITS = 4;
/** The fields of the tables that `redis.error_reply` and `redis.status_reply` return. */
const REPLY_FIELDS = ["err", "ok"];

/**
 * Asks the interpreter for what compiled scripts do not implement: most library functions, and the layout of
 * tables. A bail-out never happens while the stack is lent, because any exception discards the interpreter.
 */
export class Bridge implements TableLayouts {
  readonly #withStack: StackLender;
  readonly #budget: Budget;
  #lastKeys: { readonly shape: readonly Value[]; readonly keys: readonly Value[] } = { shape: [], keys: [] };

  constructor(withStack: StackLender, budget: Budget) {
    this.#withStack = withStack;
    this.#budget = budget;
  }

  /** Calls the function at `path`, such as `["string", "find"]`. It takes neither tables nor functions. */
  call(path: readonly string[], args: readonly Value[]): readonly Value[] {
    if (args.length > ARGUMENTS_MAX || !args.every(isPassable)) bail("unsupported");
    this.#spendOn(args);
    const results = this.#withStack((stack) => {
      stack.pushCopy(GLOBALS);
      for (const [i, name] of path.entries())
        stack.pushField(name, i === path.length - 1 ? LUA_TYPE.function : LUA_TYPE.table);
      const first = stack.top;
      stack.reserve(args.length);
      for (const value of args) push(stack, value);
      if (stack.module.lua_pcall(stack.state, args.length, ALL_RESULTS, 0) !== 0) return "error";
      // The interpreter's stack may have no room for reading so many results.
      if (stack.top - first >= RESULTS_MAX) return "budget";
      stack.reserve(2);
      return Array.from({ length: stack.top - first + 1 }, (_, i) => read(stack, first + i));
    });
    if (typeof results === "string") bail(results);
    this.#spendOn(results);
    return results;
  }

  positionsUpTo(count: number): readonly Value[] {
    this.#budget.spend(count);
    return Array.from({ length: count }, (_, i) => i + 1);
  }

  keysOf(history: TableHistory): readonly Value[] {
    this.#spendOnHistory(history);
    // A script usually encodes tables of the same shape in each run.
    const shape = shapeOf(history);
    const known = this.#lastKeys;
    if (
      shape !== undefined &&
      shape.length === known.shape.length &&
      shape.every((part, i) => part === known.shape[i])
    )
      return known.keys;
    const keys = this.#findKeys(history);
    if (shape !== undefined) this.#lastKeys = { shape, keys };
    return keys;
  }

  #findKeys(history: TableHistory): readonly Value[] {
    return this.#withStack((stack) => {
      replay(stack, history);
      const keys: Value[] = [];
      stack.eachField(1, (key) => {
        keys.push(
          stack.type(key) === LUA_TYPE.number ? stack.number(key) : history.writes[stack.number(key + 1)],
        );
      });
      return keys;
    });
  }

  lengthOf(history: TableHistory): number {
    this.#spendOnHistory(history);
    return this.#withStack((stack) => {
      replay(stack, history);
      return stack.module.lua_objlen(stack.state, 1);
    });
  }

  #spendOn(values: readonly Value[], step = 1): void {
    this.#budget.spend(CALL_UNITS + VALUE_UNITS * values.length);
    for (let i = 0; i < values.length; i += step) {
      const value = values[i];
      if (typeof value === "string") this.#budget.chargeBytes(value.length);
    }
  }

  #spendOnHistory({ arraySize, hashSize, items, writes }: TableHistory): void {
    this.#budget.spend(arraySize + hashSize + VALUE_UNITS * items);
    this.#spendOn(writes, 2);
  }
}

/**
 * A list that is equal for tables with the same layout. Returns `undefined` if it is too large to be kept.
 */
function shapeOf({ arraySize, hashSize, items, writes }: TableHistory): readonly Value[] | undefined {
  if (items + writes.length > SHAPE_VALUES_MAX) return undefined;
  const shape: Value[] = [arraySize, hashSize, items];
  for (let at = 0; at < writes.length; at += 2) {
    const key = writes[at];
    if (typeof key === "string" && key.length > SHAPE_KEY_BYTES_MAX) return undefined;
    shape.push(key, writes[at + 1] === undefined);
  }
  return shape;
}

/** Pushes a table with the same keys. The value of each is the index of its key in `writes`. */
function replay(stack: LuaStack, { arraySize, hashSize, items, writes }: TableHistory): void {
  stack.module.lua_createtable(stack.state, arraySize, hashSize);
  for (let position = 1; position <= items; position++) {
    stack.pushNumber(0);
    stack.setItem(position);
  }
  for (let at = 0; at < writes.length; at += 2) {
    push(stack, writes[at]);
    push(stack, writes[at + 1] === undefined ? undefined : at);
    stack.setPushed();
  }
}

/** Lua prints the sign of a NaN, which JavaScript does not keep. */
function isPassable(value: Value): boolean {
  return typeof value !== "object" && typeof value !== "function" && !Number.isNaN(value);
}

function push(stack: LuaStack, value: Value): void {
  if (typeof value === "string") stack.pushLatin1(value);
  else if (typeof value === "number") stack.pushNumber(value);
  else if (typeof value === "boolean") stack.pushBoolean(value);
  else stack.pushNil();
}

function read(stack: LuaStack, index: number): Value {
  switch (stack.type(index)) {
    case LUA_TYPE.string:
      return stack.latin1(index);
    case LUA_TYPE.number:
      return stack.number(index);
    case LUA_TYPE.boolean:
      return stack.boolean(index);
    case LUA_TYPE.table: {
      const table = new LuaTable([]);
      for (const name of REPLY_FIELDS) {
        const text = stack.stringField(index, name);
        if (text !== undefined) table.set(name, nameOfBytes(text));
      }
      return table;
    }
    default:
      return undefined;
  }
}
