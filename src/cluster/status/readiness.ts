import type { NodeId } from "../../../protocol/ids.ts";
import type { Readiness } from "../../../protocol/messages.ts";
import type { Clock } from "../../env/env.ts";
import { counted } from "../../lib/counted.ts";
import type { Replica } from "../../replica/replica.ts";
import type { ReplicaHost } from "../../replica/replica-host.ts";
import type { NodeIndexes } from "../../replica/search/node-indexes.ts";
import type { Membership } from "../membership/membership.ts";
import { currentSettings, groupsOf } from "../system/cluster-metadata.ts";
import { hasMajority } from "./redundancy.ts";
import { awaitsReplicas } from "./succession.ts";

export interface ReadinessDependencies {
  readonly self: NodeId;
  readonly clock: Pick<Clock, "nowMs">;
  readonly host: ReplicaHost;
  readonly membership: Membership;
  readonly electionTimeoutMs: number;
  /** Whether a node is this one, or is connected and not known to be dead. */
  readonly isUp: (node: NodeId) => boolean;
  readonly indexes: Pick<NodeIndexes, "follow" | "isWarmingUp">;
  readonly isOpeningLeaderless: () => boolean;
  readonly isRestoring: () => boolean;
  /** Names the nodes that this one lacks for a majority of the cluster. */
  readonly waitsFor: () => string | undefined;
}

/**
 * A replica counts as caught up for this many election timeouts after it last was, so that a failover does
 * not make nodes unready.
 */
const GRACE_ELECTIONS = 5;
/** Several intervals of `observe`. */
const GRACE_MS_MIN = 5_000;

/**
 * Decides whether the cluster can rely on this node for its majorities, so that another node may be stopped.
 * Learners do not count: a node stays ready while shards move to it, unless it replaces a node that is down.
 * The check sends no messages and wakes no quiescent group.
 */
export class ReadinessCheck {
  readonly #deps: ReadinessDependencies;
  /** When each replica last had all committed entries. */
  readonly #currentAtMs = new WeakMap<Replica, number>();
  #wasReady = false;
  #isStopping = false;

  constructor(deps: ReadinessDependencies) {
    this.#deps = deps;
  }

  /**
   * To be called about once a second, because a group that wakes up does not know how long it was quiescent.
   */
  observe(): void {
    const nowMs = this.#deps.clock.nowMs();
    for (const shard of this.#deps.host.replicas) this.#observe(shard, nowMs);
  }

  /** The node has begun to stop. */
  stop(): void {
    this.#isStopping = true;
  }

  /**
   * Whether Sentinel may send clients to this node: it has been ready, and is not stopping. A group that
   * loses its majority later changes nothing, because no other node could do more for the clients.
   */
  get isServing(): boolean {
    return !this.#isStopping && (this.#wasReady || this.#ownReason() === undefined);
  }

  /** Whether the node is ready, apart from its search indexes. */
  get hasCaughtUp(): boolean {
    return this.#obstacle() === undefined;
  }

  check(): Readiness {
    const reason =
      this.#ownReason() ??
      (this.#deps.isRestoring() ? "a restore is running or was interrupted, so requests fail" : undefined);
    return { isReady: reason === undefined, reason: reason ?? "ready" };
  }

  /** Omits a restore, which affects all nodes alike: Sentinel has no better node to offer. */
  #ownReason(): string | undefined {
    const reason =
      this.#obstacle() ?? (this.#awaitsIndexes() ? "the node is building its search indexes" : undefined);
    this.#wasReady ||= reason === undefined;
    return reason;
  }

  #obstacle(): string | undefined {
    const { host, membership, self, waitsFor } = this.#deps;
    const { metadata } = membership;
    if (this.#isStopping) return "the node is stopping";
    if (metadata.clusterId === "") return "the cluster is bootstrapping, which needs all nodes of --peers";
    if (metadata.nodes[self]?.state === "removed") return "the node was removed from its cluster";
    if (host.disk.isReadOnly)
      return "the node accepts no writes: it is out of disk space or file descriptors";
    const lag = this.#lag();
    // Probes need no login, so the reason names no addresses or paths.
    if (lag !== undefined)
      return waitsFor() === undefined ? lag : "the node reaches no majority of the cluster";
    if (this.#awaitsReplicas()) return "the node does not yet hold the replicas of the node that it replaces";
    if (this.#deps.isOpeningLeaderless() && !this.#wasReady)
      return "the node is opening its leaderless keyspaces";
    return !this.#wasReady && membership.isLevelDue ? "the cluster is raising its feature level" : undefined;
  }

  /**
   * A rolling restart must not stop the last node that has the indexes of a group. If no other node has them,
   * waiting would protect nothing, and keep clients from their keys. No build ends the readiness again.
   */
  #awaitsIndexes(): boolean {
    if (this.#wasReady) return false;
    const { host, indexes } = this.#deps;
    // A replica may have received its data since the last maintenance.
    indexes.follow();
    return host.replicas.some(
      (replica) => indexes.isWarmingUp(replica) && host.succession.hasVoterWithIndexes(replica),
    );
  }

  #awaitsReplicas(): boolean {
    const { host, membership, self, isUp } = this.#deps;
    const { metadata, replicaSets } = membership;
    return awaitsReplicas({
      self,
      wasReady: this.#wasReady,
      nodes: metadata.nodes,
      isUp,
      replicas: currentSettings(metadata).replicas,
      systemGroup: host.systemReplica.members,
      dataGroups: groupsOf(replicaSets).map(({ current }) => current),
    });
  }

  #lag(): string | undefined {
    const { clock, electionTimeoutMs, host, membership, self } = this.#deps;
    const nowMs = clock.nowMs();
    const oldestMs = host.time.pauses.startedBefore(
      Math.max(GRACE_MS_MIN, GRACE_ELECTIONS * electionTimeoutMs),
    );
    const isBehind = (shard: Replica | undefined): boolean =>
      shard === undefined ||
      (this.#lastCurrentMs(shard) < oldestMs && this.#observe(shard, nowMs) < oldestMs);
    if (!membership.knowsUsers || isBehind(host.systemReplica))
      return "the node has not caught up with the cluster metadata";
    const behind = groupsOf(membership.replicaSets).filter(
      ({ current: { voters, outgoing }, shards }) =>
        (voters.includes(self) || outgoing.includes(self)) && isBehind(host.replicaOf(shards.first)),
    );
    return behind.length === 0
      ? undefined
      : `${counted(behind.length, "replica has", "replicas have")} not caught up with a leader`;
  }

  /** Updates and returns the time at which the replica last had all committed entries. */
  #observe(shard: Replica, nowMs: number): number {
    const lastMs = this.#lastCurrentMs(shard);
    // A quiescent leader does not notice that its followers are gone.
    if (shard.isQuiescent && shard.isLeader && !hasMajority(shard.members, this.#deps.isUp)) return lastMs;
    const atMs = Math.max(lastMs, nowMs - shard.age.currentMs(nowMs));
    this.#currentAtMs.set(shard, atMs);
    return atMs;
  }

  #lastCurrentMs(shard: Replica): number {
    return this.#currentAtMs.get(shard) ?? Number.NEGATIVE_INFINITY;
  }
}
