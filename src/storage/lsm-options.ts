import type { MachineLimits } from "../env/env.ts";
import type { CompactionLimits } from "./compaction/compaction-policy.ts";
import type { GarbageLimits } from "./compaction/garbage-timer.ts";
import type { SectionLimits } from "./compaction/sections.ts";
import { LOG_FILE_BYTES_MAX } from "./log/record-format.ts";
import { GROUP_BYTES_MAX } from "./log/wal.ts";
import { ARENA_BYTES_MAX } from "./memtable/memtable.ts";
import type { Damage } from "./storage-error.ts";
import { invalid } from "./storage-error.ts";
import type { Compression } from "./table/table-format.ts";
import type { TableOptions } from "./table/table-writer.ts";
import type { BatchLimits } from "./write-batch.ts";
import type { ThrottleLimits } from "./write-throttle.ts";

/** All options of the engine. */
export interface LsmOptions
  extends Omit<TableOptions, "compression">,
    CompactionLimits,
    GarbageLimits,
    SectionLimits,
    ThrottleLimits,
    BatchLimits {
  /**
   * Compression of data blocks: one for all levels, or a list by level from 0, whose last one is for all
   * deeper levels. Existing tables keep theirs until a compaction rewrites them.
   */
  readonly compression: Compression | readonly Compression[];
  /** A memtable is sealed at the first chance after it has reached this many bytes. */
  readonly memtableBytes: number;
  /** Limit for the cached data blocks, indexes and filters of all tables together, in bytes. */
  readonly blockCacheBytes: number;
  /** How many table files stay open; each takes a file descriptor. Open iterators can exceed the limit. */
  readonly openTables: number;
  /** Maximum length of a log file, in bytes. Only a file with a single record can be longer. */
  readonly walFileBytes: number;
  /**
   * How many used log files are kept for reuse: overwriting an allocated file is faster to sync than
   * extending a new one.
   */
  readonly walSpareFiles: number;
  /** A manifest that has reached this many bytes is replaced by a new one. */
  readonly manifestBytes: number;
  /** Milliseconds between attempts to write while the disk is full. */
  readonly retryMs: number;
  /**
   * Called once, after a disk fault that the store can't survive. The process should log the error and exit.
   */
  readonly onFatal: (error: Error) => void;
  /**
   * Called each time that a read or a compaction meets damage in a table. The read still throws. With this
   * option, compactions leave damaged tables alone. Without it, such a compaction makes the store fail.
   */
  readonly onDamage: ((damage: Damage) => void) | undefined;
  /** With `onDamage`: the store also opens if a table is missing, truncated or has a damaged footer. */
  readonly opensDamaged: boolean;
  /** The store notices the loss of its newest log file, for one more sync with each new file. */
  readonly anchorsWal: boolean;
}

const MIB = 1024 * 1024;

export const LSM_DEFAULTS: LsmOptions = {
  keyBytesMax: 64 * 1024,
  valueBytesMax: 64 * 1024 * 1024,
  batchBytesMax: 256 * 1024 * 1024,
  memtableBytes: 32 * 1024 * 1024,
  blockBytes: 4096,
  restartInterval: 16,
  bloomBitsPerKey: 10,
  partitionBytes: 8192,
  compression: "none",
  // A random get from the cache takes 0.6 times as long as one from a file.
  blockCacheBytes: 512 * 1024 * 1024,
  openTables: 512,
  tableBytes: 16 * 1024 * 1024,
  walFileBytes: 32 * 1024 * 1024,
  walSpareFiles: 2,
  manifestBytes: 1024 * 1024,
  level0Tables: 4,
  level0TablesSlow: 12,
  level0TablesStop: 24,
  level1Bytes: 128 * 1024 * 1024,
  levelSizeRatio: 10,
  garbageShare: 0.25,
  garbageDelayMs: 5000,
  garbageBytesMin: 1024 * 1024,
  sectionPrefixBytes: 0,
  largeSectionBytes: MIB,
  sealedMemtablesSlow: 2,
  sealedMemtablesStop: 4,
  compactionDebtSlow: 8 * 1024 * 1024 * 1024,
  compactionDebtStop: 32 * 1024 * 1024 * 1024,
  retryMs: 1000,
  onFatal: () => {},
  onDamage: undefined,
  opensDamaged: false,
  anchorsWal: false,
};

/**
 * With blocks of 4 KiB, the index is more than a hundredth of the tables. In a store of this many times the
 * block cache, it would soon outgrow the cache, and most lookups would take two reads from the disk. So
 * compactions then write blocks of four times the size.
 */
const LARGE_STORE_CACHES = 32;
const LARGE_BLOCK_BYTES = 16 * 1024;

/** The memory that one open table needs. */
export const OPEN_TABLE_BYTES = 2560;
/** One table may be open for this much of the machine's memory, so open tables take at most 1% of it. */
const MEMORY_PER_OPEN_TABLE = 256 * 1024;

/** The sizes that depend on the machine. The caches have their default sizes, or less on a small one. */
export function sizesFor({
  openFilesMax,
  memoryBytes,
}: MachineLimits): Pick<LsmOptions, "openTables" | "blockCacheBytes" | "memtableBytes"> {
  const { blockCacheBytes, memtableBytes } = LSM_DEFAULTS;
  // Closing a table drops its cached filters, so as many stay open as descriptors and memory allow.
  const openTables = Math.min(openFilesMax / 5, memoryBytes / MEMORY_PER_OPEN_TABLE);
  return {
    openTables: Math.max(8, Math.floor(openTables)),
    blockCacheBytes: Math.min(blockCacheBytes, Math.floor(memoryBytes / 16)),
    // While flushes are behind there are several, and each has room for more than its limit.
    memtableBytes: Math.min(memtableBytes, Math.max(MIB, Math.floor(memoryBytes / 64))),
  };
}

/**
 * Merges `options` into the defaults; `undefined` means the default. Throws `INVALID` for unknown names,
 * impossible values and contradictory options.
 */
export function lsmOptions(options: Partial<LsmOptions>): LsmOptions {
  const defined = Object.entries(options).filter(([, value]) => value !== undefined);
  for (const [name] of defined) if (!(name in LSM_DEFAULTS)) throw invalid(`unknown store option ${name}`);
  const all: LsmOptions = { ...LSM_DEFAULTS, ...Object.fromEntries(defined) };
  for (const [name, value] of Object.entries(all)) {
    if (typeof LSM_DEFAULTS[name as keyof LsmOptions] !== "number") continue;
    if (typeof value !== "number" || !Number.isFinite(value) || value < 0)
      throw invalid(
        `the store's option ${name} must be a non-negative number, found ${typeof value} ${String(value)}`,
      );
  }
  check(all.memtableBytes > 0 && all.blockBytes > 0 && all.tableBytes > 0, "sizes are above zero");
  check(
    all.restartInterval > 0 && all.bloomBitsPerKey > 0,
    "restartInterval and bloomBitsPerKey are above zero",
  );
  check(all.partitionBytes > 0, "partitionBytes is above zero");
  check(compressionsOf(all).length > 0, "compression names at least one");
  check(
    compressionsOf(all).every((name) => name === "none" || name === "zstd"),
    "compression is none or zstd",
  );
  check(
    0 < all.keyBytesMax && all.keyBytesMax < all.batchBytesMax && 0 <= all.valueBytesMax,
    "a batch has room for a key",
  );
  check(all.valueBytesMax < all.batchBytesMax, "a batch has room for a value");
  check(
    all.memtableBytes + all.batchBytesMax + GROUP_BYTES_MAX <= ARENA_BYTES_MAX,
    "a memtable that is nearly full has room for what is written at once",
  );
  check(all.batchBytesMax <= LOG_FILE_BYTES_MAX / 2, "a log file has room for what is written at once");
  check(all.openTables > 0, "openTables is above zero");
  check(all.walFileBytes <= LOG_FILE_BYTES_MAX / 2, "walFileBytes leaves room for one more record");
  check(
    all.level0Tables <= all.level0TablesSlow && all.level0TablesSlow <= all.level0TablesStop,
    "level0Tables <= level0TablesSlow <= level0TablesStop",
  );
  check(
    0 < all.sealedMemtablesSlow && all.sealedMemtablesSlow <= all.sealedMemtablesStop,
    "0 < sealedMemtablesSlow <= sealedMemtablesStop",
  );
  check(
    0 < all.compactionDebtSlow && all.compactionDebtSlow <= all.compactionDebtStop,
    "0 < compactionDebtSlow <= compactionDebtStop",
  );
  check(all.level0Tables > 0 && all.level1Bytes > 0 && all.levelSizeRatio > 1, "levels grow");
  check(0 < all.garbageShare && all.garbageShare < 1, "garbageShare is between 0 and 1");
  return all;
}

function check(condition: boolean, what: string): void {
  if (!condition) throw invalid(`invalid store options: ${what}`);
}

/**
 * The table options of a level. `storeBytes`: the size of all tables, if the size of blocks may depend on it.
 */
export function tableOptions(options: LsmOptions, level: number, storeBytes = 0): TableOptions {
  const { restartInterval, bloomBitsPerKey, partitionBytes } = options;
  const isLarge = storeBytes > LARGE_STORE_CACHES * options.blockCacheBytes;
  const blockBytes = isLarge
    ? Math.max(options.blockBytes, Math.min(4 * options.blockBytes, LARGE_BLOCK_BYTES))
    : options.blockBytes;
  const compressions = compressionsOf(options);
  const compression = compressions[Math.min(level, compressions.length - 1)]!;
  return { blockBytes, restartInterval, bloomBitsPerKey, partitionBytes, compression };
}

function compressionsOf({ compression }: LsmOptions): readonly Compression[] {
  return Array.isArray(compression) ? compression : [compression as Compression];
}
