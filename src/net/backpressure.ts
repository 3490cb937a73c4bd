import type { Clock, Connection } from "../env/env.ts";
import type { ServerLimits } from "./limits.ts";

/**
 * Counts the bytes that the other side of a connection has not read. Beyond one limit the node stops reading
 * its requests; beyond another, or without progress for too long, it closes the connection. This bounds the
 * memory for unread replies.
 */
export class Backpressure {
  readonly #connection: Connection;
  readonly #clock: Clock;
  readonly #limits: ServerLimits;
  sentBytes = 0;
  #takenBytes = 0;
  /** When the other side last took something, or had nothing to take. */
  #progressMs: number;
  /** The other side took nothing between the last two calls of `verdict`, although bytes were waiting. */
  isStalled = false;

  constructor(connection: Connection, clock: Clock, limits: ServerLimits) {
    this.#connection = connection;
    this.#clock = clock;
    this.#limits = limits;
    this.#progressMs = clock.nowMs();
  }

  /** Sends `bytes` (borrowed) and counts them. */
  send(bytes: Uint8Array): void {
    this.sentBytes += bytes.length;
    this.#connection.send(bytes);
  }

  /** Whether so many bytes are unread that no further request should be handled now. */
  get isCongested(): boolean {
    return this.#connection.queuedBytes > this.#limits.replyBytesPause;
  }

  /** Restarts the time for which the other side may take nothing. */
  extendDeadline(): void {
    this.#progressMs = this.#clock.nowMs();
  }

  /** Why the connection must be closed; `undefined` if it may stay. */
  verdict(): string | undefined {
    const queued = this.#connection.queuedBytes;
    if (queued > this.#limits.replyBytesMax) {
      return `${queued} bytes of replies wait to be read, at most ${this.#limits.replyBytesMax} may`;
    }
    const nowMs = this.#clock.nowMs();
    const taken = this.sentBytes - queued;
    this.isStalled = queued > 0 && taken === this.#takenBytes;
    if (!this.isStalled) {
      this.#takenBytes = taken;
      this.#progressMs = nowMs;
      return undefined;
    }
    const waitedMs = nowMs - this.#progressMs;
    if (waitedMs <= this.#limits.unreadReplyMsMax) return undefined;
    return `${queued} bytes of replies were not read for ${Math.round(waitedMs)} ms`;
  }
}
