/**
 * Packs the messages of a turn of the event loop into one frame for each node, and unpacks received frames.
 * Large records have a stream of their own, so that short messages pass them on a slow link.
 *
 * Coordinators repeat unanswered messages, and replicas answer each repetition. A record that still waits for
 * the link is not queued a second time.
 *
 * Siblings that replicas accepted during a partition can merge into a record that exceeds the frame limit.
 * Such a frame is sent in parts.
 */
import { ByteWriter } from "../../protocol/cbor.ts";
import type { LogIndex, NodeId } from "../../protocol/ids.ts";
import { PEER_FRAME_BYTES_MAX } from "../../protocol/limits.ts";
import type { ReplicaStream } from "../../protocol/peer/peer-network.ts";
import { nameOfBytes } from "../lib/bytes.ts";
import { QueuedMessages } from "./queued-messages.ts";
import {
  decodeReplicaMessages,
  encodeReplicaMessage,
  type Place,
  type ReplicaMessage,
} from "./replica-messages.ts";
import { LARGE_RECORD_BYTES } from "./replica-reads.ts";

export interface ReplicaFramesDependencies {
  /** Sends the body of a frame, which is borrowed. It may get lost. */
  readonly send: (node: NodeId, body: Uint8Array, stream: ReplicaStream) => void;
  readonly queuedBytes: (node: NodeId, stream: ReplicaStream) => number;
  readonly receive: (from: NodeId, message: ReplicaMessage) => void;
  readonly takeId: () => number;
}

type Part = Extract<ReplicaMessage, { readonly kind: "part" }>;

/** A write with another `version` is no repetition, because the replica may have refused the first one. */
type MessageId = Pick<ReplicaMessage, "kind" | "id"> & { readonly version?: LogIndex };

interface Stream {
  readonly node: NodeId;
  readonly name: ReplicaStream;
  /** The unfinished frame, and those of its messages that carry records. */
  readonly writer: ByteWriter;
  readonly records: MessageId[];
  readonly queued: QueuedMessages;
}

/** A frame that has grown to this size is sent before the end of the turn. */
const FLUSH_BYTES = 1024 * 1024;
/** Leaves room for the headers of a frame and of a part. */
const BODY_BYTES_MAX = PEER_FRAME_BYTES_MAX - 1024;

export class ReplicaFrames {
  readonly #deps: ReplicaFramesDependencies;
  readonly #outgoing = new Map<NodeId, { readonly short: Stream; readonly large: Stream }>();
  /** By sender: the parts of a frame that have arrived. */
  readonly #incoming = new Map<NodeId, { readonly id: number; readonly body: ByteWriter }>();

  constructor(deps: ReplicaFramesDependencies) {
    this.#deps = deps;
  }

  add(node: NodeId, message: ReplicaMessage): void {
    let link = this.#outgoing.get(node);
    if (link === undefined) {
      link = { short: newStream(node, "replicaMessages"), large: newStream(node, "largeRecords") };
      this.#outgoing.set(node, link);
    }
    const { short, large } = link;
    const bytes = recordBytesOf(message);
    const isLarge = bytes >= LARGE_RECORD_BYTES;
    if (bytes > 0 && this.isOnItsWay(node, message)) return;
    const stream = isLarge || mustFollow(large, message) ? large : short;
    encodeReplicaMessage(stream.writer, message);
    if (bytes > 0) stream.records.push(message);
    if (isLarge) this.#flush(short);
    if (isLarge || stream.writer.length > FLUSH_BYTES)
      this.#flush(stream, isLarge && "key" in message ? [nameOfKey(message)] : undefined);
  }

  endTurn(): void {
    for (const { short, large } of this.#outgoing.values()) {
      this.#flush(short);
      this.#flush(large);
    }
  }

  /** Finds out which messages have left. Call it before the timers that resend messages. */
  tick(nowMs: number): void {
    for (const { short, large } of this.#outgoing.values())
      for (const stream of [short, large]) stream.queued.tick(this.#queuedBytes(stream), nowMs);
  }

  /** The bytes of leaderless keyspaces that wait for the link to `node`. */
  queuedBytes(node: NodeId): number {
    const link = this.#outgoing.get(node);
    return link === undefined ? 0 : this.#queuedBytes(link.short) + this.#queuedBytes(link.large);
  }

  /** Whether a message with a record waits for the link to `node`, or has only just left. */
  isOnItsWay(node: NodeId, message: MessageId): boolean {
    const link = this.#outgoing.get(node);
    return link !== undefined && (holds(link.short, message) || holds(link.large, message));
  }

  received(from: NodeId, body: Uint8Array): void {
    decodeReplicaMessages(body, (message) => {
      if (message.kind === "part") this.#receivePart(from, message);
      else this.#deps.receive(from, message);
    });
  }

  disconnected(node: NodeId): void {
    this.#outgoing.delete(node);
    this.#incoming.delete(node);
  }

  #flush(stream: Stream, keys?: readonly string[]): void {
    const { name, node, queued, records, writer } = stream;
    if (writer.length === 0) return;
    const { send } = this.#deps;
    const before = this.#queuedBytes(stream);
    if (writer.length <= BODY_BYTES_MAX) send(node, writer.view(), name);
    else this.#sendParts(stream, writer.view());
    const addedBytes = this.#queuedBytes(stream) - before;
    if (addedBytes > 0) queued.add([...records.map(nameOfMessage), ...(keys ?? [])], addedBytes);
    records.length = 0;
    writer.reset();
  }

  #queuedBytes({ name, node }: Stream): number {
    return this.#deps.queuedBytes(node, name);
  }

  #sendParts({ name, node }: Stream, body: Uint8Array): void {
    const id = this.#deps.takeId();
    for (let offset = 0; offset < body.length; offset += BODY_BYTES_MAX) {
      const end = offset + BODY_BYTES_MAX;
      const writer = new ByteWriter();
      encodeReplicaMessage(writer, {
        kind: "part",
        id,
        offset,
        more: end < body.length,
        bytes: body.subarray(offset, end),
      });
      this.#deps.send(node, writer.view(), name);
    }
  }

  /** If a part is lost, the whole frame is lost. */
  #receivePart(from: NodeId, { bytes, id, more, offset }: Part): void {
    const frame = offset === 0 ? { id, body: new ByteWriter() } : this.#incoming.get(from);
    this.#incoming.delete(from);
    if (frame?.id !== id || frame.body.length !== offset) return;
    frame.body.append(bytes);
    if (more) this.#incoming.set(from, frame);
    else decodeReplicaMessages(frame.body.view(), (message) => this.#deps.receive(from, message));
  }
}

function newStream(node: NodeId, name: ReplicaStream): Stream {
  return { node, name, writer: new ByteWriter(), records: [], queued: new QueuedMessages() };
}

/**
 * A read or a comparison that passed a large write would find the replica outdated, and cause a second copy.
 */
function mustFollow({ queued }: Stream, message: ReplicaMessage): boolean {
  if (queued.isEmpty) return false;
  return "key" in message
    ? queued.has(nameOfKey(message))
    : message.kind === "roots" || message.kind === "differing";
}

function holds({ queued }: Stream, message: MessageId): boolean {
  return !queued.isEmpty && queued.has(nameOfMessage(message));
}

function nameOfMessage({ id, kind, version }: MessageId): string {
  return `${kind} ${id} ${version}`;
}

function nameOfKey({ key, keyspace }: Place): string {
  return `${keyspace} ${nameOfBytes(key)}`;
}

function recordBytesOf(message: ReplicaMessage): number {
  if (message.kind === "page") return message.records.reduce((sum, { record }) => sum + record.length, 0);
  if (message.kind !== "write" && message.kind !== "record") return 0;
  return typeof message.record === "object" ? message.record.length : 0;
}
