import { ByteWriter } from "../../protocol/cbor.ts";
import { encodePart, LANES } from "../../protocol/peer/frame-parts.ts";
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

interface Queued {
  readonly bytes: Uint8Array;
  /** The buffer of a short frame returns to the pool. A large frame has none, and may have several pieces. */
  readonly buffer?: Uint8Array<ArrayBuffer>;
  readonly endsFrame: boolean;
}

interface StreamQueue {
  readonly frames: Queued[];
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
  #largeBytes = 0;
  #connection: Connection | undefined;
  #freeLanes: number[] = [];
  readonly #onSent: (bytes: number) => void;
  readonly #ordinaryBytesMax: number;

  /** A frame above `ordinaryBytesMax` is _large_. */
  constructor(ordinaryBytesMax: number, onSent: (bytes: number) => void) {
    this.#ordinaryBytesMax = ordinaryBytesMax;
    this.#onSent = onSent;
  }

  /** Discards all waiting frames, and continues on `connection`. */
  reset(connection?: Connection): void {
    this.writer.reset();
    for (const { frames } of this.#streams.values())
      for (const { buffer } of frames) if (buffer !== undefined) giveBuffer(buffer);
    this.#streams.clear();
    this.#streamBytes = 0;
    this.#largeBytes = 0;
    this.#connection = connection;
  }

  /** Called after the handshake. */
  admitted(): void {
    this.#freeLanes = Array.from({ length: LANES }, (_, lane) => lane);
    this.#connection?.limitUnsent?.(UNSENT_BYTES_MAX);
  }

  /** The bytes behind which an urgent frame would wait in this process. */
  get urgentBytes(): number {
    return this.writer.length + (this.#connection?.queuedBytes ?? 0);
  }

  get queuedBytes(): number {
    return this.urgentBytes + this.#streamBytes;
  }

  /** `queuedBytes` without large frames, each of which may exceed the limit of a queue by itself. */
  get ordinaryBytes(): number {
    return this.queuedBytes - this.#largeBytes;
  }

  /** Whether `addLarge` takes a frame of this length. */
  isLarge(bytes: number): boolean {
    return bytes > this.#ordinaryBytesMax;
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
    if (this.isLarge(length)) {
      this.addLarge(stream, [this.writer.take(start)]);
      return;
    }
    const buffer = takeBuffer(length);
    buffer.set(this.writer.view(start));
    this.writer.truncate(start);
    this.#enqueue(stream, { bytes: buffer.subarray(0, length), buffer, endsFrame: true });
  }

  /** Queues the pieces of a large frame without copying them. They must never change. */
  addLarge(stream: MessageStream, pieces: readonly Uint8Array[]): void {
    for (const [at, bytes] of pieces.entries()) {
      this.#enqueue(stream, { bytes, endsFrame: at === pieces.length - 1 });
      this.#largeBytes += bytes.length;
    }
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

  #enqueue(stream: MessageStream, queued: Queued): void {
    const queue = this.#streams.get(stream) ?? { frames: [], bytes: 0, offset: 0, lane: undefined };
    this.#streams.set(stream, queue);
    queue.frames.push(queued);
    queue.bytes += queued.bytes.length;
    this.#streamBytes += queued.bytes.length;
  }

  #sendFromStreams(): void {
    let isLaneAwaited = false;
    for (const [stream, queue] of this.#streams) {
      if (isLaneAwaited && this.#freeLanes.length > 0) break;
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
      const { bytes, buffer } = queue.frames[0]!;
      if (buffer === undefined || bytes.length > PART_BYTES) {
        this.#takePart(queue);
        return;
      }
      this.#scratch.append(bytes);
      queue.bytes -= bytes.length;
      queue.frames.shift();
      giveBuffer(buffer);
    }
  }

  #takePart(queue: StreamQueue): void {
    queue.lane ??= this.#freeLanes.pop();
    if (queue.lane === undefined) return;
    const { bytes, buffer, endsFrame } = queue.frames[0]!;
    const part = bytes.subarray(queue.offset, queue.offset + PART_BYTES);
    encodePart(this.#scratch, queue.lane, part);
    queue.bytes -= part.length;
    queue.offset += part.length;
    if (buffer === undefined) this.#largeBytes -= part.length;
    if (queue.offset < bytes.length) return;
    queue.frames.shift();
    queue.offset = 0;
    if (buffer !== undefined) giveBuffer(buffer);
    if (!endsFrame) return;
    this.#freeLanes.push(queue.lane);
    queue.lane = undefined;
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
