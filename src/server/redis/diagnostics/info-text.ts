import { machine, release, totalmem, type } from "node:os";
import { rangeOf } from "../../../../protocol/client/shard-rows.ts";
import type { NodeStatus } from "../../../../protocol/messages.ts";
import { widthOf } from "../../../../protocol/shard-range.ts";
import { inWords } from "../../../health/figures.ts";
import { REDIS_VERSION } from "../../../redis/version.ts";
import { MODULE_VERSION, MODULES } from "../commands/modules.ts";
import type { ServerContext } from "../context.ts";
import { dataReplicasOf, type OwnStatus } from "../own-status.ts";
import { type Asker, hidesCluster, serverMode } from "../sentinel/handshake.ts";
import { replicaFields } from "../sentinel/replica-fields.ts";
import { percentile } from "./command-times.ts";
import type { DatabaseCount } from "./database-counts.ts";
import type { DatabaseLimit } from "./database-limit.ts";

/** Sections that INFO shows only if they are asked for. */
const ON_REQUEST = ["Commandstats", "Latencystats"];

type InfoAsker = Asker & { readonly server: ServerContext };
type Field = readonly [name: string, value: string | number];

interface Sources {
  readonly asker: InfoAsker;
  readonly server: ServerContext;
  readonly status: OwnStatus;
  readonly databases: readonly DatabaseCount[];
  readonly limit: DatabaseLimit | undefined;
}

/**
 * The reply of INFO. A field with Redis' name has Redis' meaning; what has no counterpart here is left out.
 * `sections`: the names of the wanted ones in lower case; none for all. `limit`: that of the connection's
 * database.
 */
export function infoText(
  asker: InfoAsker,
  databases: readonly DatabaseCount[],
  sections: readonly string[],
  limit?: DatabaseLimit,
): string {
  const { server } = asker;
  const status = server.isLoading ? undefined : server.ownStatus();
  const sources = { asker, server, status: status!, databases, limit };
  return Object.entries(status === undefined ? SECTIONS_WHILE_LOADING : SECTIONS)
    .filter(([name]) => isWanted(name, sections))
    .map(([name, section]) => {
      let text = `# ${name}\r\n`;
      for (const [field, value] of section(sources)) text += `${field}:${value}\r\n`;
      return text;
    })
    .join("\r\n");
}

export function isWanted(section: string, sections: readonly string[]): boolean {
  if (sections.some((name) => ["all", "everything", section.toLowerCase()].includes(name))) return true;
  return (sections.length === 0 || sections.includes("default")) && !ON_REQUEST.includes(section);
}

/** Clients read `loading`, and ask again after the stated seconds. */
const SECTIONS_WHILE_LOADING: Readonly<
  Record<string, (sources: Pick<Sources, "asker">) => readonly Field[]>
> = {
  Server: ({ asker }) => versionFields(asker),
  Persistence: () => [
    ["loading", 1],
    ["loading_eta_seconds", 1],
  ],
  Replication: () => [["role", "master"]],
  Cluster: ({ asker }) => clusterFields(asker),
};

/** With 0, redis-py and redis-cli refuse to treat the node as one of a cluster. */
function clusterFields(asker: InfoAsker): readonly Field[] {
  return [["cluster_enabled", hidesCluster(asker) ? 0 : 1]];
}

function versionFields(asker: InfoAsker): readonly Field[] {
  const { server } = asker;
  return [
    ["redis_version", REDIS_VERSION],
    ["redis_mode", serverMode(asker)],
    ["arch_bits", 64],
    ["process_id", server.info.processId],
    ["tcp_port", server.port],
    ["availability_zone", server.info.zone ?? ""],
    ["flotilla_version", server.info.version],
    ["flotilla_redis_outage", server.outage.mode],
    ["flotilla_redirect", server.redirect],
    ["flotilla_pipeline_order", server.pipelineOrder],
  ];
}

/** Updates and returns the peak of the node's memory. */
export function memoryPeakBytes({ times }: ServerContext, memory: NodeStatus["memory"]): number {
  // The heap may be larger than what was ever resident.
  times.memoryPeakBytes = Math.max(
    times.memoryPeakBytes,
    memory.heapBytes,
    process.resourceUsage().maxRSS * 1024,
  );
  return times.memoryPeakBytes;
}

/** In the order of the reply. */
const SECTIONS: Readonly<Record<string, (sources: Sources) => readonly Field[]>> = {
  Server: serverFields,
  Clients: clientFields,
  Memory: memoryFields,
  Persistence: persistenceFields,
  Stats: statsFields,
  Replication: replicationFields,
  // How full the node's queues are, and their limits. Of several of a kind, the fullest one.
  Queues: ({ status }) =>
    status.queues().flatMap(({ name, used, max }): Field[] => {
      const field = `flotilla_queue_${snakeCase(name)}`;
      return [
        [field, used],
        [`${field}_max`, max],
      ];
    }),
  CPU: cpuFields,
  Modules: () =>
    MODULES.map(({ name }) => [
      "module",
      `name=${name},ver=${MODULE_VERSION},api=1,filters=0,usedby=[],using=[],options=[]`,
    ]),
  Commandstats: ({ server: { times } }) =>
    times.counts.map(([name, { calls, microseconds, rejected, failed }]) => [
      `cmdstat_${name}`,
      `calls=${calls},usec=${microseconds},usec_per_call=${(microseconds / Math.max(1, calls)).toFixed(2)},` +
        `rejected_calls=${rejected},failed_calls=${failed}`,
    ]),
  Errorstats: ({ server: { times } }) =>
    [...times.errors.keys()].sort().map((code) => [`errorstat_${code}`, `count=${times.errors.get(code)}`]),
  Latencystats: ({ server: { times } }) =>
    times.counts.map(([name, count]) => [
      `latency_percentiles_usec_${name}`,
      [50, 99, 99.9].map((percent) => `p${percent}=${percentile(count, percent).toFixed(3)}`).join(),
    ]),
  Cluster: ({ asker }) => clusterFields(asker),
  Keyspace: ({ databases }) =>
    databases.map(({ database, keys, expiring, averageTtlMs, withExpiringFields }) => [
      `db${database}`,
      `keys=${keys},expires=${expiring},avg_ttl=${averageTtlMs},subexpiry=${withExpiringFields}`,
    ]),
};

function serverFields({ asker, server, status }: Sources): readonly Field[] {
  const uptimeMs = status.uptimeMs();
  const clock = status.clock.status;
  return [
    ...versionFields(asker),
    ["os", `${type()} ${release()} ${machine()}`],
    ["run_id", server.runId],
    ["server_time_usec", Math.floor(server.clock.wallMs() * 1000)],
    ["uptime_in_seconds", Math.floor(uptimeMs / 1000)],
    ["uptime_in_days", Math.floor(uptimeMs / 86_400_000)],
    ["flotilla_feature_level", status.featureLevel()],
    ["flotilla_node", status.self.id],
    ["flotilla_cluster", status.clusterId()],
    ...tlsFields(status),
    ...accessFields(status),
    ["flotilla_clock_ahead_ms", clock.aheadMs ?? 0],
    ["flotilla_clock_wrong", clock.isWrong ? 1 : 0],
    ["flotilla_clock_jumps", clock.jumps],
  ];
}

function clientFields({ server, status }: Sources): readonly Field[] {
  const clients = [...server.connections()];
  return [
    ["connected_clients", status.connections()],
    ["maxclients", server.limits.connectionsMax],
    ["blocked_clients", server.blocked.count],
    ["tracking_clients", server.tracking.clients],
    ["pubsub_clients", clients.filter(({ isSubscribed }) => isSubscribed).length],
    ["watching_clients", clients.filter(({ watched }) => watched.size > 0).length],
  ];
}

function memoryFields({ server, status, limit }: Sources): readonly Field[] {
  const memory = status.memoryUse();
  // Dashboards divide `used_memory` by `maxmemory`, so both must measure the same thing.
  const { usedBytes = memory.heapBytes, maxmemory = 0, policy = "noeviction" } = limit ?? {};
  const peak = Math.max(usedBytes, memoryPeakBytes(server, memory));
  const systemBytes = totalmem();
  return [
    ["used_memory", usedBytes],
    ["used_memory_human", human(usedBytes)],
    ["used_memory_peak", peak],
    ["used_memory_peak_human", human(peak)],
    ["used_memory_rss", memory.residentBytes],
    ["used_memory_rss_human", human(memory.residentBytes)],
    ["mem_fragmentation_ratio", (memory.residentBytes / Math.max(1, memory.heapBytes)).toFixed(2)],
    ["total_system_memory", systemBytes],
    ["total_system_memory_human", human(systemBytes)],
    ["number_of_cached_scripts", server.scripts.size],
    ["maxmemory", maxmemory],
    ["maxmemory_human", human(maxmemory)],
    ["maxmemory_policy", policy],
    ["flotilla_heap_bytes", memory.heapBytes],
    ["mem_clients_normal", server.memory.usedBytes],
    ["flotilla_memory_waiting", server.memory.waiting],
    ["flotilla_memory_waits", server.memory.waits],
    ["flotilla_memory_disconnects", server.memory.disconnects],
    ...fieldsOf("flotilla_share_", { ...memory.shares, account: server.memory.maxBytes }),
    ...fieldsOf("flotilla_account_", server.memory.uses),
  ];
}

function persistenceFields({ status }: Sources): readonly Field[] {
  const { isReadOnly, syncs } = status.host.disk;
  const engine = status.engine.stats();
  return [
    ["loading", 0],
    ["async_loading", 0],
    // Backup scripts poll these fields for the end of a save, which a node never makes. Behind a load
    // balancer, they may poll another node than the one that refused them, so the status is always `err`.
    [
      "rdb_changes_since_last_save",
      status.host.replicas.reduce((sum, replica) => sum + replica.appliedIndex, 0),
    ],
    ["rdb_last_save_time", 0],
    ["rdb_bgsave_in_progress", 0],
    ["rdb_last_bgsave_status", "err"],
    ["aof_enabled", 1],
    ["aof_rewrite_in_progress", 0],
    ["aof_last_bgrewrite_status", "err"],
    ["aof_last_write_status", isReadOnly ? "err" : "ok"],
    ["flotilla_read_only", isReadOnly ? 1 : 0],
    ["flotilla_log_bytes", status.logStore.byteLength],
    ["flotilla_slow_disk", syncs.isSlow ? 1 : 0],
    ["flotilla_slow_disk_spells", syncs.spells],
    ["flotilla_memtable_bytes", engine.memtableBytes],
    ["flotilla_tables", engine.tables],
    ["flotilla_table_bytes", engine.tableBytes],
    ["flotilla_compactions", engine.compactions],
  ];
}

function statsFields({ server, status }: Sources): readonly Field[] {
  const { subscriptions, times, traffic, trafficPerSecond: rates } = server;
  const requests = status.stats;
  return [
    ["total_connections_received", server.accepted],
    ["total_commands_processed", times.total],
    ["instantaneous_ops_per_sec", Math.round(requests.perSecond)],
    ["total_net_input_bytes", traffic.receivedBytes],
    ["total_net_output_bytes", traffic.sentBytes],
    ["instantaneous_input_kbps", (rates.receivedBytes / 1024).toFixed(2)],
    ["instantaneous_output_kbps", (rates.sentBytes / 1024).toFixed(2)],
    ["rejected_connections", times.rejectedConnections],
    ["expired_keys", server.keyEvents.expiredKeys],
    ["evicted_keys", server.keyEvents.evictedKeys],
    ["keyspace_hits", times.hits],
    ["keyspace_misses", times.misses],
    ["pubsub_channels", subscriptions.size("channels")],
    ["pubsub_patterns", subscriptions.size("patterns")],
    ["pubsubshard_channels", subscriptions.size("shardChannels")],
    ["tracking_total_keys", server.tracking.table.keyCount],
    ["tracking_total_items", server.tracking.table.itemCount],
    ["tracking_total_prefixes", server.tracking.table.prefixCount],
    ["total_error_replies", [...times.errors.values()].reduce((sum, count) => sum + count, 0)],
    ["flotilla_reads", requests.reads],
    ["flotilla_writes", requests.writes],
    ["flotilla_redirected", requests.redirected],
    ["flotilla_moved", server.moved],
  ];
}

/** Clients look for a master to write to, and any node accepts writes. */
function replicationFields({ asker, status }: Sources): readonly Field[] {
  const held = dataReplicasOf(status);
  const led = held.filter(({ role }) => role === "leader");
  const shardsOf = (rows: typeof held): number => rows.reduce((sum, row) => sum + widthOf(rangeOf(row)), 0);
  const peers = status.peers();
  return [
    ["role", "master"],
    ...replicaFields(asker),
    ["flotilla_shards_led", shardsOf(led)],
    ["flotilla_shards_held", shardsOf(held)],
    ["flotilla_groups_led", led.length],
    ["flotilla_groups_held", held.length],
    ["flotilla_peers", peers.length],
    ["flotilla_peers_connected", peers.filter(({ connected }) => connected).length],
  ];
}

function cpuFields({ status: { eventLoop } }: Sources): readonly Field[] {
  const processor = process.cpuUsage();
  const mainThread = process.threadCpuUsage();
  return [
    ["used_cpu_sys", (processor.system / 1e6).toFixed(6)],
    ["used_cpu_user", (processor.user / 1e6).toFixed(6)],
    ["used_cpu_sys_main_thread", (mainThread.system / 1e6).toFixed(6)],
    ["used_cpu_user_main_thread", (mainThread.user / 1e6).toFixed(6)],
    ["flotilla_busy_ratio", eventLoop.busyShare.toFixed(3)],
    ["flotilla_saturated_ratio", eventLoop.saturatedShare.toFixed(3)],
  ];
}

function accessFields(status: OwnStatus): readonly Field[] {
  const { isExposed, isOpen, users } = status.access();
  return [
    ["flotilla_users", users],
    ["flotilla_open_to", isOpen ? (isExposed ? "network" : "machine") : "users"],
  ];
}

function tlsFields(status: OwnStatus): readonly Field[] {
  const certificate = status.certificate();
  if (certificate === undefined) return [["flotilla_tls", "off"]];
  return [
    ["flotilla_tls", status.requiresTls ? "required" : "offered"],
    ["flotilla_tls_expires_at", Math.floor(certificate.expiresAtMs / 1000)],
  ];
}

function human(bytes: number): string {
  const units = ["B", "K", "M", "G", "T"];
  let value = bytes;
  let unit = 0;
  while (value >= 1024 && unit < units.length - 1) {
    value /= 1024;
    unit++;
  }
  return unit === 0 ? `${bytes}B` : `${value.toFixed(2)}${units[unit]}`;
}

function fieldsOf(prefix: string, figures: Readonly<Record<string, number>>): [string, number][] {
  return Object.entries(figures).map(([name, value]) => [prefix + snakeCase(name), value]);
}

function snakeCase(name: string): string {
  return inWords(name).replaceAll(" ", "_");
}
