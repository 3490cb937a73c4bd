/** XREAD and XREADGROUP. */

import { CALL_BYTES_MAX, VALUE_BYTES_MAX } from "../../../protocol/limits.ts";
import { LOWEST_LIMITS } from "../../../protocol/step-limits.ts";
import { typeOf } from "../../data/collection-header.ts";
import { transactionTooLarge } from "../../data/errors.ts";
import { sharedOpener } from "../../data/shared-opener.ts";
import type { Consumer, ConsumerGroup } from "../../data/stream/group.ts";
import { compareIds, formatId, MAX_ID, MIN_ID, type StreamId } from "../../data/stream/id.ts";
import { advance } from "../../data/stream/lag.ts";
import type { Span } from "../../data/stream/section.ts";
import { Stream } from "../../data/stream/stream.ts";
import type { Transaction } from "../../data/transaction.ts";
import { bytesOfName, nameOfBytes, utf8 } from "../../lib/bytes.ts";
import { type Arguments, optionName } from "../arguments.ts";
import { type Supply, WAIT_RENEWAL_MS, type Consumer as WaitingConsumer } from "../blocking.ts";
import type { Resumable } from "../command.ts";
import type { Environment } from "../environment.ts";
import { CommandError } from "../errors.ts";
import type { KeySpec } from "../key-specs.ts";
import type { Reply } from "../reply.ts";
import { collectionCommands } from "./collection-parts.ts";
import { CHANGES_STREAM, DELIVERY_LIMIT } from "./shared-differences.ts";
import { countIdle, IdleEntries } from "./stream-idle.ts";
import {
  actAsConsumer,
  exactId,
  existingGroup,
  isSymbol,
  openGroup,
  writeEntries,
  writeEntry,
} from "./stream-parts.ts";
import { GROUP_KEYS_FROM, parseReadOptions, type ReadOptions } from "./stream-read-options.ts";
import { BASE_BYTES, Room } from "./stream-room.ts";

/** The name of a queue continues with the argument of CLAIM if any, a space, and the consumer group. */
export const GROUP_QUEUE = "stream";

interface Delivery {
  readonly id: StreamId;
  /** `undefined`: the entry was deleted. */
  readonly fields: Uint8Array | undefined;
  /** Only a claimed entry has these two. */
  readonly idleMs?: number;
  readonly deliveries?: number;
}

/** What XREADGROUP returns for one stream. */
interface Found {
  readonly key: Uint8Array;
  readonly group: ConsumerGroup;
  readonly deliveries: Delivery[];
  /** Whether the entries were pending already. */
  readonly isHistory: boolean;
  /** Whether the entries have used up the stream's share of `BASE_BYTES`. */
  readonly isCut: boolean;
}

/**
 * Each stream delivers at least one entry, however long. Beyond this total, its new entries wait for the next
 * call.
 */
const REPLY_BYTES_MAX = BASE_BYTES + VALUE_BYTES_MAX;
/**
 * When earlier streams have used up `BASE_BYTES`, the later ones share this much, so that a busy
 * stream does not starve them.
 */
const RESERVED_BYTES = BASE_BYTES / 2;
/** What an entry costs besides its fields and the name of its consumer. */
const DELIVERY_BYTES = 128;
/** The same with CLAIM, which makes more changes. */
const CLAIM_BYTES = 512;

const keysAfterStreams = (first: number): KeySpec[] => [
  { first, keyword: "STREAMS", last: -1, step: 1, limit: 2, flags: ["RO", "access"] },
];

export const STREAM_READ_COMMANDS = collectionCommands("stream", "stream", [
  {
    name: "xread",
    arity: -4,
    flags: ["readonly", "blocking", "movablekeys"],
    keys: keysAfterStreams(1),
    mayBlock: hasBlockOption,
    summary:
      "Returns the entries of streams after the given ids, or the last entry for the id +, or waits for one.",
    differences: ["A blocked `XREAD` keeps waiting if its key gets another type."],
    syntax: "[COUNT count:integer] [BLOCK milliseconds:integer] (STREAMS key ... id ...)",
    execute: read,
  },
  {
    name: "xreadgroup",
    arity: -7,
    flags: ["write", "blocking", "movablekeys"],
    keys: keysAfterStreams(GROUP_KEYS_FROM),
    mayBlock: hasBlockOption,
    summary: "Delivers new or pending entries to a consumer of a group, or waits for one.",
    differences: [
      DELIVERY_LIMIT,
      CHANGES_STREAM,
      "A consumer that finds no entry is marked as seen at most once a second.",
      "With `CLAIM`, a call returns at most 2 to 3 MiB and about 4,000 entries, whatever its `COUNT`.",
      "`CLAIM` takes entries that were delivered in the same millisecond, or released by `XNACK`, in the " +
        "order of their ids. An id other than `>` turns `CLAIM` off for its own stream only, while Redis " +
        "also turns it off for the following streams.",
      "The first `CLAIM` of a group sorts its pending entries by time. So does the first one after `RESTORE`, " +
        "or after `XGROUP DELCONSUMER` or `DELREF` has removed many of them. One call sorts 10,000 entries, or " +
        "skips 10,000 deleted ones. If there are more, it may miss idle entries, which later calls find. " +
        "A blocked call continues by itself.",
    ],
    syntax:
      "(GROUP group consumer) [COUNT count:integer] [BLOCK milliseconds:integer] " +
      "[CLAIM min-idle-time:integer] [NOACK] (STREAMS key ... id ...)",
    execute: readGroup,
  },
]);

/** Also true for a key or name that is spelled like the option, which is harmless. */
function hasBlockOption(args: Arguments): boolean {
  return args.some((argument) => argument.length === 5 && optionName(argument) === "BLOCK");
}

function* read(transaction: Transaction, args: Arguments, reply: Reply, environment: Environment): Resumable {
  const { keys, ids, count, timeoutMs } = parseReadOptions(args, false);
  const found: { key: Uint8Array; stream: Stream; span: Span }[] = [];
  const open = sharedOpener(transaction.work, keys.length, (key) =>
    environment.isRetry && !isStream(transaction, key) ? undefined : Stream.open(transaction, key),
  );
  // A client that waits repeats the command with these ids.
  const resolved = keys.map((key, i) => {
    const stream = open(key);
    const id = ids[i]!;
    if (isSymbol(id, "$")) return utf8(formatId(stream?.lastId ?? MIN_ID));
    if (isSymbol(id, ">"))
      throw new CommandError(
        "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.",
      );
    const start = isSymbol(id, "+") ? undefined : exactId(id);
    const span = stream && (start === undefined ? lastEntryOf(stream) : stream.entries.after(start, count));
    if (span !== undefined && span.to > span.from) found.push({ key, stream: stream!, span });
    return id;
  });
  if (found.length === 0 && timeoutMs !== undefined) {
    const starts = startsOf(keys, resolved);
    const repeated = [...args.slice(0, -keys.length), ...resolved];
    environment.block({ keys, timeoutMs, args: repeated, starts, supply: unreadAfter(starts) });
  }
  writeHeader(reply, found.length);
  for (const { key, stream, span } of found) {
    writeKey(reply, key);
    yield* writeEntries(reply, stream, span);
  }
}

/** A key that is named twice is read from its smaller id. */
function startsOf(keys: Arguments, ids: Arguments): ReadonlyMap<string, StreamId> {
  const starts = new Map<string, StreamId>();
  for (const [i, id] of ids.entries()) {
    const name = nameOfBytes(keys[i]!);
    const start = isSymbol(id, "+") ? MIN_ID : exactId(id);
    if (!starts.has(name) || compareIds(start, starts.get(name)!) < 0) starts.set(name, start);
  }
  return starts;
}

/** Counts the entries that a blocked XREAD would return. */
function unreadAfter(starts: ReadonlyMap<string, StreamId>): Supply {
  return (transaction, key) =>
    isStream(transaction, key)
      ? countAfter(Stream.open(transaction, key)!, starts.get(nameOfBytes(key))!)
      : 0;
}

function countAfter({ entries }: Stream, id: StreamId): number {
  const { from, to } = entries.after(id, Number.POSITIVE_INFINITY);
  return to - from;
}

function lastEntryOf(stream: Stream): Span {
  const { from, to } = stream.entries.all();
  return { from: Math.max(from, to - 1), to };
}

function readGroup(transaction: Transaction, args: Arguments, reply: Reply, environment: Environment): void {
  const options = parseReadOptions(args, true);
  const { keys, ids, timeoutMs, idleMsMin } = options;
  const { wallMs } = transaction;
  const name = options.group!;
  // A key may be named twice, and must be changed through one object.
  const open = sharedOpener(transaction.work, keys.length, (key) => {
    const group = existingGroup(transaction, key, name, " in XREADGROUP with GROUP option");
    return { group, collection: group.stream.collection };
  });
  const groups: ConsumerGroup[] = [];
  const starts = keys.map((key, i) => {
    groups.push(open(key).group);
    const symbol = (["$", "+"] as const).find((one) => isSymbol(ids[i]!, one));
    if (symbol === undefined) return isSymbol(ids[i]!, ">") ? MAX_ID : exactId(ids[i]!);
    throw new CommandError(
      `ERR The ${symbol} ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying ` +
        `a proper ID, or use the > ID to get new messages. The ${symbol} ID would just return an empty result set.`,
    );
  });
  const idle = idleMsMin === undefined ? undefined : new IdleEntries(idleMsMin, wallMs);
  if (idle !== undefined) transaction.expectLevel10?.("the option CLAIM");
  const entryBytes = (idle === undefined ? DELIVERY_BYTES : CLAIM_BYTES) + options.consumer!.length;
  const found: Found[] = [];
  let replyBytes = 0;
  let budgetBytes = BASE_BYTES;
  for (const [i, key] of keys.entries()) {
    const group = groups[i]!;
    const start = compareIds(starts[i]!, MAX_ID) === 0 ? undefined : starts[i];
    actAsConsumer(group, options.consumer!, wallMs, (consumer) => {
      const deliveries: Delivery[] = [];
      const upkeepLeft = idle?.upkeepLeft;
      let leftBytes = Math.max(budgetBytes, RESERVED_BYTES / keys.length);
      for (const delivery of candidates(group, consumer, start, options.count, idle)) {
        deliveries.push(delivery);
        leftBytes -= entryBytes + (delivery.fields?.length ?? 0);
        if (leftBytes <= 0) break;
      }
      const hasIndexed = idle?.upkeepLeft !== upkeepLeft;
      const bytes = deliveries.reduce((sum, { fields }) => sum + (fields?.length ?? 0), 0);
      if (start === undefined && replyBytes + bytes > REPLY_BYTES_MAX) return hasIndexed;
      replyBytes += bytes;
      // An empty list would tell the consumer that it has no pending entries.
      if (replyBytes > CALL_BYTES_MAX) throw transactionTooLarge(LOWEST_LIMITS);
      budgetBytes -= bytes + deliveries.length * entryBytes;
      if (start !== undefined) redeliver(group, consumer, deliveries, wallMs);
      else if (deliveries.length > 0) deliver(group, consumer, deliveries, wallMs, options);
      if (start !== undefined || deliveries.length > 0)
        found.push({ key, group, deliveries, isHistory: start !== undefined, isCut: leftBytes <= 0 });
      return deliveries.length > 0 || hasIndexed;
    });
  }
  if (idle === undefined && Number.isFinite(options.count) && found.some(({ isCut }) => isCut))
    fillRoom(new Room(transaction, environment.node.memory, options.consumer!), found, options, wallMs);
  if (found.length === 0 && timeoutMs !== undefined)
    environment.block({
      keys,
      timeoutMs,
      count: options.count,
      retryMs: idle && groups.reduce((ms, group) => Math.min(ms, idle.delayOf(group)), WAIT_RENEWAL_MS),
      consumer: groupConsumer(`${GROUP_QUEUE}${idleMsMin ?? ""} ${nameOfBytes(name)}`),
    });
  writeHeader(reply, found.length);
  for (const { key, deliveries, isHistory } of found) {
    writeKey(reply, key);
    reply.arrayHeader(deliveries.length);
    const further = idle === undefined || isHistory ? 0 : 2;
    for (const { id, fields, idleMs = 0, deliveries: count = 0 } of deliveries) {
      writeEntry(reply, id, fields, 0, further);
      if (further === 0) continue;
      reply.integer(idleMs);
      reply.integer(count);
    }
  }
}

/** Adds further entries to `found`, once every stream has had its share. */
function fillRoom(room: Room, found: readonly Found[], options: ReadOptions, wallMs: number): void {
  for (const { deliveries } of found) for (const { fields } of deliveries) if (!room.take(fields)) return;
  for (const { group, deliveries, isHistory } of found.filter(({ isCut }) => isCut)) {
    actAsConsumer(group, options.consumer!, wallMs, (consumer) => {
      const { length } = deliveries;
      const start = isHistory ? deliveries.at(-1)!.id : undefined;
      for (const delivery of candidates(group, consumer, start, options.count - length)) {
        if (!room.take(delivery.fields)) break;
        deliveries.push(delivery);
      }
      if (isHistory) redeliver(group, consumer, deliveries.slice(length), wallMs);
      else deliver(group, consumer, deliveries.slice(length), wallMs, options);
      return true;
    });
  }
}

/** The `idle` and then the new entries of the group, or the consumer's pending entries after `start`. */
function* candidates(
  group: ConsumerGroup,
  consumer: Consumer,
  start: StreamId | undefined,
  countMax: number,
  idle?: IdleEntries,
): Generator<Delivery, void> {
  const { entries } = group.stream;
  let left = countMax;
  if (idle !== undefined && start === undefined)
    for (const entry of idle.of(group)) {
      yield entry;
      if (--left === 0) return;
    }
  const source = start === undefined ? entries : group.pendingOf(consumer);
  const cursor = source.range(source.after(start ?? group.lastId, left));
  while (cursor.next()) {
    const id = source.keyOf(cursor);
    yield { id, fields: start === undefined ? cursor.value() : entries.get(id) };
  }
}

function deliver(
  group: ConsumerGroup,
  consumer: Consumer,
  deliveries: readonly Delivery[],
  wallMs: number,
  { needsAck }: ReadOptions,
): void {
  for (const { id, deliveries: earlier } of deliveries) {
    if (earlier === undefined) advance(group, id);
    if (earlier === undefined && !needsAck) continue;
    group.assign(id, consumer, wallMs, (earlier ?? 0) + 1);
    consumer.activeMs = wallMs;
  }
  group.save();
}

function redeliver(
  group: ConsumerGroup,
  consumer: Consumer,
  deliveries: readonly Delivery[],
  wallMs: number,
): void {
  for (const { id, fields } of deliveries)
    if (fields !== undefined) group.assign(id, consumer, wallMs, group.findPending(id)!.deliveries + 1);
}

/** `queue` begins with `GROUP_QUEUE`. */
export function groupConsumer(queue: string): WaitingConsumer {
  const space = queue.indexOf(" ");
  const idleMs = queue.slice(GROUP_QUEUE.length, space);
  const name = bytesOfName(queue.slice(space + 1));
  const groupAt = (transaction: Transaction, key: Uint8Array): ConsumerGroup | undefined =>
    isStream(transaction, key) ? openGroup(transaction, key, name) : undefined;
  return {
    queue,
    available: (transaction, key) => {
      const group = groupAt(transaction, key);
      // A missing key or group also ends the wait, with an error.
      if (group === undefined) return Number.POSITIVE_INFINITY;
      return undelivered(group) + (idleMs === "" ? 0 : countIdle(group, Number(idleMs), transaction.wallMs));
    },
    supply: (transaction, key) => undelivered(groupAt(transaction, key)),
  };
}

function undelivered(group: ConsumerGroup | undefined): number {
  return group === undefined ? 0 : countAfter(group.stream, group.lastId);
}

function isStream(transaction: Transaction, key: Uint8Array): boolean {
  const entry = transaction.get(key);
  return entry !== undefined && typeOf(entry) === "stream";
}

function writeHeader(reply: Reply, streams: number): void {
  if (streams === 0) reply.nullArray();
  else if (reply.protocolVersion === 3) reply.mapHeader(streams);
  else reply.arrayHeader(streams);
}

function writeKey(reply: Reply, key: Uint8Array): void {
  if (reply.protocolVersion === 2) reply.arrayHeader(2);
  reply.bulk(key);
}
