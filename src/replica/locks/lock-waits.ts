import type { ReplySink } from "../../../protocol/client/request-handler.ts";
import type { Timeouts } from "../../time/pauses.ts";
import type { RequestStats } from "../request-stats.ts";
import { LOCKED } from "./lock-table.ts";

export interface WaitingRequest {
  readonly sink: ReplySink;
  readonly requestId: number;
  readonly startedMs: number;
  readonly bytes?: number;
}

/**
 * The requests that started before these times have waited for a whole request timeout, or for half of it.
 */
export interface LockTimeouts {
  readonly wholeMs: number;
  readonly halfMs: number;
}

const REQUESTS_MAX = 65_536;
/**
 * A stall of this node can use up the time that a request may wait for a lock. So the lock must also stay for
 * this many ticks, of which a stalled node runs none.
 */
const TICKS_MIN = 10;

/**
 * The reads or the writes of a group that have met a lock, in the order of their arrival. They wait outside
 * of the group's queues, so that requests for other keys pass them.
 *
 * Once a request has timed out here, the coordinator is probably unavailable, and further requests fail at
 * once. Waiting ones would fill the session windows of their nodes, and so delay the writes of all other
 * keys.
 */
export class LockWaits<Request extends WaitingRequest> {
  readonly #stats: Pick<RequestStats, "errors">;
  readonly #bytesMax: number;
  #requests: Request[] = [];
  #bytes = 0;
  #ticks = 0;
  #failsFast = false;

  constructor(stats: Pick<RequestStats, "errors">, bytesMax: number) {
    this.#bytesMax = bytesMax;
    this.#stats = stats;
  }

  get count(): number {
    return this.#requests.length;
  }

  /** Returns `false` if the request has failed instead. */
  add(request: Request): boolean {
    if (this.#failsFast || this.count >= REQUESTS_MAX || this.#bytes >= this.#bytesMax) {
      this.#fail([request]);
      return false;
    }
    this.#requests.push(request);
    this.#bytes += request.bytes ?? 0;
    return true;
  }

  /** Returns the requests, which the caller must execute again. */
  resume(): readonly Request[] {
    const requests = this.#requests;
    this.#requests = [];
    this.#bytes = 0;
    this.#ticks = 0;
    this.#failsFast = false;
    return requests;
  }

  /**
   * To be called with each tick. Fails all requests if the
   * first one has waited too long. The later ones must fail too: a client repeats a refused write, and its
   * next write of that key would otherwise be applied first.
   */
  expire({ wholeMs, halfMs }: LockTimeouts): void {
    if (this.count === 0) return;
    const oldestMs = ++this.#ticks < TICKS_MIN ? wholeMs : halfMs;
    if (this.#requests[0]!.startedMs >= oldestMs) return;
    const requests = this.resume();
    this.#failsFast = true;
    this.#fail(requests);
  }

  #fail(requests: readonly Request[]): void {
    this.#stats.errors += requests.length;
    for (const { sink, requestId } of requests) sink.reply(requestId, LOCKED);
  }
}

/**
 * A request waits for a lock only half as long as for a commit, so that it fails before the node that has
 * forwarded it gives up. The coordinator may need any node to release the lock.
 */
export function lockTimeoutsOf(timeouts: Timeouts, timeoutMs: number): LockTimeouts {
  return { wholeMs: timeouts.startedBefore(timeoutMs), halfMs: timeouts.startedBefore(timeoutMs / 2) };
}
