/**
 * One direction between two machines, with a rate, a delay and a bounded buffer. All connections in that
 * direction share it, and take turns. They behave like TCP in its steady state: they keep the buffer full,
 * but never overflow it. There is no slow start, and packets have no headers.
 */
import type { VirtualClock } from "../../support/virtual-clock.ts";

export interface LinkShape {
  readonly megabitsPerSecond: number;
  readonly roundTripMs: number;
  /** The size of the buffer, as the time that the link needs to empty it. */
  readonly bufferMs: number;
}

export interface LinkSender {
  /** Passes one segment to `SlowLink.carry`. Returns false if there is none that may be sent. */
  sendSegment(): boolean;
}

export class SlowLink {
  readonly bytesPerMs: number;
  readonly delayMs: number;
  /** The congestion window of a connection: it fills the link and its buffer. */
  readonly windowBytes: number;
  carriedBytes = 0;
  readonly #clock: VirtualClock;
  readonly #bufferMs: number;
  /** The senders that wait for room in the buffer, in the order of their turns. */
  readonly #waiting = new Set<LinkSender>();
  #emptyAtMs = 0;
  #isFull = false;

  constructor(clock: VirtualClock, { megabitsPerSecond, roundTripMs, bufferMs }: LinkShape) {
    this.#clock = clock;
    this.#bufferMs = bufferMs;
    this.bytesPerMs = (megabitsPerSecond * 1000) / 8;
    this.delayMs = roundTripMs / 2;
    this.windowBytes = this.bytesPerMs * (roundTripMs + bufferMs);
  }

  /** Asks `sender` for segments whenever it has its turn, until it has none. */
  serve(sender: LinkSender): void {
    this.#waiting.add(sender);
    if (!this.#isFull) this.#fill();
  }

  /** Puts a segment into the buffer. Returns the time until it arrives, in milliseconds. */
  carry(bytes: number): number {
    const nowMs = this.#clock.nowMs();
    this.carriedBytes += bytes;
    this.#emptyAtMs = Math.max(this.#emptyAtMs, nowMs) + bytes / this.bytesPerMs;
    return this.#emptyAtMs - nowMs + this.delayMs;
  }

  #fill(): void {
    this.#isFull = false;
    for (const sender of this.#waiting) {
      this.#waiting.delete(sender);
      if (!sender.sendSegment()) continue;
      this.#waiting.add(sender);
      const excessMs = this.#emptyAtMs - this.#clock.nowMs() - this.#bufferMs;
      if (excessMs <= 0) continue;
      this.#isFull = true;
      this.#clock.timer(excessMs, () => this.#fill());
      return;
    }
  }
}
