/**
 * The coordinator runs the atomic requests whose keys belong to several Raft groups. It is the leader of the
 * group of shard 0, and uses two-phase locking with the locks in the logs of the groups.
 * `docs/internals/decisions/transactions.md#the-coordinator` has the reasons.
 *
 * For example, a client sends `RENAME a b`, where `a` is in one group and `b` in another:
 *
 * 1. The request joins the next batch (`request-queue.ts`). There is one batch at a time, so no deadlock can
 *    form.
 * 2. The batch locks `a` and `b`, and gets their values (`fetcher.ts`, and `src/replica/locks` on the other
 *    side).
 * 3. The command runs on the fetched keys, as it would in a single group (`runs.ts`). If it needs more, steps
 *    2 and 3 repeat (`batch.ts`).
 * 4. One entry in the coordinator's log holds the mutations and the reply. It decides, and the client gets
 *    its reply (`generation.ts`).
 * 5. Each group applies its part and releases its lock (`finisher.ts`). A read of `b` that arrives earlier
 *    waits for that. The next batch may already be in step 2.
 *
 * A new coordinator repeats step 5 for the committed batches, and aborts all others. Locks have no timeout,
 * so while the coordinator's group has no majority, locked keys stay locked.
 */

import { type AtomicRequest, COORDINATOR_SHARD } from "../../protocol/client/coordinated.ts";
import { pipelineOf } from "../../protocol/client/local-pipeline.ts";
import type { ReplySink } from "../../protocol/client/request-handler.ts";
import { RESTORING } from "../../protocol/client/restore-messages.ts";
import type { CoordinatorStatus } from "../../protocol/client/status-messages.ts";
import { errorResponse } from "../../protocol/errors.ts";
import type { ClientResponse, Query } from "../../protocol/messages.ts";
import { failureResponse } from "../net/request-failure.ts";
import type { Replica } from "../replica/replica.ts";
import { notLeader } from "../replica/write/write-queue.ts";
import { type CoordinatorDependencies, CoordinatorStats } from "./dependencies.ts";
import { Generation } from "./generation.ts";
import { KeptWaits } from "./kept-waits.ts";
import { UnlockedReads } from "./unlocked-reads.ts";

const FULL_DISK_HINT = "a disk is full, see flotilla doctor";

/** Every node has this object, but it runs requests only while the node leads the group of shard 0. */
export class Coordinator {
  readonly stats = new CoordinatorStats();
  readonly #deps: CoordinatorDependencies;
  readonly #waits = new KeptWaits();
  #generation: Generation | undefined;
  #unlocked: UnlockedReads | undefined;
  /**
   * When a participant last reported a full disk. The coordinator keeps retrying its request to that
   * participant, so this time is refreshed for as long as the disk is full.
   */
  #diskFullMs = Number.NEGATIVE_INFINITY;
  /**
   * Lets `status` report the number of recent steps. Holds the counter `stats.steps` as it was at the start
   * of the previous minute, and at the start of the current minute.
   */
  #stepsAtMinutes: readonly [number, number] = [0, 0];
  #minuteEndMs = 0;
  #openWrites = 0;
  #isPaused = false;

  constructor(deps: CoordinatorDependencies) {
    const send: CoordinatorDependencies["send"] = (request, sink) =>
      deps.send(request, {
        reply: (id, response) => {
          if (response.kind === "error" && response.error === "READ_ONLY")
            this.#diskFullMs = deps.env.clock.nowMs();
          sink.reply(id, response);
        },
      });
    this.#deps = { ...deps, send };
  }

  /** Returns `undefined` if this node is not the coordinator, or if no request has spanned groups yet. */
  status(): CoordinatorStatus | undefined {
    const generation = this.#generation;
    if (generation === undefined) return undefined;
    return {
      waiting: generation.waiting,
      recentSteps: this.stats.steps - this.#stepsAtMinutes[0],
      backlogShare: this.stats.backlog.share,
      awaited: Array.from(generation.finisher.awaited, ([shard, sinceMs]) => ({
        shard,
        ageMs: this.#deps.host.runningMs - sinceMs,
      })),
    };
  }

  /** Whether a write waits for its response. */
  get hasWrites(): boolean {
    return this.#openWrites > 0;
  }

  /** Whether no batch of this node holds locks. */
  get isIdle(): boolean {
    return this.#generation?.isIdle ?? true;
  }

  /** While the coordinator is paused, requests wait in its queue. */
  setPaused(isPaused: boolean): void {
    this.#isPaused = isPaused;
    this.#generation?.setPaused(isPaused);
  }

  execute(request: AtomicRequest, sink: ReplySink, requestId: number): void {
    const replica = this.#leader();
    if (replica === undefined) sink.reply(requestId, notLeader());
    else if (replica.machine!.activeRestore !== undefined) sink.reply(requestId, RESTORING);
    else {
      try {
        this.#add(replica, request, sink, requestId);
      } catch (error) {
        sink.reply(requestId, failureResponse(error, this.#deps.env.log));
      }
    }
  }

  /**
   * To be called with each tick. A new leader starts a generation without waiting for a request, in order to
   * release any locks that the previous coordinator has left.
   */
  tick(): void {
    const replica = this.#leader();
    if (replica !== undefined && replica.machine!.commits.generation > 0) this.#start(replica);
    this.#generation?.tick();
    const nowMs = this.#deps.env.clock.nowMs();
    this.stats.backlog.tick(nowMs);
    this.#deps.sampler.tick(nowMs);
    if (nowMs < this.#minuteEndMs) return;
    this.#minuteEndMs = nowMs + 60_000;
    this.#stepsAtMinutes = [this.#stepsAtMinutes[1], this.stats.steps];
  }

  /** Stops all retries. Call it last, because a later tick or request would restart the coordinator. */
  stop(): void {
    this.#generation?.end();
    this.#unlocked?.stop();
  }

  /**
   * Queues a request.
   *
   * A group with a full disk cannot grant locks, because locks are written to its log. To keep reads working,
   * a read runs without locks if this node's disk is full. If a participant's disk is full, the read first
   * fails with BLOCKED, and is then repeated without locks.
   */
  #add(replica: Replica, request: AtomicRequest, sink: ReplySink, requestId: number): void {
    const { env, host, timings } = this.#deps;
    const writes = request.kind !== "query";
    const reply = (_id: number, response: ClientResponse): void => {
      if (writes) this.#openWrites--;
      const isBlocked = response.kind === "error" && response.error === "BLOCKED";
      if (!isBlocked || env.clock.nowMs() - this.#diskFullMs >= timings.waitMs)
        sink.reply(requestId, response);
      else if (this.#mayBeUnlocked(request)) this.#unlockedReads(replica).add(request, sink, requestId);
      else sink.reply(requestId, errorResponse("BLOCKED", `${response.message}; ${FULL_DISK_HINT}`));
    };
    const queued: ReplySink = {
      reply,
      ordersWrites: sink.ordersWrites === true,
      withdraws: (_id, isDelayed) => sink.withdraws?.(requestId, isDelayed) === true,
      isPatient: () => sink.isPatient?.(requestId) === true,
    };
    const { readOnlyReason } = host.disk;
    if (readOnlyReason !== undefined && this.#mayBeUnlocked(request))
      this.#unlockedReads(replica).add(request, sink, requestId);
    else if (
      readOnlyReason !== undefined &&
      request.kind === "query" &&
      pipelineOf(request).pieces !== undefined
    )
      sink.reply(requestId, errorResponse("READ_ONLY", readOnlyReason));
    else this.#start(replica).add(request, queued, requestId);
    // Count last, so that an exception above leaves the count unchanged.
    if (writes) this.#openWrites++;
  }

  /**
   * Whether the request is a read that can run without locks. A blocking read such as XREAD BLOCK needs
   * locks, because the request that releases the locks also registers the waiting client with each group.
   */
  #mayBeUnlocked(request: AtomicRequest): request is Query {
    if (request.kind !== "query") return false;
    const { ticket, pieces } = pipelineOf(request);
    return ticket === undefined && pieces === undefined;
  }

  #unlockedReads(replica: Replica): UnlockedReads {
    if (!this.#unlocked?.isBusy)
      this.#unlocked = new UnlockedReads(this.#deps, replica, replica.machine!, this.stats);
    return this.#unlocked;
  }

  /**
   * Returns this node's replica of shard 0 if that replica is the leader.
   *
   * Also ends the current generation after a change of term or epoch. A new epoch can mean that a group was
   * recovered and holds stale locks. Starting a new generation releases those locks.
   */
  #leader(): Replica | undefined {
    const replica = this.#deps.host.replicaOf(COORDINATOR_SHARD);
    const leader = replica?.isLeader ? replica : undefined;
    const generation = this.#generation;
    if (
      generation !== undefined &&
      (generation.isOver ||
        generation.replica !== leader ||
        generation.term !== leader.term ||
        generation.epoch !== this.#deps.epoch())
    ) {
      this.#generation = undefined;
      generation.end();
    }
    return leader;
  }

  #start(replica: Replica): Generation {
    if (this.#generation === undefined) {
      this.#generation = new Generation(this.#deps, replica, replica.machine!, this.stats, this.#waits);
      this.#generation.setPaused(this.#isPaused);
    }
    return this.#generation;
  }
}
