/** What the commands of streams share. */
import { streamSink, stringCountOf, writeFields } from "../../data/stream/entry.ts";
import { type Consumer, ConsumerGroup } from "../../data/stream/group.ts";
import { adjacentId, MAX_ID, MIN_ID, parseId, type StreamId, writeId } from "../../data/stream/id.ts";
import type { Span } from "../../data/stream/section.ts";
import { Stream } from "../../data/stream/stream.ts";
import { NO_EVENT, type Transaction } from "../../data/transaction.ts";
import { shownText } from "../arguments.ts";
import type { Resumable } from "../command.ts";
import { CommandError, NO_SUCH_KEY } from "../errors.ts";
import type { Reply } from "../reply.ts";
import { writeLeaves } from "./collection-parts.ts";

export const CONSUMER_CREATED = "xgroup-createconsumer";
export const NONDETERMINISTIC = ["nondeterministic_output"];
/** A consumer that finds nothing is marked as seen at most this often, so that polling rarely writes. */
const SEEN_INTERVAL_MS = 1000;

const shownName = (name: Uint8Array): string => shownText(name, 1024);

/**
 * What happens to an entry that a consumer group has not acknowledged. KEEPREF, the default, removes it and
 * leaves it pending. DELREF also ends that. ACKED keeps the entry.
 */
export type Policy = "KEEPREF" | "DELREF" | "ACKED";
export const POLICY_SYNTAX = "[KEEPREF | DELREF | ACKED]";
export const IDS_SYNTAX = "(IDS numids:integer id ...)";

export function isPolicy(option: string): option is Policy {
  return option === "KEEPREF" || option === "DELREF" || option === "ACKED";
}

/** Whether an argument consists of one character. */
export function isSymbol(argument: Uint8Array, symbol: string): boolean {
  return argument.length === 1 && argument[0] === symbol.charCodeAt(0);
}

/** Like `parseId`, but throws `CommandError`. */
export function exactId(argument: Uint8Array, fallback = MIN_ID): StreamId {
  const id = parseId(argument, fallback);
  if (id === undefined) throw new CommandError("ERR Invalid stream ID specified as stream command argument");
  return id;
}

/** Also accepts `-` and `+`. */
export function idOrExtreme(argument: Uint8Array, fallback = MIN_ID): StreamId {
  if (isSymbol(argument, "-")) return MIN_ID;
  return isSymbol(argument, "+") ? MAX_ID : exactId(argument, fallback);
}

/** Parses one end of an interval, which `(` excludes. Returns the outermost id that is included. */
export function parseBound(argument: Uint8Array, side: "start" | "end"): StreamId {
  const fallback = side === "start" ? MIN_ID : MAX_ID;
  if (argument.length < 2 || argument[0] !== 0x28) return idOrExtreme(argument, fallback);
  const id = adjacentId(exactId(argument.subarray(1), fallback), side === "start" ? 1 : -1);
  if (id === undefined) throw new CommandError(`ERR invalid ${side} ID for the interval`);
  return id;
}

/** Rejects a value that the counters of a stream cannot hold exactly. */
export function counter(value: number): number {
  if (value <= Number.MAX_SAFE_INTEGER) return value;
  throw new CommandError(`ERR value is out of range, must be at most ${Number.MAX_SAFE_INTEGER}`);
}

export function existingStream(transaction: Transaction, key: Uint8Array): Stream {
  const stream = Stream.open(transaction, key);
  if (stream === undefined) throw new CommandError(NO_SUCH_KEY);
  return stream;
}

/** `undefined`: the key or the group does not exist. */
export function openGroup(
  transaction: Transaction,
  key: Uint8Array,
  name: Uint8Array,
): ConsumerGroup | undefined {
  const stream = Stream.open(transaction, key);
  return stream && ConsumerGroup.open(stream, name);
}

/** `context` ends the error. */
export function existingGroup(
  transaction: Transaction,
  key: Uint8Array,
  name: Uint8Array,
  context = "",
): ConsumerGroup {
  const group = openGroup(transaction, key, name);
  if (group !== undefined) return group;
  throw new CommandError(
    `NOGROUP No such key '${shownName(key)}' or consumer group '${shownName(name)}'${context}`,
  );
}

/** Like `existingGroup`, with the error of XGROUP and XINFO. */
export function groupIn(stream: Stream, key: Uint8Array, name: Uint8Array): ConsumerGroup {
  const group = ConsumerGroup.open(stream, name);
  if (group !== undefined) return group;
  throw new CommandError(
    `NOGROUP No such consumer group '${shownName(name)}' for key name '${shownName(key)}'`,
  );
}

/**
 * Creates the consumer if necessary, calls `act`, and saves the stream if it has changed. `act` returns
 * whether it changed the stream.
 */
export function actAsConsumer(
  group: ConsumerGroup,
  name: Uint8Array,
  wallMs: number,
  act: (consumer: Consumer) => boolean,
): void {
  const known = group.consumer(name);
  const consumer = known ?? group.createConsumer(name, wallMs);
  if (!act(consumer) && known !== undefined && wallMs - known.seenMs < SEEN_INTERVAL_MS) return;
  consumer.seenMs = wallMs;
  group.saveConsumer(consumer);
  group.stream.save(known === undefined ? CONSUMER_CREATED : NO_EVENT);
}

/**
 * `fields` is `undefined` for a pending entry that was deleted. They begin at the offset `start`. The caller
 * writes `further` items after them.
 */
export function writeEntry(
  reply: Reply,
  id: StreamId,
  fields: Uint8Array | undefined,
  start = 0,
  further = 0,
): void {
  reply.arrayHeader(2 + further);
  writeId(reply, id);
  if (fields === undefined) reply.nullArray();
  else {
    reply.arrayHeader(stringCountOf(fields, start));
    writeFields(reply, fields, start);
  }
}

export function writeEntries(reply: Reply, { entries }: Stream, span: Span, isReverse = false): Resumable {
  reply.arrayHeader(span.to - span.from);
  const sink = streamSink((id, fields, start) => writeEntry(reply, id, fields, start));
  return writeLeaves(entries.range(span, isReverse), sink, 0, true);
}
