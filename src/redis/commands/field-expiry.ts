/** The commands on the deadlines of hash fields. */
import { deadlineAllows, deadlineOf, deadlineOnWall, hasExpired } from "../../data/deadlines.ts";
import type { EventName } from "../../data/events.ts";
import { createHash, type Hash, openHash, validateExpiringField } from "../../data/hash.ts";
import type { Transaction } from "../../data/transaction.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import type { Arguments } from "../arguments.ts";
import type { Execute, Resumable } from "../command.ts";
import { keyAt } from "../key-specs.ts";
import { type Reply, writeValue } from "../reply.ts";
import { type CollectionRow, collectionCommands } from "./collection-parts.ts";
import type { ExpiryChange, Unit } from "./expiry-options.ts";
import { parseExpire, parseFieldOptions, parseFields } from "./field-options.ts";
import { pairsOf } from "./hashes.ts";

/** The replies for one field. */
const NO_FIELD = -2;
const NO_DEADLINE = -1;
const REFUSED = 0;
const CHANGED = 1;
const DELETED = 2;

const UPDATE = [keyAt(1, "RW", "update")];
const FIELDS = "FIELDS numfields:integer field ...";
const TIMES =
  "EX seconds:integer | PX milliseconds:integer | EXAT unix-time-seconds:unix-time | PXAT unix-time-milliseconds:unix-time";

const ROWS: readonly CollectionRow[] = [
  expiring("hexpire", "EX", "seconds:integer", "Lets fields of a hash expire after some seconds."),
  expiring("hpexpire", "PX", "milliseconds:integer", "Lets fields of a hash expire after some milliseconds."),
  expiring(
    "hexpireat",
    "EXAT",
    "unix-time-seconds:unix-time",
    "Lets fields of a hash expire at a Unix time.",
  ),
  expiring(
    "hpexpireat",
    "PXAT",
    "unix-time-milliseconds:unix-time",
    "Lets fields of a hash expire at a Unix time in milliseconds.",
  ),
  reporting("httl", "EX", "Returns the seconds until fields of a hash expire."),
  reporting("hpttl", "PX", "Returns the milliseconds until fields of a hash expire."),
  reporting("hexpiretime", "EXAT", "Returns the Unix time at which fields of a hash expire."),
  reporting(
    "hpexpiretime",
    "PXAT",
    "Returns the Unix time in milliseconds at which fields of a hash expire.",
  ),
  {
    name: "hpersist",
    arity: -5,
    flags: ["write", "fast"],
    keys: UPDATE,
    summary: "Removes the expiry times of fields of a hash.",
    syntax: `key ${FIELDS}`,
    execute: persist,
  },
  {
    name: "hgetex",
    arity: -5,
    flags: ["write", "fast"],
    keys: [keyAt(1, "RW", "access", "update")],
    summary: "Returns fields of a hash, and sets or removes their expiry times.",
    syntax: `key [${TIMES} | PERSIST] ${FIELDS}`,
    execute: getAndExpire,
  },
  {
    name: "hsetex",
    arity: -6,
    flags: ["write", "denyoom", "fast"],
    keys: UPDATE,
    summary: "Sets fields of a hash with their expiry time. Returns 0 if a condition prevents that.",
    syntax: `key [NX | XX] [FNX | FXX] [${TIMES} | KEEPTTL] FIELDS numfields:integer (field value) ...`,
    execute: setAndExpire,
  },
  {
    name: "hgetdel",
    arity: -5,
    flags: ["write", "fast"],
    keys: [keyAt(1, "RW", "access", "delete")],
    summary: "Returns fields of a hash, and deletes them.",
    syntax: `key ${FIELDS}`,
    execute: (transaction, args, reply) => {
      const hash = openHash(transaction, args[1]!);
      return getAndChange(transaction, hash, parseFields(args), transaction.nowMs, reply);
    },
  },
];

export const FIELD_EXPIRY_COMMANDS = collectionCommands("hash", "hash", ROWS);

function expiring(name: string, unit: Unit, time: string, summary: string): CollectionRow {
  const execute: Execute = (transaction, args, reply) => {
    const hash = openHash(transaction, args[1]!);
    const { time, condition, fields } = parseExpire(args, unit, transaction.wallMs);
    const deadline = newDeadline(transaction, time, fields)!;
    const isOver = hasExpired(deadline, transaction.nowMs);
    // The fields are changed together, but a repeated field must see its earlier change.
    const changed = new Map<string, Uint8Array>();
    reply.arrayHeader(fields.length);
    for (const field of fields) {
      const text = nameOfBytes(field);
      const before = !changed.has(text) ? hash?.deadlineOf(field) : isOver ? undefined : deadline;
      if (before === undefined) reply.integer(NO_FIELD);
      else if (!deadlineAllows(condition, before, deadline)) reply.integer(REFUSED);
      else {
        changed.set(text, field);
        reply.integer(isOver ? DELETED : CHANGED);
      }
    }
    if (changed.size === 0) return;
    changeDeadlines(transaction, hash!, [...changed.values()], deadline);
    hash!.save(eventOf(transaction, deadline));
  };
  const syntax = `key ${time} [NX | XX | GT | LT] ${FIELDS}`;
  return { name, arity: -6, flags: ["write", "fast"], keys: UPDATE, summary, syntax, execute };
}

function reporting(name: string, unit: Unit, summary: string): CollectionRow {
  const isRelative = unit === "EX" || unit === "PX";
  const unitMs = unit === "EX" || unit === "EXAT" ? 1000 : 1;
  function* execute(transaction: Transaction, args: Arguments, reply: Reply): Resumable {
    const { nowMs, wallMs } = transaction;
    const hash = openHash(transaction, args[1]!);
    const fields = parseFields(args);
    reply.arrayHeader(fields.length);
    for (const field of fields) {
      const deadline = hash?.deadlineOf(field);
      if (!deadline) reply.integer(deadline === undefined ? NO_FIELD : NO_DEADLINE);
      else {
        const ms = deadlineOnWall(deadline, nowMs, wallMs) - (isRelative ? wallMs : 0);
        reply.integer(Math.ceil(Math.max(0, ms) / unitMs));
      }
      yield;
    }
  }
  return {
    name,
    arity: -5,
    flags: ["readonly", "fast"],
    keys: [keyAt(1, "RO", "access")],
    ...(isRelative && { tips: ["nondeterministic_output"] }),
    summary,
    syntax: `key ${FIELDS}`,
    execute,
  };
}

function persist(transaction: Transaction, args: Arguments, reply: Reply): void {
  const hash = openHash(transaction, args[1]!);
  const fields = parseFields(args);
  let isChanged = false;
  reply.arrayHeader(fields.length);
  for (const field of fields) {
    if (!hash?.has(field)) reply.integer(NO_FIELD);
    else if (!changeDeadline(transaction, hash, field, 0)) reply.integer(NO_DEADLINE);
    else {
      isChanged = true;
      reply.integer(CHANGED);
    }
  }
  if (isChanged) hash!.save("hpersist");
}

function getAndExpire(transaction: Transaction, args: Arguments, reply: Reply): Resumable {
  const hash = openHash(transaction, args[1]!);
  const { change, items } = parseFieldOptions(args, "hgetex", transaction.wallMs);
  return getAndChange(transaction, hash, items, newDeadline(transaction, change, items), reply);
}

/** `deadline`: as for `changeDeadline`; `undefined` changes nothing. */
function* getAndChange(
  transaction: Transaction,
  hash: Hash | undefined,
  fields: Arguments,
  deadline: number | undefined,
  reply: Reply,
): Resumable {
  let isChanged = false;
  reply.arrayHeader(fields.length);
  for (const field of fields) {
    const value = hash?.get(field);
    yield writeValue(reply, value);
    if (value !== undefined && deadline !== undefined && changeDeadline(transaction, hash!, field, deadline))
      isChanged = true;
  }
  if (isChanged) hash!.save(eventOf(transaction, deadline!));
}

function setAndExpire(transaction: Transaction, args: Arguments, reply: Reply): void {
  const key = args[1]!;
  const { change, condition, keyCondition, items } = parseFieldOptions(args, "hsetex", transaction.wallMs);
  const fields = items.filter((_, index) => index % 2 === 0);
  const deadline = newDeadline(transaction, change, fields);
  const existing = openHash(transaction, key);
  const hash = existing ?? createHash(transaction, key);
  if (
    keyCondition === (existing === undefined ? "XX" : "NX") ||
    (condition !== undefined && fields.some((field) => hash.has(field) !== (condition === "FXX")))
  ) {
    reply.integer(REFUSED);
    return;
  }
  const keepsDeadlines = change !== undefined;
  hash.setAll(pairsOf(items, 0), keepsDeadlines);
  // Fields that expire at once are saved first, so that a new key is reported before it is deleted.
  const isOver = deadline !== undefined && hasExpired(deadline, transaction.nowMs);
  if (isOver) hash.save("hset");
  if (deadline !== undefined) changeDeadlines(transaction, hash, fields, deadline);
  hash.save(isOver ? "hdel" : "hset");
  if (deadline !== undefined && !isOver) transaction.notify(key, "hexpire");
  reply.integer(CHANGED);
}

/** The log time that `change` gives to `fields`; 0: none. `undefined`: their deadlines stay. */
function newDeadline(
  { nowMs, wallMs }: Transaction,
  change: ExpiryChange | undefined,
  fields: Arguments,
): number | undefined {
  if (change === undefined || change.expiry === "keep") return undefined;
  const deadline = deadlineOf(change.expiry, change.expiryMs, nowMs, wallMs);
  if (deadline > nowMs) for (const field of fields) validateExpiringField(field);
  return deadline;
}

/** 0 removes the deadline, and one that has passed deletes the field. Returns whether that is a change. */
function changeDeadline({ nowMs }: Transaction, hash: Hash, field: Uint8Array, deadline: number): boolean {
  if (hasExpired(deadline, nowMs)) return hash.delete(field);
  if (deadline === 0 && hash.deadlineOf(field) === 0) return false;
  hash.setDeadline(field, deadline);
  return true;
}

function changeDeadlines(transaction: Transaction, hash: Hash, fields: Arguments, deadline: number): void {
  if (deadline > transaction.nowMs) hash.setDeadlines(fields.map((key) => ({ key, deadline })));
  else for (const field of fields) changeDeadline(transaction, hash, field, deadline);
}

function eventOf({ nowMs }: Transaction, deadline: number): EventName {
  return deadline === 0 ? "hpersist" : deadline <= nowMs ? "hdel" : "hexpire";
}
