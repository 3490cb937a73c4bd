/**
 * The sending side of a connection over a slow link, modelled on Linux. Bytes pass three stages: they are
 * queued in the process, then unsent in the kernel, and then in flight. The process sees only the first.
 */
import type { Clock } from "../../../src/env/env.ts";
import type { LinkSender, SlowLink } from "./slow-link.ts";

/** The kernel holds at most this many bytes that are unsent or in flight. */
export const SEND_BUFFER_BYTES = 4 * 1024 * 1024;
const SEGMENT_BYTES = 16 * 1024;

export interface SendBufferOwner {
  /** Bytes that were passed to `deliver`, and that the other side has not read. */
  inFlightBytes(): number;
  deliver(segment: Uint8Array, afterMs: number): void;
  /** The kernel has taken the last queued byte. */
  drained(): void;
}

export class SendBuffer implements LinkSender {
  readonly link: SlowLink;
  queuedBytes = 0;
  readonly #process: Pick<Clock, "timer">;
  readonly #owner: SendBufferOwner;
  /** The unsent bytes, followed by the queued ones. */
  #chunks: Uint8Array[] = [];
  #unsentBytes = 0;
  #unsentBytesMax = Number.POSITIVE_INFINITY;
  #isWaking = false;
  #onEmpty: (() => void) | undefined;

  constructor(link: SlowLink, process: Pick<Clock, "timer">, owner: SendBufferOwner) {
    this.link = link;
    this.#process = process;
    this.#owner = owner;
  }

  get isEmpty(): boolean {
    return this.#chunks.length === 0;
  }

  /** `TCP_NOTSENT_LOWAT`. 0 removes the limit. */
  limitUnsent(bytes: number): void {
    this.#unsentBytesMax = bytes || Number.POSITIVE_INFINITY;
    this.#wakeIfWritable();
  }

  /** Takes ownership of `bytes`. */
  write(bytes: Uint8Array): void {
    const isFirst = this.queuedBytes === 0;
    this.#chunks.push(bytes);
    this.queuedBytes += bytes.length;
    if (isFirst) this.#passToKernel();
  }

  /** The other side has read some bytes. */
  acknowledged(): void {
    if (this.#unsentBytes > 0) this.link.serve(this);
    this.#wakeIfWritable();
  }

  /** Calls `onEmpty` once all bytes are in flight. */
  finish(onEmpty: () => void): void {
    if (this.isEmpty) onEmpty();
    else this.#onEmpty = onEmpty;
  }

  clear(): void {
    this.#chunks = [];
    this.#unsentBytes = 0;
    this.queuedBytes = 0;
  }

  sendSegment(): boolean {
    if (this.#unsentBytes === 0 || this.#owner.inFlightBytes() >= this.link.windowBytes) return false;
    const chunk = this.#chunks[0]!;
    const length = Math.min(chunk.length, this.#unsentBytes, SEGMENT_BYTES);
    if (length === chunk.length) this.#chunks.shift();
    else this.#chunks[0] = chunk.subarray(length);
    this.#unsentBytes -= length;
    this.#owner.deliver(chunk.subarray(0, length), this.link.carry(length));
    if (this.isEmpty) this.#onEmpty?.();
    this.#wakeIfWritable();
    return true;
  }

  get #freeBytes(): number {
    return SEND_BUFFER_BYTES - this.#unsentBytes - this.#owner.inFlightBytes();
  }

  #passToKernel(): void {
    // The kernel sends during the system call, which makes room for more. That needs no wake-up.
    this.#isWaking = true;
    for (;;) {
      const taken = Math.min(this.queuedBytes, this.#freeBytes, this.#unsentBytesMax - this.#unsentBytes);
      if (taken <= 0) break;
      this.queuedBytes -= taken;
      this.#unsentBytes += taken;
      this.link.serve(this);
    }
    this.#isWaking = false;
  }

  /** Linux reports a socket as writable once a third of its buffer and half of its limit are free. */
  #wakeIfWritable(): void {
    if (this.queuedBytes === 0 || this.#isWaking) return;
    if (3 * this.#freeBytes < SEND_BUFFER_BYTES || 2 * this.#unsentBytes >= this.#unsentBytesMax) return;
    this.#isWaking = true;
    this.#process.timer(0, () => {
      this.#passToKernel();
      if (this.queuedBytes === 0) this.#owner.drained();
    });
  }
}
