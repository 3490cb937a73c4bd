import type { ReplySink, Routing } from "../../protocol/client/request-handler.ts";
import { isWrite } from "../../protocol/client/request-kinds.ts";
import { bytesOfRequest } from "../../protocol/client/request-memory.ts";
import { errorResponse } from "../../protocol/errors.ts";
import type { KeyspaceId, NodeId, ShardId } from "../../protocol/ids.ts";
import type { ClientResponse, InKeyspace, QueueStatus } from "../../protocol/messages.ts";
import type { PeerNetwork } from "../../protocol/peer/peer-network.ts";
import { shardsIn } from "../../protocol/shard-range.ts";
import type { Clock } from "../env/env.ts";
import { TurnClock } from "../lib/turn-clock.ts";
import { ForwardingQueue, type QueueDependencies, type QueueLimits } from "./forwarding-queue.ts";
import type { Forward, Mode, ShardRequest } from "./mode.ts";
import { PendingRequest } from "./pending-requests.ts";
import { WriteSession } from "./write-session.ts";

export interface ForwarderLimits extends QueueLimits {
  readonly retryMs: number;
  /** The maximum total size of the pending requests. A request that is alone may be larger. */
  readonly bytesMax: number;
}

export interface ForwarderDependencies {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly limits: ForwarderLimits;
  readonly network: Pick<PeerNetwork, "forward" | "silentMs">;
  /** See `Pauses.startedBefore`. A request needs the nodes that hold its shard. */
  readonly startedBefore: (timeoutMs: number, shard: ShardId) => number;
  /** Returns the replication mode of a keyspace. Pass `undefined` for the keyspace `default`. */
  readonly modeOf: (keyspace: KeyspaceId | undefined) => Mode;
}

const TOO_MUCH = errorResponse(
  "OVERLOADED",
  "too many bytes of forwarded requests wait for responses at this node; try again later",
);

/**
 * Decides whether this node or another one executes a request. The requests of a client that does not route
 * to the leader itself, such as a Redis client, go through a `ForwardingQueue`. The queue retries them, so
 * that the client sees a failover only as a slow response.
 */
export class Forwarder {
  readonly #deps: ForwarderDependencies;
  readonly #queueDeps: QueueDependencies;
  readonly #turn: TurnClock;
  /** The queues of each replication mode, indexed by shard. The shards of a group share one queue. */
  readonly #queues = new Map<Mode, (ForwardingQueue | undefined)[]>();
  readonly #sessions = new Map<ShardId, WriteSession>();
  #isRetryScheduled = false;
  #heldBytes = 0;

  constructor(deps: ForwarderDependencies) {
    const { clock, limits, network } = deps;
    this.#deps = deps;
    this.#turn = new TurnClock(clock);
    this.#queueDeps = {
      ...deps,
      isSilent: (node) => network.silentMs(node) >= limits.silentMs,
      expiredBefore: (shard) => deps.startedBefore(limits.waitMs, shard),
      scheduleRetry: () => this.#scheduleRetry(),
      sessionOf: (shard) => this.#sessionOf(shard),
      divide: (mode, queue, waiting) => this.#divide(mode, queue, waiting),
      respond: (pending, response) => {
        this.#heldBytes -= pending.bytes;
        pending.sink.reply(pending.requestId, response);
      },
    };
  }

  /** The memory that the pending requests use, and its limit. */
  get queue(): QueueStatus {
    return {
      name: "forwardedRequests",
      unit: "bytes",
      used: this.#heldBytes,
      max: this.#deps.limits.bytesMax,
    };
  }

  /** Whether a write waits to be sent, or for its response. */
  get hasWrites(): boolean {
    return [...this.#queues.values()].some((queues) => queues.some((queue) => queue?.hasWrites));
  }

  /** Returns the response if it is available synchronously. It is borrowed until the next engine call. */
  answerAtOnce(shard: ShardId, request: ShardRequest): ClientResponse | undefined {
    return this.#deps.modeOf((request as InKeyspace).keyspace).answerAtOnce(shard, request);
  }

  /** Executes a request here or, if `routing` allows it, on the node that is responsible for it. */
  execute(shard: ShardId, request: ShardRequest, sink: ReplySink, requestId: number, routing: Routing): void {
    const mode = this.#deps.modeOf((request as InKeyspace).keyspace);
    const response = mode.answerAtOnce(shard, request);
    if (response !== undefined) {
      sink.reply(requestId, response);
      return;
    }
    const mustStay = routing === "redirect" || (routing === "relay" && mode.nodeFor(shard) === undefined);
    if (mustStay || (mode.canAnswerHere(shard, request) && !this.#wouldOvertake(mode, shard, request))) {
      mode.execute(shard, request, sink, requestId, mustStay ? undefined : this.#forward);
    } else this.#forward(shard, request, sink, requestId);
  }

  readonly #forward: Forward = (shard, request, sink, requestId) => {
    const mode = this.#deps.modeOf((request as InKeyspace).keyspace);
    const bytes = bytesOfRequest(request);
    if (this.#heldBytes > 0 && this.#heldBytes + bytes > this.#deps.limits.bytesMax) {
      sink.reply(requestId, TOO_MUCH);
      return;
    }
    this.#heldBytes += bytes;
    // The leader queues its own requests too, because it may lose its leadership before they commit.
    this.#queueOf(mode, shard).add(
      new PendingRequest(shard, request, sink, requestId, bytes, this.#turn.nowMs()),
    );
  };

  /** Resends the group's waiting requests to its new leader, without waiting for the retry timer. */
  leaderChanged(shard: ShardId): void {
    for (const [mode, queues] of this.#queues) if (mode.hasLeader) queues[shard]?.leaderChanged();
  }

  #wouldOvertake(mode: Mode, shard: ShardId, request: ShardRequest): boolean {
    return this.#queues.get(mode)?.[shard]?.isEmpty === false && isWrite(request);
  }

  #queueOf(mode: Mode, shard: ShardId): ForwardingQueue {
    let queues = this.#queues.get(mode);
    if (queues === undefined) {
      queues = [];
      this.#queues.set(mode, queues);
    }
    if (queues[shard] !== undefined) return queues[shard];
    const shards = mode.groupOf(shard);
    const queue = new ForwardingQueue(this.#queueDeps, mode, shards);
    while (queues.length < shards.end) queues.push(undefined);
    for (const member of shardsIn(shards)) queues[member] ??= queue;
    return queue;
  }

  #divide(mode: Mode, divided: ForwardingQueue, waiting: readonly PendingRequest[]): void {
    const remaining = this.#queues.get(mode)!.map((queue) => (queue === divided ? undefined : queue));
    this.#queues.set(mode, remaining);
    for (const pending of waiting) this.#queueOf(mode, pending.shard).inherit(pending);
  }

  #sessionOf(shard: ShardId): WriteSession {
    let session = this.#sessions.get(shard);
    if (session === undefined) {
      session = new WriteSession();
      this.#sessions.set(shard, session);
    }
    return session;
  }

  #scheduleRetry(): void {
    if (this.#isRetryScheduled) return;
    this.#isRetryScheduled = true;
    const { clock, limits } = this.#deps;
    clock.timer(limits.retryMs, () => {
      this.#isRetryScheduled = false;
      for (const queues of this.#queues.values()) for (const queue of new Set(queues)) queue?.retry();
    });
  }
}
