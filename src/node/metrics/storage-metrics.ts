import type { NodeStatus } from "../../../protocol/messages.ts";
import type { EngineStats } from "../../storage/engine.ts";
import type { Components } from "../components.ts";
import { counter, gauge, histogram, type Metric, seconds } from "./metric.ts";

export function storageMetrics({ readOnly, storage }: NodeStatus, components: Components): Metric[] {
  const engines = [{ engine: "raft", stats: components.engine.stats() }];
  const leaderless = components.leaderless.engineStats;
  if (leaderless !== undefined) engines.push({ engine: "leaderless", stats: leaderless });
  const byEngine = (read: (stats: EngineStats) => number | boolean) =>
    engines.map(({ engine, stats }) => [{ engine }, read(stats)] as const);
  const byLevel = (field: "bytesPerLevel" | "tablesPerLevel") =>
    engines.flatMap(({ engine, stats }) =>
      stats[field].map((value, level) => [{ engine, level }, value] as const),
    );
  const { reads } = components.diskLoad;
  return [
    gauge(
      "flotilla_disk_free_bytes",
      "Space available in the data directory's file system.",
      storage.disk?.freeBytes,
    ),
    gauge("flotilla_disk_size_bytes", "Size of the data directory's file system.", storage.disk?.totalBytes),
    gauge("flotilla_disk_slow", "1 if the disk is too slow for the node to lead.", storage.slowDisk),
    gauge("flotilla_disk_reads_in_flight", "Reads from the disk for which requests wait.", reads.inFlight),
    gauge(
      "flotilla_disk_reads_queued",
      "Reads that have not started, because too many are in flight.",
      reads.queued,
    ),
    histogram(
      "flotilla_disk_read_duration_seconds",
      "Time of the reads from the disk that did not block the event loop.",
      [[{}, reads.fetches]],
    ),
    histogram(
      "flotilla_disk_blocking_read_duration_seconds",
      "Time of the reads from the disk that blocked the event loop.",
      [[{}, reads.blockingReads]],
    ),
    counter(
      "flotilla_disk_unsupported_reads_total",
      "Reads of tables, cached or not, on a system that cannot read without waiting.",
      reads.unsupportedReads,
    ),
    counter(
      "flotilla_writes_held_seconds_total",
      "Time for which the node held back writes to Raft groups, because its disk was behind.",
      seconds(components.host.pacer.heldMs),
    ),
    gauge(
      "flotilla_read_only",
      "1 if the node refuses writes for lack of disk space or file descriptors.",
      readOnly,
    ),
    gauge("flotilla_raft_log_bytes", "Size of the Raft log.", storage.logBytes),
    histogram("flotilla_raft_log_sync_duration_seconds", "Time to sync the Raft log to disk.", [
      [{}, components.host.diskHealth.syncDurations],
    ]),
    gauge(
      "flotilla_engine_memtable_bytes",
      "Size of the memtables.",
      byEngine((it) => it.memtableBytes),
    ),
    gauge("flotilla_engine_table_bytes", "Size of the tables in a level.", byLevel("bytesPerLevel")),
    gauge("flotilla_engine_tables", "Tables in a level.", byLevel("tablesPerLevel")),
    counter(
      "flotilla_engine_flush_written_bytes_total",
      "Bytes written by memtable flushes.",
      byEngine((it) => it.flushBytesWritten),
    ),
    counter(
      "flotilla_engine_compactions_total",
      "Completed compactions.",
      byEngine((it) => it.compactions),
    ),
    counter(
      "flotilla_engine_compaction_written_bytes_total",
      "Bytes written by compactions.",
      byEngine((it) => it.compactionBytesWritten),
    ),
    gauge(
      "flotilla_engine_compaction_debt_bytes",
      "Estimated bytes that compactions still have to write.",
      byEngine((it) => it.compactionDebt),
    ),
    gauge(
      "flotilla_engine_stalled",
      "1 if all writes wait until flushes or compactions catch up.",
      byEngine((it) => it.pressure === "stop"),
    ),
    counter(
      "flotilla_engine_block_cache_hits_total",
      "Blocks found in the cache.",
      byEngine((it) => it.blockCacheHits),
    ),
    counter(
      "flotilla_engine_block_cache_misses_total",
      "Blocks read from files.",
      byEngine((it) => it.blockCacheMisses),
    ),
    counter(
      "flotilla_engine_filter_checks_total",
      "Bloom filters consulted by reads.",
      byEngine((it) => it.filterChecks),
    ),
    counter(
      "flotilla_engine_filter_negatives_total",
      "Bloom filter checks that excluded the key.",
      byEngine((it) => it.filterNegatives),
    ),
  ];
}
