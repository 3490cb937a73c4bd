/** XCFGSET and XIDMPRECORD, which concern the idempotent producers of a stream. */
import { compareIds } from "../../data/stream/id.ts";
import { DURATION_SECONDS_MAX, Producers, RECORDS_MAX } from "../../data/stream/producers.ts";
import { NO_EVENT, type Transaction } from "../../data/transaction.ts";
import { type Arguments, integer, optionName } from "../arguments.ts";
import type { CommandRow } from "../command.ts";
import { CommandError, SYNTAX_ERROR, wrongArity } from "../errors.ts";
import { keyAt } from "../key-specs.ts";
import type { Reply } from "../reply.ts";
import { collectionCommands } from "./collection-parts.ts";
import { CHANGES_STREAM } from "./shared-differences.ts";
import { exactId, existingStream } from "./stream-parts.ts";

const SETTINGS = new Map<string, readonly ["durationSeconds" | "recordsMax", max: number, unit: string]>([
  ["IDMP-DURATION", ["durationSeconds", DURATION_SECONDS_MAX, "seconds"]],
  ["IDMP-MAXSIZE", ["recordsMax", RECORDS_MAX, "entries"]],
]);

export const STREAM_PRODUCER_COMMANDS: readonly CommandRow[] = collectionCommands("stream", "stream", [
  {
    name: "xcfgset",
    arity: -2,
    flags: ["write", "fast"],
    keys: [keyAt(1, "RW", "update")],
    summary:
      "Sets for how long a stream remembers the messages of idempotent producers, and how many of each.",
    differences: [
      "The defaults are always 100 seconds and 100 messages. The settings `stream-idmp-duration` and " +
        "`stream-idmp-maxsize` are missing.",
      CHANGES_STREAM,
    ],
    syntax: "key [IDMP-DURATION seconds:integer] [IDMP-MAXSIZE count:integer]",
    execute: configure,
  },
  {
    name: "xidmprecord",
    arity: -5,
    flags: ["write", "denyoom", "fast"],
    keys: [keyAt(1, "RW", "update")],
    summary: "Records that an entry holds a message of an idempotent producer. Imports use it.",
    differences: [
      "Only Flotilla has `FORCE`. It accepts the id of a deleted entry, and replaces another record of the message.",
      "A producer's records are ordered by the ids of their entries, not by the time of this command.",
      CHANGES_STREAM,
    ],
    syntax: "key pid iid stream-id [FORCE]",
    execute: record,
  },
]);

function configure(transaction: Transaction, args: Arguments, reply: Reply): void {
  const stream = existingStream(transaction, args[1]!);
  const given: { durationSeconds?: number; recordsMax?: number } = {};
  for (let i = 2; i < args.length; i += 2) {
    const option = optionName(args[i]!);
    const setting = SETTINGS.get(option);
    if (setting === undefined || i + 1 === args.length) throw new CommandError(SYNTAX_ERROR);
    const [name, max, unit] = setting;
    if (name in given) throw new CommandError(`ERR ${option} specified multiple times`);
    const value = integer(args[i + 1]!);
    if (value < 1 || value > max)
      throw new CommandError(`ERR ${option} must be between 1 and ${max} ${unit}`);
    given[name] = value;
  }
  if (args.length === 2) throw new CommandError("ERR At least one parameter must be specified");
  const producers = new Producers(transaction, stream);
  const old = producers.settings;
  const settings = { ...old, ...given };
  if (settings.durationSeconds !== old.durationSeconds || settings.recordsMax !== old.recordsMax) {
    producers.clear();
    producers.settings = settings;
    producers.save();
    stream.save(NO_EVENT);
  }
  reply.simple("OK");
}

function record(transaction: Transaction, args: Arguments, reply: Reply): void {
  const isForced = args.length === 6 && optionName(args[5]!) === "FORCE";
  if (args.length > 5 && !isForced) throw new CommandError(wrongArity("xidmprecord"));
  const [producer, message, id] = [args[2]!, args[3]!, exactId(args[4]!)];
  if (producer.length === 0) throw new CommandError("ERR producer ID must be non-empty");
  if (message.length === 0) throw new CommandError("ERR idempotent ID must be non-empty");
  const stream = existingStream(transaction, args[1]!);
  if (!isForced && !stream.entries.has(id)) throw new CommandError("ERR No such message in stream");
  const producers = new Producers(transaction, stream);
  const known = producers.find(producer, message);
  if (known === undefined || compareIds(known, id) !== 0) {
    if (known !== undefined && !isForced)
      throw new CommandError("ERR IID already exists for this producer with a different stream ID");
    producers.record(producer, message, id);
    producers.save();
    stream.save(NO_EVENT);
  }
  reply.simple("OK");
}
