/**
 * Runs compactions, one at a time, as long as the policy plans one or a caller has requested one. Merges run
 * on the background thread; one durable manifest edit replaces their inputs with their outputs. Moving or
 * dropping a table takes only a manifest edit.
 */
import type { Background, Clock, Log } from "../../env/env.ts";
import { COMPACT_JOB } from "../background-jobs.ts";
import type { KeySpan } from "../engine.ts";
import { SEQUENCE_MAX } from "../entry.ts";
import { byStart, type KeyRange, overlap, overlapping, rangeOf } from "../key-range.ts";
import type { Levels } from "../levels.ts";
import type { Catalog } from "../manifest/catalog.ts";
import { bytesOf, LEVELS, metaOf, type TableMeta } from "../manifest/manifest.ts";
import { isShortage, StorageError } from "../storage-error.ts";
import type { StoreHealth } from "../store-health.ts";
import type { TableOptions, WrittenTable } from "../table/table-writer.ts";
import type { CompactArgument } from "./compaction-job.ts";
import type { CompactionPlan, CompactionView } from "./compaction-plan.ts";
import {
  BELOW_TABLES,
  type CompactionLimits,
  conflicts,
  pickCompaction,
  readPlan,
  splitPlan,
} from "./compaction-policy.ts";
import { isStopped, requestStop } from "./job-control.ts";
import { compactionDebt } from "./level-targets.ts";
import { largeSections, type SectionLimits } from "./sections.ts";
import {
  compactSpan,
  nextSpanCompaction,
  type SpanCompaction,
  type SpanProgress,
} from "./span-compaction.ts";

/**
 * Reads trigger a merge of level 0 after one read per this many bytes that the merge would rewrite. Searching
 * one table of level 0 takes only as long as merging 25 bytes. But a client waits for a read, while a merge
 * runs in the background, so a read counts five times as much.
 */
const BYTES_PER_READ = 125;
/** The minimum number of reads in level 0 that can trigger a compaction. */
const READS_MIN = 10_000;
/**
 * A finished import waits this long for the running merge, and then interrupts it. A merge can take minutes,
 * and the sender of a snapshot gives up after half a minute.
 */
const IMPORT_WAIT_MS = 10_000;

export interface CompactorHost {
  readonly background: Background;
  readonly log: Log;
  readonly clock: Pick<Clock, "timer">;
  readonly directory: string;
  readonly catalog: Catalog;
  readonly levels: Levels;
  readonly health: StoreHealth;
  table(level: number): TableOptions;
  /** Sequence numbers of the snapshots, ascending. */
  snapshots(): number[];
  /** The store's time. No read uses an earlier time, so values that have expired by then can be dropped. */
  now(): number;
  /**
   * Reports the damage that has caused `error`. Returns `false` for other errors, and if the store must fail.
   */
  survives(error: unknown): boolean;
  /** The ranges of the imports in progress. No table of the last level should reach across one. */
  importing(): readonly KeyRange[];
}

/** A call of `compact` that waits until its key range is compacted. */
interface SpanRequest {
  progress: SpanProgress;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

/** A call of `whenClear`. */
interface CommitRequest extends Pick<SpanRequest, "resolve" | "reject"> {
  readonly ranges: readonly KeyRange[];
  readonly commit: () => Promise<void>;
}

export interface CompactionCounts {
  /** The number of merges, and the numbers of tables that were moved or dropped without being read. */
  readonly merges: number;
  readonly moved: number;
  readonly dropped: number;
  readonly bytesRead: number;
  readonly bytesWritten: number;
}

export class Compactor {
  readonly #host: CompactorHost;
  readonly #limits: CompactionLimits & SectionLimits;
  /** A flag shared with the background thread. The value 1 tells the running merge to end early. */
  readonly #stop = new Int32Array(new SharedArrayBuffer(4));
  readonly #spans: SpanRequest[] = [];
  readonly #commits: CommitRequest[] = [];
  #running: Promise<void> | undefined;
  /** The plans that have met damage. They count as running, so that no later plan repeats them. */
  #blocked: readonly CompactionPlan[] = [];
  #isPaused = false;
  #garbage: ReadonlyMap<number, number> | undefined;
  /** Resolves the last call of `removeGarbage`. */
  #endRemoval: ((isDone: boolean) => void) | undefined;
  /** Level 0 tables up to this file number are due for a merge, because reads have searched them so often. */
  #readUpTo: number | undefined;
  #watched: readonly (readonly TableMeta[])[] | undefined;
  #debt = 0;
  #debtOf: readonly (readonly TableMeta[])[] | undefined;
  /**
   * The next time at which some table's last deadline passes, computed for the tables in `#expiryOf`. Until
   * then, `timeAdvanced` can return at once, unless the tables have changed.
   */
  #nextExpiry = 0;
  #expiryOf: readonly (readonly TableMeta[])[] | undefined;
  #merges = 0;
  #moved = 0;
  #dropped = 0;
  #bytesRead = 0;
  #bytesWritten = 0;

  constructor(host: CompactorHost, limits: CompactionLimits & SectionLimits) {
    this.#host = host;
    this.#limits = limits;
  }

  get counts(): CompactionCounts {
    return {
      merges: this.#merges,
      moved: this.#moved,
      dropped: this.#dropped,
      bytesRead: this.#bytesRead,
      bytesWritten: this.#bytesWritten,
    };
  }

  /** Estimate of the bytes that must be written until no level is over its target. */
  get debt(): number {
    const { metas } = this.#host.levels;
    if (metas !== this.#debtOf) {
      this.#debtOf = metas;
      this.#debt = compactionDebt(metas, this.#limits);
    }
    return this.#debt;
  }

  /** Whether damage prevents some compactions. */
  get isBlocked(): boolean {
    return this.#blocked.length > 0;
  }

  /** Starts compactions if any are needed and none run. Called when the tables have changed. */
  start(): void {
    if (this.#running !== undefined || this.#isPaused || this.#host.health.refusal !== undefined) return;
    const view = this.#view();
    const isRequested = this.#spans.length > 0 || this.#commits.length > 0;
    if (isRequested || (this.#split(view) ?? pickCompaction(view, this.#limits)) !== undefined) {
      this.#running = this.#run();
    } else this.#watchReads();
  }

  /**
   * Arranges for level 0 to be merged once gets and seeks have spent enough time searching it. Reads thus get
   * faster even if writes never fill level 0, while a store with few reads is spared the rewrite.
   */
  #watchReads(): void {
    const { levels } = this.#host;
    if (levels.metas === this.#watched) return;
    this.#watched = levels.metas;
    const plan = readPlan(this.#view(), this.#limits);
    if (plan === undefined) return;
    const bytes = plan.kind === "move" ? 0 : bytesOf(plan.inputs);
    levels.afterReadsOfLevel0(Math.max(READS_MIN, bytes / BYTES_PER_READ), () => {
      this.#readUpTo = Math.max(0, ...levels.metas[0]!.map(({ number }) => number));
      this.start();
    });
  }

  /**
   * Runs the merges that free enough of the measured `garbage` (see `CompactionView`), even if no level is
   * full. Resolves with `true` when no compaction runs, or with `false` when one waits for disk space. Only
   * one call may be in progress at a time.
   */
  async removeGarbage(garbage: ReadonlyMap<number, number>): Promise<boolean> {
    this.#garbage = garbage;
    this.start();
    if (this.#running === undefined) {
      this.#garbage = undefined;
      return true;
    }
    return new Promise((resolve) => {
      this.#endRemoval = resolve;
    });
  }

  /**
   * Starts compactions if some table's last deadline has passed at `now`, so that the expired values can be
   * dropped. This method is cheap enough to call often.
   */
  timeAdvanced(now: number): void {
    const { metas } = this.#host.levels;
    if (metas === this.#expiryOf && now < this.#nextExpiry) return;
    this.#expiryOf = metas;
    this.#nextExpiry = Number.POSITIVE_INFINITY;
    let expired = false;
    for (const tables of metas) {
      for (const { latestExpiry } of tables) {
        if (latestExpiry === 0) continue;
        if (latestExpiry <= now) expired = true;
        else if (latestExpiry < this.#nextExpiry) this.#nextExpiry = latestExpiry;
      }
    }
    if (expired) this.start();
  }

  /**
   * Merges the tables that overlap the key range `span` into the deepest level that has any of its keys.
   * Rejects if the store fails or is closed meanwhile.
   */
  compact(span: KeySpan): Promise<void> {
    const { health, catalog } = this.#host;
    if (health.refusal !== undefined) return Promise.reject(health.refusal);
    const progress = compactSpan(span, catalog.newFileNumber());
    const done = new Promise<void>((resolve, reject) => {
      this.#spans.push({ progress, resolve, reject });
    });
    this.start();
    return done;
  }

  /**
   * Runs `commit` between two compactions, once no table of the last level overlaps `ranges`. A compaction
   * that was planned before `commit` could write a table across them. Rejects with `CORRUPT` if a damaged
   * table is in the way, and if the store fails or is closed meanwhile.
   */
  whenClear(ranges: readonly KeyRange[], commit: () => Promise<void>): Promise<void> {
    const done = new Promise<void>((resolve, reject) => {
      this.#commits.push({ ranges, commit, resolve, reject });
    });
    const timer = this.#host.clock.timer(IMPORT_WAIT_MS, () => requestStop(this.#stop));
    this.start();
    return done.finally(() => timer.cancel());
  }

  /** Ends the running compaction early, and resolves when it has ended. Its partial output is discarded. */
  async stop(): Promise<void> {
    requestStop(this.#stop);
    await this.#running;
    this.#rejectRequests();
  }

  /** Runs `replace`, which removes the damaged tables, while no compaction runs. */
  async replaceTables(replace: () => Promise<void>): Promise<void> {
    this.#isPaused = true;
    requestStop(this.#stop);
    await this.#running;
    await replace();
    this.#blocked = [];
    this.#isPaused = false;
    this.start();
  }

  async #run(): Promise<void> {
    const { health } = this.#host;
    // Yield first, so that `start` assigns `#running` before the `finally` block below clears it.
    await Promise.resolve();
    try {
      while (!this.#isPaused && health.refusal === undefined) {
        Atomics.store(this.#stop, 0, 0);
        const [request] = this.#commits;
        const split = request && splitPlan(this.#view(), this.#limits, request.ranges);
        if (request !== undefined && (split === undefined || conflicts(this.#view(), split))) {
          const failed = (error: Error): void =>
            request.reject(isShortage(error) ? error : health.fail(error));
          if (split === undefined) await request.commit().then(request.resolve, failed);
          else request.reject(new StorageError("CORRUPT", "a damaged table is in the way of an import"));
          this.#commits.shift();
          continue;
        }
        const next = split === undefined ? this.#next() : { plan: split, progress: NO_SPAN };
        if (next?.plan === undefined) break;
        try {
          await this.#carryOut(next.plan);
          if (next.request !== undefined) next.request.progress = next.progress;
          health.endShortage("compaction");
        } catch (error) {
          if (isStopped(error)) continue;
          if (this.#host.survives(error)) {
            this.#blocked = [...this.#blocked, next.plan];
            continue;
          }
          if (!isShortage(error)) throw error;
          if (health.hasFreedFiles(error)) continue;
          health.reportShortage("compaction", error);
          this.#endRemoval?.(false);
          await health.retryDelay();
        }
        health.wake();
      }
    } catch (error) {
      health.fail(error);
    } finally {
      health.endShortage("compaction");
      this.#running = undefined;
      this.#garbage = undefined;
      this.#endRemoval?.(true);
      this.#readUpTo = undefined;
      this.#watched = undefined;
      if (health.refusal !== undefined) this.#rejectRequests();
      else this.#watchReads();
    }
  }

  /**
   * Picks the next compaction. The few splits for imports come first, so that none is left when an import
   * finishes. Then comes level 0, because it must not grow, then the key ranges requested with `compact`, and
   * the other levels last.
   */
  #next():
    | (SpanCompaction & { readonly request: SpanRequest })
    | (SpanCompaction & { request?: undefined })
    | undefined {
    const view = this.#view();
    const split = this.#split(view);
    if (split !== undefined) return { plan: split, progress: NO_SPAN };
    const picked = pickCompaction(view, this.#limits);
    if (picked?.level !== 0) {
      for (let request = this.#spans[0]; request !== undefined; request = this.#spans[0]) {
        const next = nextSpanCompaction(view, this.#limits, request.progress);
        if (next !== undefined) return { ...next, request };
        this.#spans.shift();
        request.resolve();
      }
    }
    return picked === undefined ? undefined : { plan: picked, progress: NO_SPAN };
  }

  #split(view: CompactionView): CompactionPlan | undefined {
    const plan = splitPlan(view, this.#limits, this.#host.importing());
    return plan === undefined || conflicts(view, plan) ? undefined : plan;
  }

  #view(): CompactionView {
    const { levels } = this.#host;
    const oldestSnapshot = this.#host.snapshots()[0] ?? SEQUENCE_MAX;
    return {
      levels: levels.metas,
      now: this.#host.now(),
      oldestSnapshot,
      readUpTo: this.#readUpTo,
      garbage: this.#garbage,
      running: this.#blocked,
    };
  }

  async #carryOut(plan: CompactionPlan): Promise<void> {
    const { catalog, log } = this.#host;
    const { kind, cause, level, outputLevel, inputs } = plan;
    const removed = inputs.map(({ number }) => number);
    // Level 0 has filled up, so the store is busy again, and cannot afford merges that free little.
    if (cause === "level 0") this.#garbage = undefined;
    if (kind === "merge") {
      await this.#merge(plan, removed);
    } else if (kind === "move") {
      await catalog.change(
        inputs.map((table) => ({ ...table, level: outputLevel })),
        removed,
      );
      this.#moved += inputs.length;
    } else {
      await catalog.change([], removed);
      this.#dropped += inputs.length;
    }
    log.debug("compaction done", { kind, cause, level, outputLevel, tables: inputs.length });
  }

  async #merge({ inputs, outputLevel, deeper, below }: CompactionPlan, removed: number[]): Promise<void> {
    const { background, catalog, directory } = this.#host;
    const { tableBytes } = this.#limits;
    const bytesRead = bytesOf(inputs);
    const isLastLevel = outputLevel === LEVELS - 1;
    const withRangeTombstones = inputs
      .filter((table) => table.rangeTombstones > 0)
      .map(({ number }) => number);
    const separate = isLastLevel || withRangeTombstones.length > 0 ? this.#separate(rangeOf(inputs)) : [];
    // Reserve a file number for every table that the merge may write. Allow for an output that is a quarter
    // larger than the input. An output table may also be cut short to limit its overlap with the next level,
    // so add one number for each table there (`below`), and one for each end of a separate range.
    const outputsMax = Math.ceil((bytesRead * 1.25) / tableBytes) + 1 + below.length + 2 * separate.length;
    const argument: CompactArgument = {
      directory,
      inputs: runsOf(inputs),
      withRangeTombstones,
      sharedBytes: sharedBytesOf(inputs),
      deeper,
      below,
      belowBytesMax: BELOW_TABLES * tableBytes,
      separate,
      isLastLevel,
      snapshots: this.#host.snapshots(),
      now: this.#host.now(),
      outputs: Array.from({ length: outputsMax }, () => catalog.newFileNumber()),
      tableBytes,
      table: this.#host.table(outputLevel),
      stop: this.#stop,
    };
    const written = (await background.run(COMPACT_JOB, argument)) as WrittenTable[];
    const added = written.map((table) => metaOf(table, outputLevel));
    await catalog.change(added, removed);
    this.#merges++;
    this.#bytesRead += bytesRead;
    this.#bytesWritten += bytesOf(added);
  }

  /** The ranges within `merged` that should have tables of their own. */
  #separate(merged: KeyRange): KeyRange[] {
    const tables = overlapping(this.#host.levels.metas[LEVELS - 1]!, merged);
    const importing = this.#host.importing().filter((range) => overlap(range, merged));
    return [...largeSections(tables, this.#limits), ...importing];
  }

  #rejectRequests(): void {
    for (const { reject } of [...this.#spans.splice(0), ...this.#commits.splice(0)])
      reject(this.#host.health.refusal!);
  }
}

const NO_SPAN = compactSpan({}, 0);

/**
 * Groups the file numbers of `inputs` into sorted runs. Each table of level 0 is a run of its own, and the
 * tables of each deeper level form one run.
 */
function runsOf(inputs: readonly TableMeta[]): number[][] {
  const runs: number[][] = [];
  const sorted = new Map<number, number[]>();
  for (const { level, number } of [...inputs].sort(byStart)) {
    const run = level === 0 ? undefined : sorted.get(level);
    if (run !== undefined) {
      run.push(number);
      continue;
    }
    const begun = [number];
    runs.push(begun);
    sorted.set(level, begun);
  }
  return runs;
}

/** Length of the prefix that all keys of the tables share. */
function sharedBytesOf(inputs: readonly TableMeta[]): number {
  const { smallestKey, largestKey } = rangeOf(inputs);
  let shared = 0;
  while (shared < smallestKey.length && smallestKey[shared] === largestKey[shared]) shared++;
  return shared;
}
