import {
  groupOfShard,
  INDEX_ZERO,
  logIndex,
  type ShardId,
  SYSTEM_GROUP,
  shardId,
  shardOfGroup,
  term,
} from "../../../protocol/ids.ts";
import { type ShardRange, shardRange, shardsIn, widthOf } from "../../../protocol/shard-range.ts";
import { initialConfiguration, NO_MEMBERS } from "../../raft/configuration.ts";
import { type LogFloor, NO_FLOOR } from "../../raft/types.ts";
import { emptyMeta, type GroupMeta, readMeta, shardsInMeta } from "../../replica/group-meta.ts";
import type { ScanSnapshots } from "../../replica/read/scan-snapshots.ts";
import type { Replica } from "../../replica/replica.ts";
import type { GroupData } from "../../replica/state/group-data.ts";
import type { KeyValueMachine } from "../../replica/state/key-value-machine.ts";
import { firstVoters } from "../membership/membership.ts";
import {
  groupsOf,
  initialRangeOf,
  isReplicaNode,
  type ReplicaSet,
  type RequestedSplit,
} from "../system/cluster-metadata.ts";
import { isAutoSplitOn } from "../system/stored-defaults.ts";
import { compactFirstEntry } from "./first-entry.ts";
import { GroupReports } from "./group-reports.ts";
import { ReplicaFactory, type ReplicasDependencies } from "./replica-factory.ts";

/**
 * The log of a new group with several shards begins after this entry. So a later member always starts from a
 * snapshot, and never replays writes to shards that the group has given up.
 */
const LOG_ORIGIN: LogFloor = { index: logIndex(1), term: term(1) };

/**
 * The replicas on this node: one of the system group, and those of the groups that the metadata assigns to
 * this node. A replica is created as soon as the metadata names this node and no other replica here has its
 * shards. It is destroyed when the metadata no longer names this node, and a committed entry has removed the
 * node from the group. Until then the group may need its vote or its data.
 *
 * The replicas of a new cluster know the initial members of their groups, and a split passes its members on.
 * A later replica starts empty, and gets everything from its leader.
 */
export class Replicas {
  readonly reports: GroupReports;
  readonly #deps: ReplicasDependencies;
  readonly #factory: ReplicaFactory;
  /** Shards without a replica whose leaderless records are deleted; `false`: that has begun. */
  readonly #erased = new Map<ShardId, boolean>();
  readonly #isRangeStored = new WeakMap<Replica, boolean>();
  /**
   * The splits on this node since its start: all, those before the last flush of the engine began, and those
   * that are flushed.
   */
  readonly #splits = { applied: 0, flushing: 0, flushed: 0 };

  constructor(deps: ReplicasDependencies) {
    this.#deps = deps;
    this.reports = new GroupReports(deps);
    this.#factory = new ReplicaFactory(deps, ({ machine, meta }) => {
      this.#splits.applied++;
      return this.#add(machine, meta);
    });
  }

  /** Snapshots that clients scan. */
  get readings(): ScanSnapshots {
    return this.#factory.readings;
  }

  /**
   * Recovers the replicas on disk. The log or the engine knows every replica that may have voted or
   * acknowledged an entry.
   */
  recover(): void {
    const { host, logStore, membership, engine, initialMembers } = this.#deps;
    const voters = firstVoters(initialMembers);
    const learners = initialMembers.filter((id) => !voters.includes(id));
    const systemMeta =
      readMeta(engine, SYSTEM_GROUP) ?? emptyMeta({ ...initialConfiguration(voters), learners });
    host.add(this.#factory.build(SYSTEM_GROUP, undefined, systemMeta, NO_FLOOR));
    const saved = membership.savedMetadata;
    const logged = new Set(logStore.known);
    for (const [shard, initialVoters] of saved.initialVoters.entries()) {
      const group = groupOfShard(shardId(shard));
      if (logStore.group(group).mustClear) continue;
      const meta = readMeta(engine, group);
      const shards = initialRangeOf(saved, shard);
      if (meta !== undefined) this.#add(this.#factory.newMachine(shardsInMeta(group, meta)), meta);
      // A child with a log but no meta returns when its parent replays the split.
      else if (logged.has(group) && shards.first === shard) this.#create({ shards, initialVoters });
    }
  }

  /** Like `recover`, after the engine has lost everything. The replicas have their logs, but no data. */
  recoverFromLogs(): void {
    const { host, logStore } = this.#deps;
    for (const group of logStore.known) {
      const { base, compacted, mustClear } = logStore.group(group);
      if (mustClear) continue;
      const { index, width, membership } = base!;
      const applied = logIndex(Math.max(index, compacted.index));
      const meta = { ...emptyMeta(NO_MEMBERS), applied, membership, lostAfter: INDEX_ZERO };
      const first = shardOfGroup(group);
      if (group === SYSTEM_GROUP) host.add(this.#factory.build(group, undefined, meta, NO_FLOOR));
      else this.#add(this.#factory.newMachine(shardRange(first, first + width)), meta);
    }
  }

  /** To be called when a client wants to know what happens to keys. */
  watchKeys(): void {
    this.#factory.expiring.start();
  }

  /** The data of the groups that this node leads. */
  get ledData(): readonly GroupData[] {
    return this.#deps.host.replicas.flatMap(({ isLeader, machine }) => (isLeader && machine?.data) || []);
  }

  /**
   * Starts to store the range of an empty replica, and returns whether it is durable. Without it, `recover`
   * would take a log for that of the initial group.
   */
  storeRange(replica: Replica): boolean {
    if (replica.group === SYSTEM_GROUP || this.#isInitialRange(replica.shards)) return true;
    if (!this.#isRangeStored.has(replica)) {
      this.#isRangeStored.set(replica, false);
      this.#deps.engine.flush().then(() => this.#isRangeStored.set(replica, true), this.#deps.fail);
    }
    return this.#isRangeStored.get(replica)!;
  }

  /** Creates, splits and destroys replicas as the metadata demands. Call it between turns. */
  follow(): void {
    const { host, membership, self, isMetadataSaved } = this.#deps;
    const metadata = membership.appliedMetadata;
    if (metadata === undefined || !isMetadataSaved()) return;
    for (const set of groupsOf(metadata.shards)) {
      const replica = host.group(groupOfShard(set.shards.first));
      const isOurs = isReplicaNode(set, self);
      if (replica !== undefined) {
        if (widthOf(initialRangeOf(metadata, set.shards.first)) > 1) compactFirstEntry(this.#deps, replica);
        // A leader of 0.9.0 may request a first split that no operator has asked for.
        if (set.split && !this.#hasExpired(set.split) && (!set.split.isAutomatic || isAutoSplitOn(metadata)))
          replica.splits.request(set.split.at);
        const mayBeLastCopy = (): boolean =>
          (replica.hasData && set.current.voters.every(this.#deps.damage.isDamaged)) ||
          !this.#deps.damage.prepareDeletion(replica.shards);
        if (!isOurs && replica.canBeRemoved(set.current) && !mayBeLastCopy() && this.#areSplitsFlushed())
          this.#destroy(replica, set);
      } else if (host.canTake(set.shards)) {
        if (isOurs && this.#mayHold(set)) this.#create(set);
        // A node that skipped a split may still have leaderless records of the child.
        else if (!isOurs && !this.#isInitialRange(set.shards)) this.#eraseLeaderless(set.shards);
      }
    }
  }

  /**
   * The leader of the system group sets the deadline by its own time, and withdraws the request afterwards.
   * This check covers the case that it cannot. While the clocks disagree, this node's time says nothing about
   * that deadline, so only the withdrawal counts.
   */
  #hasExpired({ deadlineMs }: RequestedSplit): boolean {
    const { clock } = this.#deps;
    return clock.wallMs() >= deadlineMs && !clock.isDisputed;
  }

  /**
   * Until the engine has stored a split, a restart replays it from the parent's log. So neither replica may
   * be removed before.
   */
  #areSplitsFlushed(): boolean {
    const splits = this.#splits;
    const { applied } = splits;
    if (splits.flushing < applied) {
      splits.flushing = applied;
      this.#deps.engine.flush().then(() => {
        splits.flushed = Math.max(splits.flushed, applied);
      }, this.#deps.fail);
    }
    return splits.flushed === applied;
  }

  #destroy(replica: Replica, { shards: recorded }: ReplicaSet): void {
    const { host, env } = this.#deps;
    const { first, end } = replica.shards;
    env.log.info("destroys a replica that others have taken over", { shard: first });
    host.remove(replica);
    // If either range is from before a split, this node may still be a member of the child.
    this.#eraseLeaderless(shardRange(first, Math.min(end, recorded.end)));
  }

  /**
   * Whether no leaderless data of an earlier replica is left. The first replica of an initial voter keeps
   * what it has, because other nodes may count on its records: the node has skipped a split, or has restarted
   * before its group logged anything. But a deletion that has begun must be awaited, because the shard
   * refuses leaderless requests until then.
   */
  #mayHold(set: NewGroup): boolean {
    if (!this.#isFirstOfVoter(set)) return this.#eraseLeaderless(set.shards);
    return shardsIn(set.shards).every(
      (shard) => !this.#erased.has(shard) || this.#eraseLeaderless(shardRange(shard)),
    );
  }

  /** Starts to delete the leaderless records of the shards. Returns whether that is done. */
  #eraseLeaderless(range: ShardRange): boolean {
    const shards = shardsIn(range);
    for (const shard of shards) {
      if (!this.#erased.get(shard)) this.#erased.set(shard, this.#deps.leaderless.prepareShard(shard));
    }
    return shards.every((shard) => this.#erased.get(shard));
  }

  /**
   * Whether this node is an initial voter of the group, and has destroyed no replica of it. A later one would
   * lack what the first one knew.
   */
  #isFirstOfVoter({ shards, initialVoters }: NewGroup): boolean {
    const { logStore, self } = this.#deps;
    return initialVoters.includes(self) && logStore.group(groupOfShard(shards.first)).floor === NO_FLOOR;
  }

  /** Whether the cluster was created with a group of exactly these shards. */
  #isInitialRange({ first, end }: ShardRange): boolean {
    const initial = initialRangeOf(this.#deps.membership.savedMetadata, first);
    return initial.first === first && initial.end === end;
  }

  #create(set: NewGroup): void {
    const { shards, initialVoters } = set;
    const isVoter = this.#isFirstOfVoter(set);
    const meta = emptyMeta(isVoter ? initialConfiguration(initialVoters) : NO_MEMBERS);
    const hasOrigin = isVoter && widthOf(shards) > 1 && this.#isInitialRange(shards);
    this.#add(
      this.#factory.newMachine(shards),
      hasOrigin ? { ...meta, applied: LOG_ORIGIN.index, base: LOG_ORIGIN } : meta,
    );
  }

  #add(machine: KeyValueMachine, meta: GroupMeta): Replica {
    const { host, logStore } = this.#deps;
    const { shards } = machine.data;
    const group = groupOfShard(shards.first);
    const { floor } = logStore.group(group);
    // A voter that skipped a split lacks the group's initial state. It may vote, but with this floor it
    // cannot campaign.
    const needsFloor = floor.index === 0 && !this.#isInitialRange(shards);
    const replica = this.#factory.build(group, machine, meta, needsFloor ? LOG_ORIGIN : floor);
    for (const shard of shardsIn(shards)) this.#erased.delete(shard);
    host.add(replica);
    return replica;
  }
}

type NewGroup = Pick<ReplicaSet, "shards" | "initialVoters">;
