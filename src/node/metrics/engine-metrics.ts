import type { EngineStats } from "../../storage/engine.ts";
import { by, counter, gauge, type Metric, type Sources } from "./metric.ts";

const byEngine = (read: (stats: EngineStats) => number | boolean) =>
  by(["engine"], ({ engines }: Sources) => engines.map(({ engine, stats }) => [{ engine }, read(stats)]));
const byLevel = (field: "bytesPerLevel" | "tablesPerLevel") =>
  by(["engine", "level"], ({ engines }: Sources) =>
    engines.flatMap(({ engine, stats }) =>
      stats[field].map((value, level) => [{ engine, level }, value] as const),
    ),
  );

export const ENGINE_METRICS: readonly Metric[] = [
  gauge(
    "flotilla_engine_memtable_bytes",
    "Size of the memtables, which hold recent writes in memory.",
    byEngine((it) => it.memtableBytes),
  ),
  gauge(
    "flotilla_engine_table_bytes",
    "Size of the tables (sorted data files) in a level.",
    byLevel("bytesPerLevel"),
  ),
  gauge(
    "flotilla_engine_tables",
    "Number of tables (sorted data files) in a level.",
    byLevel("tablesPerLevel"),
  ),
  counter(
    "flotilla_engine_flush_written_bytes_total",
    "Bytes that flushes of memtables have written.",
    byEngine((it) => it.flushBytesWritten),
  ),
  counter(
    "flotilla_engine_compactions_total",
    "Completed compactions.",
    byEngine((it) => it.compactions),
  ),
  counter(
    "flotilla_engine_compaction_written_bytes_total",
    "Bytes that compactions have written.",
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
    "Blocks that reads have found in the block cache.",
    byEngine((it) => it.blockCacheHits),
  ),
  counter(
    "flotilla_engine_block_cache_misses_total",
    "Blocks that were not in the block cache, and were read from files.",
    byEngine((it) => it.blockCacheMisses),
  ),
  counter(
    "flotilla_engine_filter_checks_total",
    "Checks of a table's Bloom filter by reads.",
    byEngine((it) => it.filterChecks),
  ),
  counter(
    "flotilla_engine_filter_negatives_total",
    "Checks of a Bloom filter that showed that the table lacks the key.",
    byEngine((it) => it.filterNegatives),
  ),
];
