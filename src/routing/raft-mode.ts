/**
 * The `raft` mode: the leader of a shard's Raft group executes the shard's requests. Any replica can answer a
 * stale read.
 */

import type { AtomicRequest } from "../../protocol/client/coordinated.ts";
import { isDirect } from "../../protocol/client/direct-query.ts";
import type { FinishBatch, LockAndRun, LockKeys } from "../../protocol/client/participant-requests.ts";
import { setMark } from "../../protocol/client/read-mark.ts";
import type { ReplySink } from "../../protocol/client/request-handler.ts";
import { isRead } from "../../protocol/client/request-kinds.ts";
import { errorResponse } from "../../protocol/errors.ts";
import { type NodeId, type ShardId, shardId } from "../../protocol/ids.ts";
import type { ClientResponse, ErrorResponse, SessionStamp, WriteRequest } from "../../protocol/messages.ts";
import { type ShardRange, shardRange, widthOf } from "../../protocol/shard-range.ts";
import type { Clock } from "../env/env.ts";
import { TurnClock } from "../lib/turn-clock.ts";
import { SHARD_MOVED, TRY_SUCCESSOR } from "../replica/group-scope.ts";
import type { Replica } from "../replica/replica.ts";
import type { ReplicaHost } from "../replica/replica-host.ts";
import { SESSION_WINDOW_MAX } from "../replica/state/sessions.ts";
import { type Forward, type Mode, type ShardRequest, SNAPSHOT_GONE } from "./mode.ts";

/** Knows, or guesses, which node leads a shard. */
export interface LeaderSource {
  leaderOf(shard: ShardId): NodeId | undefined;
  /** Records that `node` does not lead the shard's group. `leader` is the node that it named instead. */
  refused(shard: ShardId, node: NodeId, leader: NodeId | undefined): void;
  /** Returns a replica that can be asked to relay a request, for use when this node knows no leader. */
  relayFor(shard: ShardId): NodeId | undefined;
  /** Whether this node is connected to a majority of the shard's voters. */
  reachesMajority(shard: ShardId): boolean;
}

export interface RaftModeDependencies {
  readonly self: NodeId;
  readonly clock: Pick<Clock, "nowMs" | "endOfTurn">;
  readonly host: ReplicaHost;
  readonly leaders: LeaderSource;
  /** Passes a request to the coordinator on this node. */
  readonly coordinate: (request: AtomicRequest, sink: ReplySink, requestId: number) => void;
  /** The range of the shard's group in the cluster metadata. */
  readonly recordedGroupOf: (shard: ShardId) => ShardRange | undefined;
  /** Counts the requests that were answered with NOT_LEADER. */
  readonly stats: { redirected: number };
  readonly addressOf: (node: NodeId) => string | undefined;
  /**
   * Returns a message that names the missing nodes if this node reaches no majority of the cluster, and
   * otherwise `undefined`.
   */
  readonly waitsFor: () => string | undefined;
}

const NO_MAJORITY =
  "this node reaches no majority of the shard's replicas, and so no leader; ask another node";
const EXPLAIN_EVERY_MS = 100;
/** A replica with older data leaves the reads of READONLY connections to the leader. */
const READONLY_AGE_MS_MAX = 5000;
const NO_LEADER = errorResponse(
  "UNAVAILABLE",
  "this node reaches a majority of the shard's replicas, but none of them knows a leader; try again",
);
const HANDS_OVER = errorResponse(
  "UNAVAILABLE",
  "this node's disk is full, and it is handing the shard over to another node; nothing was done",
);
const NO_LEVELS =
  "the keyspace is not leaderless: a majority acknowledges each write; send it without a consistency and a context";

export class RaftMode implements Mode {
  readonly hasLeader = true;
  readonly #deps: RaftModeDependencies;
  readonly #turn: TurnClock;
  #noMajority = errorResponse("UNAVAILABLE", NO_MAJORITY);
  #explainedMs = Number.NEGATIVE_INFINITY;

  constructor(deps: RaftModeDependencies) {
    this.#deps = deps;
    this.#turn = new TurnClock(deps.clock);
  }

  /**
   * The shards of the group of `shard`. Either the local replica or the cluster metadata may learn of a split
   * first, so the narrower of their ranges is the newer one.
   */
  groupOf(shard: ShardId): ShardRange {
    const recorded = this.#deps.recordedGroupOf(shard) ?? shardRange(shard);
    const local = this.#deps.host.replicaOf(shard)?.shards;
    if (local !== undefined) return widthOf(local) < widthOf(recorded) ? local : recorded;
    // This node has no replica for `shard`. It may still know of a split before the metadata does: for
    // example, the metadata says shards 0-7, but the local replica has only 0-3. Then 4-7 are another group.
    for (let { first } = recorded; ; ) {
      const end = Math.min(this.#deps.host.replicaOf(first)?.shards.end ?? recorded.end, recorded.end);
      if (shard < end) return shardRange(first, end);
      first = shardId(end);
    }
  }

  nodeFor(shard: ShardId): NodeId | undefined {
    return this.#deps.leaders.leaderOf(shard);
  }

  refused(shard: ShardId, node: NodeId, leader: NodeId | undefined): void {
    this.#deps.leaders.refused(shard, node, leader);
  }

  relayFor(shard: ShardId): NodeId | undefined {
    return this.#deps.leaders.relayFor(shard);
  }

  unavailable(shard: ShardId): ErrorResponse {
    return this.#deps.leaders.reachesMajority(shard) ? NO_LEADER : this.#withoutMajority();
  }

  /** Returns the error for a cluster without a majority. It is cached, as many requests may fail at once. */
  #withoutMajority(): ErrorResponse {
    const { clock, self, waitsFor } = this.#deps;
    const nowMs = clock.nowMs();
    if (nowMs < this.#explainedMs + EXPLAIN_EVERY_MS) return this.#noMajority;
    this.#explainedMs = nowMs;
    const missing = waitsFor();
    this.#noMajority = errorResponse(
      "UNAVAILABLE",
      missing === undefined ? NO_MAJORITY : `${NO_MAJORITY}. ${self} ${missing}`,
    );
    return this.#noMajority;
  }

  needsSession(shard: ShardId, request: ShardRequest): boolean {
    if (!("stamp" in request) || request.stamp.session !== 0) return false;
    const { self, host } = this.#deps;
    return !leadsAlone(host.replicaOf(shard), self);
  }

  /** Marks a read, so that the leader can count this node toward the majority that confirms the read. */
  sending(request: ShardRequest, shard: ShardId): undefined {
    if (!isRead(request)) return;
    // The other node may return newer data than this node has, and later reads must not go back in time.
    const series = request.series;
    if (series !== undefined) series.group = undefined;
    const own = this.#deps.host.replicaOf(shard);
    if (own !== undefined) setMark(request, own.group, own.term);
  }

  answered(): void {}

  /**
   * The fast path for reads of one key. These reads do not wait for the end of the turn, and the forwarder
   * need not track them.
   */
  answerAtOnce(shard: ShardId, request: ShardRequest): ClientResponse | undefined {
    const { kind } = request;
    if (kind !== "get" && kind !== "getWithRevision" && kind !== "exists" && !isDirect(request))
      return undefined;
    const { host } = this.#deps;
    // While a replica applies entries, it replies to a write before the engine has stored it. The reply may
    // trigger the client's next read, which would miss the write on this fast path.
    return host.turns.isApplying ? undefined : host.replicaOf(shard)?.reads.answerAtOnce(shard, request);
  }

  canAnswerHere(shard: ShardId, request: ShardRequest): boolean {
    const replica = this.#deps.host.replicaOf(shard);
    return leadsAlone(replica, this.#deps.self) || this.#readsStale(replica, shard, request);
  }

  execute(
    shard: ShardId,
    request: ShardRequest,
    sink: ReplySink,
    requestId: number,
    forward?: Forward,
  ): void {
    if (request.kind === "scan" && request.snapshot !== undefined) {
      sink.reply(requestId, SNAPSHOT_GONE);
      return;
    }
    const { host, clock, leaders } = this.#deps;
    const replica = host.replicaOf(shard);
    const reads = isRead(request);
    if (reads && this.#readsStale(replica, shard, request)) {
      const reply = (_id: number, response: ClientResponse): void =>
        needsOtherReplica(response) && forward !== undefined
          ? forward(shard, request, sink, requestId)
          : sink.reply(requestId, response);
      replica.reads.readStale(shard, request, { reply }, requestId, clock.nowMs());
    } else if (replica === undefined || !replica.isLeader) {
      sink.reply(requestId, this.redirect(shard, leaders.leaderOf(shard)));
    } else if (!reads) {
      this.#write(replica, shard, request, sink, requestId);
    } else if (request.kind === "query" && request.isCoordinated) {
      this.#deps.coordinate(request, sink, requestId);
    } else {
      replica.reads.add(shard, request, sink, requestId, this.#turn.nowMs());
    }
  }

  /** A damaged node leaves stale reads to another leader, if there is one. */
  #readsStale(replica: Replica | undefined, shard: ShardId, request: ShardRequest): replica is Replica {
    const { host, self } = this.#deps;
    if (!canReadStale(replica, request) || (host.isDamaged && (replica.leader ?? self) !== self))
      return false;
    // Libraries send READONLY unasked, and a Redis reply cannot state the age of its data.
    return !request.catchesUp || this.#isRecent(replica, shard);
  }

  #isRecent(replica: Replica, shard: ShardId): boolean {
    // A quiescent leader does not notice that its followers are gone.
    if (replica.isQuiescent && replica.isLeader && !this.#deps.leaders.reachesMajority(shard)) return false;
    return replica.age.currentMs(this.#turn.nowMs()) < READONLY_AGE_MS_MAX;
  }

  #write(
    replica: Replica,
    shard: ShardId,
    request: WriteRequest | LockKeys | LockAndRun | FinishBatch,
    sink: ReplySink,
    requestId: number,
  ): void {
    const { host } = this.#deps;
    const readOnly = host.disk.readOnlyReason;
    if (readOnly !== undefined) {
      sink.reply(
        requestId,
        host.handover.isHandingOver(replica) ? HANDS_OVER : errorResponse("READ_ONLY", readOnly),
      );
    } else if (
      request.kind === "lockKeys" ||
      request.kind === "lockAndRun" ||
      request.kind === "finishBatch"
    ) {
      replica.locks.write(request, sink, requestId, this.#turn.nowMs());
    } else if (request.kind !== "openSession" && !isSoundStamp(request.stamp)) {
      sink.reply(
        requestId,
        errorResponse(
          "BAD_REQUEST",
          `a session may have at most ${SESSION_WINDOW_MAX} unacknowledged writes, numbered from 1`,
        ),
      );
    } else if (request.kind !== "openSession" && request.quorum !== undefined) {
      sink.reply(requestId, errorResponse("BAD_REQUEST", NO_LEVELS));
    } else if (request.isCoordinated) {
      this.#deps.coordinate(request as AtomicRequest, sink, requestId);
    } else {
      replica.write(shard, request, sink, requestId, this.#turn.nowMs());
    }
  }

  /** The response for a request that this node cannot serve, because it does not lead the shard. */
  redirect(shard: ShardId, leader: NodeId | undefined): ErrorResponse {
    if (leader === undefined || leader === this.#deps.self) return this.unavailable(shard);
    this.#deps.stats.redirected++;
    const address = this.#deps.addressOf(leader);
    const hint = address === undefined ? undefined : { node: leader, address };
    return errorResponse("NOT_LEADER", `${leader} leads the shard`, hint);
  }
}

/**
 * Whether the request accepts stale data and the replica has joined its group. A replica that is still
 * receiving its first snapshot would report existing keys as missing.
 */
function canReadStale(replica: Replica | undefined, request: ShardRequest): replica is Replica {
  return (
    "consistency" in request && request.consistency === "stale" && replica?.membership.hasJoined === true
  );
}

/** Whether a stale read has met damage, or its replica has lost the shard while the read waited. */
function needsOtherReplica(response: ClientResponse): boolean {
  if (response.kind !== "error") return false;
  return response === TRY_SUCCESSOR || response === SHARD_MOVED || response.error === "NOT_LEADER";
}

/**
 * The only member of a group cannot fail over, so its requests need neither a session nor a retry. While a
 * group moves to another node, the last configuration may name only that node, although this one still leads.
 */
function leadsAlone(replica: Replica | undefined, self: NodeId): boolean {
  if (replica?.isLeader !== true) return false;
  const { voters, outgoing, learners } = replica.members;
  return voters.length + outgoing.length + learners.length === 1 && voters[0] === self;
}

function isSoundStamp(stamp: SessionStamp): boolean {
  if (stamp.session === 0) return true;
  const { sequence, acknowledgedBelow } = stamp;
  return sequence >= 1 && acknowledgedBelow <= sequence && sequence - acknowledgedBelow < SESSION_WINDOW_MAX;
}
