import type { ByteWriter } from "../../protocol/cbor.ts";
import { beginFrame, endFrame } from "../../protocol/frame.ts";
import type { GroupId } from "../../protocol/ids.ts";
import { PEER_TYPES } from "../../protocol/peer/peer-codec.ts";
import { giveBuffer, takeBuffer } from "../lib/large-buffers.ts";

/** A message that is longer than this is sent in parts. */
export const LONG_BYTES = 256 * 1024;
const PART_BYTES = 128 * 1024;

/**
 * Identifies a sequence of messages that must stay in order: the non-empty appends of one group, or all
 * forwarded requests.
 */
export type MessageStream = GroupId | "forwards";

interface LongMessage {
  readonly buffer: Uint8Array<ArrayBuffer>;
  readonly length: number;
}

/**
 * Long messages that wait for one peer. They are sent in parts, so that heartbeats and other short messages
 * can be sent between the parts.
 */
export class LongMessages {
  readonly #messages: LongMessage[] = [];
  #sentBytes = 0;
  #byteLength = 0;
  readonly #streams = new Set<MessageStream>();

  get isEmpty(): boolean {
    return this.#messages.length === 0;
  }

  /** Bytes that are not sent yet. */
  get byteLength(): number {
    return this.#byteLength;
  }

  /**
   * Whether a message of `stream` was added since this queue was last empty. If so, even short messages of
   * that stream must queue here, to stay in order.
   */
  holds(stream: MessageStream): boolean {
    return this.#streams.has(stream);
  }

  /** Adds a frame, which is copied. */
  add(stream: MessageStream, frame: Uint8Array): void {
    const buffer = takeBuffer(frame.length);
    buffer.set(frame);
    this.#messages.push({ buffer, length: frame.length });
    this.#byteLength += frame.length;
    this.#streams.add(stream);
  }

  /** Writes the next part. There must be one. */
  writePart(writer: ByteWriter): void {
    const { buffer, length } = this.#messages[0]!;
    const end = Math.min(length, this.#sentBytes + PART_BYTES);
    const mark = beginFrame(writer, PEER_TYPES.part, 0, 0);
    writer.append(buffer.subarray(this.#sentBytes, end));
    endFrame(writer, mark);
    this.#byteLength -= end - this.#sentBytes;
    this.#sentBytes = end;
    if (end < length) return;
    giveBuffer(buffer);
    this.#messages.shift();
    this.#sentBytes = 0;
    if (this.isEmpty) this.#streams.clear();
  }

  clear(): void {
    for (const { buffer } of this.#messages.splice(0)) giveBuffer(buffer);
    this.#sentBytes = 0;
    this.#byteLength = 0;
    this.#streams.clear();
  }
}
