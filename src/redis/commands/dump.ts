import { deadlineOf, hasExpired } from "../../data/deadlines.ts";
import type { Transaction } from "../../data/transaction.ts";
import { type Arguments, integer, optionName } from "../arguments.ts";
import type { CommandRow } from "../command.ts";
import { CommandError, SYNTAX_ERROR } from "../errors.ts";
import { keyAt } from "../key-specs.ts";
import { decodePayload, encodePayload } from "../rdb/dump-payload.ts";
import { malformed } from "../rdb/value.ts";
import type { Reply } from "../reply.ts";
import { getString } from "./string-value.ts";

export const DUMP_COMMANDS: readonly CommandRow[] = [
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
      else reply.bulk(encodePayload({ type: "string", bytes: value }));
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
  const value = decodePayload(args[3]!, (found) =>
    found.type === "string" ? new Uint8Array(found.bytes) : malformed("the value is not a string"),
  );
  const { nowMs, wallMs } = transaction;
  const deadline = ttl === 0 ? 0 : deadlineOf(isAbsolute ? "at" : "after", ttl, nowMs, wallMs);
  if (!hasExpired(deadline, nowMs)) transaction.put(key, value, deadline, "restore");
  else if (transaction.get(key) !== undefined) transaction.delete(key, "del");
  reply.simple("OK");
}
