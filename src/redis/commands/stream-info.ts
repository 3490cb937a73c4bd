/** XINFO. */
import { type Consumer, ConsumerGroup, decodePending, UNKNOWN } from "../../data/stream/group.ts";
import { formatId, MAX_ID, MIN_ID, type StreamId, writeId } from "../../data/stream/id.ts";
import { lagOf } from "../../data/stream/lag.ts";
import { type Producer, Producers } from "../../data/stream/producers.ts";
import type { Section } from "../../data/stream/section.ts";
import type { Stream } from "../../data/stream/stream.ts";
import type { Transaction } from "../../data/transaction.ts";
import { PAGE_LIMITS } from "../../data/tree/balance.ts";
import type { Cursor } from "../../data/tree/cursor.ts";
import { NO_BYTES } from "../../data/tree/page.ts";
import { type Arguments, integer, optionName, shownText } from "../arguments.ts";
import type { CommandRow, Resumable } from "../command.ts";
import { CommandError, wrongSubcommand } from "../errors.ts";
import { keyAt } from "../key-specs.ts";
import type { Reply } from "../reply.ts";
import { collectionCommands } from "./collection-parts.ts";
import { existingStream, groupIn, NONDETERMINISTIC, writeEntries, writeEntry } from "./stream-parts.ts";
import { countReleased } from "./stream-release.ts";

/** `undefined` is written as null. */
type Properties = Readonly<Record<string, number | string | Uint8Array | undefined>>;

const KEYS = [keyAt(2, "RO", "access")];
const FULL_COUNT = 10;
/** PRODUCERS lists no further producer once it has this many records. */
const LISTED_RECORDS = 2000;

const SUBCOMMANDS = collectionCommands("stream", "stream", [
  {
    name: "stream",
    arity: -3,
    flags: ["readonly"],
    keys: KEYS,
    summary: "Describes a stream; with FULL, also its entries, groups and consumers.",
    differences: [
      "The six fields from `idmp-duration` to `iids-duplicates` appear once the stream has had an idempotent " +
        "producer, or `XCFGSET` has changed a setting. `nacked-count` appears if it is not 0. Older client " +
        "libraries refuse a reply with these fields.",
      "Only Flotilla has `PRODUCERS`, which exports use. It lists some of the idempotent producers whose names " +
        "follow `after`, each as its name and a list of idempotent ids and entry ids. Begin with an empty " +
        "name, and continue with the last one until the list is empty.",
    ],
    syntax: "key [FULL [COUNT count:integer] | PRODUCERS after]",
    execute: (transaction, args, reply) => {
      const stream = existingStream(transaction, args[2]!);
      const producers = new Producers(transaction, stream);
      if (args.length === 3) return describeStream(reply, stream, producers);
      return args.length === 5 && optionName(args[3]!) === "PRODUCERS"
        ? listProducers(reply, producers, args[4]!)
        : describeFully(reply, stream, producers, parseFull(args));
    },
  },
  {
    name: "groups",
    arity: 3,
    flags: ["readonly"],
    keys: KEYS,
    summary: "Describes the consumer groups of a stream.",
    syntax: "key",
    execute: describeGroups,
  },
  {
    name: "consumers",
    arity: 4,
    flags: ["readonly"],
    keys: KEYS,
    tips: NONDETERMINISTIC,
    summary: "Describes the consumers of a group.",
    syntax: "key group",
    execute: describeConsumers,
  },
]);

export const XINFO: CommandRow = {
  name: "xinfo",
  arity: -2,
  flags: [],
  group: "stream",
  summary: "Describes streams and their consumer groups.",
  subcommands: SUBCOMMANDS,
};

function* describeGroups(transaction: Transaction, args: Arguments, reply: Reply): Resumable {
  const stream = existingStream(transaction, args[2]!);
  reply.arrayHeader(ConsumerGroup.count(stream));
  for (const group of ConsumerGroup.all(stream)) {
    const { name, consumerCount, pending } = group;
    yield writeMap(reply, { name, consumers: consumerCount, pending: pending.size, ...progressOf(group) });
  }
}

function* describeConsumers(transaction: Transaction, args: Arguments, reply: Reply): Resumable {
  const group = groupIn(existingStream(transaction, args[2]!), args[2]!, args[3]!);
  const since = (timeMs: number): number => (timeMs < 0 ? -1 : Math.max(0, transaction.wallMs - timeMs));
  reply.arrayHeader(group.consumerCount);
  for (const consumer of group.consumers()) {
    const { name, seenMs, activeMs } = consumer;
    const pending = group.pendingOf(consumer).size;
    yield writeMap(reply, { name, pending, idle: since(seenMs), inactive: since(activeMs) });
  }
}

function* describeStream(reply: Reply, stream: Stream, producers: Producers): Resumable {
  const properties = yield* propertiesOf(stream, producers);
  writeMap(reply, { ...properties, groups: ConsumerGroup.count(stream) }, 2);
  const { from, to } = stream.span;
  for (const [name, rank] of [
    ["first-entry", from],
    ["last-entry", to - 1],
  ] as const) {
    reply.text(name);
    if (from === to) reply.nullBulk();
    else writeEntry(reply, stream.entries.keyAt(rank), stream.tree.valueAt(rank));
  }
}

/** Returns the most entries to list in each place. */
function parseFull(args: Arguments): number {
  const hasCount = args.length === 6 && optionName(args[4]!) === "COUNT";
  if (optionName(args[3]!) !== "FULL" || (args.length > 4 && !hasCount))
    throw new CommandError(wrongSubcommand("XINFO", shownText(args[1]!)));
  const count = hasCount ? integer(args[5]!) : FULL_COUNT;
  return count < 0 ? FULL_COUNT : count || Number.POSITIVE_INFINITY;
}

function* describeFully(reply: Reply, stream: Stream, producers: Producers, count: number): Resumable {
  writeMap(reply, yield* propertiesOf(stream, producers), 2);
  reply.text("entries");
  yield* writeEntries(reply, stream, stream.entries.between(MIN_ID, MAX_ID, count));
  reply.text("groups");
  reply.arrayHeader(ConsumerGroup.count(stream));
  for (const group of ConsumerGroup.all(stream)) {
    const released = yield* countReleased(group, group.consumer(NO_BYTES));
    const counts = { "pel-count": group.pending.size, ...(released > 0 && { "nacked-count": released }) };
    yield writeMap(reply, { name: group.name, ...progressOf(group), ...counts }, 2);
    yield* writePending(reply, group.pending, count, (id, cursor) => {
      const { owner, deliveredMs, deliveries } = decodePending(cursor.value());
      reply.arrayHeader(4);
      writeId(reply, id);
      reply.bulk(owner);
      reply.integer(deliveredMs);
      reply.integer(deliveries);
    });
    reply.text("consumers");
    reply.arrayHeader(group.consumerCount);
    for (const consumer of group.consumers()) yield* describeConsumer(reply, group, consumer, count);
  }
}

function* describeConsumer(reply: Reply, group: ConsumerGroup, consumer: Consumer, count: number): Resumable {
  const { name, seenMs, activeMs } = consumer;
  const owned = group.pendingOf(consumer);
  yield writeMap(reply, { name, "seen-time": seenMs, "active-time": activeMs, "pel-count": owned.size }, 1);
  yield* writePending(reply, owned, count, (id) => {
    const { deliveredMs, deliveries } = group.findPending(id)!;
    reply.arrayHeader(3);
    writeId(reply, id);
    reply.integer(deliveredMs);
    reply.integer(deliveries);
  });
}

function* writePending(
  reply: Reply,
  section: Section,
  count: number,
  write: (id: StreamId, cursor: Cursor) => void,
): Resumable {
  const span = section.between(MIN_ID, MAX_ID, count);
  reply.text("pending");
  reply.arrayHeader(span.to - span.from);
  for (const cursor = section.range(span); cursor.next(); ) yield write(section.keyOf(cursor), cursor);
}

function* listProducers(reply: Reply, producers: Producers, after: Uint8Array): Resumable {
  const found: Producer[] = [];
  let left = LISTED_RECORDS;
  for (const { count, load } of producers.list(after)) {
    if (count > 0) found.push(load());
    left -= count;
    if (left <= 0) break;
    yield;
  }
  reply.arrayHeader(found.length);
  for (const { name, records } of found) {
    reply.arrayHeader(2);
    reply.bulk(name);
    reply.arrayHeader(records.length);
    for (const record of records) {
      reply.arrayHeader(2);
      reply.bulk(record.name);
      yield writeId(reply, record.id);
    }
  }
}

function* propertiesOf(stream: Stream, producers: Producers): Generator<void, Properties> {
  // Clients expect the size of Redis' radix tree. The closest figure here is an estimate of the pages.
  const pages = Math.ceil(stream.bytes / PAGE_LIMITS.leafBytes);
  return {
    length: stream.length,
    "radix-tree-keys": Math.min(stream.length, pages),
    "radix-tree-nodes": pages,
    "last-generated-id": formatId(stream.lastId),
    "max-deleted-entry-id": formatId(stream.maxDeletedId),
    "entries-added": stream.entriesAdded,
    "recorded-first-entry-id": formatId(stream.firstId),
    ...(producers.isStored && (yield* propertiesOfProducers(producers))),
  };
}

function* propertiesOfProducers(producers: Producers): Generator<void, Properties> {
  let [names, records] = [0, 0];
  for (const { count } of producers.list()) {
    if (count > 0) names++;
    records += count;
    yield;
  }
  const { durationSeconds, recordsMax, added, duplicates } = producers.settings;
  return {
    "idmp-duration": durationSeconds,
    "idmp-maxsize": recordsMax,
    "pids-tracked": names,
    "iids-tracked": records,
    "iids-added": added,
    "iids-duplicates": duplicates,
  };
}

function progressOf(group: ConsumerGroup): Properties {
  return {
    "last-delivered-id": formatId(group.lastId),
    "entries-read": group.entriesRead === UNKNOWN ? undefined : group.entriesRead,
    lag: lagOf(group),
  };
}

/** The caller writes `further` pairs after these. */
function writeMap(reply: Reply, properties: Properties, further = 0): void {
  const pairs = Object.entries(properties);
  reply.mapHeader(pairs.length + further);
  for (const [name, value] of pairs) {
    reply.text(name);
    if (value === undefined) reply.nullBulk();
    else if (typeof value === "number") reply.integer(value);
    else if (typeof value === "string") reply.text(value);
    else reply.bulk(value);
  }
}
