import { parseInt64 } from "../../data/integer.ts";
import type { Transaction } from "../../data/transaction.ts";
import { NO_EVENT } from "../../data/transaction.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { type Arguments, optionName } from "../arguments.ts";
import type { CommandRow } from "../command.ts";
import { CommandError, NOT_AN_INTEGER, SYNTAX_ERROR } from "../errors.ts";
import { keyAt } from "../key-specs.ts";
import type { Reply } from "../reply.ts";
import { BAD_OFFSET, bitOffset } from "./bits.ts";
import { checkLength, StringParts } from "./string-value.ts";

export const BITFIELD_COMMANDS: readonly CommandRow[] = [
  {
    name: "bitfield",
    arity: -2,
    flags: ["write", "denyoom"],
    keys: [keyAt(1, "RW", "access", "update", "variable_flags")],
    keyUse: (args) =>
      args.some((arg, i) => i > 1 && /^(SET|INCRBY)$/.test(optionName(arg))) ? "both" : "read",
    alsoReads: true,
    summary: "Reads, sets and increments integers of any width within a value.",
    syntax:
      "key [(GET encoding offset:integer | ([OVERFLOW (WRAP | SAT | FAIL)] (SET encoding offset:integer value:integer | INCRBY encoding offset:integer increment:integer))) ...]",
    execute: (transaction, args, reply) => run(transaction, subcommandsOf(args), args[1]!, reply),
  },
  {
    name: "bitfield_ro",
    arity: -2,
    flags: ["readonly", "fast"],
    keys: [keyAt(1, "RO", "access")],
    summary: "Reads integers of any width within a value.",
    syntax: "key [(GET encoding offset:integer) +...]",
    execute: (transaction, args, reply) => {
      const subcommands = subcommandsOf(args);
      if (subcommands.some(({ name }) => name !== "GET")) {
        throw new CommandError("ERR BITFIELD_RO only supports the GET subcommand");
      }
      run(transaction, subcommands, args[1]!, reply);
    },
  },
];

/** The bytes that a command has written, by their offset. */
type Changes = Map<number, number>;

interface Subcommand {
  readonly name: "GET" | "SET" | "INCRBY";
  readonly isSigned: boolean;
  readonly bits: number;
  readonly offset: number;
  readonly operand: bigint;
  readonly overflow: string;
}

function subcommandsOf(args: Arguments): Subcommand[] {
  const subcommands: Subcommand[] = [];
  let overflow = "WRAP";
  for (let i = 2; i < args.length; ) {
    const name = optionName(args[i]!);
    const left = args.length - i - 1;
    if (name === "OVERFLOW" && left >= 1) {
      overflow = optionName(args[i + 1]!);
      if (overflow !== "WRAP" && overflow !== "SAT" && overflow !== "FAIL") {
        throw new CommandError("ERR Invalid OVERFLOW type specified");
      }
      i += 2;
      continue;
    }
    const isGet = name === "GET" && left >= 2;
    if (!isGet && !((name === "SET" || name === "INCRBY") && left >= 3)) throw new CommandError(SYNTAX_ERROR);
    const { isSigned, bits } = encodingOf(args[i + 1]!);
    const offset = offsetOf(args[i + 2]!, bits);
    const operand = isGet ? 0n : parseInt64(args[i + 3]!);
    if (operand === undefined) throw new CommandError(NOT_AN_INTEGER);
    subcommands.push({ name: name as Subcommand["name"], isSigned, bits, offset, operand, overflow });
    i += isGet ? 3 : 4;
  }
  return subcommands;
}

function encodingOf(argument: Uint8Array): { readonly isSigned: boolean; readonly bits: number } {
  const [, sign, digits] = /^([iu])([1-9][0-9]?)$/.exec(fromUtf8(argument)) ?? [];
  const bits = Number(digits);
  if (digits === undefined || bits > (sign === "i" ? 64 : 63)) {
    throw new CommandError(
      "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.",
    );
  }
  return { isSigned: sign === "i", bits };
}

/** `#2` is the third integer of this width. */
function offsetOf(argument: Uint8Array, bits: number): number {
  if (argument[0] !== 0x23) return bitOffset(argument);
  const offset = bitOffset(argument.subarray(1)) * bits;
  if (offset >= 2 ** 32) throw new CommandError(BAD_OFFSET);
  return offset;
}

function run(
  transaction: Transaction,
  subcommands: readonly Subcommand[],
  key: Uint8Array,
  reply: Reply,
): void {
  const old = new StringParts(transaction, key);
  const writes = subcommands.filter(({ name }) => name !== "GET");
  let length = old.length;
  for (const { offset, bits } of writes) length = Math.max(length, Math.floor((offset + bits - 1) / 8) + 1);
  if (writes.length > 0) checkLength(length, transaction.limits);
  const changes: Changes = new Map();
  // As in Redis, the value grows even if every write overflows.
  if (length > old.length) changes.set(length - 1, 0);
  reply.arrayHeader(subcommands.length);
  for (const { name, isSigned, bits, offset, operand, overflow } of subcommands) {
    const before = read(old, changes, offset, bits, isSigned);
    if (name === "GET") {
      reply.integer(before);
      continue;
    }
    const wanted = name === "SET" ? (isSigned ? operand : BigInt.asUintN(64, operand)) : before + operand;
    const after = fitted(wanted, bits, isSigned, overflow);
    if (after === undefined) {
      reply.nullBulk();
      continue;
    }
    reply.integer(name === "SET" ? before : after);
    if (after !== before) write(old, changes, offset, bits, after);
  }
  applyChanges(transaction, key, changes);
}

/** Splices each run of adjacent bytes. The last run goes first, so that the value grows only once. */
function applyChanges(transaction: Transaction, key: Uint8Array, changes: Changes): void {
  const starts = [...changes.keys()].filter((at) => !changes.has(at - 1)).sort((a, b) => b - a);
  for (const start of starts) {
    const bytes: number[] = [];
    for (let at = start; changes.has(at); at++) bytes.push(changes.get(at)!);
    transaction.splice(
      key,
      start,
      bytes.length,
      Uint8Array.from(bytes),
      start === starts[0] ? "setbit" : NO_EVENT,
    );
  }
}

/** `value` as it fits into the bits; `undefined`: it does not, and the overflow fails. */
function fitted(value: bigint, bits: number, isSigned: boolean, overflow: string): bigint | undefined {
  const wrapped = isSigned ? BigInt.asIntN(bits, value) : BigInt.asUintN(bits, value);
  if (wrapped === value || overflow === "WRAP") return wrapped;
  if (overflow === "FAIL") return undefined;
  const half = 1n << BigInt(bits - 1);
  if (isSigned) return value > 0n ? half - 1n : -half;
  return value > 0n ? 2n * half - 1n : 0n;
}

function read(value: StringParts, changes: Changes, offset: number, bits: number, isSigned: boolean): bigint {
  const first = Math.floor(offset / 8);
  const last = Math.floor((offset + bits - 1) / 8);
  const stored = value.read(first, last + 1);
  let found = 0n;
  for (let at = first; at <= last; at++)
    found = (found << 8n) | BigInt(changes.get(at) ?? stored[at - first] ?? 0);
  found >>= BigInt((last + 1) * 8 - offset - bits);
  return isSigned ? BigInt.asIntN(bits, found) : BigInt.asUintN(bits, found);
}

function write(value: StringParts, changes: Changes, offset: number, bits: number, integer: bigint): void {
  const unsigned = BigInt.asUintN(bits, integer);
  for (let i = 0; i < bits; i++) {
    const at = offset + i;
    const mask = 0x80 >> (at % 8);
    const isSet = ((unsigned >> BigInt(bits - 1 - i)) & 1n) === 1n;
    const byte = Math.floor(at / 8);
    const old = changes.get(byte) ?? value.at(byte);
    changes.set(byte, isSet ? old | mask : old & ~mask);
  }
}
