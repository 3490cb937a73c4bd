/** Lua's operators on the values of compiled scripts. Generated code can call only these and the globals. */
import type { Bridge } from "./bridge.ts";
import { type Budget, bail } from "./budget.ts";
import { type LuaFunction, LuaTable, NO_RESULTS, type Results, type Value } from "./values.ts";

/** Lua raises an error at 200 nested calls of C functions, such as `pcall`. */
export const DEPTH_MAX = 100;
/** Lua raises an error if a C function gets or returns about 8,000 values. */
export const VALUES_MAX = 7500;
/** Comparing strings up to this length takes about as long as any other operation. */
export const SHORT_BYTES_MAX = 128;
/** Lua prints 14 digits. */
const PRINTED_IN_FULL = 1e14;
const EXACT_DIGITS = 15;
const TO_NUMBER = ["tonumber"];
const TO_STRING = ["tostring"];
const POWER = ["math", "pow"];

export type Operators = ReturnType<typeof createOperators>;

/** `methods` holds the library `string`, whose functions are the methods of strings. */
export function createOperators(budget: Budget, bridge: Bridge, methods: ReadonlyMap<string, Value>) {
  /** Lua interns its strings, but JavaScript compares and hashes their bytes. */
  const touch = (value: Value): void => {
    if (typeof value === "string" && value.length > SHORT_BYTES_MAX) budget.chargeBytes(value.length);
  };
  const parse = (text: string): Value => parseDigits(text) ?? bridge.call(TO_NUMBER, [text])[0];
  const number = (value: Value): number => {
    if (typeof value === "number") return value;
    const parsed = typeof value === "string" ? parse(value) : undefined;
    return typeof parsed === "number" ? parsed : bail("error");
  };
  const text = (value: Value): string => {
    if (typeof value === "string") return value;
    if (typeof value !== "number") bail("error");
    const isPlain = Number.isInteger(value) && Math.abs(value) < PRINTED_IN_FULL && !Object.is(value, -0);
    return isPlain ? `${value}` : (bridge.call(TO_STRING, [value])[0] as string);
  };
  /** Bails out unless Lua can order the two values. */
  const comparable = (a: Value, b: Value): void => {
    if (typeof a !== "string" || typeof b !== "string") bail("error");
    touch(a);
  };
  const less = (a: Value, b: Value): boolean => {
    if (typeof a !== "number" || typeof b !== "number") comparable(a, b);
    return a! < b!;
  };
  const atMost = (a: Value, b: Value): boolean => {
    if (typeof a !== "number" || typeof b !== "number") comparable(a, b);
    return a! <= b!;
  };

  return {
    bail,
    NO_RESULTS,
    parse,
    number,
    text,
    less,
    atMost,
    greater: (a: Value, b: Value): boolean => less(b, a),
    atLeast: (a: Value, b: Value): boolean => atMost(b, a),
    spend: (units: number): void => budget.spend(units),
    /** Starts a call of a function, whose body costs `units`. */
    enter(depth: number, units: number): void {
      if (depth > DEPTH_MAX) bail("budget");
      budget.spend(units);
    },
    truthy: (value: Value): boolean => value !== undefined && value !== false,
    equal(a: Value, b: Value): boolean {
      touch(a);
      return a === b;
    },
    modulo: (a: number, b: number): number => a - Math.floor(a / b) * b,
    power: (a: number, b: number): Value => bridge.call(POWER, [a, b])[0],
    concat(a: Value, b: Value): string {
      const joined = text(a) + text(b);
      budget.chargeBytes(joined.length);
      return joined;
    },
    length: (value: Value): number =>
      typeof value === "string" ? value.length : tableOf(value).length(bridge),
    index(table: Value, key: Value): Value {
      touch(key);
      return tableOf(table).get(key);
    },
    /** Like `index`, for a short string. */
    field: (table: Value, name: string): Value => tableOf(table).field(name),
    store(table: Value, key: Value, value: Value): void {
      touch(key);
      tableOf(table).set(key, value);
    },
    method: (object: Value, name: string): Value =>
      typeof object === "string" ? (methods.get(name) ?? bail("unsupported")) : tableOf(object).field(name),
    /** A table with these items, and with the room that its constructor reserves. */
    table(items: Value[], arraySize: number, hashSize: number): LuaTable {
      const size = Math.max(arraySize, items.length);
      if (!items.includes(undefined)) return new LuaTable(items, size, hashSize);
      const table = new LuaTable([], size, hashSize);
      for (let i = 0; i < items.length; i++) table.set(i + 1, items[i]);
      return table;
    },
    callable: (value: Value): LuaFunction => (typeof value === "function" ? value : bail("error")),
    first: (results: Results): Value => (Array.isArray(results) ? results[0] : (results as Value)),
    /** The results as a list. Its values may go on the stack, so each costs as much as a few operations. */
    all(results: Results): readonly Value[] {
      if (!Array.isArray(results)) return [results as Value];
      if (results.length > VALUES_MAX) bail("budget");
      budget.spend(4 * results.length);
      return results;
    },
  };
}

export function tableOf(value: Value): LuaTable {
  return value instanceof LuaTable ? value : bail(typeof value === "string" ? "unsupported" : "error");
}

/** Returns `undefined` unless the text consists of a few decimal digits. */
function parseDigits(text: string): number | undefined {
  if (text.length === 0 || text.length > EXACT_DIGITS) return undefined;
  let value = 0;
  for (let i = 0; i < text.length; i++) {
    const digit = text.charCodeAt(i) - 0x30;
    if (digit < 0 || digit > 9) return undefined;
    value = 10 * value + digit;
  }
  return value;
}
