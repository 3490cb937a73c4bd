import { parseInt64 } from "../../data/integer.ts";
import { getStringEntry } from "../../data/string.ts";
import type { Transaction } from "../../data/transaction.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { type Arguments, integer, optionName } from "../arguments.ts";
import type { CommandRow } from "../command.ts";
import { CommandError, NOT_AN_INTEGER, SYNTAX_ERROR, wrongArity } from "../errors.ts";
import { keyAt, keysFrom } from "../key-specs.ts";
import { addLongDoubles, formatLongDouble, parseLongDouble } from "../long-double.ts";
import type { Reply } from "../reply.ts";
import { longestCommonSubsequence } from "./lcs.ts";
import { checkLength, getString, StringParts } from "./string-value.ts";

export const SUBSTRING_COMMANDS: readonly CommandRow[] = [
  {
    name: "append",
    arity: 3,
    flags: ["write", "denyoom", "fast"],
    keys: [keyAt(1, "RW", "insert")],
    summary: "Appends to the value of a key, and returns the new length.",
    syntax: "key value",
    execute: (transaction, args, reply) => {
      const { length } = new StringParts(transaction, args[1]!);
      checkLength(length + args[2]!.length, transaction.limits);
      transaction.splice(args[1]!, length, 0, args[2]!, "append");
      reply.integer(length + args[2]!.length);
    },
  },
  rangeCommand("getrange", "Returns a part of a value, from one byte to another; -1 is the last byte."),
  rangeCommand("substr", "The same as GETRANGE."),
  {
    name: "setrange",
    arity: 4,
    flags: ["write", "denyoom"],
    keys: [keyAt(1, "RW", "update")],
    summary: "Overwrites a part of a value from an offset on, and returns the new length.",
    syntax: "key offset:integer value",
    execute: setRange,
  },
  {
    name: "incrbyfloat",
    arity: 3,
    flags: ["write", "denyoom", "fast"],
    keys: [keyAt(1, "RW", "access", "update")],
    summary: "Adds a floating point number to the one in a key.",
    syntax: "key increment:double",
    execute: (transaction, args, reply) => {
      const entry = getStringEntry(transaction, args[1]!);
      const before = parseLongDouble(fromUtf8(entry?.value ?? ZERO));
      const change = parseLongDouble(fromUtf8(args[2]!));
      if (before === undefined || change === undefined)
        throw new CommandError("ERR value is not a valid float");
      const sum = addLongDoubles(before, change);
      if (sum === undefined) throw new CommandError("ERR increment would produce NaN or Infinity");
      const value = utf8(formatLongDouble(sum));
      transaction.put(args[1]!, value, entry?.expiresAt ?? 0, "incrbyfloat");
      reply.bulk(value);
    },
  },
  {
    name: "msetnx",
    arity: -3,
    flags: ["write", "denyoom"],
    keys: [keysFrom(1, 2, "OW", "insert")],
    summary: "Sets the values of keys if none of them exists.",
    syntax: "(key value) ...",
    execute: (transaction, args, reply) => {
      if (args.length % 2 === 0) throw new CommandError(wrongArity("msetnx"));
      for (let i = 1; i < args.length; i += 2) {
        if (transaction.get(args[i]!) === undefined) continue;
        reply.integer(0);
        return;
      }
      for (let i = 1; i < args.length; i += 2) transaction.put(args[i]!, args[i + 1]!, 0, "set");
      reply.integer(1);
    },
  },
  {
    name: "lcs",
    arity: -3,
    flags: ["readonly"],
    keys: [{ first: 1, last: 1, step: 1, flags: ["RO", "access"] }],
    summary: "Returns the longest common subsequence of two values.",
    differences: [
      "The command fails if the two lengths, each plus 1, have a product above 33,554,432. Two values " +
        "of equal length may therefore have 5,791 bytes each.",
    ],
    syntax: "key1:key key2:key [LEN] [IDX] [MINMATCHLEN min-match-len:integer] [WITHMATCHLEN]",
    execute: commonSubsequence,
  },
];

const NOTHING = new Uint8Array(0);
const ZERO = utf8("0");

function rangeCommand(name: string, summary: string): CommandRow {
  return {
    name,
    arity: 4,
    flags: ["readonly"],
    keys: [keyAt(1, "RO", "access")],
    summary,
    syntax: "key start:integer end:integer",
    execute: (transaction, args, reply) => {
      const first = integer(args[2]!);
      const last = integer(args[3]!);
      const value = new StringParts(transaction, args[1]!);
      const [start, end] = rangeOf(first, last, value.length);
      reply.bulk(value.read(start, end + 1));
    },
  };
}

/**
 * The range from `first` to `last` in something of `length`, where -1 is the end. It is empty if its start is
 * behind its end.
 */
export function rangeOf(first: number, last: number, length: number): readonly [start: number, end: number] {
  if (first < 0 && last < 0 && first > last) return [0, -1];
  const start = Math.max(0, first < 0 ? length + first : first);
  const end = Math.min(length - 1, Math.max(0, last < 0 ? length + last : last));
  return start > end ? [0, -1] : [start, end];
}

function setRange(transaction: Transaction, args: Arguments, reply: Reply): void {
  const [, key, , part] = args as [Uint8Array, Uint8Array, Uint8Array, Uint8Array];
  const offset = integer(args[2]!);
  if (offset < 0) throw new CommandError("ERR offset is out of range");
  const { length } = new StringParts(transaction, key);
  if (part.length === 0) {
    reply.integer(length);
    return;
  }
  checkLength(offset + part.length, transaction.limits);
  transaction.splice(key, offset, part.length, part, "setrange");
  reply.integer(Math.max(length, offset + part.length));
}

interface LcsOptions {
  readonly wantsLength: boolean;
  readonly wantsMatches: boolean;
  readonly withLengths: boolean;
  readonly lengthMin: number;
}

function lcsOptionsOf(args: Arguments): LcsOptions {
  let [wantsLength, wantsMatches, withLengths, lengthMin] = [false, false, false, 0];
  for (let i = 3; i < args.length; i++) {
    const option = optionName(args[i]!);
    if (option === "LEN") wantsLength = true;
    else if (option === "IDX") wantsMatches = true;
    else if (option === "WITHMATCHLEN") withLengths = true;
    else if (option === "MINMATCHLEN" && i + 1 < args.length) {
      const value = parseInt64(args[++i]!);
      if (value === undefined) throw new CommandError(NOT_AN_INTEGER);
      lengthMin = Math.max(0, Number(value));
    } else throw new CommandError(SYNTAX_ERROR);
  }
  if (wantsLength && wantsMatches) {
    throw new CommandError("ERR If you want both the length and indexes, please just use IDX.");
  }
  return { wantsLength, wantsMatches, withLengths, lengthMin };
}

function commonSubsequence(transaction: Transaction, args: Arguments, reply: Reply): void {
  // The first value is borrowed.
  if (transaction.get(args[1]!)?.isCollection || transaction.get(args[2]!)?.isCollection)
    throw new CommandError("ERR The specified keys must contain string values");
  const a = new Uint8Array(getString(transaction, args[1]!) ?? NOTHING);
  const b = getString(transaction, args[2]!) ?? NOTHING;
  const { wantsLength, wantsMatches, withLengths, lengthMin } = lcsOptionsOf(args);
  const found = longestCommonSubsequence(a, b, !wantsLength);
  if (wantsLength) {
    reply.integer(found.length);
    return;
  }
  if (!wantsMatches) {
    reply.bulk(found.bytes);
    return;
  }
  const matches = found.matches.filter(({ length }) => length >= lengthMin);
  reply.mapHeader(2);
  reply.text("matches");
  reply.arrayHeader(matches.length);
  for (const { inA, inB, length } of matches) {
    reply.arrayHeader(withLengths ? 3 : 2);
    for (const start of [inA, inB]) {
      reply.arrayHeader(2);
      reply.integer(start);
      reply.integer(start + length - 1);
    }
    if (withLengths) reply.integer(length);
  }
  reply.text("len");
  reply.integer(found.length);
}
