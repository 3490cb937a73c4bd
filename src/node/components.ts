import type { NodeStatus } from "../../protocol/messages.ts";
import type { Administrators } from "../cluster/access/administrators.ts";
import type { Requirements } from "../cluster/access/requirements.ts";
import type { BackupService } from "../cluster/backup/backup-service.ts";
import type { DamageRecord } from "../cluster/damage/damage-record.ts";
import type { DamagedNodes } from "../cluster/damage/damaged-nodes.ts";
import type { KeptFiles } from "../cluster/damage/kept-files.ts";
import type { LeaderlessFiles } from "../cluster/damage/leaderless-files.ts";
import type { Rebuild } from "../cluster/damage/rebuild.ts";
import type { Scrubber } from "../cluster/damage/scrubber.ts";
import type { ShardDigests } from "../cluster/damage/shard-digests.ts";
import type { Keyspaces } from "../cluster/keyspaces.ts";
import type { Bootstrap } from "../cluster/membership/bootstrap.ts";
import type { Discovery } from "../cluster/membership/discovery.ts";
import type { IdentityFile } from "../cluster/membership/identity-file.ts";
import type { Membership } from "../cluster/membership/membership.ts";
import type { Recovery } from "../cluster/membership/recovery.ts";
import type { StartHistory } from "../cluster/membership/start-history.ts";
import type { Placement } from "../cluster/placement/placement.ts";
import type { Reconciler } from "../cluster/placement/reconciler.ts";
import type { Replicas } from "../cluster/replicas/replicas.ts";
import type { Restores } from "../cluster/restores.ts";
import type { DiskLoadMonitor } from "../cluster/status/disk-load-monitor.ts";
import type { KeyspaceMeter } from "../cluster/status/keyspace-meter.ts";
import type { StatusSources } from "../cluster/status/node-status.ts";
import type { ReadinessCheck } from "../cluster/status/readiness.ts";
import type { SystemMachine } from "../cluster/system/system-machine.ts";
import type { Coordinator } from "../coordinator/coordinator.ts";
import type { FileLock } from "../env/env.ts";
import type { LeaderlessService } from "../leaderless/leaderless-service.ts";
import type { ChangeFeed } from "../replica/feed/change-feed.ts";
import type { LogStore } from "../replica/log/log-store.ts";
import type { ReplicaHost } from "../replica/replica-host.ts";
import type { SealTracker } from "../replica/seal-tracker.ts";
import type { Searches } from "../replica/search/searches.ts";
import type { ApplyBuffer } from "../replica/state/apply-buffer.ts";
import type { Router } from "../routing/router.ts";
import type { DurableEngine } from "../storage/engine.ts";
import type { LsmOptions } from "../storage/lsm-options.ts";
import type { DiskReads } from "../storage/table/disk-reads.ts";
import type { EventLoopMonitor } from "./metrics/event-loop-monitor.ts";

/** The components of a node that exist once it has recovered its data directory. */
export interface Components {
  readonly lock: FileLock;
  readonly engine: DurableEngine;
  readonly damage: DamageRecord;
  readonly scrubber: Scrubber;
  readonly digests: ShardDigests;
  readonly damagedNodes: DamagedNodes;
  readonly rebuild: Rebuild;
  readonly logStore: LogStore;
  readonly host: ReplicaHost;
  readonly bootstrap: Bootstrap;
  readonly identityFile: IdentityFile;
  readonly starts: StartHistory;
  readonly membership: Membership;
  readonly replicas: Replicas;
  readonly discovery: Discovery;
  readonly reconciler: Reconciler;
  readonly leaderless: LeaderlessService;
  readonly restores: Restores;
  readonly searches: Searches;
  readonly router: Router;
  readonly coordinator: Coordinator;
  readonly backups: BackupService;
  readonly keyspaces: Keyspaces;
  readonly readiness: ReadinessCheck;
  readonly eventLoop: EventLoopMonitor;
  readonly diskLoad: DiskLoadMonitor;
  readonly keyspaceMeter: KeyspaceMeter;
  /** `shards`: the status of the replicas, if the caller has read it already. */
  readonly status: (shards?: NodeStatus["shards"]) => NodeStatus;
  readonly statusSources: StatusSources;
}

/** The components, and the parts that only the assembly of a node passes from one feature to another. */
export interface Parts extends Components {
  readonly disk: DiskReads;
  readonly seals: SealTracker;
  readonly buffer: ApplyBuffer;
  readonly engineOptions: Partial<LsmOptions>;
  /** See `OpenedEngine.isEmptied`. */
  readonly isEmptied: boolean;
  readonly kept: KeptFiles;
  readonly leaderlessFiles: LeaderlessFiles;
  readonly systemMachine: SystemMachine;
  readonly feed: ChangeFeed;
  readonly placement: Placement;
  readonly recovery: Recovery;
  readonly administrators: Administrators;
  readonly requirements: Requirements;
}

/** Parts that are built after their caller, which therefore must not ask for them while it is being built. */
export type Later<Name extends keyof Parts> = { readonly [Each in Name]: () => Parts[Each] };
