import type { ReplySink, RequestHandler } from "../../protocol/client/request-handler.ts";
import { isWrite } from "../../protocol/client/request-kinds.ts";
import { errorResponse, errorWithReason } from "../../protocol/errors.ts";
import type { StoredPause } from "../../protocol/stored-pause.ts";
import type { Clock } from "../env/env.ts";

const POLL_MS = 20;
const PAUSED = errorWithReason(
  "blocked",
  "CLIENT PAUSE has paused the cluster's writes; try again after the pause, or end it with CLIENT UNPAUSE",
);
const WITHDRAWN = errorResponse(
  "UNAVAILABLE",
  "the client closed the connection during CLIENT PAUSE; nothing was done",
);

interface HeldWrite {
  readonly sink: ReplySink;
  readonly requestId: number;
  readonly execute: () => void;
  readonly isCutOff: () => boolean;
}

/**
 * Keeps the writes of this node's clients from the router while CLIENT PAUSE is in force
 * (`src/cluster/pause-requests.ts`). Redis clients wait, as they do in Redis. Other clients get an error
 * after which they may retry.
 */
export class PauseGate {
  readonly #clock: Clock;
  readonly #stored: () => StoredPause | undefined;
  /** The last pause that has ended. Comparing with it saves reading the clock. */
  #ended: StoredPause | undefined;
  readonly #held: HeldWrite[] = [];
  readonly #waiters = new Set<() => void>();
  #isPolling = false;

  /** `clock` must tell the cluster's time. */
  constructor(clock: Clock, stored: () => StoredPause | undefined) {
    this.#clock = clock;
    this.#stored = stored;
  }

  get isActive(): boolean {
    const pause = this.#stored();
    if (pause === this.#ended || pause === undefined) return false;
    if (this.#clock.wallMs() < pause.writesUntilMs) return true;
    this.#ended = pause;
    return false;
  }

  get holdsReads(): boolean {
    return this.isActive && this.#clock.wallMs() < this.#stored()!.readsUntilMs;
  }

  /** Calls `resume` once, when the pause has ended or has begun to admit reads. */
  wait(resume: () => void): void {
    this.#waiters.add(resume);
    this.#poll();
  }

  /** Wraps the handler of the binary protocol or of HTTP. */
  refusing(handler: RequestHandler): RequestHandler {
    return wrapped(handler, (request, sink, requestId, routing) => {
      if (this.isActive && (isWrite(request) || request.kind === "dropKeyspace"))
        sink.reply(requestId, PAUSED);
      else handler.execute(request, sink, requestId, routing);
    });
  }

  /**
   * Wraps the handler of Redis clients. Their connections hold back new commands, so this holds only the
   * further requests of a command that has begun, such as the next attempt of a BLPOP.
   *
   * A node that has been cut off for long cannot learn of CLIENT UNPAUSE. While `isCutOff` returns `true`,
   * commands therefore fail instead of waiting, so that their clients move.
   */
  holding(handler: RequestHandler, isCutOff: () => boolean): RequestHandler {
    return wrapped(handler, (request, sink, requestId, routing) => {
      if (!this.isActive || !isWrite(request)) handler.execute(request, sink, requestId, routing);
      else {
        this.#held.push({
          sink,
          requestId,
          execute: () => handler.execute(request, sink, requestId, routing),
          isCutOff,
        });
        this.#poll();
      }
    });
  }

  #poll(): void {
    if (this.#isPolling) return;
    this.#isPolling = true;
    const heldReads = this.holdsReads;
    this.#clock.timer(POLL_MS, () => {
      this.#isPolling = false;
      const { isActive } = this;
      for (const write of this.#held.splice(0)) {
        if (write.sink.withdraws?.(write.requestId, true)) write.sink.reply(write.requestId, WITHDRAWN);
        else if (!isActive) write.execute();
        else if (write.isCutOff()) write.sink.reply(write.requestId, PAUSED);
        else this.#held.push(write);
      }
      if (!isActive || heldReads !== this.holdsReads) {
        const waiters = [...this.#waiters];
        this.#waiters.clear();
        for (const resume of waiters) resume();
      }
      if (this.#held.length + this.#waiters.size > 0) this.#poll();
    });
  }
}

function wrapped(handler: RequestHandler, execute: RequestHandler["execute"]): RequestHandler {
  const { answerAtOnce, countError } = handler;
  return {
    execute,
    ...(answerAtOnce && { answerAtOnce: answerAtOnce.bind(handler) }),
    ...(countError && { countError: countError.bind(handler) }),
  };
}
