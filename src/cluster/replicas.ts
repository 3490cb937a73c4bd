import type { Program } from "../../protocol/features.ts";
import { featuresAt } from "../../protocol/features.ts";
import {
  type GroupId,
  groupOfShard,
  type KeyspaceId,
  type NodeId,
  type ShardId,
  SYSTEM_GROUP,
  shardId,
  shardOfGroup,
} from "../../protocol/ids.ts";
import type { Configuration, ConfigurationReport, GroupMessage } from "../../protocol/peer-messages.ts";
import { shardOfSlot, slotOf } from "../../protocol/slots.ts";
import type { CommandRunner } from "../data/command-runner.ts";
import type { Env } from "../env/env.ts";
import type { QuorumService } from "../quorum/quorum-service.ts";
import { initialConfiguration, NO_MEMBERS } from "../raft/configuration.ts";
import { createRaft } from "../raft/raft.ts";
import { NO_FLOOR } from "../raft/types.ts";
import { DEFAULT_LIMITS, type ReplicationLimits } from "../settings/config.ts";
import type { NodeTimings } from "../settings/timings.ts";
import { type KeyObserver, keyEventReader } from "../shard/feed/effects-reader.ts";
import { ExpiringKeys } from "../shard/feed/expiring-keys.ts";
import type { KeyOwnership } from "../shard/key-ownership.ts";
import { EntryBuffers } from "../shard/log/entry-buffers.ts";
import type { LogStore } from "../shard/log/log-store.ts";
import { GroupReader } from "../shard/read/group-reader.ts";
import type { PauseDetector } from "../shard/read/pause-detector.ts";
import { ScanSnapshots } from "../shard/read/scan-snapshots.ts";
import { Replica } from "../shard/replica.ts";
import type { ReplicaDependencies } from "../shard/replica-dependencies.ts";
import type { ReplicaHost } from "../shard/replica-host.ts";
import type { RequestStats } from "../shard/request-stats.ts";
import { GroupSpace } from "../shard/snapshot/group-space.ts";
import type { SnapshotSizes } from "../shard/snapshot/snapshot-format.ts";
import { StreamBudget } from "../shard/snapshot/stream-budget.ts";
import type { ApplyBuffer } from "../shard/state/apply-buffer.ts";
import { EngineKeys, metaKey } from "../shard/state/engine-keys.ts";
import { KeyValueMachine } from "../shard/state/key-value-machine.ts";
import { Executor } from "../shard/write/executor.ts";
import type { Engine } from "../storage/engine.ts";
import type { ClusterClock } from "./cluster-clock.ts";
import { firstVoters, type Membership } from "./membership/membership.ts";
import { isReplicaNode } from "./system/cluster-metadata.ts";
import type { SystemMachine } from "./system/system-machine.ts";
import { SYSTEM_READER } from "./system/system-requests.ts";

export interface ReplicasDependencies {
  readonly env: Pick<Env, "clock" | "random" | "log">;
  /** Stamps the entries of the log. */
  readonly clock: ClusterClock;
  readonly self: NodeId;
  /** Where clients reach this node: `host:port`. */
  readonly address: string;
  /** The initial members of the cluster, sorted. Empty if this node joined it. */
  readonly initialMembers: readonly NodeId[];
  readonly timings: NodeTimings;
  readonly replication: ReplicationLimits;
  /** Most writes, and most reads, of one shard that may wait. */
  readonly waitingRequestsMax: number;
  readonly snapshots: SnapshotSizes;
  /** Most bytes of snapshots that this node sends in a second. */
  readonly sendBytesPerSecond: number;
  /** Leases need it. */
  readonly pauses: PauseDetector | undefined;
  readonly engine: Engine;
  readonly logStore: LogStore;
  readonly host: ReplicaHost;
  readonly membership: Membership;
  readonly systemMachine: SystemMachine;
  readonly buffer: ApplyBuffer;
  readonly stats: RequestStats;
  /** Executes Redis commands. */
  readonly calls: CommandRunner;
  /** Receives the keyspace events of the shards that this node leads. */
  readonly keyEvents: KeyObserver;
  /** The slot of all keys of a colocated keyspace; `undefined` for others. */
  readonly slotOfKeyspace: (keyspace: KeyspaceId) => number | undefined;
  /** The same shards' data of leaderless keyspaces. */
  readonly leaderless: Pick<QuorumService, "hasMerged" | "isSynced" | "prepareShard">;
  /** Whether the metadata is durable on this node. A replica can't be recovered without it. */
  readonly isMetadataSaved: () => boolean;
  /** What runs on this node. */
  readonly program: Program;
  readonly send: (group: GroupId, message: GroupMessage) => void;
  readonly fail: (error: Error) => void;
}

/** The size of the buffers for log entries that this node proposes. */
const SLAB_BYTES = 256 * 1024;
const REPORT_AGAIN_MS = 1000;
/** The unused snapshot budget of this many ticks may be sent at once. */
const BURST_TICKS = 2;
/** A leader of a newer term repeats the last report after it has led for this long. */
const LATER_TERM_MS = 10_000;

/**
 * The replicas on this node: one of the system group, and those of the shards that the metadata assigns to this node. A replica is created as
 * soon as the metadata names this node. It is destroyed when it no longer does, and a committed entry has removed it from its group. Until
 * then the group may need its vote or its data.
 *
 * The replicas of a new cluster know the initial members of their groups. A later replica starts empty and without members, and gets
 * everything from its leader.
 */
export class Replicas {
  readonly #deps: ReplicasDependencies;
  readonly #keys = new EngineKeys();
  readonly #machines = new Map<GroupId, KeyValueMachine>();
  /** Snapshots that clients scan. */
  readonly readings: ScanSnapshots;
  readonly #buffers: EntryBuffers;
  /** By shard: the last report of its members, and its time. */
  readonly #reported = new Map<
    ShardId,
    { readonly index: number; readonly term: number; readonly atMs: number }
  >();
  /** By shard: the last term in which this node led it, and since when. */
  readonly #led = new Map<ShardId, { readonly term: number; readonly sinceMs: number }>();
  /** The last time that all replicas were checked for reports. */
  #checkedAllMs = Number.NEGATIVE_INFINITY;
  readonly #streams: StreamBudget;
  readonly #expiring: ExpiringKeys;

  constructor(deps: ReplicasDependencies) {
    this.#deps = deps;
    const { keyEvents } = deps;
    this.#expiring = new ExpiringKeys({
      clock: deps.env.clock,
      logTimeMs: () => deps.clock.wallMs(),
      engine: deps.engine,
      keys: this.#keys,
      led: () =>
        deps.host.replicas
          .filter(({ group, isLeader }) => isLeader && group !== SYSTEM_GROUP)
          .map(({ group }) => shardOfGroup(group)),
      isWanted: () => keyEvents.isWatching,
      expired: (keyspace, key) => keyEvents.happened(keyspace, key, "expired"),
    });
    const { engine, env, self, address, sendBytesPerSecond, timings } = deps;
    this.#buffers = new EntryBuffers(SLAB_BYTES, deps.program);
    const sending = { bytesPerSecond: sendBytesPerSecond, burstMs: BURST_TICKS * timings.tickMs };
    this.#streams = new StreamBudget({ streams: DEFAULT_LIMITS.snapshotStreamsMax, ...sending }, env.clock);
    this.readings = new ScanSnapshots({
      engine,
      keys: this.#keys,
      clock: env.clock,
      random: env.random,
      self: { node: self, address },
      max: DEFAULT_LIMITS.readingSnapshotsMax,
    });
  }

  /** Recovers the replicas on disk. The log or the engine knows every replica that may have voted or acknowledged an entry. */
  recover(): void {
    const { host, logStore, membership, engine } = this.#deps;
    host.add(this.#build(SYSTEM_GROUP));
    const { shards } = membership.savedMetadata.settings;
    const logged = new Set(logStore.known);
    for (let shard = 0; shard < shards; shard++) {
      const group = groupOfShard(shardId(shard));
      const hasData = engine.getSync(metaKey(group)) !== undefined;
      if (logStore.group(group).mustClear || !(logged.has(group) || hasData)) continue;
      host.add(this.#build(group));
    }
  }

  /** To be called when a client wants to know what happens to keys. */
  watchKeys(): void {
    this.#expiring.start();
  }

  /** The state machine of this node's replica of a group. */
  machineOf(group: GroupId): KeyValueMachine | undefined {
    return this.#machines.get(group);
  }

  /** Creates and destroys replicas as the metadata demands. Call it between turns. */
  follow(): void {
    const { host, leaderless, membership, self, isMetadataSaved, env } = this.#deps;
    const metadata = membership.appliedMetadata;
    if (metadata === undefined || !isMetadataSaved()) return;
    for (const [shard, set] of metadata.shards.entries()) {
      const group = groupOfShard(shardId(shard));
      const replica = host.group(group);
      const isOurs = isReplicaNode(set, self);
      if (isOurs && replica === undefined && host.canTake(group) && this.#mayHold(shardId(shard))) {
        host.add(this.#build(group));
      }
      if (isOurs || replica === undefined || !replica.canBeRemoved(set.current)) continue;
      env.log.info("destroys a replica that others have taken over", { shard });
      host.remove(replica);
      leaderless.prepareShard(shardId(shard));
      this.#machines.delete(group);
    }
  }

  /**
   * Whether no leaderless data of an earlier replica is left. The first replica of an initial voter keeps what it has: after a restart it is
   * built again here if its group had nothing to log yet, and other nodes may count on its records.
   */
  #mayHold(shard: ShardId): boolean {
    return this.#isFirstOfVoter(groupOfShard(shard)) || this.#deps.leaderless.prepareShard(shard);
  }

  /**
   * The members of the shards that this node leads, where the metadata differs. A report that was lost is repeated after a while.
   *
   * Unchanged members are reported once per term, after some time. A change that was never committed may have left a replica on a node
   * that takes itself for a member. Only a report of a newer term tells that node that it never became one.
   */
  takeReports(nowMs: number): readonly ConfigurationReport[] {
    const { host, membership } = this.#deps;
    const { shards } = membership.metadata;
    const reports: ConfigurationReport[] = [];
    for (const replica of this.#mustCheckAll(nowMs) ? host.replicas : host.active) {
      if (!replica.isLeader || replica.group === SYSTEM_GROUP) continue;
      const shard = shardOfGroup(replica.group);
      const known = shards[shard]?.current;
      if (known === undefined || replica.membersIndex < known.index) continue;
      const { membersIndex, term } = replica;
      if (membersIndex === known.index && !this.#isLaterTerm(shard, known.term, term, nowMs)) continue;
      const last = this.#reported.get(shard);
      const isReported = last?.index === membersIndex && last.term === term;
      if (isReported && nowMs < last.atMs + REPORT_AGAIN_MS) continue;
      const members = replica.committedMembers;
      if (members === undefined) continue;
      this.#reported.set(shard, { index: members.index, term, atMs: nowMs });
      reports.push({ shard, ...members });
    }
    return reports;
  }

  /** Quiescent groups rarely have anything to report, so they are checked only now and then. */
  #mustCheckAll(nowMs: number): boolean {
    if (nowMs < this.#checkedAllMs + REPORT_AGAIN_MS) return false;
    this.#checkedAllMs = nowMs;
    return true;
  }

  /** Whether this node has led the shard for a while in a term newer than `known`. */
  #isLaterTerm(shard: ShardId, known: number, term: number, nowMs: number): boolean {
    if (term <= known) return false;
    const led = this.#led.get(shard);
    if (led?.term === term) return nowMs >= led.sinceMs + LATER_TERM_MS;
    this.#led.set(shard, { term, sinceMs: nowMs });
    return false;
  }

  #initialConfigurationOf(group: GroupId): Configuration {
    if (group === SYSTEM_GROUP) {
      const ids = this.#deps.initialMembers;
      const voters = firstVoters(ids);
      return { ...initialConfiguration(voters), learners: ids.filter((id) => !voters.includes(id)) };
    }
    return this.#isFirstOfVoter(group) ? initialConfiguration(this.#initialVotersOf(group)) : NO_MEMBERS;
  }

  /** Whether this node is an initial voter of the group, and has destroyed no replica of it. A later one would lack what the first one knew. */
  #isFirstOfVoter(group: GroupId): boolean {
    const { logStore, self } = this.#deps;
    return this.#initialVotersOf(group).includes(self) && logStore.group(group).floor === NO_FLOOR;
  }

  #initialVotersOf(group: GroupId): readonly NodeId[] {
    return this.#deps.membership.savedMetadata.initialVoters[shardOfGroup(group)] ?? [];
  }

  #ownershipOf(shard: ShardId): KeyOwnership {
    const { membership, slotOfKeyspace } = this.#deps;
    const isHere = (slot: number) => shardOfSlot(slot, membership.replicaSets.length) === shard;
    return {
      holds: (keyspace, key) =>
        isHere((keyspace === undefined ? undefined : slotOfKeyspace(keyspace)) ?? slotOf(key)),
      holdsAll: (keyspace) => {
        const slot = keyspace === undefined ? undefined : slotOfKeyspace(keyspace);
        return slot === undefined ? membership.replicaSets.length === 1 : isHere(slot);
      },
    };
  }

  #dataPathOf(shard: ShardId): Pick<ReplicaDependencies, "machine" | "reader" | "executor" | "space"> {
    const { engine, buffer, host, env, self, keyEvents, membership } = this.#deps;
    const features = featuresAt(() => membership.metadata.featureLevel.level);
    const machine = new KeyValueMachine(shard, buffer, this.#keys, {
      replicaId: `${self}-${env.clock.wallMs()}`,
      effectsReader: keyEventReader(keyEvents, this.#expiring),
    });
    this.#machines.set(groupOfShard(shard), machine);
    const commands = { runner: this.#deps.calls, ownership: this.#ownershipOf(shard), budget: host.budget };
    return {
      machine,
      reader: new GroupReader({ ...commands, data: machine.data, snapshots: this.readings }),
      executor: new Executor({ ...commands, machine, features, log: env.log }),
      space: new GroupSpace(shard, engine, this.#keys),
    };
  }

  #build(group: GroupId): Replica {
    const { engine, logStore, systemMachine, host, env, self, timings, stats, fail, leaderless } = this.#deps;
    const isSystem = group === SYSTEM_GROUP;
    const meta = engine.getSync(metaKey(group))?.slice();
    const { floor } = logStore.group(group);
    return Replica.recover(
      {
        self,
        group,
        initialConfiguration: this.#initialConfigurationOf(group),
        clock: this.#deps.clock,
        pauses: this.#deps.pauses,
        logStore,
        ...(isSystem
          ? { machine: systemMachine, reader: SYSTEM_READER, executor: undefined, space: undefined }
          : this.#dataPathOf(shardOfGroup(group))),
        budget: host.budget,
        streams: this.#streams,
        snapshots: this.#deps.snapshots,
        flushEngine: () => engine.flush(),
        log: env.log,
        hasLeaderlessData: (learner) => isSystem || leaderless.isSynced(shardOfGroup(group), learner),
        fail,
        buffers: this.#buffers,
        stats,
        limits: {
          entryBytesMax: DEFAULT_LIMITS.entryBytesMax,
          waitingRequestsMax: this.#deps.waitingRequestsMax,
          electionTicks: timings.electionTicks,
          quiesceTicks: timings.quiesceTicks,
        },
        send: this.#deps.send,
        wake: (shard) => host.wake(shard),
      },
      meta,
      (log, hardState, applied, membership) =>
        createRaft(
          {
            id: self,
            membership,
            floor,
            lease: timings.leaseMs,
            heartbeatTicks: timings.heartbeatTicks,
            electionTicks: timings.electionTicks,
            random: env.random,
            mayLeaveJoint: () => isSystem || leaderless.hasMerged(shardOfGroup(group)),
            ...this.#deps.replication,
          },
          log,
          hardState,
          applied,
        ),
    );
  }
}
