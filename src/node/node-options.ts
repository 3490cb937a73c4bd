import type { RepairSettings } from "../leaderless/repair.ts";
import type { IndexMemory, MemoryShares } from "../memory/memory-shares.ts";
import type { ServerLimits } from "../net/limits.ts";
import type { FeedSizes } from "../replica/feed/feed-sizes.ts";
import type { LogStoreOptions } from "../replica/log/log-store.ts";
import type { SnapshotSizes } from "../replica/snapshot/snapshot-format.ts";
import type { ReplicationLimits, WaitingLimits } from "../settings/config.ts";
import type { LsmOptions } from "../storage/lsm-options.ts";

export interface NodeOptions {
  /** The node can no longer trust its disk or its state. The process must end at once. */
  readonly onFatal: (error: Error) => void;
  /**
   * The cluster has removed the node and no longer needs it. The process should end; `reason` is a sentence
   * for its log.
   */
  readonly onRemoved?: (reason: string) => void;
  /** This new node begins to wait for a cluster to admit it. */
  readonly onJoining?: () => void;
  /** A cluster has admitted this new node. `explanation` tells the operator what follows from that. */
  readonly onJoined?: (explanation: string) => void;
  /** Sizes that differ from the defaults. */
  readonly engine?: Partial<LsmOptions>;
  /** Where the engine of leaderless keyspaces differs from `engine`. */
  readonly leaderlessEngine?: Partial<LsmOptions>;
  /** How the node's memory is divided, for its reports and its `BacklogLimits`. */
  readonly shares?: MemoryShares;
  readonly indexMemory?: IndexMemory;
  /** The largest step that this node can afford. Default: the lowest limit. */
  readonly stepMib?: number;
  readonly server?: Partial<ServerLimits>;
  readonly log?: LogStoreOptions;
  readonly replication?: ReplicationLimits;
  readonly snapshots?: SnapshotSizes;
  readonly feed?: FeedSizes;
  readonly pageCacheBytes?: number;
  /** The size of the chunks of long values. */
  readonly chunkBytes?: number;
  readonly logBytesMax?: number;
  readonly waiting?: WaitingLimits;
  /** The secrets of the cluster, the one in use first. */
  readonly secrets?: (() => readonly string[]) | undefined;
  /** Whether an IP address belongs to this machine. Default: only loopback addresses do. */
  readonly isOwnAddress?: (ip: string) => boolean;
  /** How often leaderless keyspaces are repaired, and how long they keep deletions. */
  readonly repair?: RepairSettings;
}
