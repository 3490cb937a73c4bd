import { ByteWriter } from "../../protocol/cbor.ts";
import { encodePart } from "../../protocol/peer/frame-parts.ts";
import { encodeGossip } from "../../protocol/peer/gossip-codec.ts";
import type { GossipMessage } from "../../protocol/peer/gossip-messages.ts";
import type { MessageStream } from "../../protocol/peer/peer-network.ts";
import type { Connection } from "../env/env.ts";
import { giveBuffer, takeBuffer } from "../lib/large-buffers.ts";

const KIB = 1024;
/** While nothing waits, this many bytes of a turn skip the queues of the streams, which saves a copy. */
const DIRECT_BYTES_MAX = 256 * KIB;
/** A stream sends this much before the next one has its turn. Longer frames are sent in parts. */
const PART_BYTES = 64 * KIB;
/** The kernel would otherwise take megabytes, which no heartbeat could pass. */
const UNSENT_BYTES_MAX = 128 * KIB;
/** A flush sends at most this much from the streams, so that the event loop stays responsive. */
const FLUSH_BYTES_MAX = 1024 * KIB;

interface StreamQueue {
  readonly frames: { readonly buffer: Uint8Array<ArrayBuffer>; readonly length: number }[];
  /** The unsent bytes of all frames. */
  bytes: number;
  /** How much of the first frame was sent. */
  offset: number;
  /** The lane that the first frame occupies while it is sent in parts. */
  lane: number | undefined;
}

/**
 * The output of a connection between nodes, with two priorities.
 *
 * Frames are written to `writer`, which the next `flush` sends. That is all that happens to heartbeats, votes
 * and acknowledgements. A frame that can carry data is then assigned to a _stream_. If the link is busy, the
 * frame moves to the queue of its stream. The streams take turns, and send only while the socket accepts
 * everything at once. So an urgent frame waits behind a few hundred kilobytes at most.
 */
export class PeerOutput {
  readonly writer = new ByteWriter();
  /** The bytes that were passed to the socket, on all connections so far. */
  sentBytes = 0;
  /** For bytes that are sent at once, while `writer` may hold an unfinished frame. */
  readonly #scratch = new ByteWriter();
  /** The streams that have waiting frames, in the order of their next turns. */
  readonly #streams = new Map<MessageStream, StreamQueue>();
  #streamBytes = 0;
  #connection: Connection | undefined;
  /** `undefined` if the peer accepts no parts. */
  #freeLanes: number[] | undefined;
  readonly #onSent: (bytes: number) => void;

  constructor(onSent: (bytes: number) => void) {
    this.#onSent = onSent;
  }

  /** Discards all waiting frames, and continues on `connection`. */
  reset(connection?: Connection): void {
    this.writer.reset();
    for (const { frames } of this.#streams.values()) for (const { buffer } of frames) giveBuffer(buffer);
    this.#streams.clear();
    this.#streamBytes = 0;
    this.#connection = connection;
  }

  /** Called after the handshake. The peer can reassemble `lanes` frames at a time. */
  admitted(lanes: number): void {
    this.#freeLanes = lanes === 0 ? undefined : Array.from({ length: lanes }, (_, lane) => lane);
    this.#connection?.limitUnsent?.(UNSENT_BYTES_MAX);
  }

  /** The bytes behind which an urgent frame would wait in this process. */
  get urgentBytes(): number {
    return this.writer.length + (this.#connection?.queuedBytes ?? 0);
  }

  get queuedBytes(): number {
    return this.urgentBytes + this.#streamBytes;
  }

  bytesOf(stream: MessageStream): number {
    return this.#streams.get(stream)?.bytes ?? 0;
  }

  /** Whether `flush` would send frames of the streams. If the socket is full, its drain event comes first. */
  get canContinue(): boolean {
    return this.#streamBytes > 0 && this.#connection?.queuedBytes === 0;
  }

  /** Whether a frame of a stream may stay in `writer`, after that has grown by `moreBytes`. */
  isDirect(moreBytes: number): boolean {
    return (
      this.#streamBytes === 0 &&
      this.writer.length + moreBytes <= DIRECT_BYTES_MAX &&
      this.#connection?.queuedBytes === 0
    );
  }

  /** Assigns the last frame of `writer`, which begins at `start`, to a stream. */
  assign(stream: MessageStream, start: number): void {
    if (this.isDirect(0)) return;
    const length = this.writer.length - start;
    const buffer = takeBuffer(length);
    buffer.set(this.writer.view(start));
    this.writer.truncate(start);
    const queue = this.#streams.get(stream) ?? { frames: [], bytes: 0, offset: 0, lane: undefined };
    this.#streams.set(stream, queue);
    queue.frames.push({ buffer, length });
    queue.bytes += length;
    this.#streamBytes += length;
  }

  /** Sends a gossip message at once. Returns `false` if the socket's queue exceeds `queuedBytesMax`. */
  gossip(message: GossipMessage, queuedBytesMax: number): boolean {
    if (this.#connection === undefined || this.#connection.queuedBytes > queuedBytesMax) return false;
    encodeGossip(this.#scratch, message);
    this.#send(this.#scratch);
    return true;
  }

  /** Sends `writer`, and then some frames of the streams. Call it again soon if `canContinue` is true. */
  flush(): void {
    this.#send(this.writer);
    const endBytes = this.sentBytes + FLUSH_BYTES_MAX;
    while (this.canContinue && this.sentBytes < endBytes) this.#sendFromStreams();
  }

  /** Passes all frames to the socket, because the connection is about to close. */
  flushAll(): void {
    this.#send(this.writer);
    while (this.#streamBytes > 0) this.#sendFromStreams();
  }

  #sendFromStreams(): void {
    let isLaneAwaited = false;
    for (const [stream, queue] of this.#streams) {
      if (isLaneAwaited && this.#freeLanes!.length > 0) break;
      const before = queue.bytes;
      this.#takeTurn(queue);
      // A stream that waits for a lane stays at the front, so it gets the next free one.
      if (queue.bytes === before) {
        isLaneAwaited = true;
        continue;
      }
      this.#streamBytes -= before - queue.bytes;
      this.#streams.delete(stream);
      if (queue.bytes > 0) this.#streams.set(stream, queue);
      if (this.#scratch.length >= PART_BYTES) break;
    }
    this.#send(this.#scratch);
  }

  /** Moves about `PART_BYTES` from `queue` to `#scratch`. */
  #takeTurn(queue: StreamQueue): void {
    const endBytes = Math.max(0, queue.bytes - PART_BYTES);
    while (queue.bytes > endBytes) {
      const { buffer, length } = queue.frames[0]!;
      if (length > PART_BYTES && this.#freeLanes !== undefined) {
        this.#takePart(queue, this.#freeLanes);
        return;
      }
      this.#scratch.append(buffer.subarray(0, length));
      queue.bytes -= length;
      giveBuffer(queue.frames.shift()!.buffer);
    }
  }

  #takePart(queue: StreamQueue, freeLanes: number[]): void {
    queue.lane ??= freeLanes.pop();
    if (queue.lane === undefined) return;
    const { buffer, length } = queue.frames[0]!;
    const part = buffer.subarray(queue.offset, Math.min(length, queue.offset + PART_BYTES));
    encodePart(this.#scratch, queue.lane, part);
    queue.bytes -= part.length;
    queue.offset += part.length;
    if (queue.offset < length) return;
    giveBuffer(queue.frames.shift()!.buffer);
    freeLanes.push(queue.lane);
    queue.lane = undefined;
    queue.offset = 0;
  }

  #send(writer: ByteWriter): void {
    if (writer.length > 0) {
      this.sentBytes += writer.length;
      this.#onSent(writer.length);
      this.#connection?.send(writer.view());
    }
    writer.reset();
  }
}
