/**
 * This folder keeps a request that needs data from the disk from delaying the others
 * (`docs/internals/decisions/storage.md#large-data`).
 *
 * A point lookup that misses the page cache is an obstacle, like a lock (`group-scope.ts`): the step is
 * rolled back, and the request is parked here until `DiskReads` has fetched the data. Then it runs again from
 * its start. For example, `MGET a b c` misses `a`. The replica starts the fetches of `b` and `c` too
 * (`prefetch.ts`), parks the request, and answers it in a second run.
 *
 * Work that cannot be rolled back prefetches first, and starts once its data is in memory: the deletion of
 * expired or evicted keys, the locks of the coordinator, and committed entries (`apply-look-ahead.ts`).
 */
import { errorResponse } from "../../../protocol/errors.ts";
import { DiskWait } from "../../storage/table/disk-wait.ts";

/**
 * Marks a request that needs data from the disk. The replica does not send this error, but parks the request
 * and runs it again later. The client gets the error only if the request times out while parked.
 */
export const ON_DISK = errorResponse(
  "UNAVAILABLE",
  "the disk did not deliver the data in time; nothing was done",
);

/**
 * After this many runs that missed the cache, a request reads from the disk synchronously. This guarantees
 * that it finishes, even if the caches keep dropping its data.
 */
export const MISSED_RUNS_MAX = 16;
/**
 * Each run repeats all the work of the earlier ones, and blocks the node meanwhile. So a discarded run counts
 * once more for every `RUN_CPU_MS` of its CPU time, and a long script reads synchronously in its second run.
 * Each fetch that the run has started saves a blocking read, and so offsets `FETCH_MS`.
 */
const RUN_CPU_MS = 3;
const FETCH_MS = 0.5;

/**
 * Counts one more run that missed the cache. If the fetch has failed, returns the maximum instead, so that
 * the next run reads from the disk synchronously.
 */
export function missedRunsAfter(wait: DiskWait, missedRuns: number): number {
  return wait.hasFailed ? MISSED_RUNS_MAX : missedRuns + 1;
}

/** What a parked request waits for: a read from the disk, room in a full keyspace, or woken clients. */
export interface Wait {
  whenOver(listener: () => void): void;
  cancel(): void;
}

export interface ParkedRequest {
  readonly startedMs: number;
  missedRuns: number;
}

const NONE: readonly never[] = [];

/** The requests of a replica that wait for the disk. */
export class Parked<Request extends ParkedRequest> {
  count = 0;
  readonly #wake: () => void;
  /**
   * The parked requests, by what they wait for. In each list, only the first request needs the data. The
   * others are parked so that they do not overtake it.
   */
  readonly #waiting = new Map<Wait, Request[]>();
  #over: Wait[] = [];

  constructor(wake: () => void) {
    this.#wake = wake;
  }

  get hasReady(): boolean {
    return this.#over.length > 0;
  }

  /** `cpuMs` is the CPU time of the run that was discarded. */
  add(request: Request, wait: Wait, cpuMs = 0): void {
    if (wait instanceof DiskWait) {
      const savedMs = FETCH_MS * (wait.inFlight + wait.queued.length);
      request.missedRuns += Math.floor(Math.max(0, cpuMs - savedMs) / RUN_CPU_MS);
    }
    this.count++;
    if (this.#waiting.get(wait)?.push(request)) return;
    this.#waiting.set(wait, [request]);
    wait.whenOver(() => {
      if (!this.#waiting.has(wait)) return;
      this.#over.push(wait);
      this.#wake();
    });
  }

  takeReady(): readonly Request[] {
    if (!this.hasReady) return NONE;
    const over = this.#over;
    this.#over = [];
    return over.flatMap((wait) => {
      const requests = this.#remove(wait);
      if (wait instanceof DiskWait) requests[0]!.missedRuns = missedRunsAfter(wait, requests[0]!.missedRuns);
      return requests;
    });
  }

  /**
   * Removes and returns the requests that arrived before `startedBeforeMs`, along with the requests that are
   * parked behind them. Cancels their waits. With `matches`, it takes only the old requests that match.
   */
  takeOlder(startedBeforeMs: number, matches?: (request: Request) => boolean): readonly Request[] {
    if (this.count === 0) return NONE;
    const taken: Request[][] = [];
    for (const [wait, requests] of this.#waiting) {
      if (requests[0]!.startedMs >= startedBeforeMs || matches?.(requests[0]!) === false) continue;
      taken.push(this.#remove(wait));
      wait.cancel();
    }
    if (taken.length > 0) this.#over = this.#over.filter((wait) => this.#waiting.has(wait));
    return taken.flat();
  }

  #remove(wait: Wait): Request[] {
    const requests = this.#waiting.get(wait)!;
    this.#waiting.delete(wait);
    this.count -= requests.length;
    return requests;
  }
}
