/**
 * The command with which `flotilla import --follow` stores its position atomically with its writes
 * (`docs/internals/decisions/moving-data.md#following-redis`).
 */
import type { ShardId } from "../../../protocol/ids.ts";
import { KEY_TYPE_ROWS } from "../../../protocol/key-types.ts";
import type { Transaction } from "../../data/transaction.ts";
import { equalBytes, utf8 } from "../../lib/bytes.ts";
import { type Arguments, optionName } from "../arguments.ts";
import type { CommandRow } from "../command.ts";
import type { Environment } from "../environment.ts";
import { CommandError, SYNTAX_ERROR } from "../errors.ts";
import { keyAt } from "../key-specs.ts";
import type { Reply } from "../reply.ts";

export const MARK_CHANGED = "ERR the import mark has another version";

const SPACE = 0x20;
const LISTED_KEYS = 500;
const ARGUMENT_COUNTS: ReadonlyMap<string, number> = new Map([
  ["GET", 3],
  ["CLEAR", 3],
  ["LIST", 4],
  ["SET", 5],
]);
const NO_MARK = new Uint8Array(0);
const FLUSHDB = [utf8("flushdb")];

/**
 * The key only names a shard. The version of a mark is its first word, and the empty string stands for no
 * mark. SET replaces the mark if it has that version, and makes the rest of its transaction a step of the
 * import (`Environment.beginImport`). CLEAR deletes the keys of the shard, and keeps the mark. LIST returns
 * the shard's next keys from `start` on, each followed by its type, and nothing at the end. Unlike SCAN, it
 * stays in one Raft group, and so sees the expired keys in a step of the import.
 */
export const IMPORT_MARK: CommandRow = {
  name: "importmark",
  arity: -3,
  flags: ["write", "admin", "noscript"],
  keys: [keyAt(1, "RW", "access", "update")],
  revealsAllKeyspaces: true,
  group: "flotilla",
  summary: "Reads or changes the position of flotilla import --follow in the shard of a key.",
  differences: [
    "This command is for the internal use of `flotilla import --follow`. Do not send it from your " +
      "programs.",
  ],
  syntax: "key (GET | CLEAR | LIST start | SET version mark)",
  execute: importMark,
};

function importMark(transaction: Transaction, args: Arguments, reply: Reply, environment: Environment): void {
  const action = optionName(args[2]!);
  if (args.length !== ARGUMENT_COUNTS.get(action)) throw new CommandError(SYNTAX_ERROR);
  const shard = transaction.scope.shardOf(args[1]!);
  if (action === "LIST") {
    if (!environment.mayReadAllKeys())
      throw new CommandError("NOPERM listing the keys of a shard needs the permission to read all keys");
    listKeys(transaction, shard, args[3]!, reply);
    return;
  }
  const mark = transaction.importMark(shard);
  if (action === "GET") {
    if (mark === undefined) reply.nullBulk();
    else reply.bulk(mark);
    return;
  }
  // The category @write includes this command, but a mark affects the keys of all users.
  if (!environment.mayRun(FLUSHDB))
    throw new CommandError("NOPERM changing an import mark needs the permission for FLUSHDB");
  if (action === "CLEAR") {
    const kept = mark && new Uint8Array(mark);
    transaction.clear(shard);
    transaction.setImportMark(shard, kept);
  } else {
    environment.beginImport();
    if (!equalBytes(versionOf(mark ?? NO_MARK), args[3]!)) throw new CommandError(MARK_CHANGED);
    transaction.setImportMark(shard, args[4]!.length === 0 ? undefined : args[4]);
  }
  reply.simple("OK");
}

function listKeys(transaction: Transaction, shard: ShardId, start: Uint8Array, reply: Reply): void {
  const range = { start, end: undefined, limit: LISTED_KEYS, keysOnly: true, withTypes: true } as const;
  const { entries } = transaction.scan(shard, range);
  reply.arrayHeader(2 * entries.length);
  for (const { key, type = "string" } of entries) {
    reply.bulk(key);
    reply.simple(KEY_TYPE_ROWS[type].redisName);
  }
}

function versionOf(mark: Uint8Array): Uint8Array {
  const end = mark.indexOf(SPACE);
  return end < 0 ? mark : mark.subarray(0, end);
}
