import { BATCH_KEYS_MAX } from "../../../protocol/limits.ts";
import { type KeyValue, NO_SESSION, type PutCondition, type PutWith } from "../../../protocol/messages.ts";
import { slotOf } from "../../../protocol/slots.ts";
import { parseInt64 } from "../../data/integer.ts";
import { put as executePut } from "../../data/string.ts";
import type { Transaction } from "../../data/transaction.ts";
import { equalBytes, nameOfBytes } from "../../lib/bytes.ts";
import type { KeyUse } from "../../security/permissions.ts";
import { type Arguments, optionName } from "../arguments.ts";
import type { CommandRow, Variant } from "../command.ts";
import { CommandError, NOT_AN_INTEGER, wrongArity } from "../errors.ts";
import { keyAt, keysCountedAt, keysFrom } from "../key-specs.ts";
import { type Reply, writeValue } from "../reply.ts";
import { SHAPE, type Shape, writeResponse } from "../reply-shapes.ts";
import type { Scope, Translation } from "../translation.ts";
import { fanOut, writeOk } from "../translation.ts";
import { integerFrom } from "./collection-parts.ts";
import { isUnit, UNITS_SYNTAX } from "./expiry-options.ts";
import { parseSetOptions, type SetOptions } from "./set-options.ts";
import { CONDITION_READS, DIVIDED_WHEN_LARGE, STORES_REPLY } from "./shared-differences.ts";
import { getString, StringParts } from "./string-value.ts";
import { CONDITION_SYNTAX, conditionHolds, conditionOption } from "./value-conditions.ts";

const SHARED_BYTES_MIN = 4096;
const SET_SYNTAX = `key value [NX | XX | ${CONDITION_SYNTAX}] [GET] [${UNITS_SYNTAX} | KEEPTTL]`;

/**
 * SET with a condition on the old value, such as IFEQ. A plain SET is translated into a request of the binary
 * protocol, but no such request combines this condition with SET's other options. So this form runs as
 * `setIf`.
 */
const SET_IF: Variant = { matches: hasValueCondition, execute: setIf };

export const STRING_COMMANDS: readonly CommandRow[] = [
  {
    name: "get",
    arity: 2,
    flags: ["readonly", "fast"],
    keys: [keyAt(1, "RO", "access")],
    summary: "Returns the value of a key.",
    syntax: "key",
    translate: get,
  },
  {
    name: "set",
    arity: -3,
    flags: ["write", "denyoom"],
    keys: [keyAt(1, "RW", "access", "update", "variable_flags")],
    keyUse: useBySet,
    overwrites: isPlainSet,
    summary:
      "Sets the value of a key: with NX only if it does not exist, with XX only if it does, with IFEQ only if it has that value; with EX, PX, EXAT or PXAT until a time.",
    differences: [CONDITION_READS],
    syntax: SET_SYNTAX,
    translate: set,
    variant: SET_IF,
  },
  {
    name: "put",
    aliasOf: "set",
    arity: -3,
    flags: ["write", "denyoom"],
    keys: [keyAt(1, "RW", "access", "update", "variable_flags")],
    keyUse: useBySet,
    overwrites: isPlainSet,
    group: "flotilla",
    summary: "The same as SET.",
    syntax: SET_SYNTAX,
    translate: set,
    variant: SET_IF,
  },
  {
    name: "setnx",
    arity: 3,
    flags: ["write", "denyoom", "fast"],
    keys: [keyAt(1, "OW", "insert")],
    summary: "Sets the value of a key that does not exist.",
    syntax: "key value",
    translate: (args) => put(args, "ifAbsent", SHAPE.flag),
  },
  {
    name: "getset",
    arity: 3,
    flags: ["write", "denyoom", "fast"],
    keys: [keyAt(1, "RW", "access", "update")],
    summary: "Sets the value of a key, and returns the old one.",
    differences: [STORES_REPLY],
    syntax: "key value",
    translate: getAndSet,
  },
  {
    name: "mget",
    arity: -2,
    flags: ["readonly", "fast"],
    keys: [keysFrom(1, 1, "RO", "access")],
    tips: ["request_policy:multi_shard"],
    summary: "Returns the values of keys.",
    differences: [DIVIDED_WHEN_LARGE],
    syntax: "key ...",
    runsInParts: true,
    translate: getMany,
  },
  {
    name: "mset",
    arity: -3,
    flags: ["write", "denyoom"],
    keys: [keysFrom(1, 2, "OW", "update")],
    tips: ["request_policy:multi_shard", "response_policy:all_succeeded"],
    overwrites: () => true,
    summary: "Sets the values of keys.",
    differences: ["The command fails beyond the [limits of a step](../limits.md#sizes)."],
    syntax: "(key value) ...",
    translate: setMany,
  },
  {
    name: "msetex",
    arity: -4,
    flags: ["write", "denyoom", "movablekeys"],
    keys: [{ ...keysCountedAt(1, "OW", "update"), step: 2 }],
    tips: ["request_policy:multi_shard", "response_policy:all_succeeded"],
    summary: "Sets the values of keys with one expiry time. Returns 0 if NX or XX prevents that.",
    differences: [
      "The command reports the keyspace event `set` before `expire`, as Valkey does. Redis reports " +
        "`expire` first.",
    ],
    syntax: `numkeys:integer (key value) ... [NX | XX] [${UNITS_SYNTAX} | KEEPTTL]`,
    execute: setManyAndExpire,
  },
  {
    name: "strlen",
    arity: 2,
    flags: ["readonly", "fast"],
    keys: [keyAt(1, "RO")],
    summary: "Returns the length of a value in bytes.",
    syntax: "key",
    execute: (transaction, args, reply, environment) => {
      const { exists, length } = new StringParts(transaction, args[1]!);
      environment.lookedUp(exists);
      reply.integer(length);
    },
    translate: (args) => ({
      request: { kind: "get", key: args[1]!, consistency: "linearizable" },
      shape: SHAPE.length,
    }),
  },
  {
    name: "incr",
    arity: 2,
    flags: ["write", "denyoom", "fast"],
    keys: [keyAt(1, "RW", "access", "update")],
    summary: "Adds one to the integer in a key.",
    syntax: "key",
    translate: (args) => add(args, 1n),
  },
  {
    name: "decr",
    arity: 2,
    flags: ["write", "denyoom", "fast"],
    keys: [keyAt(1, "RW", "access", "update")],
    summary: "Subtracts one from the integer in a key.",
    syntax: "key",
    translate: (args) => add(args, -1n),
  },
  {
    name: "incrby",
    arity: 3,
    flags: ["write", "denyoom", "fast"],
    keys: [keyAt(1, "RW", "access", "update")],
    summary: "Adds a number to the integer in a key.",
    syntax: "key increment:integer",
    translate: (args) => addArgument(args, 1n),
  },
  {
    name: "decrby",
    arity: 3,
    flags: ["write", "denyoom", "fast"],
    keys: [keyAt(1, "RW", "access", "update")],
    summary: "Subtracts a number from the integer in a key.",
    syntax: "key decrement:integer",
    translate: (args) => addArgument(args, -1n),
  },
  {
    name: "cas",
    arity: 4,
    flags: ["write", "denyoom", "fast"],
    keys: [keyAt(1, "RW", "access", "update")],
    group: "flotilla",
    summary:
      "Sets the value of a key if it has the expected one; returns 1 if it did. For a missing key use SETNX.",
    syntax: "key expected value",
    translate: (args) => compareAndSet(args, args[3]!),
  },
  {
    name: "cad",
    arity: 3,
    flags: ["write", "fast"],
    keys: [keyAt(1, "RW", "access", "delete")],
    group: "flotilla",
    summary: "Deletes a key if it has the expected value; returns 1 if it did.",
    syntax: "key expected",
    translate: (args) => compareAndSet(args, undefined),
  },
];

/** A large MSET is divided into batches. A batch is full at this many bytes of keys and values. */
const BATCH_BYTES = 4 * 1024 * 1024;
const BAD_KEY_COUNT = "ERR invalid numkeys value";
const INT64_MIN = -(1n << 63n);

/**
 * SET also needs read permission with GET, which returns the old value, and with a condition such as IFEQ,
 * which reveals something about that value.
 */
function useBySet(args: Arguments): KeyUse {
  if (args.length === 3) return "write";
  return hasValueCondition(args) || args.some((arg, i) => i > 2 && optionName(arg) === "GET")
    ? "both"
    : "write";
}

/** Whether SET has no option but an expiry time. */
function isPlainSet(args: Arguments): boolean {
  return args.length === 3 || (args.length === 5 && isUnit(optionName(args[3]!)));
}

function hasValueCondition(args: Arguments): boolean {
  for (let i = 3; i < args.length; i++) if (conditionOption(args[i]!) !== undefined) return true;
  return false;
}

function get(args: Arguments): Translation {
  return { request: { kind: "get", key: args[1]!, consistency: "linearizable" }, shape: SHAPE.value };
}

function set(args: Arguments, scope: Scope): Translation {
  if (args.length === 3) {
    return put(args, "always", SHAPE.okOrNull);
  }
  const options = parseSetOptions(args, scope.node.clock);
  if ("error" in options) throw new CommandError(options.error);
  if (options.expiry === "clear" && !options.returnsOld) {
    return put(args, options.condition, SHAPE.okOrNull);
  }
  return putWith(args, options);
}

function setIf(transaction: Transaction, args: Arguments, reply: Reply, { node }: Scope): void {
  const options = parseSetOptions(args, node.clock);
  if ("error" in options) throw new CommandError(options.error);
  const { condition, returnsOld } = options;
  // With NX, SET does nothing if the key exists. Skip the comparison, which throws if the key is no string.
  const failsAnyway = condition === "ifAbsent" && transaction.get(args[1]!) !== undefined;
  const valueCondition = failsAnyway ? undefined : options.valueCondition;
  const old = valueCondition && getString(transaction, args[1]!);
  if (valueCondition === undefined || conditionHolds(valueCondition, old)) {
    const { request, shape } = putWith(args, options);
    writeResponse(reply, shape, executePut(transaction, request));
  } else writeValue(reply, returnsOld ? old : undefined);
}

function putWith(
  args: Arguments,
  { condition, expiry, expiryMs, returnsOld }: SetOptions,
): { readonly request: PutWith; readonly shape: Shape } {
  return {
    request: {
      kind: "putWith",
      stamp: NO_SESSION,
      key: args[1]!,
      value: args[2]!,
      condition,
      expiry,
      expiryMs,
      answersOld: returnsOld,
    },
    shape: returnsOld ? SHAPE.oldValue : SHAPE.okOrNull,
  };
}

function getAndSet(args: Arguments): Translation {
  return {
    request: {
      kind: "putWith",
      stamp: NO_SESSION,
      key: args[1]!,
      value: args[2]!,
      condition: "always",
      expiry: "clear",
      expiryMs: 0,
      answersOld: true,
    },
    shape: SHAPE.oldValue,
  };
}

function put(args: Arguments, condition: PutCondition, shape: Shape): Translation {
  return { request: { kind: "put", stamp: NO_SESSION, key: args[1]!, value: args[2]!, condition }, shape };
}

function add(args: Arguments, delta: bigint): Translation {
  return { request: { kind: "increment", stamp: NO_SESSION, key: args[1]!, delta }, shape: SHAPE.integer };
}

function addArgument(args: Arguments, sign: 1n | -1n): Translation {
  const amount = parseInt64(args[2]!);
  if (amount === undefined) throw new CommandError(NOT_AN_INTEGER);
  if (sign < 0n && amount === INT64_MIN) throw new CommandError("ERR decrement would overflow");
  return add(args, amount * sign);
}

export function compareAndSet(args: Arguments, value: Uint8Array | undefined): Translation {
  return {
    request: { kind: "compareAndSet", stamp: NO_SESSION, key: args[1]!, expected: args[2]!, value },
    shape: SHAPE.flag,
  };
}

function getMany(args: Arguments): Translation {
  const values: (Uint8Array | undefined)[] = new Array(args.length - 1);
  // A short request can repeat a key until the reply reaches its limit, so equal long values share a copy.
  let lastLong: Uint8Array | undefined;
  const series = fanOut(
    args.slice(1),
    (key) => ({ kind: "get", key, consistency: "linearizable" }),
    values,
    (index, response) => {
      if (response.kind !== "value" || response.value === undefined) return 0;
      const { value } = response;
      if (value.length < SHARED_BYTES_MIN) values[index] = new Uint8Array(value);
      else {
        if (lastLong === undefined || !equalBytes(lastLong, value)) lastLong = new Uint8Array(value);
        values[index] = lastLong;
      }
      return value.length;
    },
  );
  return { ...series, skipsCollections: true };
}

function setMany(args: Arguments, scope: Scope): Translation {
  if (args.length % 2 === 0) throw new CommandError(wrongArity("mset"));
  const entries: KeyValue[] = [];
  for (let i = 1; i < args.length; i += 2) entries.push({ key: args[i]!, value: args[i + 1]! });
  const { next, collect, reply } = fanOut(
    batchesOf(entries, scope),
    (batch) => ({ kind: "batch", stamp: NO_SESSION, entries: batch }),
    writeOk,
  );
  const hasDistinctKeys = (): boolean =>
    new Set(entries.map(({ key }) => nameOfBytes(key))).size === entries.length;
  return { next, collect, reply, hasDistinctKeys };
}

function setManyAndExpire(transaction: Transaction, args: Arguments, reply: Reply, { node }: Scope): void {
  const count = integerFrom(1, args[1]!, BAD_KEY_COUNT);
  if (count >= 2 ** 31) throw new CommandError(BAD_KEY_COUNT);
  const end = 2 + 2 * count;
  if (end > args.length) throw new CommandError("ERR wrong number of key-value pairs");
  const options = parseSetOptions(args, node.clock, "msetex", end);
  if ("error" in options) throw new CommandError(options.error);
  for (let i = 2; i < end && options.condition !== "always"; i += 2) {
    if (options.condition !== (transaction.get(args[i]!) === undefined ? "ifPresent" : "ifAbsent")) continue;
    reply.integer(0);
    return;
  }
  const unconditional: SetOptions = { ...options, condition: "always" };
  for (let i = 2; i < end; i += 2)
    executePut(transaction, putWith(args.slice(i - 1, i + 2), unconditional).request);
  reply.integer(1);
}

/**
 * Divides the pairs of an MSET into atomic batches. If all keys have the same slot, and there are at most
 * `BATCH_KEYS_MAX`, they form one batch. Otherwise each shard gets its own batches, of limited size.
 */
function batchesOf(entries: readonly KeyValue[], scope: Scope): readonly (readonly KeyValue[])[] {
  const first = slotOf(entries[0]!.key);
  if (entries.length <= BATCH_KEYS_MAX && entries.every(({ key }) => slotOf(key) === first)) return [entries];
  const batches: KeyValue[][] = [];
  const open = new Map<number, { batch: KeyValue[]; bytes: number }>();
  for (const entry of entries) {
    const shard = scope.shardOf(entry.key);
    let last = open.get(shard);
    if (last === undefined || last.batch.length === BATCH_KEYS_MAX || last.bytes >= BATCH_BYTES) {
      last = { batch: [], bytes: 0 };
      open.set(shard, last);
      batches.push(last.batch);
    }
    last.batch.push(entry);
    last.bytes += entry.key.length + entry.value.length;
  }
  return batches;
}
