/** Encodes the Redis commands in `call` and `query` requests, and their results. */

import { fromUtf8, utf8 } from "../../src/lib/bytes.ts";
import { type ByteWriter, CborReader } from "../cbor.ts";
import { isNodeId, type NodeId, type ShardId, shardId } from "../ids.ts";
import { SHARDS_MAX } from "../limits.ts";
import { type ShardRange, shardRange } from "../shard-range.ts";

/** The name of a command, then its arguments. */
type Arguments = readonly Uint8Array[];

/** A leader ends a pipeline when its replies reach this size, unless `Pipeline.replyBytes` asks for more. */
export const PIPELINE_REPLY_BYTES = 256 * 1024;
export const PIPELINE_REPLY_BYTES_MAX = 4 * 1024 * 1024;

/** Consecutive commands of one connection. */
export interface Pipeline {
  /**
   * The name of the connection's keyspace ("0" for the default one), or `undefined` if the sender has
   * omitted the name.
   */
  readonly database: string | undefined;
  /**
   * The scripts that the steps run with EVALSHA. If `text` is missing, the leader looks `sha` up in its
   * cache.
   */
  readonly scripts: readonly { readonly sha: string; readonly text: Uint8Array | undefined }[];
  readonly steps: readonly Step[];
  /** Set in a bundle, which has no steps of its own. */
  readonly pieces?: readonly Piece[] | undefined;
  /**
   * Set if a step may block, as BLPOP may. The pipeline ends before such a step if it finds nothing, or after
   * it if it is the first. Before level 10, a pipeline with a ticket has only one step.
   */
  readonly ticket?: Ticket | undefined;
  /**
   * Set if the first step is a read whose reply may come in parts. 0 requests the first part. Further steps
   * are not executed if the read pauses.
   */
  readonly cursor?: number | undefined;
  /** Asks the leader to report which keys the scripts have read and written. CLIENT TRACKING needs them. */
  readonly wantsScriptKeys?: boolean | undefined;
  /**
   * The step at index `i` derives its random choices from `seed + i`. A step that is sent again keeps that
   * number, and so repeats its choices.
   */
  readonly seed?: number | undefined;
  /**
   * How long ago the first step reached the client's node. If this is set, the steps leave new elements to
   * the clients that were blocked by then. A step that the leader has undone always has it, and then keeps
   * its place behind a large step. Needs `seed`.
   */
  readonly ageMs?: number | undefined;
  /** The size of the replies at which a leader on another node ends this query. */
  readonly replyBytes?: number | undefined;
}

/** The steps of a bundle (`bundles.ts`) for the group of these shards. */
export interface Piece extends ShardRange {
  /** For statistics: how many of the clients' steps begin in this piece. */
  readonly steps: number;
  /** An encoded `Pipeline`. */
  readonly commands: Uint8Array;
}

/** Identifies a client that may block, so that the leader can wake it. */
export interface Ticket {
  readonly node: NodeId;
  readonly client: number;
  /**
   * The client's place in the queue of blocked clients, as assigned by the leader; 0 at the first attempt.
   */
  readonly order: number;
  /** Set if pops must store receipts. See `receiptOfStep`. */
  readonly receipt?: string | undefined;
}

/** The id of the receipt that the step with this index stores, given that of the ticket. */
export function receiptOfStep(receipt: string | undefined, step: number): string | undefined {
  return receipt === undefined || step === 0 ? receipt : `${receipt}.${step}`;
}

/**
 * Says that a blocking command, such as BLPOP, has found no data. The client's node holds back the reply in
 * `CallResult.replies`, and sends it only if the command times out. Until then, the leader may tell the node
 * to retry the command.
 */
export interface Blocked {
  readonly order: number;
  /** How long the command may block; 0 means forever. */
  readonly timeoutMs: number;
  /**
   * The command to send on retry, or empty to resend the original. For example, XREAD replaces `$` (the
   * stream's last id) by the actual id, so that the retry finds the entries that were added meanwhile.
   */
  readonly args: Arguments;
  /** The command must be repeated after this time at the latest. It needs feature level 10. */
  readonly retryMs?: number | undefined;
}

/** Marks a reply as one part of a long reply, which the sender fetches with several queries. */
export interface Part {
  /**
   * Whether this part begins the reply. That can also happen for a cursor other than 0: a leader that does
   * not know the cursor sends the reply again from its beginning.
   */
  readonly isFirst: boolean;
  /** The cursor with which to request the next part, or 0 if this part is the last. */
  readonly cursor: number;
}

/** The unit that runs atomically and has one reply: a command, or a MULTI block. */
export type Step = Arguments | MultiBlock;

export interface MultiBlock {
  readonly watched: readonly { readonly key: Uint8Array; readonly token: Uint8Array }[];
  readonly commands: readonly Arguments[];
}

export interface CallResult {
  /**
   * One RESP reply for each step that was executed. The sender must resend the remaining steps. An empty list
   * means that the leader lacks a script, or has dropped a stale attempt of a blocking command, unless the
   * result has `restMs`.
   */
  readonly replies: readonly Uint8Array[];
  /**
   * Pub/Sub messages that the steps have published. The client's node delivers them when it gets this result,
   * so subscribers hear of a write only after it is committed.
   */
  readonly messages: readonly MessageOfStep[];
  readonly blocked?: Blocked | undefined;
  readonly part?: Part | undefined;
  /** The leader has undone the first step, which may run long only after this time. */
  readonly restMs?: number | undefined;
  /** One item for each reply. Present only if the pipeline has set `wantsScriptKeys`. */
  readonly scriptKeys?: readonly ScriptKeys[] | undefined;
  /**
   * Identifies the call's write. Set only if the pipeline has `wantsScriptKeys` and has changed keys.
   */
  readonly record?: WrittenRecord | undefined;
}

/**
 * Identifies the write that a call made. CLIENT TRACKING NOLOOP needs this, because it must not notify a
 * client of the client's own writes.
 */
export interface WrittenRecord {
  readonly revision: number;
  readonly shards: readonly ShardId[];
}

/** The keys that the scripts of a step have read and written. */
export interface ScriptKeys {
  readonly read: readonly Uint8Array[];
  readonly written: readonly Uint8Array[];
}

export type Channels = "channels" | "shardChannels";

export interface PublishedMessage {
  readonly topic: Channels;
  readonly channel: Uint8Array;
  readonly content: Uint8Array;
}

export interface MessageOfStep extends PublishedMessage {
  /** The index of the step that has published the message. */
  readonly step: number;
}

const PUBLISH = { channels: utf8("publish"), shardChannels: utf8("spublish") } as const;

export function isMultiBlock(step: Step): step is MultiBlock {
  return !Array.isArray(step);
}

/** The encoded size of a command, or of the commands and watched keys of a MULTI block. */
export function sizeOfStep(step: Step): number {
  if (isMultiBlock(step))
    return step.commands.reduce((sum, args) => sum + sizeOfStep(args), sizeOfStep(watchList(step)));
  let bytes = headerBytes(step.length);
  for (const { length } of step) bytes += headerBytes(length) + length;
  return bytes;
}

function headerBytes(length: number): number {
  return length < 24 ? 1 : length < 0x100 ? 2 : length < 0x1_0000 ? 3 : 5;
}

/** Encodes a pipeline, with `scratch` as the work buffer. `scratch` must be empty, and is left empty. */
export function encodePipeline(scratch: ByteWriter, pipeline: Pipeline): Uint8Array {
  const { database, scripts, steps, pieces, ticket, cursor, seed, ageMs, replyBytes } = pipeline;
  scratch.text(database ?? "");
  if (ticket === undefined) scratch.nil();
  else {
    scratch.arrayHeader(ticket.receipt === undefined ? 3 : 4);
    scratch.text(ticket.node);
    scratch.uint(ticket.client);
    scratch.uint(ticket.order);
    if (ticket.receipt !== undefined) scratch.text(ticket.receipt);
  }
  if (cursor === undefined) scratch.nil();
  else scratch.uint(cursor);
  // The age is recognized by its place after the seed.
  if (seed !== undefined || ageMs !== undefined) scratch.uint(seed ?? 0);
  if (ageMs !== undefined) scratch.uint(ageMs);
  scratch.bool(pipeline.wantsScriptKeys === true);
  if (replyBytes !== undefined) scratch.uint(replyBytes);
  scratch.arrayHeader(scripts.length);
  for (const { sha, text } of scripts) {
    scratch.arrayHeader(2);
    scratch.text(sha);
    if (text === undefined) scratch.nil();
    else scratch.bytes(text);
  }
  if (pieces !== undefined) scratch.uint(pieces.length);
  for (const piece of pieces ?? []) {
    for (const number of [piece.first, piece.end, piece.steps]) scratch.uint(number);
    scratch.bytes(piece.commands);
  }
  for (const step of steps) {
    if (isMultiBlock(step)) {
      scratch.nil();
      writeList(scratch, watchList(step));
      scratch.arrayHeader(step.commands.length);
      for (const args of step.commands) writeList(scratch, args);
    } else writeList(scratch, step);
  }
  return scratch.take();
}

/** Long arguments are views of `commands`. Throws `ProtocolError` (BAD_REQUEST). */
export function decodePipeline(commands: Uint8Array): Pipeline {
  const reader = new CborReader(commands);
  const database = reader.text() || undefined;
  const ticket = reader.takeNil() ? undefined : readTicket(reader);
  const cursor = reader.takeNil() ? undefined : reader.uint();
  const seed = reader.isUint() ? reader.uint() : undefined;
  const ageMs = reader.isUint() ? reader.uint() : undefined;
  const wantsScriptKeys = reader.bool() || undefined;
  const replyBytes = reader.isUint() ? Math.min(reader.uint(), PIPELINE_REPLY_BYTES_MAX) : undefined;
  const scripts = readArray(reader, readScript);
  const pieces = reader.isUint() ? readPieces(reader) : undefined;
  const steps: Step[] = [];
  while (reader.remaining > 0) {
    if (!reader.takeNil()) steps.push(readCommand(reader));
    else steps.push({ watched: watchedIn(readList(reader)), commands: readArray(reader, readCommand) });
  }
  if (steps.length === 0 && (ticket !== undefined || cursor !== undefined))
    reader.refuse("a ticket or cursor without a step");
  return { database, scripts, steps, pieces, ticket, cursor, wantsScriptKeys, seed, ageMs, replyBytes };
}

export function encodeResult(
  writer: ByteWriter,
  { replies, messages, blocked, part, restMs, scriptKeys, record }: CallResult,
): void {
  writeList(writer, replies);
  writer.arrayHeader(messages.length);
  for (const message of messages) writeMessage(writer, message);
  if (restMs !== undefined) {
    writer.arrayHeader(0);
    writer.uint(restMs);
  } else if (blocked !== undefined) {
    writer.arrayHeader(blocked.retryMs === undefined ? 3 : 4);
    writer.uint(blocked.order);
    writer.uint(blocked.timeoutMs);
    writeList(writer, blocked.args);
    if (blocked.retryMs !== undefined) writer.uint(blocked.retryMs);
  } else if (part !== undefined) {
    writer.arrayHeader(2);
    writer.bool(part.isFirst);
    writer.uint(part.cursor);
  } else if (scriptKeys !== undefined) {
    writer.arrayHeader(1);
    writer.arrayHeader(2 * scriptKeys.length);
    for (const { read, written } of scriptKeys) {
      writeList(writer, read);
      writeList(writer, written);
    }
    if (record === undefined) return;
    writer.uint(record.revision);
    writer.arrayHeader(record.shards.length);
    for (const shard of record.shards) writer.uint(shard);
  }
}

/** The result may hold views of `bytes`. */
export function decodeResult(bytes: Uint8Array): CallResult {
  const reader = new CborReader(bytes);
  const replies = readList(reader);
  const messages = readArray(reader, readMessage);
  if (reader.remaining === 0) return { replies, messages };
  const items = reader.arrayHeader();
  if (items === 0) return { replies, messages, restMs: reader.uint() };
  if (items === 1) {
    if (reader.arrayHeader() !== 2 * replies.length) reader.refuse("keys that do not match the replies");
    return {
      replies,
      messages,
      scriptKeys: replies.map(() => ({ read: readList(reader), written: readList(reader) })),
      record:
        reader.remaining === 0
          ? undefined
          : { revision: reader.uint(), shards: readArray(reader, () => shardId(reader.uint())) },
    };
  }
  if (items === 2) return { replies, messages, part: { isFirst: reader.bool(), cursor: reader.uint() } };
  const blocked = { order: reader.uint(), timeoutMs: reader.uint(), args: readList(reader) };
  return { replies, messages, blocked: items === 3 ? blocked : { ...blocked, retryMs: reader.uint() } };
}

function readPieces(reader: CborReader): Piece[] {
  const pieces: Piece[] = [];
  for (let left = reader.uint(); left > 0; left--) {
    const [first, end] = [reader.uint(), reader.uint()];
    if (first < (pieces.at(-1)?.end ?? 0) || first >= end || end > SHARDS_MAX)
      reader.refuse("a piece with invalid shards");
    pieces.push({ ...shardRange(first, end), steps: reader.uint(), commands: reader.bytes() });
  }
  return pieces;
}

function readTicket(reader: CborReader): Ticket {
  const items = reader.arrayHeader();
  const node = items === 3 || items === 4 ? reader.text() : "";
  if (!isNodeId(node)) return reader.refuse("an invalid ticket");
  return {
    node,
    client: reader.uint(),
    order: reader.uint(),
    receipt: items === 4 ? reader.text() : undefined,
  };
}

function watchList({ watched }: MultiBlock): Uint8Array[] {
  return watched.flatMap(({ key, token }) => [key, token]);
}

function watchedIn(list: readonly Uint8Array[]): MultiBlock["watched"] {
  const watched = [];
  for (let i = 1; i < list.length; i += 2) watched.push({ key: list[i - 1]!, token: list[i]! });
  return watched;
}

function readScript(reader: CborReader): Pipeline["scripts"][number] {
  if (reader.arrayHeader() !== 2) reader.refuse("a script that is not a pair of hash and text");
  return { sha: reader.text(), text: reader.bytesOrNil() };
}

function writeMessage(writer: ByteWriter, { topic, channel, content, step }: MessageOfStep): void {
  writeList(writer, [PUBLISH[topic], channel, content, utf8(`${step}`)]);
}

function readMessage(reader: CborReader): MessageOfStep {
  const [name, channel, content, step] = readList(reader);
  const topic = name!.length === PUBLISH.channels.length ? "channels" : "shardChannels";
  return { topic, channel: channel!, content: content!, step: Number(fromUtf8(step!)) };
}

function readCommand(reader: CborReader): Arguments {
  const args = readList(reader);
  return args.length > 0 ? args : reader.refuse("a command without a name");
}

function writeList(writer: ByteWriter, items: readonly Uint8Array[]): void {
  writer.arrayHeader(items.length);
  for (const item of items) writer.bytes(item);
}

function readList(reader: CborReader): Uint8Array[] {
  const items: Uint8Array[] = [];
  for (let left = reader.arrayHeader(); left > 0; left--) items.push(reader.bytes());
  return items;
}

function readArray<Item>(reader: CborReader, readItem: (reader: CborReader) => Item): Item[] {
  const items: Item[] = [];
  for (let left = reader.arrayHeader(); left > 0; left--) items.push(readItem(reader));
  return items;
}
