/** Commands that copy, rename, serialize or inspect keys. They run on the leader of their keys. */
import type { RespWriter } from "../../../protocol/resp.ts";
import { parseInt64 } from "../../data/integer.ts";
import { equalBytes } from "../../lib/bytes.ts";
import type { CommandContext } from "../../server/redis/context.ts";
import { copyToDatabase } from "../../server/redis/databases/database-copy.ts";
import { CommandError, type KeyAccess, type LeaderCommand } from "../../server/redis/key-access.ts";
import { type Arguments, optionName } from "../arguments.ts";
import { type CommandRow, keyAt } from "../command.ts";
import { NO_DATABASE, NOT_AN_INTEGER, notSupported, SAME_OBJECTS, SYNTAX_ERROR } from "../errors.ts";
import { dumpOf, valueOfDump } from "../rdb/dump-format.ts";
import { integer } from "./substrings.ts";

export const COPY_COMMANDS: readonly CommandRow[] = [
  {
    name: "copy",
    arity: -3,
    flags: ["write", "denyoom"],
    keys: [keyAt(1, "RO", "access"), keyAt(2, "OW", "update")],
    alsoReads: true,
    group: "generic",
    categories: ["keyspace"],
    summary: "Copies a key with its expiry.",
    syntax: "source:key destination:key [DB destination-db:integer] [REPLACE]",
    run: copy,
    evaluate: copyOnLeader,
  },
  {
    name: "rename",
    arity: 3,
    flags: ["write"],
    keys: [keyAt(1, "RW", "access", "delete"), keyAt(2, "OW", "update")],
    group: "generic",
    categories: ["keyspace"],
    summary: "Renames a key. It replaces a key that has the new name.",
    syntax: "key newkey:key",
    evaluate: (keys, [, from, to], reply) => {
      rename(keys, from!, to!, true);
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
    evaluate: (keys, [, from, to], reply) => reply.integer(rename(keys, from!, to!, false) ? 1 : 0),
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
    evaluate: (keys, args, reply) => {
      const value = keys.get(args[1]!);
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
    evaluate: restore,
  },
  {
    name: "object",
    arity: -2,
    flags: [],
    group: "generic",
    summary: "Tells how Redis would store a value.",
    subcommands: [
      objectCommand("encoding", "Returns int, embstr or raw.", (reply, value) => {
        reply.text(parseInt64(value) === undefined ? (value.length <= 44 ? "embstr" : "raw") : "int");
      }),
      objectCommand("refcount", "Returns 1, or how Redis counts a small integer.", (reply, value) =>
        reply.integer(isShared(value) ? SHARED : 1),
      ),
      objectCommand("idletime", "Returns 0: Flotilla never evicts a key.", (reply) => reply.integer(0)),
      objectCommand("freq", "Returns an error, as Redis does unless it evicts by frequency.", () => {
        throw new CommandError(
          "ERR An LFU maxmemory policy is not selected, access frequency not tracked. " +
            "Please note that when switching between policies at runtime LRU and LFU data will take some time to adjust.",
        );
      }),
    ],
  },
];

/** Redis keeps one object for each small integer, which all keys share, and does not count its references. */
const SHARED = 2 ** 31 - 1;

function isShared(value: Uint8Array): boolean {
  const integer = parseInt64(value);
  return integer !== undefined && integer >= 0n && integer < 10_000n;
}

const COPY: LeaderCommand = { firstKey: 1, isRead: false, evaluate: copyOnLeader };

function objectCommand(
  name: string,
  summary: string,
  write: (reply: RespWriter, value: Uint8Array) => void,
): CommandRow {
  return {
    name,
    arity: 3,
    flags: ["readonly"],
    keys: [keyAt(2, "RO")],
    group: "generic",
    categories: ["keyspace"],
    tips: ["nondeterministic_output"],
    summary,
    syntax: "key",
    evaluate: (keys, args, reply) => {
      const value = keys.get(args[2]!);
      if (value === undefined) reply.nullBulk();
      else write(reply, value);
    },
  };
}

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
      if (index < 0n) throw new CommandError(NO_DATABASE);
    } else throw new CommandError(SYNTAX_ERROR);
  }
  return { replaces, database };
}

/** The leader copies within its shard. A key for another database is copied by the node of the client. */
function copy(context: CommandContext, args: Arguments, slot: number): void {
  let options: CopyOptions;
  try {
    options = copyOptionsOf(args);
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    context.error(slot, error.message);
    return;
  }
  const { replaces, database } = options;
  if (database === undefined) context.call(COPY, args, slot);
  else copyToDatabase(context, slot, { from: args[1]!, to: args[2]!, database, replaces });
}

function copyOnLeader(keys: KeyAccess, args: Arguments, reply: RespWriter): void {
  const { replaces, database } = copyOptionsOf(args);
  if (database !== undefined) {
    throw new CommandError(notSupported("COPY to another database in a transaction or script"));
  }
  const [, from, to] = args as [Uint8Array, Uint8Array, Uint8Array];
  if (equalBytes(from, to)) throw new CommandError(SAME_OBJECTS);
  const isCopied = keys.exists(from) && (replaces || !keys.exists(to));
  if (isCopied) {
    const expiresAt = keys.expiryOf(from);
    keys.setUntil(to, new Uint8Array(keys.get(from)!), expiresAt);
  }
  reply.integer(isCopied ? 1 : 0);
}

/** `false`: there is a key with the new name, which may not be replaced. */
function rename(keys: KeyAccess, from: Uint8Array, to: Uint8Array, replaces: boolean): boolean {
  if (!keys.exists(from)) throw new CommandError("ERR no such key");
  // A key of this name exists: it is the same one.
  if (equalBytes(from, to)) return false;
  if (!replaces && keys.exists(to)) return false;
  const expiresAt = keys.expiryOf(from);
  const value = new Uint8Array(keys.get(from)!);
  keys.delete(from);
  keys.setUntil(to, value, expiresAt);
  return true;
}

function restore(keys: KeyAccess, args: Arguments, reply: RespWriter): void {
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
  if (!replaces && keys.exists(key)) throw new CommandError("BUSYKEY Target key name already exists.");
  const ttl = integer(args[2]!);
  if (ttl < 0) throw new CommandError("ERR Invalid TTL value, must be >= 0");
  const value = valueOfDump(args[3]!);
  if (typeof value === "string") throw new CommandError(value);
  keys.setUntil(key, value, ttl === 0 ? -1 : isAbsolute ? ttl : keys.wallMs + ttl);
  reply.simple("OK");
}
