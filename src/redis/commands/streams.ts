/** The commands that add, remove and list the entries of a stream. */
import { VALUE_BYTES_MAX } from "../../../protocol/limits.ts";
import { encodeFields } from "../../data/stream/entry.ts";
import {
  adjacentId,
  compareIds,
  haveSameTime,
  idAt,
  MIN_ID,
  type StreamId,
  writeId,
} from "../../data/stream/id.ts";
import { messageNameOf } from "../../data/stream/message-name.ts";
import { Producers } from "../../data/stream/producers.ts";
import { Stream } from "../../data/stream/stream.ts";
import { NO_EVENT, type Transaction } from "../../data/transaction.ts";
import { type Arguments, integer, optionName } from "../arguments.ts";
import type { Execute } from "../command.ts";
import { CommandError, SYNTAX_ERROR, wrongArity } from "../errors.ts";
import { keyAt } from "../key-specs.ts";
import type { Reply } from "../reply.ts";
import { collectionCommands } from "./collection-parts.ts";
import {
  counter,
  exactId,
  existingStream,
  NONDETERMINISTIC,
  POLICY_SYNTAX,
  parseBound,
  writeEntries,
} from "./stream-parts.ts";
import { STREAM_PRODUCER_COMMANDS } from "./stream-producers.ts";
import { parseTrimming, trim } from "./stream-trimming.ts";

const TRIMMING = "(MAXLEN | MINID) [= | ~] threshold [LIMIT count:integer]";

const TRIM_IN_STEPS = "To trim in steps, repeat XTRIM with ~ and LIMIT 10000";

const TRIM_DIFFERENCES = [
  "Trimming with `~` removes entries in blocks of 100 entries or about 4 KiB.",
  "With `ACKED` and an exact `MAXLEN`, the command skips pending entries and removes later " +
    "acknowledged entries until the stream has that length. Redis 8.8 may stop earlier and keep " +
    "more entries, depending on `stream-node-max-entries`.",
  "Trimming with `ACKED` visits each pending entry below the stream's `max-deleted-entry-id`. " +
    "After `XACKDEL`, `XDELEX` or `XDEL` has deleted a recent entry, each such trim may therefore " +
    "scan all older pending entries, even with `~` and `LIMIT`. The scan takes about 300 ms for " +
    "300,000 pending entries, and exceeds `--command-cpu-ms` at about a million.",
  "If `XSETID` has lowered `max-deleted-entry-id`, or if the stream comes from Redis 6.2, " +
    "trimming with `ACKED` may keep an acknowledged entry. That happens while a deleted entry near " +
    "it is still pending.",
];

export const STREAM_COMMANDS = collectionCommands("stream", "stream", [
  {
    name: "xadd",
    arity: -5,
    flags: ["write", "denyoom", "fast"],
    keys: [keyAt(1, "RW", "update")],
    tips: NONDETERMINISTIC,
    howToDivide: TRIM_IN_STEPS,
    summary: "Appends an entry to a stream, and returns its id.",
    differences: [
      "A message that `IDMP` or `IDMPAUTO` recognizes as a duplicate counts as a change of the stream for `WATCH`.",
      "The expired records of idempotent producers take space until later messages with `IDMP` or " +
        "`IDMPAUTO` remove them, or until `XCFGSET` changes a setting.",
      "The options that trim the stream differ from Redis in the same ways as `XTRIM`.",
    ],
    syntax: `key [NOMKSTREAM] ${POLICY_SYNTAX} [IDMPAUTO pid | IDMP pid iid] [${TRIMMING}] (* | id) (field value) ...`,
    execute: add,
  },
  {
    name: "xtrim",
    arity: -4,
    flags: ["write"],
    keys: [keyAt(1, "RW", "delete")],
    tips: NONDETERMINISTIC,
    howToDivide: TRIM_IN_STEPS,
    summary: "Removes the oldest entries of a stream, and returns their number.",
    differences: TRIM_DIFFERENCES,
    syntax: `key (${TRIMMING}) ${POLICY_SYNTAX}`,
    execute: (transaction, args, reply) => {
      const options = parseTrimming(args, false);
      const stream = Stream.open(transaction, args[1]!);
      const removed = stream === undefined ? 0 : trim(stream, options);
      if (removed > 0) stream!.save("xtrim");
      reply.integer(removed);
    },
  },
  {
    name: "xdel",
    arity: -3,
    flags: ["write", "fast"],
    keys: [keyAt(1, "RW", "delete")],
    summary: "Removes entries from a stream, and returns how many existed.",
    syntax: "key id ...",
    execute: (transaction, args, reply) => {
      const stream = Stream.open(transaction, args[1]!);
      if (stream === undefined) return reply.integer(0);
      const removed = args.slice(2).filter((id) => stream.delete(exactId(id))).length;
      if (removed > 0) stream.save("xdel");
      reply.integer(removed);
    },
  },
  {
    name: "xlen",
    arity: 2,
    flags: ["readonly", "fast"],
    keys: [keyAt(1, "RO")],
    summary: "Returns the number of entries in a stream.",
    syntax: "key",
    execute: (transaction, args, reply) => reply.integer(Stream.open(transaction, args[1]!)?.length ?? 0),
  },
  {
    name: "xrange",
    arity: -4,
    flags: ["readonly"],
    keys: [keyAt(1, "RO", "access")],
    summary: "Returns the entries of a stream between two ids.",
    syntax: "key start end [COUNT count:integer]",
    execute: range(false),
  },
  {
    name: "xrevrange",
    arity: -4,
    flags: ["readonly"],
    keys: [keyAt(1, "RO", "access")],
    summary: "Like XRANGE, with the newest entry first.",
    syntax: "key end start [COUNT count:integer]",
    execute: range(true),
  },
  {
    name: "xsetid",
    arity: -3,
    flags: ["write", "denyoom", "fast"],
    keys: [keyAt(1, "RW", "update")],
    summary: "Sets the last id and the counters of a stream.",
    syntax: "key last-id [ENTRIESADDED entries-added:integer] [MAXDELETEDID max-deleted-id]",
    execute: setId,
  },
]).concat(STREAM_PRODUCER_COMMANDS);

function add(transaction: Transaction, args: Arguments, reply: Reply): void {
  const key = args[1]!;
  const options = parseTrimming(args, true);
  const { id: given, picksSequence, fieldsAt, producer } = options;
  if (fieldsAt >= args.length || (args.length - fieldsAt) % 2 === 1)
    throw new CommandError(wrongArity("xadd"));
  if (!picksSequence && compareIds(given!, MIN_ID) === 0)
    throw new CommandError("ERR The ID specified in XADD must be greater than 0-0");
  const existing = Stream.open(transaction, key);
  if (existing === undefined && !options.createsStream) {
    reply.nullBulk();
    return;
  }
  const stream = existing ?? Stream.create(transaction, key);
  const producers = producer && new Producers(transaction, stream);
  const message = producer && (options.message ?? messageNameOf(args.slice(fieldsAt), transaction.work));
  const earlier = producers?.find(producer!, message!);
  if (earlier !== undefined) {
    producers!.countDuplicate();
    producers!.save();
    stream.save(NO_EVENT);
    writeId(reply, earlier);
    return;
  }
  const id = newId(stream.lastId, given, picksSequence, transaction.wallMs);
  const fields = encodeFields(args, fieldsAt);
  if (fields.length > VALUE_BYTES_MAX)
    throw new CommandError(`ERR the entry has ${fields.length} bytes, the limit is ${VALUE_BYTES_MAX}`);
  stream.append(id, fields);
  producers?.record(producer!, message!, id);
  producers?.save();
  const removed = trim(stream, options);
  stream.save("xadd");
  if (removed > 0) transaction.notify(key, "xtrim");
  writeId(reply, id);
}

function newId(
  lastId: StreamId,
  given: StreamId | undefined,
  picksSequence: boolean,
  wallMs: number,
): StreamId {
  const wanted = given ?? idAt(Math.floor(wallMs));
  if (compareIds(wanted, lastId) > 0) return wanted;
  const next = adjacentId(lastId, 1);
  if (next === undefined)
    throw new CommandError("ERR The stream has exhausted the last possible ID, unable to add more items");
  if (given === undefined || (picksSequence && haveSameTime(given, lastId) && haveSameTime(given, next)))
    return next;
  throw new CommandError("ERR The ID specified in XADD is equal or smaller than the target stream top item");
}

function range(isReverse: boolean): Execute {
  return (transaction, args, reply) => {
    const start = parseBound(args[isReverse ? 3 : 2]!, "start");
    const end = parseBound(args[isReverse ? 2 : 3]!, "end");
    let count = Number.POSITIVE_INFINITY;
    for (let i = 4; i < args.length; i += 2) {
      if (optionName(args[i]!) !== "COUNT" || i + 1 === args.length) throw new CommandError(SYNTAX_ERROR);
      count = integer(args[i + 1]!);
    }
    const stream = Stream.open(transaction, args[1]!);
    if (stream === undefined) return reply.arrayHeader(0);
    if (count <= 0) return reply.nullArray();
    if (!isReverse) return writeEntries(reply, stream, stream.entries.between(start, end, count));
    const { from, to } = stream.entries.between(start, end);
    return writeEntries(reply, stream, { from: Math.max(from, to - count), to }, true);
  };
}

function setId(transaction: Transaction, args: Arguments, reply: Reply): void {
  const id = exactId(args[2]!);
  const requireAtLeast = (bound: StreamId, name: string): void => {
    if (compareIds(id, bound) < 0)
      throw new CommandError(`ERR The ID specified in XSETID is smaller than ${name}`);
  };
  let entriesAdded: number | undefined;
  let maxDeletedId = MIN_ID;
  for (let i = 3; i < args.length; i += 2) {
    const option = i + 1 < args.length ? optionName(args[i]!) : "";
    if (option === "ENTRIESADDED") {
      entriesAdded = counter(integer(args[i + 1]!));
      if (entriesAdded < 0) throw new CommandError("ERR entries_added must be positive");
    } else if (option === "MAXDELETEDID") {
      maxDeletedId = exactId(args[i + 1]!);
      requireAtLeast(maxDeletedId, "the provided max_deleted_entry_id");
    } else throw new CommandError(SYNTAX_ERROR);
  }
  const stream = existingStream(transaction, args[1]!);
  requireAtLeast(stream.maxDeletedId, "current max_deleted_entry_id");
  if (stream.length > 0)
    requireAtLeast(stream.entries.keyAt(stream.span.to - 1), "the target stream top item");
  if (entriesAdded !== undefined && entriesAdded < stream.length)
    throw new CommandError(
      "ERR The entries_added specified in XSETID is smaller than the target stream length",
    );
  stream.lastId = id;
  stream.entriesAdded = entriesAdded ?? stream.entriesAdded;
  if (compareIds(maxDeletedId, MIN_ID) > 0) stream.maxDeletedId = maxDeletedId;
  stream.save("xsetid");
  reply.simple("OK");
}
