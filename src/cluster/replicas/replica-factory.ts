import { historyOf } from "../../../protocol/client/feed-history.ts";
import {
  type GroupId,
  groupOfShard,
  type KeyspaceId,
  type NodeId,
  type ShardId,
} from "../../../protocol/ids.ts";
import type { GroupMessage } from "../../../protocol/peer/peer-messages.ts";
import type { PeerLinks } from "../../../protocol/peer/peer-network.ts";
import { type ShardRange, shardsIn, widthOf } from "../../../protocol/shard-range.ts";
import type { CommandRunner } from "../../data/command-runner.ts";
import type { KeyObserver } from "../../data/key-events.ts";
import type { Env } from "../../env/env.ts";
import type { LeaderlessService } from "../../leaderless/leaderless-service.ts";
import type { BacklogLimits } from "../../memory/memory-shares.ts";
import { createRaft } from "../../raft/raft.ts";
import type { LogFloor } from "../../raft/types.ts";
import type { ChangeFeed } from "../../replica/feed/change-feed.ts";
import { keyEventReader } from "../../replica/feed/effects-reader.ts";
import type { FeedSizes } from "../../replica/feed/feed-sizes.ts";
import type { GroupMeta } from "../../replica/group-meta.ts";
import { GroupLimits, type LimitSettings } from "../../replica/limits/group-limits.ts";
import { RecentReads } from "../../replica/limits/recent-reads.ts";
import { EntryBuffers } from "../../replica/log/entry-buffers.ts";
import type { LogStore } from "../../replica/log/log-store.ts";
import { ExpiringKeys } from "../../replica/old-formats/expiring-keys.ts";
import { GroupReader, type GroupReaderDependencies } from "../../replica/read/group-reader.ts";
import { ScanSnapshots } from "../../replica/read/scan-snapshots.ts";
import type { SuspensionDetector } from "../../replica/read/suspension-detector.ts";
import { type HostedReplicaDependencies, Replica } from "../../replica/replica.ts";
import type { DamagePolicy } from "../../replica/replica-dependencies.ts";
import type { ReplicaHost } from "../../replica/replica-host.ts";
import type { RequestStats } from "../../replica/request-stats.ts";
import { GroupSpace } from "../../replica/snapshot/group-space.ts";
import type { SnapshotSizes } from "../../replica/snapshot/snapshot-format.ts";
import { StreamBudget } from "../../replica/snapshot/stream-budget.ts";
import type { ChildState } from "../../replica/split/splitter.ts";
import type { ApplyBuffer } from "../../replica/state/apply-buffer.ts";
import { EngineKeys } from "../../replica/state/engine-keys.ts";
import { KeyValueMachine, type MachineOptions } from "../../replica/state/key-value-machine.ts";
import { Executor } from "../../replica/write/executor.ts";
import { LargeStepGate } from "../../replica/write/large-step-gate.ts";
import { DEFAULT_LIMITS, type ReplicationLimits } from "../../settings/config.ts";
import type { NodeTimings } from "../../settings/timings.ts";
import type { Engine } from "../../storage/engine.ts";
import type { ClusterClock } from "../cluster-clock.ts";
import type { Membership } from "../membership/membership.ts";
import { initialRangeOf } from "../system/cluster-metadata.ts";
import type { SystemMachine } from "../system/system-machine.ts";
import { SYSTEM_READER } from "../system/system-requests.ts";

export interface ReplicasDependencies {
  readonly env: Pick<Env, "clock" | "random" | "log">;
  /** Provides the timestamps of log entries. */
  readonly clock: ClusterClock;
  readonly self: NodeId;
  /** Where clients reach this node: `host:port`. */
  readonly address: string;
  /** The initial members of the cluster, sorted. Empty if this node joined it. */
  readonly initialMembers: readonly NodeId[];
  readonly timings: NodeTimings;
  readonly replication: ReplicationLimits;
  /** The maximum number of waiting writes of a group, and of waiting reads for each of its shards. */
  readonly waitingRequestsMax: number;
  readonly backlog: BacklogLimits;
  readonly snapshots: SnapshotSizes;
  readonly feedSizes: FeedSizes;
  /** The maximum number of bytes of snapshots that this node sends in a second. */
  readonly sendBytesPerSecond: number;
  /** Detects that the machine was suspended, which ends all leases. */
  readonly suspensions: SuspensionDetector | undefined;
  readonly engine: Engine;
  readonly logStore: LogStore;
  readonly host: ReplicaHost;
  readonly membership: Membership;
  readonly systemMachine: SystemMachine;
  readonly buffer: ApplyBuffer;
  readonly stats: RequestStats;
  readonly calls: CommandRunner;
  /** Receives the keyspace events of this node's replicas. */
  readonly keyEvents: KeyObserver;
  readonly feed: Pick<ChangeFeed, "applying">;
  readonly searches: GroupReaderDependencies["searches"];
  readonly onDigest: NonNullable<MachineOptions["onDigest"]>;
  readonly slotOfKeyspace: (keyspace: KeyspaceId) => number | undefined;
  readonly limits: LimitSettings;
  readonly leaderless: Pick<LeaderlessService, "hasMerged" | "isSynced" | "prepareShard">;
  /**
   * Whether the cluster's metadata is saved on disk. Replicas are created only afterwards, because a
   * restarted node needs the metadata to reopen them.
   */
  readonly isMetadataSaved: () => boolean;
  readonly send: (group: GroupId, message: GroupMessage) => void;
  readonly links: PeerLinks;
  readonly damage: DamagePolicy;
  readonly fail: (error: Error) => void;
}

/** The size of each shared buffer into which this node packs the log entries that it proposes. */
const SLAB_BYTES = 256 * 1024;
/** After a pause in sending snapshots, this node may send this many ticks' worth of bytes at once. */
const BURST_TICKS = 2;

export class ReplicaFactory {
  /** The engine snapshots that clients are scanning page by page. */
  readonly readings: ScanSnapshots;
  readonly expiring: ExpiringKeys;
  readonly #largeSteps: LargeStepGate;
  readonly #deps: ReplicasDependencies;
  readonly #addChild: (child: ChildState) => Replica;
  readonly #keys = new EngineKeys();
  readonly #buffers: EntryBuffers;
  readonly #streams: StreamBudget;
  readonly #reads = new RecentReads(() => this.#deps.limits.limits());

  constructor(deps: ReplicasDependencies, addChild: (child: ChildState) => Replica) {
    this.#addChild = addChild;
    this.#deps = deps;
    this.#largeSteps = new LargeStepGate(deps.env.clock, deps.host.time.pauses.largeBytes, () =>
      Math.max(...deps.host.replicas.map(({ longestPendingBytes }) => longestPendingBytes)),
    );
    const { keyEvents } = deps;
    this.expiring = new ExpiringKeys({
      clock: deps.env.clock,
      logTimeMs: () => deps.clock.wallMs(),
      engine: deps.engine,
      keys: this.#keys,
      led: () => deps.host.ledShards(),
      isWanted: () => keyEvents.isWatching,
      expired: (keyspace, key) => keyEvents.happened(keyspace, key, "expired"),
    });
    const { buffer, env, self, address, sendBytesPerSecond, timings } = deps;
    this.#buffers = new EntryBuffers(SLAB_BYTES);
    const sending = { bytesPerSecond: sendBytesPerSecond, burstMs: BURST_TICKS * timings.tickMs };
    this.#streams = new StreamBudget({ streams: DEFAULT_LIMITS.snapshotStreamsMax, ...sending }, env.clock);
    this.readings = new ScanSnapshots({
      buffer,
      keys: this.#keys,
      clock: env.clock,
      time: deps.host.time,
      random: env.random,
      self: { node: self, address },
      max: DEFAULT_LIMITS.readingSnapshotsMax,
    });
  }

  newMachine(shards: ShardRange): KeyValueMachine {
    const { buffer, env, self, keyEvents, feed } = this.#deps;
    const reportKeyEvents = keyEventReader(keyEvents, this.expiring);
    return KeyValueMachine.create(shards, buffer, this.#keys, {
      replicaId: `${self}-${env.clock.wallMs()}`,
      waiters: this.#deps.calls.waiters,
      reads: this.#reads,
      charge: this.#deps.host.time.charge,
      onDigest: this.#deps.onDigest,
      effectsReader: (mutations, data, revision, timeMs, isOwn) => {
        reportKeyEvents(mutations, data, revision, timeMs, isOwn);
        feed.applying(data.shards.first, mutations);
      },
    });
  }

  /** Builds the replica of a group. `machine` is `undefined` for the system group. */
  build(group: GroupId, machine: KeyValueMachine | undefined, meta: GroupMeta, floor: LogFloor): Replica {
    const { engine, logStore, systemMachine, host, env, self, timings, stats, fail, leaderless } = this.#deps;
    const { damage } = this.#deps;
    // The outgoing voters may have the only intact data. The system group keeps its state in memory.
    const hasIntactVoter = (): boolean =>
      machine === undefined || host.group(group)?.members.voters.every(damage.isDamaged) !== true;
    return Replica.recover(
      {
        self,
        group,
        clock: this.#deps.clock,
        suspensions: this.#deps.suspensions,
        logStore,
        disk: engine.disk,
        ...(machine === undefined
          ? { machine: systemMachine, reader: SYSTEM_READER, executor: undefined, space: undefined }
          : this.#dataPathOf(machine)),
        time: host.time,
        work: host.work,
        // The pacer slows down writes under load. The system group, which has no `machine`, is exempt: its
        // writes are few, and the cluster needs them to move load away from a slow node.
        pacer: machine && host.pacer,
        streams: this.#streams,
        snapshots: this.#deps.snapshots,
        flushEngine: () => engine.flush(),
        log: env.log,
        hasLeaderlessData: (learner) => holdsForAll(machine, (shard) => leaderless.isSynced(shard, learner)),
        fail,
        buffers: this.#buffers,
        stats,
        limits: {
          entryBytesMax: DEFAULT_LIMITS.entryBytesMax,
          waitingRequestsMax: this.#deps.waitingRequestsMax,
          backlog: this.#deps.backlog,
          electionTicks: timings.electionTicks,
          quiesceTicks: timings.quiesceTicks,
        },
        send: this.#deps.send,
        links: this.#deps.links,
        probes: machine && host.probes,
        damage,
        wake: (replica) => host.turns.wake(replica),
        elections: host.elections,
        rewound: (replica) => host.rewound(replica),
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
            priorityOf: (node) => host.electionPriority(node),
            isExcused: host.isExcused,
            mayLeaveJoint: () =>
              holdsForAll(machine, (shard) => leaderless.hasMerged(shard)) && hasIntactVoter(),
            ...this.#deps.replication,
          },
          log,
          hardState,
          applied,
        ),
    );
  }

  #dataPathOf(
    machine: KeyValueMachine,
  ): Pick<HostedReplicaDependencies, "machine" | "reader" | "executor" | "space" | "splits" | "sizeLimits"> {
    const { engine, host, env, membership, slotOfKeyspace } = this.#deps;
    const { stepLimits } = membership;
    const layout = {
      shards: membership.savedMetadata.settings.shards,
      slotOfKeyspace,
      isDamaged: (): boolean => this.#deps.damage.isDamaged(this.#deps.self),
      hasSuccessor: (): boolean => this.#deps.damage.hasSuccessor(groupOfShard(machine.data.shards.first)),
    };
    const commands = { machine, layout, runner: this.#deps.calls, work: host.work };
    const sizeLimits = new GroupLimits(machine.data, layout, this.#deps.limits);
    const writes = {
      ...commands,
      stepLimits,
      hasLevel10: membership.hasLevel10,
      limits: sizeLimits,
      pendingBytesMax: this.#deps.backlog.pendingBytesMax,
      pendingBytesOfNode: (): number =>
        host.replicas.reduce((sum, { pendingBytes }) => sum + pendingBytes, 0),
      largeSteps: this.#largeSteps,
      extensionMs: host.time.pauses.extensionMs,
      returnStats: this.#deps.stats.returns,
      log: env.log,
      restore: () => membership.metadata.restore,
    };
    const { first } = machine.data.shards;
    const executor = new Executor(writes);
    return {
      machine,
      reader: new GroupReader({
        ...commands,
        drafts: executor.drafts,
        snapshots: this.readings,
        searches: this.#deps.searches,
        feedSizes: this.#deps.feedSizes,
        history: () => historyOf(membership.metadata),
      }),
      sizeLimits,
      executor,
      space: new GroupSpace(machine.data, engine, this.#keys),
      splits: {
        recordedShards: () => membership.replicaSets[first]!.shards,
        needsSnapshots: widthOf(initialRangeOf(membership.savedMetadata, first)) > 1,
        addChild: this.#addChild,
      },
    };
  }
}

/**
 * Whether `ask` is true for all shards of the group. Every shard is asked, even after a `false`, because
 * `ask` may have a side effect: starting to copy the shard's leaderless data.
 */
function holdsForAll(machine: KeyValueMachine | undefined, ask: (shard: ShardId) => boolean): boolean {
  return machine === undefined || !shardsIn(machine.data.shards).map(ask).includes(false);
}
