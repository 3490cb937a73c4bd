/** INCREX of Redis 8.8, which adds to a number within bounds and changes its expiry time. */
import { deadlineOf, hasExpired } from "../../data/deadlines.ts";
import { isInt64, parseInt64 } from "../../data/integer.ts";
import { getStringEntry } from "../../data/string.ts";
import type { Transaction } from "../../data/transaction.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { type Arguments, optionName } from "../arguments.ts";
import type { CommandRow } from "../command.ts";
import { CommandError, NOT_AN_INTEGER, SYNTAX_ERROR } from "../errors.ts";
import { keyAt } from "../key-specs.ts";
import {
  addLongDoubles,
  formatLongDouble,
  isLessLongDouble,
  LONG_DOUBLE_MAX,
  type LongDouble,
  parseLongDouble,
  subtractLongDoubles,
} from "../long-double.ts";
import type { Reply } from "../reply.ts";
import type { Scope } from "../translation.ts";
import { CLEAR, type ExpiryChange, isUnit, KEEP, parseTime, UNITS_SYNTAX } from "./expiry-options.ts";

/** Each option with its value. An option without one maps to its own name. */
type Options = ReadonlyMap<string, Uint8Array>;

export const INCREX: CommandRow = {
  name: "increx",
  arity: -2,
  flags: ["write", "denyoom", "fast"],
  keys: [keyAt(1, "RW", "access", "update")],
  summary: "Adds to the number in a key within bounds, and returns the new number and the applied increment.",
  syntax:
    "key [BYFLOAT float:double | BYINT integer:integer] [SATURATE] [LBOUND lowerbound] [UBOUND upperbound] " +
    `[${UNITS_SYNTAX} | PERSIST] [ENX]`,
  execute: increment,
};

const EXPIRIES = ["EX", "PX", "EXAT", "PXAT", "PERSIST"];
/** At most one option of each list may be given. */
const ALTERNATIVES = [
  ["BYINT", "BYFLOAT"],
  ["SATURATE"],
  ["LBOUND"],
  ["UBOUND"],
  EXPIRIES,
  ["ENX", "PERSIST"],
];
const FLAGS = ["SATURATE", "PERSIST", "ENX"];
const ZERO: LongDouble = { digits: 0n, exponent: 0 };
const ONE: LongDouble = { digits: 1n, exponent: 0 };
/** A long double holds every 64-bit integer, so both kinds of numbers share the arithmetic. */
const INTEGER_BOUNDS = {
  LBOUND: { digits: -1n, exponent: 63 },
  UBOUND: { digits: 2n ** 63n - 1n, exponent: 0 },
};
const FLOAT_BOUNDS = {
  LBOUND: { ...LONG_DOUBLE_MAX, digits: -LONG_DOUBLE_MAX.digits },
  UBOUND: LONG_DOUBLE_MAX,
};

function increment(transaction: Transaction, args: Arguments, reply: Reply, { node }: Scope): void {
  const key = args[1]!;
  const { options, step } = parseOptions(args);
  const isFloat = options.has("BYFLOAT");
  const [low, high] = (["LBOUND", "UBOUND"] as const).map((name) =>
    options.has(name)
      ? number(options.get(name)!, isFloat, name)
      : (isFloat ? FLOAT_BOUNDS : INTEGER_BOUNDS)[name],
  ) as [LongDouble, LongDouble];
  if (isLessLongDouble(high, low)) throw new CommandError("ERR LBOUND can't be greater than UBOUND");
  const change = expiryOf(options, node);
  const entry = getStringEntry(transaction, key);
  const before = entry === undefined ? ZERO : number(entry.value, isFloat, "value");
  if (before.isInfinite) throw new CommandError("ERR value cannot be Infinity");

  const sum = addLongDoubles(before, step) ?? {
    digits: step.digits < 0n ? -1n : 1n,
    exponent: 0,
    isInfinite: true,
  };
  const bound = isLessLongDouble(sum, low) ? low : isLessLongDouble(high, sum) ? high : undefined;
  if (bound !== undefined && !options.has("SATURATE")) {
    writeNumbers(reply, isFloat, before, ZERO);
    return;
  }
  const after = bound ?? sum;
  const applied = subtractLongDoubles(after, before);
  if (applied === undefined || !(isFloat || isInt64(BigInt(formatLongDouble(applied)))))
    throw new CommandError(`ERR applied increment would ${isFloat ? "be Infinity" : "overflow"}`);

  const { nowMs, wallMs } = transaction;
  const old = entry?.expiresAt ?? 0;
  const expiry = options.has("ENX") && old !== 0 ? "keep" : change.expiry;
  const deadline = expiry === "keep" ? old : deadlineOf(expiry, change.expiryMs, nowMs, wallMs);
  if (!hasExpired(deadline, nowMs)) {
    transaction.put(key, utf8(formatLongDouble(after)), deadline, isFloat ? "incrbyfloat" : "incrby");
    if (expiry !== "keep" && (deadline !== 0 || old !== 0))
      transaction.notify(key, deadline === 0 ? "persist" : "expire");
  } else if (entry !== undefined) transaction.delete(key, "del");
  writeNumbers(reply, isFloat, after, applied);
}

function parseOptions(args: Arguments): { readonly options: Options; readonly step: LongDouble } {
  let step = ONE;
  const options = new Map<string, Uint8Array>();
  for (let i = 2; i < args.length; i++) {
    const option = optionName(args[i]!);
    const rivals = ALTERNATIVES.filter((names) => names.includes(option)).flat();
    const value = args[FLAGS.includes(option) ? i : ++i];
    if (value === undefined || rivals.length === 0 || rivals.some((name) => options.has(name)))
      throw new CommandError(SYNTAX_ERROR);
    options.set(option, value);
    if (option.startsWith("BY")) step = number(value, option === "BYFLOAT", "Increment");
    if (step.isInfinite) throw new CommandError("ERR BYFLOAT increment cannot be Infinity");
  }
  return { options, step };
}

function expiryOf(options: Options, { clock }: Scope["node"]): ExpiryChange {
  const unit = [...options.keys()].find(isUnit);
  if (unit === undefined) {
    if (options.has("ENX")) throw new CommandError("ERR ENX flag requires an expiration");
    return options.has("PERSIST") ? CLEAR : KEEP;
  }
  const time = parseTime(unit, options.get(unit)!, "positive", "increx", clock);
  if ("error" in time) throw new CommandError(time.error);
  return time;
}

/** `subject` begins the error. */
function number(text: Uint8Array, isFloat: boolean, subject: string): LongDouble {
  const value = isFloat || parseInt64(text) !== undefined ? parseLongDouble(fromUtf8(text)) : undefined;
  if (value !== undefined) return value;
  throw new CommandError(
    isFloat ? `ERR ${subject} is not a valid float` : NOT_AN_INTEGER.replace("value", subject),
  );
}

function writeNumbers(reply: Reply, isFloat: boolean, ...numbers: readonly LongDouble[]): void {
  reply.arrayHeader(numbers.length);
  for (const text of numbers.map(formatLongDouble)) {
    if (isFloat) reply.double(Number(text), text);
    else reply.integer(BigInt(text));
  }
}
