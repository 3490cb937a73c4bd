import { DATABASES } from "../../../protocol/databases.ts";
import { parseInt64 } from "../../data/integer.ts";
import { copyKey, renameKey } from "../../data/keys.ts";
import { noteRead } from "../../data/note-read.ts";
import { renameLinks, unlinkCopy } from "../../data/time-series/links.ts";
import type { Transaction } from "../../data/transaction.ts";
import { equalBytes } from "../../lib/bytes.ts";
import { type Arguments, optionName } from "../arguments.ts";
import type { CommandRow } from "../command.ts";
import type { Environment } from "../environment.ts";
import { namesDatabase } from "../environment.ts";
import {
  CommandError,
  NO_DATABASE,
  NO_SUCH_KEY,
  NOT_AN_INTEGER,
  SAME_OBJECTS,
  SYNTAX_ERROR,
} from "../errors.ts";
import { keyAt } from "../key-specs.ts";
import type { Reply } from "../reply.ts";

const OTHER_DATABASE =
  "ERR COPY to another database is not supported: it cannot be atomic; use DUMP and RESTORE";

const COPY: CommandRow = {
  name: "copy",
  arity: -3,
  flags: ["write", "denyoom"],
  keys: [keyAt(1, "RO", "access"), keyAt(2, "OW", "update")],
  alsoReads: true,
  summary: "Copies a key with its expiry.",
  differences: [
    "The size of a collection is [limited](../limits.md#large-collections). The limit is " +
      "[lower](../limits.md#atomic-operations-across-groups) if the two keys belong to different Raft groups.",
    "`DB` must name the database of the connection. To copy a key to another, use `DUMP` and `RESTORE`.",
  ],
  syntax: "source:key destination:key [DB destination-db:integer] [REPLACE]",
  execute: copy,
};

const RENAME_LIMITS = [
  "The size of a collection that moves to another shard is [limited](../limits.md#large-collections). " +
    "The limit is [lower](../limits.md#atomic-operations-across-groups) if it moves to another Raft group.",
];

export const COPY_COMMANDS: readonly CommandRow[] = [
  COPY,
  {
    name: "rename",
    arity: 3,
    flags: ["write"],
    keys: [keyAt(1, "RW", "access", "delete"), keyAt(2, "OW", "update")],
    summary: "Renames a key. It replaces a key that has the new name.",
    differences: RENAME_LIMITS,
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
    summary: "Renames a key if no key has the new name.",
    differences: RENAME_LIMITS,
    syntax: "key newkey:key",
    execute: (transaction, [, from, to], reply) =>
      reply.integer(rename(transaction, from!, to!, false) ? 1 : 0),
  },
];

interface CopyOptions {
  readonly replaces: boolean;
  /** `undefined`: the same one. */
  readonly database: Uint8Array | undefined;
}

function copyOptionsOf(args: Arguments): CopyOptions {
  let replaces = false;
  let database: Uint8Array | undefined;
  for (let i = 3; i < args.length; i++) {
    const option = optionName(args[i]!);
    if (option === "REPLACE") replaces = true;
    else if (option === "DB" && i + 1 < args.length) {
      database = args[++i]!;
      const index = parseInt64(database);
      if (index === undefined) throw new CommandError(NOT_AN_INTEGER);
      if (index < 0n || index >= DATABASES) throw new CommandError(NO_DATABASE);
    } else throw new CommandError(SYNTAX_ERROR);
  }
  return { replaces, database };
}

function copy(transaction: Transaction, args: Arguments, reply: Reply, environment: Environment): void {
  const { replaces, database } = copyOptionsOf(args);
  if (database !== undefined && !namesDatabase(database, environment.database))
    throw new CommandError(OTHER_DATABASE);
  const [, from, to] = args as [Uint8Array, Uint8Array, Uint8Array];
  if (equalBytes(from, to)) throw new CommandError(SAME_OBJECTS);
  const copies = transaction.get(from) !== undefined && (replaces || transaction.get(to) === undefined);
  if (copies) {
    noteRead(transaction, from);
    copyKey(transaction, from, to);
    unlinkCopy(transaction, to);
  }
  reply.integer(Number(copies));
}

/** Returns whether the key was renamed. */
function rename(transaction: Transaction, from: Uint8Array, to: Uint8Array, replaces: boolean): boolean {
  const isTaken = transaction.get(to) !== undefined;
  if (transaction.get(from) === undefined) throw new CommandError(NO_SUCH_KEY);
  if (equalBytes(from, to) || (isTaken && !replaces)) return false;
  renameLinks(transaction, from, to);
  renameKey(transaction, from, to);
  return true;
}
