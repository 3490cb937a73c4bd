/**
 * Commands on values. One on a single key sends one request, whose response is written in a shape: no closure, no promise. One
 * on many keys is not atomic, unless the keys share a slot (a hash tag).
 */
import { BATCH_KEYS_MAX } from "../../../protocol/limits.ts";
import { type KeyValue, NO_SESSION, type PutCondition } from "../../../protocol/messages.ts";
import { shardOfSlot, slotOf } from "../../../protocol/slots.ts";
import { parseInt64 } from "../../data/integer.ts";
import type { KeyUse } from "../../security/permissions.ts";
import { ScatterGather } from "../../server/redis/connection/scatter-gather.ts";
import type { CommandContext } from "../../server/redis/context.ts";
import { type Arguments, optionName } from "../arguments.ts";
import { type CommandRow, keyAt, keysFrom } from "../command.ts";
import { NOT_AN_INTEGER, wrongArity } from "../errors.ts";
import { SHAPE, type Shape } from "../reply-shapes.ts";
import { parseSetOptions } from "./set-options.ts";

const SET_SYNTAX =
  "key value [NX | XX] [GET] [EX seconds:integer | PX milliseconds:integer | " +
  "EXAT unix-time-seconds:unix-time | PXAT unix-time-milliseconds:unix-time | KEEPTTL]";

export const STRING_COMMANDS: readonly CommandRow[] = [
  {
    name: "get",
    arity: 2,
    flags: ["readonly", "fast"],
    keys: [keyAt(1, "RO", "access")],
    group: "string",
    categories: ["string"],
    summary: "Returns the value of a key.",
    syntax: "key",
    run: get,
  },
  {
    name: "set",
    arity: -3,
    flags: ["write", "denyoom"],
    keys: [keyAt(1, "RW", "access", "update", "variable_flags")],
    keyUse: useBySet,
    group: "string",
    categories: ["string"],
    summary:
      "Sets the value of a key: with NX only if it does not exist, with XX only if it does; with EX, PX, EXAT or PXAT until a time.",
    syntax: SET_SYNTAX,
    run: set,
  },
  {
    name: "put",
    aliasOf: "set",
    arity: -3,
    flags: ["write", "denyoom"],
    keys: [keyAt(1, "RW", "access", "update", "variable_flags")],
    keyUse: useBySet,
    group: "flotilla",
    categories: ["string"],
    summary: "The same as SET.",
    syntax: SET_SYNTAX,
    run: set,
  },
  {
    name: "setnx",
    arity: 3,
    flags: ["write", "denyoom", "fast"],
    keys: [keyAt(1, "OW", "insert")],
    group: "string",
    categories: ["string"],
    summary: "Sets the value of a key that does not exist.",
    syntax: "key value",
    run: (context, args, slot) => put(context, args, slot, "ifAbsent", SHAPE.flag),
  },
  {
    name: "getset",
    arity: 3,
    flags: ["write", "denyoom", "fast"],
    keys: [keyAt(1, "RW", "access", "update")],
    group: "string",
    categories: ["string"],
    summary: "Sets the value of a key, and returns the old one.",
    syntax: "key value",
    run: getAndSet,
  },
  {
    name: "mget",
    arity: -2,
    flags: ["readonly", "fast"],
    keys: [keysFrom(1, 1, "RO", "access")],
    group: "string",
    categories: ["string"],
    tips: ["request_policy:multi_shard"],
    summary: "Returns the values of keys. Each is read on its own.",
    syntax: "key ...",
    run: getMany,
  },
  {
    name: "mset",
    arity: -3,
    flags: ["write", "denyoom"],
    keys: [keysFrom(1, 2, "OW", "update")],
    group: "string",
    categories: ["string"],
    tips: ["request_policy:multi_shard", "response_policy:all_succeeded"],
    summary: "Sets the values of keys. Only keys of the same shard are set atomically.",
    syntax: "(key value) ...",
    run: setMany,
  },
  {
    name: "strlen",
    arity: 2,
    flags: ["readonly", "fast"],
    keys: [keyAt(1, "RO")],
    group: "string",
    categories: ["string"],
    summary: "Returns the length of a value in bytes.",
    syntax: "key",
    run: (context, args, slot) =>
      context.request({ kind: "get", key: args[1]!, consistency: "linearizable" }, slot, SHAPE.length),
  },
  {
    name: "incr",
    arity: 2,
    flags: ["write", "denyoom", "fast"],
    keys: [keyAt(1, "RW", "access", "update")],
    group: "string",
    categories: ["string"],
    summary: "Adds one to the integer in a key.",
    syntax: "key",
    run: (context, args, slot) => add(context, args, slot, 1n),
  },
  {
    name: "decr",
    arity: 2,
    flags: ["write", "denyoom", "fast"],
    keys: [keyAt(1, "RW", "access", "update")],
    group: "string",
    categories: ["string"],
    summary: "Subtracts one from the integer in a key.",
    syntax: "key",
    run: (context, args, slot) => add(context, args, slot, -1n),
  },
  {
    name: "incrby",
    arity: 3,
    flags: ["write", "denyoom", "fast"],
    keys: [keyAt(1, "RW", "access", "update")],
    group: "string",
    categories: ["string"],
    summary: "Adds a number to the integer in a key.",
    syntax: "key increment:integer",
    run: (context, args, slot) => addArgument(context, args, slot, 1n),
  },
  {
    name: "decrby",
    arity: 3,
    flags: ["write", "denyoom", "fast"],
    keys: [keyAt(1, "RW", "access", "update")],
    group: "string",
    categories: ["string"],
    summary: "Subtracts a number from the integer in a key.",
    syntax: "key decrement:integer",
    run: (context, args, slot) => addArgument(context, args, slot, -1n),
  },
  {
    name: "cas",
    arity: 4,
    flags: ["write", "denyoom", "fast"],
    keys: [keyAt(1, "RW", "access", "update")],
    group: "flotilla",
    categories: ["string"],
    summary:
      "Sets the value of a key if it has the expected one; returns 1 if it did. For a missing key use SETNX.",
    syntax: "key expected value",
    run: (context, args, slot) => compareAndSet(context, args, slot, args[3]!),
  },
  {
    name: "cad",
    arity: 3,
    flags: ["write", "fast"],
    keys: [keyAt(1, "RW", "access", "delete")],
    group: "flotilla",
    categories: ["string"],
    summary: "Deletes a key if it has the expected value; returns 1 if it did.",
    syntax: "key expected",
    run: (context, args, slot) => compareAndSet(context, args, slot, undefined),
  },
];

/** An MSET starts another batch for a shard once the last one has this many bytes of keys and values. */
const BATCH_BYTES = 4 * 1024 * 1024;
const INT64_MIN = -(1n << 63n);

/** With GET, the client learns the old value. */
function useBySet(args: Arguments): KeyUse {
  return args.some((arg, i) => i > 2 && optionName(arg) === "GET") ? "both" : "write";
}

function get(context: CommandContext, args: Arguments, slot: number): void {
  context.request({ kind: "get", key: args[1]!, consistency: "linearizable" }, slot, SHAPE.value);
}

function set(context: CommandContext, args: Arguments, slot: number): void {
  if (args.length === 3) {
    put(context, args, slot, "always", SHAPE.okOrNull);
    return;
  }
  const options = parseSetOptions(args, context.server.clock.wallMs());
  if ("error" in options) {
    context.error(slot, options.error);
    return;
  }
  const { condition, expiry, expiryMs, returnsOld } = options;
  if (expiry === "clear" && !returnsOld) {
    put(context, args, slot, condition, SHAPE.okOrNull);
    return;
  }
  context.request(
    {
      kind: "putWith",
      stamp: NO_SESSION,
      key: args[1]!,
      value: args[2]!,
      condition,
      expiry,
      expiryMs,
      answersOld: returnsOld,
    },
    slot,
    returnsOld ? SHAPE.oldValue : SHAPE.okOrNull,
  );
}

function getAndSet(context: CommandContext, args: Arguments, slot: number): void {
  context.request(
    {
      kind: "putWith",
      stamp: NO_SESSION,
      key: args[1]!,
      value: args[2]!,
      condition: "always",
      expiry: "clear",
      expiryMs: 0,
      answersOld: true,
    },
    slot,
    SHAPE.oldValue,
  );
}

function put(
  context: CommandContext,
  args: Arguments,
  slot: number,
  condition: PutCondition,
  shape: Shape,
): void {
  context.request({ kind: "put", stamp: NO_SESSION, key: args[1]!, value: args[2]!, condition }, slot, shape);
}

function add(context: CommandContext, args: Arguments, slot: number, delta: bigint): void {
  context.request({ kind: "increment", stamp: NO_SESSION, key: args[1]!, delta }, slot, SHAPE.integer);
}

function addArgument(context: CommandContext, args: Arguments, slot: number, sign: 1n | -1n): void {
  const amount = parseInt64(args[2]!);
  if (amount === undefined) context.error(slot, NOT_AN_INTEGER);
  else if (sign < 0n && amount === INT64_MIN) context.error(slot, "ERR decrement would overflow");
  else add(context, args, slot, amount * sign);
}

function compareAndSet(
  context: CommandContext,
  args: Arguments,
  slot: number,
  value: Uint8Array | undefined,
): void {
  context.request(
    { kind: "compareAndSet", stamp: NO_SESSION, key: args[1]!, expected: args[2]!, value },
    slot,
    SHAPE.flag,
  );
}

function getMany(context: CommandContext, args: Arguments, slot: number): void {
  const values: (Uint8Array | undefined)[] = new Array(args.length - 1);
  new ScatterGather(context, slot, values.length, {
    request: (index) => ({ kind: "get", key: args[index + 1]!, consistency: "linearizable" }),
    collect: (index, response) => {
      if (response.kind !== "value") return undefined;
      // The response is borrowed.
      values[index] = response.value && new Uint8Array(response.value);
      return response.value?.length ?? 0;
    },
    reply: values,
  });
}

function setMany(context: CommandContext, args: Arguments, slot: number): void {
  if (args.length % 2 === 0) {
    context.error(slot, wrongArity("mset"));
    return;
  }
  const entries: KeyValue[] = [];
  for (let i = 1; i < args.length; i += 2) entries.push({ key: args[i]!, value: args[i + 1]! });
  const shards = context.database?.colocated ? 1 : context.server.cluster.topology()?.shards.length;
  const batches = batchesOf(entries, shards);
  if (batches.length === 1) {
    context.request({ kind: "batch", stamp: NO_SESSION, entries: batches[0]! }, slot, SHAPE.okOrNull);
    return;
  }
  new ScatterGather(context, slot, batches.length, {
    request: (index) => ({ kind: "batch", stamp: NO_SESSION, entries: batches[index]! }),
    collect: (_index, response) => (response.kind === "boolean" ? 0 : undefined),
    reply: (writer) => writer.simple("OK"),
  });
}

/** Entries that are set atomically: all of them if they share a slot, else those of each shard, up to the size of a batch. */
function batchesOf(
  entries: readonly KeyValue[],
  shards: number | undefined,
): readonly (readonly KeyValue[])[] {
  const first = slotOf(entries[0]!.key);
  if (entries.length <= BATCH_KEYS_MAX && entries.every(({ key }) => slotOf(key) === first)) return [entries];
  const batches: KeyValue[][] = [];
  const open = new Map<number, { batch: KeyValue[]; bytes: number }>();
  for (const entry of entries) {
    const slot = slotOf(entry.key);
    // While the shards are unknown, it is still certain that a slot lies in one shard.
    const shard = shards === undefined ? slot : shardOfSlot(slot, shards);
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
