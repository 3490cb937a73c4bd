import type { Clock, Connection } from "../env/env.ts";
import type { ServerLimits } from "./limits.ts";

/**
 * Bounds the memory for replies that the other side of a connection has not read. Above `replyBytesPause`
 * unread bytes, the node stops handling a client's requests (but not a peer's). It closes the connection
 * above `replyBytesMax`, or if the other side reads nothing for `unreadReplyMsMax`.
 */
export class Backpressure {
  readonly #connection: Connection;
  readonly #clock: Clock;
  readonly #limits: ServerLimits;
  sentBytes = 0;
  #takenBytes = 0;
  /** When the other side last read some bytes, or had none left to read. */
  #progressMs: number;
  /**
   * Whether the other side read nothing between the last two calls of `verdict`, although bytes were waiting.
   */
  isStalled = false;

  constructor(connection: Connection, clock: Clock, limits: ServerLimits) {
    this.#connection = connection;
    this.#clock = clock;
    this.#limits = limits;
    this.#progressMs = clock.nowMs();
  }

  /** Sends `bytes` as `Connection.send` does, and counts them. */
  send(bytes: Uint8Array, isShared = false): void {
    this.sentBytes += bytes.length;
    this.#connection.send(bytes, isShared);
  }

  /** Restarts the timeout after which a connection that reads no replies is closed. */
  extendDeadline(): void {
    this.#progressMs = this.#clock.nowMs();
  }

  /** Returns the reason to close the connection, or `undefined` if it may stay open. */
  verdict(): string | undefined {
    const queued = this.#connection.queuedBytes;
    if (queued > this.#limits.replyBytesMax) {
      return `${queued} bytes of replies wait to be read, at most ${this.#limits.replyBytesMax} may`;
    }
    const nowMs = this.#clock.nowMs();
    const taken = this.sentBytes - queued;
    this.isStalled = queued > 0 && taken === this.#takenBytes;
    if (!this.isStalled || queued <= (this.#connection.slackBytes ?? 0)) {
      this.#takenBytes = taken;
      this.#progressMs = nowMs;
      return undefined;
    }
    const waitedMs = nowMs - this.#progressMs;
    if (waitedMs <= this.#limits.unreadReplyMsMax) return undefined;
    return `${queued} bytes of replies were not read for ${Math.round(waitedMs)} ms`;
  }
}
