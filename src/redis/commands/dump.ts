import { deadlineOf, hasExpired } from "../../data/deadlines.ts";
import type { Transaction } from "../../data/transaction.ts";
import { type Arguments, integer, optionName } from "../arguments.ts";
import type { CommandRow, Resumable } from "../command.ts";
import { CommandError, SYNTAX_ERROR } from "../errors.ts";
import { keyAt } from "../key-specs.ts";
import { decodePayload, encodePayload } from "../rdb/dump-payload.ts";
import { buildValue, loadValue, type NewValue } from "../rdb/stored-value.ts";
import type { RdbValue } from "../rdb/value.ts";
import type { Reply } from "../reply.ts";

const DUMP: CommandRow = {
  name: "dump",
  arity: 2,
  flags: ["readonly"],
  keys: [keyAt(1, "RO", "access")],
  tips: ["nondeterministic_output"],
  summary: "Returns a value in Redis' format for RESTORE.",
  differences: [
    "The payload has the format of Redis 7.0. The payload of a hash whose fields expire needs Redis" +
      " 7.4 or later. That of a stream that has used `IDMP`, `IDMPAUTO` or `XCFGSET` needs Redis 8.6 or later. Valkey refuses both.",
    "A value other than a string or a JSON document may have at most 16 MiB. `SCANDUMP` reads larger ones of module types.",
  ],
  syntax: "key",
  execute: (transaction, args, reply) => dump(transaction, args[1]!, reply),
};

const RESTORE: CommandRow = {
  name: "restore",
  arity: -4,
  flags: ["write", "denyoom"],
  keys: [keyAt(1, "OW", "update")],
  categories: ["keyspace", "dangerous"],
  summary: "Creates a key from what DUMP returned.",
  differences: [
    "The command reads the payloads of Redis 6.2 to 8.8 and of Valkey 9, except those of arrays and" +
      " of module types that Flotilla lacks.",
    "A payload may be as long as a [value](../limits.md#sizes). It may expand to that size or 12 MiB, and to 250,000 elements. " +
      "The `DUMP` of a string of the maximum size is a few bytes too long.",
    "The node serves no other request during the command, so move a large collection in parts.",
    "The command counts as a use of the key for eviction, whatever `IDLETIME` and `FREQ` say.",
    "For example, this command copies the key `queue` from Redis or Valkey on port 6379 to Flotilla: " +
      "`redis-cli -p 6379 -D '' --raw dump queue | redis-cli -p 7001 -X payload restore queue 0 payload`. " +
      "To copy many keys, see [Moving data](../moving-data.md).",
  ],
  syntax:
    "key ttl:integer serialized-value [REPLACE] [ABSTTL] [IDLETIME seconds:integer] [FREQ frequency:integer]",
  execute: restore,
};

export const DUMP_COMMANDS: readonly CommandRow[] = [DUMP, RESTORE];

function* dump(transaction: Transaction, key: Uint8Array, reply: Reply): Resumable {
  const value = loadValue(transaction, key);
  if (value === undefined) reply.nullBulk();
  else reply.bulk(yield* encodePayload(value));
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
  const { nowMs, wallMs } = transaction;
  const deadline = ttl === 0 ? 0 : deadlineOf(isAbsolute ? "at" : "after", ttl, nowMs, wallMs);
  const build = (found: RdbValue): NewValue | undefined => buildValue(transaction, key, found, deadline);
  const value = decodePayload(args[3]!, build, transaction.work, transaction.limits.bulkBytesMax);
  // A deadline in the past deletes the key, and so does a hash whose fields have all expired.
  if (value !== undefined && !hasExpired(deadline, nowMs)) value.save("restore");
  else if (transaction.get(key) !== undefined) transaction.delete(key, "del");
  reply.simple("OK");
}
