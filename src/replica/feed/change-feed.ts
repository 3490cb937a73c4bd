/**
 * Serves requests for changes from the Raft logs of this node's replicas. The log is the feed: a watch adds
 * no write, and the node keeps nothing for a watcher between its requests. Only applied entries are read, so
 * every replica gives the same changes for a position.
 *
 * If there are no new changes, a request waits on the leader (`waiting-reads.ts`). A watcher's waiting
 * request does not wake a quiescent group.
 *
 * The feed does not find the leader (`src/routing/feed-router.ts`), and does not decide how long entries are
 * kept (`log/log-history.ts`).
 */

import { validateHistory } from "../../../protocol/client/feed-history.ts";
import type { Changes, FeedPosition } from "../../../protocol/client/feed-messages.ts";
import type { ReplySink } from "../../../protocol/client/request-handler.ts";
import { errorResponse } from "../../../protocol/errors.ts";
import type { ShardId } from "../../../protocol/ids.ts";
import type { Mutation } from "../../../protocol/log/mutations.ts";
import type { ClientResponse, ErrorResponse } from "../../../protocol/messages.ts";
import { formatRange } from "../../../protocol/shard-range.ts";
import type { Clock, Log } from "../../env/env.ts";
import { failureResponse } from "../../net/request-failure.ts";
import { WORK } from "../../time/kinds.ts";
import type { TimeBudget } from "../../time/time-budget.ts";
import type { LogStore } from "../log/log-store.ts";
import type { Replica } from "../replica.ts";
import type { FeedSizes } from "./feed-sizes.ts";
import { type LogPage, LogPages } from "./log-pages.ts";
import { type FeedRead, WaitingReads } from "./waiting-reads.ts";

export interface ChangeFeedDependencies {
  readonly clock: Pick<Clock, "nowMs">;
  readonly time: Pick<TimeBudget, "charge" | "defer" | "hasTime" | "pauses">;
  /** The time that the nodes agree on. */
  readonly clusterMs: () => number;
  readonly log: Log;
  readonly logStore: Pick<LogStore, "group">;
  readonly history: () => string;
  readonly sizes: FeedSizes;
  /**
   * How many milliseconds the replica's data may be out of date. It is `Infinity` unless the replica is the
   * leader.
   */
  readonly ageMs: (replica: Replica) => number;
  readonly authorize: (request: Changes) => ErrorResponse | undefined;
}

/**
 * A request waits at most this long for changes, and then gets an empty response. That response still tells
 * the watcher the current log position, so the watcher need not reread much of the log after a failover.
 */
const WAIT_MS_MAX = 2500;
/**
 * A request that waits for changes waits at least this long. When one request times out, all waiting requests
 * of its group are answered. So without a minimum, one client could make all watchers poll rapidly.
 */
const WAIT_MS_MIN = 100;
/** A leader that has not heard from a majority for this long may have been replaced. */
const AGE_MS_MAX = 2000;
const RESPONSE_US = 2;
const BYTES_PER_US = 1024;

const NOT_CURRENT = errorResponse(
  "UNAVAILABLE",
  "this node cannot tell whether it has the group's latest changes; try again",
);

export class ChangeFeed {
  readonly #deps: ChangeFeedDependencies;
  readonly #pages: LogPages;
  /** The requests that wait for changes, by the first shard of their group. */
  readonly #waiting = new Map<ShardId, WaitingReads>();
  /** The reads that are ready for a page of changes, in the order in which they are served. */
  readonly #ready = new Set<FeedRead>();
  #isScheduled = false;

  constructor(deps: ChangeFeedDependencies) {
    this.#deps = deps;
    this.#pages = new LogPages(deps.sizes, deps.time.pauses.expect);
  }

  /**
   * Queues a request for changes. `replica` must belong to the group that begins with the request's first
   * shard.
   */
  read(replica: Replica, request: Changes, sink: ReplySink, requestId: number): void {
    const mayWait = request.waitMs > 0 && !request.isFallback;
    const waitMs = mayWait ? Math.min(Math.max(request.waitMs, WAIT_MS_MIN), WAIT_MS_MAX) : 0;
    this.#enqueue({ request, sink, requestId, replica, from: request.from, waitMs });
  }

  /** Call this for each record while it is applied. `first` is the first shard of the record's group. */
  applying(first: ShardId, mutations: readonly Mutation[]): void {
    if (this.#waiting.size > 0) this.#waiting.get(first)?.applying(mutations);
  }

  tick(): void {
    this.#pages.tick();
    if (this.#waiting.size === 0) return;
    const nowMs = this.#deps.clock.nowMs();
    for (const [first, waiting] of this.#waiting)
      if (nowMs >= waiting.deadlineMs || !waiting.isIntact) this.#release(first);
  }

  #release(first: ShardId): void {
    this.#waiting.get(first)!.release();
    this.#waiting.delete(first);
  }

  readonly #enqueue = (read: FeedRead): void => {
    this.#ready.add(read);
    this.#schedule();
  };

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#deps.time.defer(WORK.background, this.#serveReady);
  }

  readonly #serveReady = (): void => {
    this.#isScheduled = false;
    const { time } = this.#deps;
    for (const read of this.#ready) {
      this.#ready.delete(read);
      time.charge(RESPONSE_US + this.#serve(read) / BYTES_PER_US);
      if (!time.hasTime(WORK.background)) break;
    }
    if (this.#ready.size > 0) this.#schedule();
  };

  /** Responds to the read, or makes it wait for changes. Returns an estimate of the work done, in bytes. */
  #serve(read: FeedRead): number {
    const { request, replica, from } = read;
    const { logStore, history, log } = this.#deps;
    const respond = (response: ClientResponse): void => read.sink.reply(read.requestId, response);
    const error = this.#validate(read);
    if (error !== undefined) {
      respond(error);
      return 0;
    }
    let response: ClientResponse | undefined;
    let cost = 0;
    try {
      const now = replica.currentTime();
      const page = this.#pages.read(logStore.group(replica.group), replica.appliedIndex, request, from, now);
      const { next, isCut, body } = page;
      const isAtEnd = next.index > replica.appliedIndex;
      const mayLag = request.isFallback || this.#deps.ageMs(replica) > AGE_MS_MAX;
      // After an error, each retry would read the same entries again, and large ones would prolong a pause.
      const hasSkipped = mayLag && next.index > from.index;
      const hasNews = body.length > 0 || next.shards.end < from.shards.end || !isAtEnd || hasSkipped;
      cost = page.cost + body.length;
      read.from = next;
      if (isAtEnd && next.shards.end !== replica.shards.end) response = unrelated(request);
      else if (!hasNews && mayLag) response = NOT_CURRENT;
      else if (hasNews || read.waitMs === 0) {
        const completeMs = Math.max(0, this.#nextTimeMs(replica, from, page) - 1);
        response = { kind: "changes", history: history(), next, completeMs, isCut, cursor: undefined, body };
      }
    } catch (failure) {
      response = failureResponse(failure, log);
    }
    if (response === undefined) this.#wait(read);
    // The user may have lost a permission while the request waited.
    else respond((response.kind === "changes" && this.#deps.authorize(request)) || response);
    return cost;
  }

  #validate({ request, replica, from }: FeedRead): ErrorResponse | undefined {
    const error = validateHistory(request.history, this.#deps.history());
    if (error !== undefined) return error;
    const mayServe = replica.isLeader || request.isFallback;
    if (!mayServe || replica.isInstalling || !replica.hasData) return NOT_CURRENT;
    const log = this.#deps.logStore.group(replica.group);
    // `lastIndex` is below `appliedIndex` if the replica was removed from this node, which empties its log.
    if (from.index > replica.appliedIndex + 1 || log.lastIndex < replica.appliedIndex) return NOT_CURRENT;
    if (from.index >= log.firstIndex) return undefined;
    return errorResponse(
      "COMPACTED",
      `the token is too old: the changes of ${formatRange(from.shards)} after it are no longer kept; watch again with the current keys, or start the nodes with a larger --history-ms and --history-mib`,
    );
  }

  #wait(read: FeedRead): void {
    const { first } = read.from.shards;
    if (this.#waiting.get(first)?.isIntact === false) this.#release(first);
    let waiting = this.#waiting.get(first);
    if (waiting === undefined) {
      waiting = new WaitingReads(read.replica, this.#enqueue);
      this.#waiting.set(first, waiting);
    }
    waiting.add(read, this.#deps.clock.nowMs());
    // A request without filters comes from a backup, which waits for the time in the responses to advance. In
    // a group that has taken part in transactions across groups, that time is the log time. The log time of
    // an idle group stands still, so advance it with an empty entry.
    const { replica, request } = read;
    if (
      request.filters === undefined &&
      replica.machine?.locks.changedMs !== undefined &&
      this.#isIdle(replica)
    )
      replica.proposeRaw(undefined);
  }

  /**
   * Returns a lower bound for the times of all changes that follow `page`.
   *
   * The page's own time is not such a bound: a transaction across groups has the time of its commit at the
   * coordinator, but reaches this log later. That commit cannot be earlier than the transaction's first lock,
   * or than the previous such commit in this group. So those two times serve as bounds.
   */
  #nextTimeMs(replica: Replica, from: FeedPosition, page: LogPage): number {
    const { clusterMs, ageMs } = this.#deps;
    const { locks, machine, logTimeMs } = replica;
    const locksChangedMs = machine?.locks.changedMs;
    const isAtEnd = page.next.index > replica.appliedIndex;
    // The code below relies on the group's current locks. After a split, or if the locks have changed since
    // the page's last entry, the locks at that entry are unknown. The only safe bound is then the commit time
    // of the page's last transaction across groups (0 if there is none).
    if (from.shards.end !== replica.shards.end || (!isAtEnd && (locksChangedMs ?? -1) >= page.timeMs))
      return page.commitMs;
    const timeMs = Math.min(
      isAtEnd ? logTimeMs : page.timeMs,
      locks.held?.sinceMs ?? Number.POSITIVE_INFINITY,
    );
    // The log time of an idle group stands still, so an idle leader reports the clock's time instead. That
    // bound can be wrong if the next leader's clock is behind, and a backup could then include only half of a
    // transaction across groups. So only a group that has never held locks for such a transaction reports the
    // clock's time.
    if (!isAtEnd || locksChangedMs !== undefined || !this.#isIdle(replica)) return timeMs;
    return Math.max(timeMs, Math.floor(clusterMs() - ageMs(replica)));
  }

  #isIdle({ isLeader, group, appliedIndex }: Replica): boolean {
    return isLeader && this.#deps.logStore.group(group).lastIndex === appliedIndex;
  }
}

function unrelated({ from }: Changes): ErrorResponse {
  return errorResponse(
    "BAD_REQUEST",
    `no group had ${formatRange(from.shards)} at the position of the token`,
  );
}
