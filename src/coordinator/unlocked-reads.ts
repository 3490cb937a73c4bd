import type { ReplySink } from "../../protocol/client/request-handler.ts";
import { errorResponse } from "../../protocol/errors.ts";
import type { ClientResponse, Query } from "../../protocol/messages.ts";
import { shardRange } from "../../protocol/shard-range.ts";
import { DraftCache } from "../data/draft-cache.ts";
import type { Replica } from "../replica/replica.ts";
import type { KeyValueMachine } from "../replica/state/key-value-machine.ts";
import { notLeader } from "../replica/write/write-queue.ts";
import { type BatchContext, CoordinatorBatch } from "./batch.ts";
import type { CoordinatorDependencies, CoordinatorStats } from "./dependencies.ts";
import { FetchedKeys } from "./fetched-keys.ts";
import { Fetcher } from "./fetcher.ts";
import { pause, RETRY_MS } from "./participants.ts";
import { type PendingRequest, RequestQueue } from "./request-queue.ts";
import { UnlockedView } from "./unlocked-view.ts";

const DRAFT_CACHE_BYTES = 1024 * 1024;
const STARVED = errorResponse(
  "BLOCKED",
  "a disk is full, so this read across groups could not lock its keys, and it did not complete in time without locks; see flotilla doctor",
);
const NOTHING_TO_FINISH = { behindSinceMs: (): undefined => undefined };

/**
 * Runs reads across groups while a full disk keeps a group from logging locks, or the coordinator from
 * logging a commit. A request runs on linearizable reads of its keys, and stands if a second round finds
 * their groups unchanged. Otherwise it runs again. Steady writes to one of its groups can starve it, which is
 * why reads normally take locks.
 */
export class UnlockedReads {
  readonly #context: BatchContext;
  readonly #queue: RequestQueue;
  #isBusy = false;
  #isStopped = false;

  constructor(
    deps: CoordinatorDependencies,
    replica: Replica,
    machine: KeyValueMachine,
    stats: CoordinatorStats,
  ) {
    const queue = new RequestQueue(deps, NOTHING_TO_FINISH, replica);
    const isOver = (): boolean => this.#isStopped;
    this.#queue = queue;
    this.#context = {
      deps,
      replica,
      machine,
      finisher: NOTHING_TO_FINISH,
      draftCache: new DraftCache(DRAFT_CACHE_BYTES),
      stats,
      queue,
      isOver,
    };
  }

  get isBusy(): boolean {
    return this.#isBusy;
  }

  add(request: Query, sink: ReplySink, requestId: number): void {
    const reply = (_id: number, response: ClientResponse): void =>
      sink.reply(requestId, response.kind === "error" && response.error === "BLOCKED" ? STARVED : response);
    this.#queue.add(request, { reply }, requestId);
    if (!this.#isBusy) this.#serve().catch(this.#context.deps.fail);
  }

  stop(): void {
    this.#isStopped = true;
  }

  async #serve(): Promise<void> {
    const queue = this.#queue;
    this.#isBusy = true;
    while (queue.length > 0 && !this.#isStopped) {
      // The others stay in the queue, where they expire. A failed request lets them go first.
      const next = queue.takeFirst();
      if (!(await this.#run(next))) {
        queue.putLast(next);
        await pause(this.#context.deps, RETRY_MS);
      }
      queue.expire();
    }
    queue.failAll(notLeader());
    this.#isBusy = false;
  }

  /** Resolves to whether the request has got its response. */
  async #run(pending: PendingRequest): Promise<boolean> {
    const { deps, draftCache, stats } = this.#context;
    // A changed or locked group counts as silent, but needs no longer timeout for that.
    pending.delays = 0;
    const view = new UnlockedView();
    const batch = new CoordinatorBatch(this.#context, view, [pending]);
    batch.runs.isProvisional = true;
    await batch.prepare();
    if (batch.runs.list.length === 0 || this.#isStopped) return false;
    const checks = [...view.checks];
    const checked = new FetchedKeys(
      shardRange(0, deps.shards()),
      draftCache,
      pending.request.isNoTouch === true,
    );
    await new Fetcher(deps, view, checked, deps.timings.waitMs).fetch(checks);
    const run = checks.every((need) => checked.has(need)) ? batch.runs.confirm() : undefined;
    if (run === undefined) return false;
    stats.steps += run.steps;
    for (const report of run.trial.reports) report();
    pending.sink.reply(pending.requestId, run.response);
    return true;
  }
}
