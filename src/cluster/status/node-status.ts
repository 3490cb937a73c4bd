import { onePerShard } from "../../../protocol/client/shard-rows.ts";
import type {
  CoordinatorStatus,
  DiskLoad,
  TransactionStatus,
} from "../../../protocol/client/status-messages.ts";
import type {
  AccessStatus,
  EngineStatus,
  LeaderlessStatus,
  NodeStatus,
  PeerStatus,
  QueueStatus,
  Readiness,
  StorageStatus,
} from "../../../protocol/messages.ts";
import type { NodeLoad } from "../../../protocol/peer/gossip-messages.ts";
import type { OwnCertificate } from "../../env/env.ts";
import type { LogStore } from "../../replica/log/log-store.ts";
import type { ReplicaHost } from "../../replica/replica-host.ts";
import type { RequestStats } from "../../replica/request-stats.ts";
import type { Engine, EngineStats } from "../../storage/engine.ts";
import type { ClusterClock } from "../cluster-clock.ts";

/** Each field is read when it is used, so a caller that needs few figures pays only for those. */
export interface StatusSources {
  readonly self: { readonly id: NodeStatus["id"]; readonly address: string };
  readonly version: string;
  readonly featureLevel: () => number;
  readonly clusterId: () => string;
  readonly uptimeMs: () => number;
  readonly peers: () => readonly PeerStatus[];
  readonly connections: () => number;
  readonly queues: () => readonly QueueStatus[];
  readonly host: ReplicaHost;
  readonly stats: RequestStats;
  readonly engine: Engine;
  readonly leaderlessEngine?: EngineStats | undefined;
  readonly logStore: LogStore;
  readonly clock: Pick<ClusterClock, "status">;
  readonly certificate: () => OwnCertificate | undefined;
  readonly requiresTls: boolean;
  readonly access: () => AccessStatus;
  readonly readiness: Readiness;
  readonly leaderPriority?: number;
  readonly isRestoring: boolean;
  readonly import?: NodeStatus["import"];
  readonly disk: StorageStatus["disk"];
  readonly diskLoad: DiskLoad;
  readonly eventLoop: NodeStatus["eventLoop"];
  readonly search?: NodeStatus["search"];
  readonly failingSteps?: NodeStatus["failingSteps"];
  readonly damage?: NodeStatus["damage"];
  readonly scrub: NodeStatus["scrub"];
  readonly keyspaces: NodeStatus["keyspaces"];
  /** Whether any keyspace has a size limit. Reading `keyspaces` starts a measurement. */
  readonly hasSizeLimits?: boolean;
  readonly settings: NodeStatus["settings"];
  readonly memoryUse: () => NodeStatus["memory"];
  readonly coordinator?: CoordinatorStatus | undefined;
  readonly leaderless: () => LeaderlessStatus | undefined;
}

/** What this node knows of itself, measured now. */
export function nodeStatus(sources: StatusSources, replicas = replicaRows(sources)): NodeStatus {
  const { damage, disk, failingSteps, host, stats, logStore, leaderlessEngine, search } = sources;
  const imported = sources.import;
  const engine = sources.engine.stats();
  const cacheReads = engine.blockCacheHits + engine.blockCacheMisses;
  const certificate = sources.certificate();
  const leaderless = sources.leaderless();
  const transactions = transactionStatus(sources);
  // An import mark keeps a leader from deleting expired keys.
  const isHolding = host.replicas.some(({ isLeader, machine }) => isLeader && machine?.data.expiry.isHolding);
  const failedReturns = host.replicas.reduce(
    (sum, { isLeader, machine }) => sum + ((isLeader && machine?.data.receipts.failedCount) || 0),
    0,
  );
  return {
    id: sources.self.id,
    address: sources.self.address,
    version: sources.version,
    featureLevel: sources.featureLevel(),
    clusterId: sources.clusterId(),
    uptimeMs: sources.uptimeMs(),
    readOnly: host.disk.isReadOnly,
    ...(sources.leaderPriority ? { leaderPriority: sources.leaderPriority } : {}),
    ...(sources.isRestoring && { isRestoring: true }),
    ...(isHolding && { holdsExpiredKeys: true }),
    ...(failedReturns > 0 && { failedReturns }),
    ...(imported && { import: imported }),
    readiness: sources.readiness,
    peers: sources.peers(),
    shards: onePerShard(replicas),
    requests: {
      reads: stats.reads,
      writes: stats.writes,
      errors: stats.errors,
      clientErrors: stats.clientErrorCount,
      connections: sources.connections(),
      redirected: stats.redirected,
      perSecond: stats.perSecond,
      readMs: stats.readMs,
      writeMs: stats.writeMs,
    },
    eventLoop: sources.eventLoop,
    ...(search && { search }),
    ...(failingSteps?.[0] && { failingSteps }),
    ...(damage && { damage }),
    scrub: sources.scrub,
    storage: {
      memtableBytes: engine.memtableBytes,
      tables: engine.tables,
      tableBytes: engine.tableBytes,
      cacheHitRate: cacheReads === 0 ? null : engine.blockCacheHits / cacheReads,
      logBytes: logStore.byteLength,
      historyMs: Math.floor(host.history.spanMs),
      compactions: engine.compactions,
      syncMs: host.disk.syncs.syncMs,
      slowDisk: host.disk.syncs.isSlow,
      slowDiskSpells: host.disk.syncs.spells,
      ...(disk === undefined ? {} : { disk }),
      diskLoad: sources.diskLoad,
    },
    engines: [
      engineStatus("raft", engine),
      ...(leaderlessEngine === undefined ? [] : [engineStatus("leaderless", leaderlessEngine)]),
    ],
    access: sources.access(),
    ...(certificate === undefined ? {} : { tls: tlsStatus(certificate, sources.requiresTls) }),
    ...(leaderless === undefined ? {} : { leaderless }),
    ...(transactions && { transactions }),
    keyspaces: sources.keyspaces,
    settings: sources.settings,
    memory: sources.memoryUse(),
    clock: sources.clock.status,
    queues: sources.queues(),
  };
}

/** One row for each replica, including that of the system group. */
function replicaRows({ host }: StatusSources): NodeStatus["shards"] {
  return host.replicas.map((replica) => replica.status());
}

function transactionStatus({ host, coordinator }: StatusSources): TransactionStatus | undefined {
  if (
    coordinator === undefined &&
    host.replicas.every(({ machine }) => machine?.locks.changedMs === undefined)
  )
    return undefined;
  const locks = host.replicas.flatMap((replica) => {
    if (replica.locks.held === undefined || !replica.hasData) return [];
    const { count, sinceMs, waiting } = replica.locks.held;
    return { shard: replica.shards.first, count, ageMs: replica.currentTime().clockMs - sinceMs, waiting };
  });
  return { locks, ...(coordinator && { coordinator }) };
}

function engineStatus(name: string, stats: EngineStats): EngineStatus {
  return {
    name,
    memtableBytes: stats.memtableBytes,
    sealedMemtables: stats.sealedMemtables,
    levels: stats.tablesPerLevel.map((tables, level) => ({
      tables,
      bytes: stats.bytesPerLevel[level]!,
      reads: stats.readsPerLevel[level]!,
    })),
    flushes: stats.flushes,
    compactions: stats.compactions,
    compactionDebt: stats.compactionDebt,
    writeAmplification: stats.writeAmplification,
    blockCacheBytes: stats.blockCacheBytes,
    blockCacheHits: stats.blockCacheHits,
    blockCacheMisses: stats.blockCacheMisses,
    filterChecks: stats.filterChecks,
    filterNegatives: stats.filterNegatives,
  };
}

function tlsStatus(
  { expiresAtMs, authorityExpiresAtMs }: OwnCertificate,
  isRequired: boolean,
): NonNullable<NodeStatus["tls"]> {
  return { isRequired, expiresAtMs, authorityExpiresAtMs: authorityExpiresAtMs ?? null };
}

/** What this node tells the others by gossip. */
export function nodeLoad({
  engine,
  host,
  startedAtMs,
  stats,
  version,
}: Pick<StatusSources, "engine" | "host" | "stats" | "version"> & {
  readonly startedAtMs: number;
}): NodeLoad {
  const { memtableBytes, tableBytes } = engine.stats();
  return {
    shards: [...host.heldShards()].length,
    leaders: [...host.ledShards()].length,
    dataBytes: memtableBytes + tableBytes,
    requestsPerSecond: stats.perSecond,
    disk: host.disk.isReadOnly ? "full" : "ok",
    startedAtMs,
    version,
  };
}
