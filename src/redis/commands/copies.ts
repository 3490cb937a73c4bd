import { deadlineOf, hasExpired } from "../../data/deadlines.ts";
import { parseInt64 } from "../../data/integer.ts";
import { copyKey, renameKey } from "../../data/keys.ts";
import type { Transaction } from "../../data/transaction.ts";
import { equalBytes } from "../../lib/bytes.ts";
import { type Arguments, integer, optionName } from "../arguments.ts";
import type { CommandRow } from "../command.ts";
import type { Environment } from "../environment.ts";
import { namesDatabase } from "../environment.ts";
import {
  CommandError,
  NO_DATABASE,
  NO_SUCH_KEY,
  NOT_AN_INTEGER,
  notSupported,
  SAME_OBJECTS,
  SYNTAX_ERROR,
} from "../errors.ts";
import { keyAt } from "../key-specs.ts";
import { dumpOf, valueOfDump } from "../rdb/dump-format.ts";
import type { Reply } from "../reply.ts";
import { getString } from "./string-value.ts";

/** Copies within a database. The server extends this row to other databases. */
export const COPY: CommandRow = {
  name: "copy",
  arity: -3,
  flags: ["write", "denyoom"],
  keys: [keyAt(1, "RO", "access"), keyAt(2, "OW", "update")],
  alsoReads: true,
  group: "generic",
  categories: ["keyspace"],
  summary: "Copies a key with its expiry.",
  syntax: "source:key destination:key [DB destination-db:integer] [REPLACE]",
  execute: copy,
};

export const COPY_COMMANDS: readonly CommandRow[] = [
  {
    name: "rename",
    arity: 3,
    flags: ["write"],
    keys: [keyAt(1, "RW", "access", "delete"), keyAt(2, "OW", "update")],
    group: "generic",
    categories: ["keyspace"],
    summary: "Renames a key. It replaces a key that has the new name.",
    syntax: "key newkey:key",
    execute: (transaction, [, from, to], reply) => {
      rename(transaction, from!, to!, true);
      reply.simple("OK");
    },
  },
  {
    name: "renamenx",
    arity: 3,
    flags: ["write", "fast"],
    keys: [keyAt(1, "RW", "access", "delete"), keyAt(2, "OW", "insert")],
    group: "generic",
    categories: ["keyspace"],
    summary: "Renames a key if no key has the new name.",
    syntax: "key newkey:key",
    execute: (transaction, [, from, to], reply) =>
      reply.integer(rename(transaction, from!, to!, false) ? 1 : 0),
  },
  {
    name: "dump",
    arity: 2,
    flags: ["readonly"],
    keys: [keyAt(1, "RO", "access")],
    group: "generic",
    categories: ["keyspace"],
    tips: ["nondeterministic_output"],
    summary: "Returns a value in Redis' format for RESTORE.",
    syntax: "key",
    execute: (transaction, args, reply) => {
      const value = getString(transaction, args[1]!);
      if (value === undefined) reply.nullBulk();
      else reply.bulk(dumpOf(value));
    },
  },
  {
    name: "restore",
    arity: -4,
    flags: ["write", "denyoom"],
    keys: [keyAt(1, "OW", "update")],
    group: "generic",
    categories: ["keyspace", "dangerous"],
    summary: "Creates a key from what DUMP returned.",
    syntax:
      "key ttl:integer serialized-value [REPLACE] [ABSTTL] [IDLETIME seconds:integer] [FREQ frequency:integer]",
    execute: restore,
  },
];

export interface CopyOptions {
  readonly replaces: boolean;
  /** `undefined`: the same one. */
  readonly database: Uint8Array | undefined;
}

export function copyOptionsOf(args: Arguments): CopyOptions {
  let replaces = false;
  let database: Uint8Array | undefined;
  for (let i = 3; i < args.length; i++) {
    const option = optionName(args[i]!);
    if (option === "REPLACE") replaces = true;
    else if (option === "DB" && i + 1 < args.length) {
      database = args[++i]!;
      const index = parseInt64(database);
      if (index === undefined) throw new CommandError(NOT_AN_INTEGER);
      if (index < 0n) throw new CommandError(NO_DATABASE);
    } else throw new CommandError(SYNTAX_ERROR);
  }
  return { replaces, database };
}

function copy(transaction: Transaction, args: Arguments, reply: Reply, environment: Environment): void {
  const { replaces, database } = copyOptionsOf(args);
  if (database !== undefined && !namesDatabase(database, environment.database)) {
    throw new CommandError(notSupported("COPY to another database in a transaction or script"));
  }
  const [, from, to] = args as [Uint8Array, Uint8Array, Uint8Array];
  if (equalBytes(from, to)) throw new CommandError(SAME_OBJECTS);
  const copies = transaction.get(from) !== undefined && (replaces || transaction.get(to) === undefined);
  if (copies) copyKey(transaction, from, to);
  reply.integer(Number(copies));
}

/** Returns whether the key was renamed. */
function rename(transaction: Transaction, from: Uint8Array, to: Uint8Array, replaces: boolean): boolean {
  const isTaken = transaction.get(to) !== undefined;
  if (transaction.get(from) === undefined) throw new CommandError(NO_SUCH_KEY);
  if (equalBytes(from, to) || (isTaken && !replaces)) return false;
  renameKey(transaction, from, to);
  return true;
}

function restore(transaction: Transaction, args: Arguments, reply: Reply): void {
  let replaces = false;
  let isAbsolute = false;
  let evictionOption: string | undefined;
  for (let i = 4; i < args.length; i++) {
    const option = optionName(args[i]!);
    if (option === "REPLACE") replaces = true;
    else if (option === "ABSTTL") isAbsolute = true;
    else if ((option === "IDLETIME" || option === "FREQ") && i + 1 < args.length) {
      evictionOption ??= option;
      if (option !== evictionOption) throw new CommandError(SYNTAX_ERROR);
      const value = integer(args[++i]!);
      if (option === "IDLETIME" && value < 0)
        throw new CommandError("ERR Invalid IDLETIME value, must be >= 0");
      if (option === "FREQ" && (value < 0 || value > 255)) {
        throw new CommandError("ERR Invalid FREQ value, must be >= 0 and <= 255");
      }
    } else throw new CommandError(SYNTAX_ERROR);
  }
  const key = args[1]!;
  if (!replaces && transaction.get(key) !== undefined)
    throw new CommandError("BUSYKEY Target key name already exists.");
  const ttl = integer(args[2]!);
  if (ttl < 0) throw new CommandError("ERR Invalid TTL value, must be >= 0");
  const value = valueOfDump(args[3]!);
  if (typeof value === "string") throw new CommandError(value);
  const { nowMs, wallMs } = transaction;
  const deadline = ttl === 0 ? 0 : deadlineOf(isAbsolute ? "at" : "after", ttl, nowMs, wallMs);
  if (!hasExpired(deadline, nowMs)) transaction.put(key, value, deadline, "restore");
  else if (transaction.get(key) !== undefined) transaction.delete(key, "del");
  reply.simple("OK");
}
