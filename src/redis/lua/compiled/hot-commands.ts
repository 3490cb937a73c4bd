/**
 * The usual cases of the commands that job queues, locks and rate limiters call most, on hot keys. These are
 * the only commands that exist twice, and `hot-commands.test.ts` compares them with the ordinary ones.
 *
 * Each takes and returns the values of compiled scripts. For every other case and every error, it returns
 * `undefined` before it has changed anything, and the ordinary command runs.
 */
import { deadlineOf, deadlineOnWall } from "../../../data/deadlines.ts";
import { type HotKey, MISSING, STRING_BYTES_MAX } from "../../../data/hot/hot-key.ts";
import type { HotKeys } from "../../../data/hot/hot-keys.ts";
import { SmallHash } from "../../../data/hot/small-hash.ts";
import { SAFE_DIGITS } from "../../../data/integer.ts";
import { LuaTable, type Value } from "./values.ts";

export interface HotContext {
  readonly keys: HotKeys;
  /** Opens a further key of the command. See `HotKeys.open`. */
  open(name: string): HotKey | undefined;
  lookedUp(exists: boolean): void;
}

/** `hot` is the key `args[1]`. The arguments match the command's arity. */
export type HotCommand = (hot: HotKey, args: readonly string[], context: HotContext) => Value;

/** Any longer lifetime is left to the ordinary commands, which check it for overflow. */
const LIFETIME_MAX = 1e12;
const SET_OPTIONS: ReadonlyMap<string, number> = new Map([
  ["EX", 1000],
  ["ex", 1000],
  ["PX", 1],
  ["px", 1],
]);
const PLAIN_SCORE = /^(?:-?\d{1,18}|[+-]inf)$/;

const zeroIfMissing: HotCommand = (hot) => (hot.value === MISSING ? 0 : undefined);

/** By the name in the command table. */
export const HOT_COMMANDS: Readonly<Record<string, HotCommand>> = {
  del: (first, args, context) => {
    const opened = [first];
    for (let i = 2; i < args.length; i++) {
      const hot = context.open(args[i]!);
      if (hot === undefined) return undefined;
      opened.push(hot);
    }
    let count = 0;
    for (const hot of opened) {
      if (hot.value === MISSING) continue;
      context.keys.delete(hot);
      count++;
    }
    return count;
  },
  exists: (hot, args) => (args.length === 2 ? Number(hot.value !== MISSING) : undefined),
  expire: expireIn(1000),
  pexpire: expireIn(1),
  pttl: ({ value, deadline }, _, { keys: { transaction } }) => {
    if (deadline === 0) return value === MISSING ? -2 : -1;
    return Math.max(0, deadlineOnWall(deadline, transaction.nowMs, transaction.wallMs) - transaction.wallMs);
  },

  get: (hot, _, context) => {
    const text = readString(hot, context);
    if (text !== undefined) context.lookedUp(text !== false);
    return text;
  },
  set: setString,
  incr: (hot, _, context) => increment(hot, 1, context),
  incrby: (hot, args, context) => increment(hot, integerOf(args[2]!), context),

  hget: onHash((hash, args) => hash.get(args[2]!) ?? false),
  hexists: onHash((hash, args) => Number(hash.get(args[2]!) !== undefined)),
  hgetall: onHash((hash) => new LuaTable(hash.items.slice())),
  hmget: onHash((hash, args) => {
    const values: Value[] = [];
    for (let i = 2; i < args.length; i++) values.push(hash.get(args[i]!) ?? false);
    return new LuaTable(values);
  }),
  hset: setFields,
  hmset: (hot, args, context) => (setFields(hot, args, context) === undefined ? undefined : statusOk()),
  hincrby: (hot, args, context) => {
    const hash = readHash(hot, context);
    const sum = hash && add(hash.get(args[2]!) ?? false, integerOf(args[3]!));
    if (sum === undefined) return undefined;
    return context.keys.setFields(hot, [args[2]!, `${sum}`], "hincrby") === undefined ? undefined : sum;
  },

  // Queues ask about many lists, sets and sorted sets that do not exist.
  llen: zeroIfMissing,
  scard: zeroIfMissing,
  srem: (hot, args, context) => (args.length === 3 ? zeroIfMissing(hot, args, context) : undefined),
  zcard: zeroIfMissing,
  zrangebyscore: (hot, args) => {
    if (hot.value !== MISSING || !PLAIN_SCORE.test(args[2]!) || !PLAIN_SCORE.test(args[3]!)) return undefined;
    const hasLimit =
      args.length === 7 && args[4] === "LIMIT" && args[5] === "0" && integerOf(args[6]!) !== undefined;
    return args.length === 4 || hasLimit ? new LuaTable([]) : undefined;
  },
};

/** Whether the command replaces its key whatever that holds: SET, with at most a lifetime. */
export function isBlind(name: string, args: readonly string[]): boolean {
  return name === "set" && (args.length === 3 || args.length === 5);
}

function expireIn(unitMs: number): HotCommand {
  return (hot, args, { keys }) => {
    const deadline = args.length === 3 ? deadlineAfter(args[2]!, unitMs, keys) : undefined;
    if (deadline === undefined) return undefined;
    if (hot.value === MISSING) return 0;
    keys.setDeadline(hot, deadline);
    return 1;
  };
}

function setString(hot: HotKey, args: readonly string[], { keys }: HotContext): Value {
  let deadline: number | undefined = 0;
  let isNewOnly = false;
  for (let i = 3; i < args.length; i++) {
    const unitMs = SET_OPTIONS.get(args[i]!);
    if (args[i] === "NX" || args[i] === "nx") isNewOnly = true;
    else if (unitMs === undefined || deadline !== 0 || i + 1 === args.length) return undefined;
    else deadline = deadlineAfter(args[++i]!, unitMs, keys);
  }
  if (deadline === undefined || args[2]!.length > STRING_BYTES_MAX) return undefined;
  if (isNewOnly && hot.value !== MISSING) return false;
  keys.putString(hot, args[2]!, deadline, "set");
  if (deadline !== 0) keys.notify(hot, "expire");
  return statusOk();
}

function increment(hot: HotKey, amount: number | undefined, context: HotContext): Value {
  const text = readString(hot, context);
  const sum = text === undefined ? undefined : add(text, amount);
  if (sum !== undefined) context.keys.putString(hot, `${sum}`, hot.deadline, "incrby");
  return sum;
}

function setFields(hot: HotKey, args: readonly string[], context: HotContext): Value {
  if (args.length % 2 === 1 || readHash(hot, context) === undefined) return undefined;
  return context.keys.setFields(hot, args.slice(2), "hset");
}

function onHash(read: (hash: SmallHash, args: readonly string[]) => Value): HotCommand {
  return (hot, args, context) => {
    const hash = readHash(hot, context);
    return hash && read(hash, args);
  };
}

/** Returns `false` for a missing key, and `undefined` for a key of another type. */
function readString(hot: HotKey, { keys }: HotContext): string | false | undefined {
  const { value } = hot;
  if (typeof value !== "string") return value === MISSING ? false : undefined;
  keys.transaction.noteReadOf(hot);
  return value;
}

/** Returns an empty hash for a missing key, and `undefined` for a key of another type. */
function readHash(hot: HotKey, { keys }: HotContext): SmallHash | undefined {
  const { value } = hot;
  if (!(value instanceof SmallHash)) return value === MISSING ? new SmallHash() : undefined;
  keys.transaction.noteReadOf(hot);
  return value;
}

function deadlineAfter(time: string, unitMs: number, { transaction }: HotKeys): number | undefined {
  const { nowMs, wallMs } = transaction;
  const count = integerOf(time);
  if (count === undefined || count <= 0 || count > LIFETIME_MAX) return undefined;
  const deadline = deadlineOf("after", count * unitMs, nowMs, wallMs);
  return deadline > nowMs ? deadline : undefined;
}

/** `stored` is `false` for a missing value. */
function add(stored: string | false, amount: number | undefined): number | undefined {
  const before = stored === false ? 0 : integerOf(stored);
  return before === undefined || amount === undefined ? undefined : before + amount;
}

/** Like `parseInt64`, for integers so small that the sum of two is exact. */
function integerOf(text: string): number | undefined {
  const start = text.charCodeAt(0) === 0x2d ? 1 : 0;
  if (text.length === start || text.length > SAFE_DIGITS) return undefined;
  if (text.charCodeAt(start) === 0x30 && text.length > 1) return undefined;
  let magnitude = 0;
  for (let i = start; i < text.length; i++) {
    const digit = text.charCodeAt(i) - 0x30;
    if (digit < 0 || digit > 9) return undefined;
    magnitude = 10 * magnitude + digit;
  }
  return start === 0 ? magnitude : -magnitude;
}

function statusOk(): LuaTable {
  const status = new LuaTable([]);
  status.set("ok", "OK");
  return status;
}
