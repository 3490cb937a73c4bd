/**
 * The benchmarks, named as in db_bench, and their groups. The benchmarks of a group run in this order, in one
 * process and on one store. Each group has its own process, so that its heap starts clean.
 */

/** The store at the start of a group: none, or the one that the group `load` made. */
export type Store = "new" | "loaded";

export interface Group {
  readonly name: string;
  readonly store: Store;
  readonly ops: readonly Op[];
}

/**
 * All benchmarks. `fillbatch` (atomic batches of a thousand, as in db_bench) and `fillawait` (one writer that
 * awaits each write) are additional ones.
 */
export const OPS = [
  "fillseq",
  "fillrandom",
  "overwrite",
  "fillbatch",
  "fillawait",
  "readrandom",
  "readmissing",
  "readseq",
  "readreverse",
  "seekrandom",
  "readwhilewriting",
  "fillsync-1",
  "fillsync-64",
] as const;
export type Op = (typeof OPS)[number];

export const GROUPS: readonly Group[] = [
  { name: "seq", store: "new", ops: ["fillseq"] },
  // The groups that read use this store. On average each key was written twice, in random order.
  { name: "load", store: "new", ops: ["fillrandom", "overwrite"] },
  {
    name: "read",
    store: "loaded",
    ops: ["readrandom", "readmissing", "readseq", "readreverse", "seekrandom"],
  },
  { name: "mixed", store: "loaded", ops: ["readwhilewriting"] },
  { name: "batch", store: "new", ops: ["fillbatch"] },
  { name: "await", store: "new", ops: ["fillawait"] },
  { name: "sync-1", store: "new", ops: ["fillsync-1"] },
  { name: "sync-64", store: "new", ops: ["fillsync-64"] },
];

/** The group that makes the store for the others. */
export const LOAD_GROUP = "load";

/** The groups with benchmarks among `ops`, and the group that makes their store. */
export function groupsFor(ops: ReadonlySet<Op>): Group[] {
  const wanted = GROUPS.filter((group) => group.ops.some((op) => ops.has(op)));
  const loads = wanted.some(({ store }) => store === "loaded");
  return GROUPS.filter((group) => wanted.includes(group) || (loads && group.name === LOAD_GROUP));
}

/** The engines that run in a process of Bun. */
export const BUN_ENGINES = ["flotilla", "classic-level", "lmdb"] as const;
export type BunEngine = (typeof BUN_ENGINES)[number];
export type EngineName = BunEngine | "rocksdb";

/** The figures of one benchmark. The first five are required, the others follow them. */
export interface Figure {
  readonly engine: EngineName;
  readonly op: Op;
  /** The number of keys of the run. */
  readonly num: number;
  readonly us_op: number;
  readonly ops_s: number;
  /** The number of measured operations. */
  readonly count?: number;
  /** The engine's calls that were used. */
  readonly api?: string;
  /**
   * Processor time per operation of the calling thread and of the whole process, in microseconds. On a busy
   * machine it is more reliable than elapsed time.
   */
  readonly thread_cpu_us_op?: number;
  readonly process_cpu_us_op?: number;
  /**
   * The delay of a timer of one millisecond during the benchmark, in milliseconds, and the part of it that
   * the thread spent computing.
   */
  readonly loop_p99_ms?: number;
  readonly loop_max_ms?: number;
  readonly loop_cpu_p99_ms?: number;
  /** Bytes written to disk until the engine was idle, per byte of keys and values written. */
  readonly write_amp?: number;
  /** Bytes on disk once the engine was idle, per byte of live keys and values. */
  readonly space_amp?: number;
  /** How long the engine went on working after the benchmark, in milliseconds. */
  readonly settle_ms?: number;
  /** Memory of the process in bytes: the peak during the benchmark, and at its end. */
  readonly rss_peak_bytes?: number;
  readonly rss_bytes?: number;
}
