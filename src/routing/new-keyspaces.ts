import type { ReplySink, Routing } from "../../protocol/client/request-handler.ts";
import type { KeyspaceId } from "../../protocol/ids.ts";
import type { ClientRequest } from "../../protocol/messages.ts";
import type { Clock } from "../env/env.ts";

interface Waiting {
  readonly request: ClientRequest;
  readonly sink: ReplySink;
  readonly requestId: number;
  readonly routing: Routing;
  readonly startedMs: number;
}

const RETRY_MS = 10;

/**
 * Requests of callers that don't retry by themselves, or not in order, for keyspaces that this node has not
 * heard of yet: another node has just created them. How a keyspace is replicated is known only then. The
 * requests for a keyspace wait for it, and keep their order. Requests for other keyspaces do not wait.
 */
export class NewKeyspaces {
  readonly #clock: Pick<Clock, "nowMs" | "timer">;
  readonly #isKnown: (keyspace: KeyspaceId) => boolean;
  readonly #waitMs: number;
  /** Executes a request, whose keyspace may still be unknown: then it is to be refused. */
  readonly #execute: (request: ClientRequest, sink: ReplySink, requestId: number, routing: Routing) => void;
  readonly #waiting = new Map<KeyspaceId, Waiting[]>();

  constructor(
    clock: Pick<Clock, "nowMs" | "timer">,
    isKnown: (keyspace: KeyspaceId) => boolean,
    waitMs: number,
    execute: (request: ClientRequest, sink: ReplySink, requestId: number, routing: Routing) => void,
  ) {
    this.#clock = clock;
    this.#isKnown = isKnown;
    this.#waitMs = waitMs;
    this.#execute = execute;
  }

  /** Whether requests for the keyspace wait. Later ones must wait behind them. */
  hasWaiting(keyspace: KeyspaceId): boolean {
    return this.#waiting.size > 0 && this.#waiting.has(keyspace);
  }

  add(
    keyspace: KeyspaceId,
    request: ClientRequest,
    sink: ReplySink,
    requestId: number,
    routing: Routing,
  ): void {
    if (this.#waiting.size === 0) this.#retryLater();
    const waiting = { request, sink, requestId, routing, startedMs: this.#clock.nowMs() };
    const before = this.#waiting.get(keyspace);
    if (before === undefined) this.#waiting.set(keyspace, [waiting]);
    else before.push(waiting);
  }

  #retryLater(): void {
    this.#clock.timer(RETRY_MS, () => this.#retry());
  }

  #retry(): void {
    const tooOldMs = this.#clock.nowMs() - this.#waitMs;
    for (const [keyspace, waiting] of this.#waiting) {
      const isKnown = this.#isKnown(keyspace);
      let done = 0;
      // A request that arrives meanwhile joins the end.
      for (; done < waiting.length; done++) {
        const { request, sink, requestId, routing, startedMs } = waiting[done]!;
        if (!isKnown && startedMs > tooOldMs) break;
        this.#execute(request, sink, requestId, routing);
      }
      if (done === waiting.length) this.#waiting.delete(keyspace);
      else waiting.splice(0, done);
    }
    if (this.#waiting.size > 0) this.#retryLater();
  }
}
