/** What a replica needs from its node. */

import type { GroupId, NodeId } from "../../protocol/ids.ts";
import type { GroupMessage } from "../../protocol/peer/peer-messages.ts";
import type { PeerLinks } from "../../protocol/peer/peer-network.ts";
import type { ShardRange } from "../../protocol/shard-range.ts";
import type { WorkMeter } from "../data/work-meter.ts";
import type { Clock, Log } from "../env/env.ts";
import type { BacklogLimits } from "../memory/memory-shares.ts";
import type { DiskReads } from "../storage/table/disk-reads.ts";
import type { TimeBudget } from "../time/time-budget.ts";
import type { GroupLimits } from "./limits/group-limits.ts";
import type { EntryBuffers } from "./log/entry-buffers.ts";
import type { LogStore } from "./log/log-store.ts";
import type { GroupReader } from "./read/group-reader.ts";
import type { SuspensionDetector } from "./read/suspension-detector.ts";
import type { TermProbes } from "./read/term-probes.ts";
import type { RequestStats } from "./request-stats.ts";
import type { GroupSpace } from "./snapshot/group-space.ts";
import type { SnapshotSizes } from "./snapshot/snapshot-format.ts";
import type { StreamBudget } from "./snapshot/stream-budget.ts";
import type { StateMachine } from "./state/state-machine.ts";
import type { Executor } from "./write/executor.ts";
import type { WritePacer } from "./write-pacer.ts";

export interface ReplicaDependencies {
  readonly self: NodeId;
  readonly group: GroupId;
  /** Its `wallMs` is the time of the log's entries. All members should agree on it. */
  readonly clock: Pick<Clock, "nowMs" | "wallMs">;
  /**
   * Detects suspensions of this machine, which end leases. Shared by all replicas; `undefined`: leases are
   * off.
   */
  readonly suspensions?: Pick<SuspensionDetector, "check"> | undefined;
  readonly logStore: LogStore;
  /** Without it, all reads wait for the disk. */
  readonly disk?: DiskReads | undefined;
  readonly machine: StateMachine;
  /** Executes writes while this node leads; `undefined` for the system group, which takes none. */
  readonly executor: Executor | undefined;
  /** Shared by all replicas. */
  readonly time: TimeBudget;
  readonly work: WorkMeter;
  /** Shared by all replicas. Without it, writes are never held back. */
  readonly pacer?: Pick<WritePacer, "isHolding" | "holds"> | undefined;
  /** `undefined` for the system group. */
  readonly sizeLimits?: GroupLimits | undefined;
  /** Answers reads. */
  readonly reader: Pick<GroupReader, "read" | "prepareScan">;
  /** The replica's data in the engine; `undefined` for the system group. */
  readonly space: GroupSpace | undefined;
  /** The budget for sending snapshots. Shared by all replicas. */
  readonly streams: StreamBudget;
  readonly snapshots: SnapshotSizes;
  /** Makes everything written to the engine durable, with the meta of all groups. */
  readonly flushEngine: () => Promise<void>;
  readonly log: Log;
  /** Whether a learner has the replica's data of leaderless keyspaces. */
  readonly hasLeaderlessData: (learner: NodeId) => boolean;
  /** The node must stop. */
  readonly fail: (error: Error) => void;
  /** Shared by all replicas. */
  readonly buffers: EntryBuffers;
  readonly stats: RequestStats;
  readonly limits: ReplicaLimits;
  /** Queues a message to another member. */
  readonly send: (group: GroupId, message: GroupMessage) => void;
  readonly links: PeerLinks;
  /** Shared by all replicas. Without it, reads take rounds of heartbeats. */
  readonly probes?: Pick<TermProbes, "ask" | "abandon"> | undefined;
  /** Without it, a replica never gives up its data. */
  readonly damage?: DamagePolicy | undefined;
}

/** What replicas need to know about damaged disks (`docs/internals/decisions/repair.md#damaged-tables`). */
export interface DamagePolicy {
  /** Whether the tables of a node, which may be this one, are known to be damaged or incomplete. */
  readonly isDamaged: (node: NodeId) => boolean;
  /** Whether this node's data differs from that of the majority, so that no other node may copy it. */
  readonly differs: () => boolean;
  /** Called with each part of a snapshot that would replace the shards. It may request a rebuild. */
  readonly beforeSnapshot: (shards: ShardRange) => void;
  /** Whether no snapshot may replace the shards now, because a rebuild may have to keep their data first. */
  readonly mustKeepData: (shards: ShardRange) => boolean;
  /** Starts to keep the files if the shards may be the last copy. Returns whether they may be deleted now. */
  readonly prepareDeletion: (shards: ShardRange) => boolean;
  /** Whether the replicas without data may ask for snapshots now. */
  readonly mayCopyData: () => boolean;
  /** See `Handover.hasSuccessor`. */
  readonly hasSuccessor: (group: GroupId) => boolean;
  /** Transfers the leadership of a replica without data to one of these voters, if one can take it. */
  readonly handOver: (group: GroupId, among: readonly NodeId[]) => boolean;
}

export interface ReplicaLimits {
  /** An entry ends after the write with which it reaches this size. */
  readonly entryBytesMax: number;
  /**
   * The maximum number of writes of a replica, and of reads for each of its shards, that may wait at the same
   * time.
   */
  readonly waitingRequestsMax: number;
  readonly backlog: BacklogLimits;
  /** This long after it was deposed, a leader answers the writes in its log with an unknown outcome. */
  readonly electionTicks: number;
  /** A group becomes quiescent after this many ticks without work. */
  readonly quiesceTicks: number;
}
