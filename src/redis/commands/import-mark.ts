/**
 * The command with which `flotilla import --follow` stores its position atomically with its writes
 * (`docs/internals/decisions/following-redis.md`).
 */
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
const NO_MARK = new Uint8Array(0);
const FLUSHDB = [utf8("flushdb")];

/**
 * The key only names a shard. The version of a mark is its first word, and the empty string stands for no
 * mark. SET replaces the mark if it has that version, and makes the rest of its transaction a step of the
 * import (`Environment.beginImport`). CLEAR deletes the keys of the shard, and keeps the mark.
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
  syntax: "key (GET | CLEAR | SET version mark)",
  execute: importMark,
};

function importMark(transaction: Transaction, args: Arguments, reply: Reply, environment: Environment): void {
  const action = optionName(args[2]!);
  if (args.length !== (action === "SET" ? 5 : 3) || !["GET", "SET", "CLEAR"].includes(action))
    throw new CommandError(SYNTAX_ERROR);
  const shard = transaction.scope.shardOf(args[1]!);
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

function versionOf(mark: Uint8Array): Uint8Array {
  const end = mark.indexOf(SPACE);
  return end < 0 ? mark : mark.subarray(0, end);
}
