/**
 * The global names that compiled scripts know, such as `type` and `string.find`. Any other global bails out.
 *
 * A function that takes only strings and numbers runs in the interpreter, through the bridge. The most
 * frequent ones handle their usual arguments here first. Functions that take tables are implemented here, or
 * share their code with the interpreter through `ValueStack`.
 */
import { BIT_LIBRARY } from "../bits.ts";
import { pushEncodedJson } from "../json-encoder.ts";
import { pushDecodedJson } from "../json-parser.ts";
import { DEFAULT_JSON_SETTINGS } from "../json-settings.ts";
import { MSGPACK_LIBRARY } from "../msgpack.ts";
import { REDIS_CONSTANTS, redisLibrary } from "../redis-library.ts";
import type { ScriptStack } from "../script-stack.ts";
import { STRUCT_LIBRARY } from "../struct.ts";
import type { Bridge } from "./bridge.ts";
import { type Budget, bail } from "./budget.ts";
import { DEPTH_MAX, type Operators, tableOf, VALUES_MAX } from "./operators.ts";
import type { ValueStack } from "./value-stack.ts";
import { type LuaFunction, LuaTable, NO_RESULTS, type Results, sliceOf, type Value } from "./values.ts";

export interface GlobalsDependencies {
  readonly budget: Budget;
  readonly bridge: Bridge;
  readonly operators: Operators;
  readonly stack: ValueStack;
  /** Runs a Redis command. An error is returned if `returnsError` is set, and otherwise bails out. */
  readonly runCommand: (args: Value[], returnsError: boolean) => Value;
}

type Functions = Readonly<Record<string, LuaFunction>>;

/** None of these functions takes a table, or returns a function. */
const BRIDGED: Readonly<Record<string, readonly string[]>> = {
  bit: Object.keys(BIT_LIBRARY),
  math: "abs ceil exp floor fmod log log10 max min modf pow random randomseed sqrt".split(" "),
  redis: Object.keys(redisLibrary()),
  string: "byte char find format gsub len lower match rep reverse sub upper".split(" "),
  struct: Object.keys(STRUCT_LIBRARY),
};

export function createGlobals(deps: GlobalsDependencies): ReadonlyMap<string, Value> {
  const { bridge, runCommand } = deps;
  const globals = new Map<string, Value>(Object.entries(baseFunctions(deps)));
  const add = (library: string, members: Readonly<Record<string, Value>>): void => {
    for (const [name, value] of Object.entries(members)) globals.set(`${library}.${name}`, value);
  };
  for (const [library, names] of Object.entries(BRIDGED)) {
    for (const name of names) {
      const path = [library, name];
      globals.set(path.join("."), (_, ...args) => bridge.call(path, args));
    }
  }
  for (const [name, shortcut] of Object.entries(SHORTCUTS)) {
    const path = name.split(".");
    globals.set(name, (_, ...args) => shortcut(args, deps.budget) ?? bridge.call(path, args));
  }
  add("redis", {
    ...REDIS_CONSTANTS,
    call: (_, ...args) => runCommand(args, false),
    pcall: (_, ...args) => runCommand(args, true),
    replicate_commands: () => true,
  });
  add("math", { huge: Number.POSITIVE_INFINITY, pi: Math.PI });
  // Scripts that also run on Lua 5.2 look for `table.unpack`.
  add("table", { ...tableFunctions(deps), unpack: undefined });
  add("cjson", {
    null: null,
    encode: onStack(deps.stack, withOneArgument(pushEncodedJson)),
    decode: onStack(deps.stack, withOneArgument(pushDecodedJson)),
  });
  for (const [name, shared] of Object.entries(MSGPACK_LIBRARY))
    globals.set(`cmsgpack.${name}`, onStack(deps.stack, shared));
  for (const [name, value] of [...globals])
    if (name.startsWith("redis.")) globals.set(name.replace("redis", "server"), value);
  return globals;
}

/** Each returns `undefined` for the arguments that it leaves to the interpreter. */
const SHORTCUTS: Readonly<Record<string, (args: readonly Value[], budget: Budget) => Value>> = {
  "math.abs": ([x]) => (typeof x === "number" ? Math.abs(x) : undefined),
  "math.ceil": ([x]) => (typeof x === "number" ? Math.ceil(x) : undefined),
  "math.floor": ([x]) => (typeof x === "number" ? Math.floor(x) : undefined),
  // Of two zeros, or if either number is NaN, Lua returns the first.
  "math.max": (args) => (isPair(args) ? args[Number(args[1] > args[0])] : undefined),
  "math.min": (args) => (isPair(args) ? args[Number(args[1] < args[0])] : undefined),
  "string.sub": ([text, first, last], budget) => {
    if (typeof text !== "string" || !isPosition(first) || !isPosition(last)) return undefined;
    const part = sliceOf(text, first - 1, last);
    budget.chargeBytes(part.length);
    return part;
  },
};

function baseFunctions({ budget, bridge, operators }: GlobalsDependencies): Functions {
  const nextItem: LuaFunction = (_, table, before) => {
    const position = integerOf(before) + 1;
    const value = tableOf(table).get(position);
    return value === undefined ? NO_RESULTS : [position, value];
  };
  const next = (_: number, object: Value, key: Value): Results => {
    const table = tableOf(object);
    const keys = table.keys(bridge);
    let at = key === undefined ? -1 : table.cursor;
    if (key !== undefined && !operators.equal(key, keys[at])) {
      budget.spend(keys.length);
      at = keys.findIndex((each) => operators.equal(key, each));
      if (at < 0) bail("unsupported");
    }
    while (++at < keys.length) {
      budget.spend(1);
      const value = operators.index(table, keys[at]);
      if (value === undefined) continue;
      table.cursor = at;
      return [keys[at], value];
    }
    return undefined;
  };
  return {
    assert: (_, ...args) => (operators.truthy(args[0]) ? args : bail("error")),
    error: () => bail("error"),
    ipairs: (_, table) => [nextItem, tableOf(table), 0],
    // Scripts ask whether a growing list is empty, which must not take the list of its keys each time.
    next: (depth, table, key) => {
      const isFirstItem =
        key === undefined && table instanceof LuaTable && table.isPlainList && table.list.length > 0;
      return isFirstItem ? [1, table.list[0]] : next(depth, table, key);
    },
    pairs: (_, table) => [next, tableOf(table), undefined],
    // Every error bails out, so this function never catches anything.
    pcall: (depth, callee, ...args) => {
      if (depth > DEPTH_MAX) bail("budget");
      return [true, ...operators.all(operators.callable(callee)(depth + 1, ...operators.all(args)))];
    },
    select: (_, from, ...args) =>
      from === "#" ? args.length : isPosition(from) ? args.slice(from - 1) : bail("unsupported"),
    tonumber: (_, ...args) => {
      if (args.length !== 1) return bridge.call(["tonumber"], args);
      const [value] = args;
      return typeof value === "string"
        ? operators.parse(value)
        : typeof value === "number"
          ? value
          : undefined;
    },
    tostring: (_, ...args) =>
      typeof args[0] === "string" || typeof args[0] === "number"
        ? operators.text(args[0])
        : bridge.call(["tostring"], args),
    type: (_, ...args) => (args.length === 0 ? bail("error") : typeName(args[0])),
    unpack: (_, object, from, to, ...ignored) => {
      // The arguments count toward Lua's limit on the results.
      if (ignored.length > 0) bail("unsupported");
      const table = tableOf(object);
      const first = from === undefined ? 1 : integerOf(from);
      const last = to === undefined ? table.length(bridge) : integerOf(to);
      if (last - first >= VALUES_MAX) bail("budget");
      budget.spend(Math.max(0, last - first));
      const values: Value[] = [];
      for (let position = first; position <= last; position++) values.push(table.get(position));
      return values;
    },
  };
}

function tableFunctions({ budget, bridge, operators }: GlobalsDependencies): Functions {
  return {
    concat: (_, object, between, from, to) => {
      const table = tableOf(object);
      const separator = between === undefined ? "" : operators.text(between);
      const first = from === undefined ? 1 : integerOf(from);
      const last = to === undefined ? table.length(bridge) : integerOf(to);
      const parts: string[] = [];
      for (let position = first; position <= last; position++) {
        const part = operators.text(table.get(position));
        budget.chargeBytes(part.length + separator.length);
        parts.push(part);
      }
      return parts.join(separator);
    },
    getn: (_, table) => tableOf(table).length(bridge),
    insert: (_, object, ...args) => {
      if (args.length === 0 || args.length > 2) bail("error");
      const table = tableOf(object);
      const end = table.length(bridge) + 1;
      const position = args.length === 1 ? end : integerOf(args[0]);
      if (position < 1 || position > end) bail("unsupported");
      budget.spend(1 + end - position);
      for (let at = end; at > position; at--) table.set(at, table.get(at - 1));
      table.set(position, args[args.length - 1]);
      return NO_RESULTS;
    },
    remove: (_, object, from) => {
      const table = tableOf(object);
      const last = table.length(bridge);
      const position = from === undefined ? last : integerOf(from);
      if (position < 1 || position > last) return NO_RESULTS;
      const removed = table.get(position);
      budget.spend(1 + last - position);
      for (let at = position; at < last; at++) table.set(at, table.get(at + 1));
      table.set(last, undefined);
      return removed;
    },
  };
}

/** Makes a function of the interpreter's libraries callable with the values of a compiled script. */
function onStack(stack: ValueStack, shared: (stack: ScriptStack) => number): LuaFunction {
  return (_, ...args) => {
    stack.reserve(args.length);
    for (const value of args) stack.push(value);
    const count = shared(stack);
    let results: Results;
    if (count === 1) results = stack.take();
    else results = Array.from({ length: count }, () => stack.take()).reverse();
    stack.pop(stack.top);
    return results;
  };
}

/** A script that changes the settings of `cjson` bails out, so the defaults apply. */
function withOneArgument(push: typeof pushEncodedJson): (stack: ScriptStack) => number {
  return (stack) => {
    if (stack.top !== 1) bail("error");
    push(stack, DEFAULT_JSON_SETTINGS);
    return 1;
  };
}

function typeName(value: Value): string {
  if (value === undefined) return "nil";
  if (value === null) return "userdata";
  return value instanceof LuaTable ? "table" : typeof value;
}

/** Lua truncates and wraps other arguments, which is left to the interpreter. */
function integerOf(value: Value): number {
  return typeof value === "number" && value >= -(2 ** 30) && value <= 2 ** 30 && Number.isInteger(value)
    ? value + 0
    : bail("unsupported");
}

function isPosition(value: Value): value is number {
  return typeof value === "number" && value >= 1 && (value | 0) === value;
}

function isPair(args: readonly Value[]): args is readonly [number, number] {
  return args.length === 2 && typeof args[0] === "number" && typeof args[1] === "number";
}
