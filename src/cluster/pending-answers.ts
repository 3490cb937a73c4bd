import type { ReplySink } from "../../protocol/client/request-handler.ts";
import type { ClientResponse } from "../../protocol/messages.ts";
import type { Clock, Timer } from "../env/env.ts";
import type { Timeouts } from "../time/pauses.ts";

const POLL_MS = 20;
const TIMED_OUT: ClientResponse = {
  kind: "error",
  error: "TIMEOUT",
  message: "timed out; the change may still be applied",
  leader: undefined,
};

interface PendingAnswer {
  readonly answer: () => ClientResponse | undefined;
  readonly startedMs: number;
  readonly sink: ReplySink;
  readonly requestId: number;
}

/** Requests whose effect takes time. Each is answered when its effect is visible, or with TIMEOUT. */
export class PendingAnswers {
  readonly #clock: Clock;
  readonly #timeouts: Timeouts;
  readonly #timeoutMs: number;
  #pending: PendingAnswer[] = [];
  #timer: Timer | undefined;

  constructor(clock: Clock, timeouts: Timeouts, timeoutMs: number) {
    this.#clock = clock;
    this.#timeouts = timeouts;
    this.#timeoutMs = timeoutMs;
  }

  /** Replies as soon as `answer` returns a response. */
  add(answer: () => ClientResponse | undefined, sink: ReplySink, requestId: number): void {
    this.#pending.push({ answer, startedMs: this.#clock.nowMs(), sink, requestId });
    this.check();
  }

  /**
   * Asks each request for its answer. Call it whenever the cluster metadata changes: a later change may undo
   * the effect before the next poll.
   */
  check(): void {
    const pending = this.#pending;
    if (pending.length === 0) return;
    this.#pending = [];
    const startedBeforeMs = this.#timeouts.startedBefore(this.#timeoutMs);
    for (const request of pending) {
      const response = request.answer();
      if (response === undefined && request.startedMs > startedBeforeMs) this.#pending.push(request);
      else request.sink.reply(request.requestId, response ?? TIMED_OUT);
    }
    if (this.#timer !== undefined || this.#pending.length === 0) return;
    this.#timer = this.#clock.timer(POLL_MS, () => {
      this.#timer = undefined;
      this.check();
    });
  }
}
