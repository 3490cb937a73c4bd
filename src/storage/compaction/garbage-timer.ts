/**
 * Frees the space of deleted, expired and overwritten data in a store with few writes. In a busy store,
 * memtables fill up and levels are merged, so new versions soon meet the old ones. In an idle store, they
 * would stay apart forever, and the old versions would stay on disk.
 *
 * A few seconds after a write, the timer checks how much has been written since. Unless the store is busy, it
 * measures the garbage (`garbage-survey.ts`), and runs the flush and the merges that free enough space.
 */
import type { Clock, Timer } from "../../env/env.ts";
import { bytesOf, type TableMeta } from "../manifest/manifest.ts";
import { type CompactionLimits, IDLE_SHARE } from "./compaction-policy.ts";
import { type Garbage, GarbageSurvey, type GarbageWeights, type SurveyHost } from "./garbage-survey.ts";
import { isStopped } from "./job-control.ts";
import { levelTargets } from "./level-targets.ts";

export interface GarbageLimits {
  /** The time from a write until the store checks whether a flush or a merge would free space. */
  readonly garbageDelayMs: number;
  /** The minimum amount of garbage that justifies a flush. */
  readonly garbageBytesMin: number;
}

type Limits = GarbageLimits & CompactionLimits & { readonly memtableBytes: number };

export interface GarbageTimerHost extends SurveyHost {
  readonly clock: Pick<Clock, "timer">;
  /** Whether sealed memtables wait for their flush, perhaps because the disk is full. */
  isFlushing(): boolean;
  flush(): Promise<void>;
  /** See `Compactor.removeGarbage`. */
  removeGarbage(byTable: Garbage["byTable"]): Promise<boolean>;
  fail(error: unknown): void;
}

/** The number of samples that stand for `garbageBytesMin` in a small store. */
const SAMPLES_PER_MIN = 16;
const IDLE: GarbageWeights = { deleted: 1, overwritten: 1 };
/**
 * The more a store receives during one delay, as a fraction of a memtable, the less its garbage counts. Under
 * a steady load, early merges would multiply the bytes written. Above the last load, the store is busy.
 */
const LOADS: readonly { readonly memtables: number; readonly weights: GarbageWeights }[] = [
  { memtables: 1 / 8192, weights: IDLE },
  { memtables: 1 / 128, weights: { deleted: 1, overwritten: 1 / 4 } },
  { memtables: 1 / 2, weights: { deleted: 1 / 4, overwritten: 0 } },
];
/** In a store of more tables than this, a table has so few samples that its garbage may go unnoticed. */
const WELL_SAMPLED_TABLES_MAX = 128;

export class GarbageTimer {
  readonly #host: GarbageTimerHost;
  readonly #limits: Limits;
  readonly #survey: GarbageSurvey;
  #timer: Timer | undefined;
  /** The bytes written since the timer was started. */
  #writtenBytes = 0;
  #isSweeping = false;
  #surveying: Promise<void> | undefined;
  #stopped = false;

  constructor(host: GarbageTimerHost, limits: Limits) {
    this.#host = host;
    this.#limits = limits;
    this.#survey = new GarbageSurvey(host, limits.garbageBytesMin / SAMPLES_PER_MIN);
  }

  written(bytes: number): void {
    this.#writtenBytes += bytes;
    if (this.#timer === undefined) this.start();
  }

  /** Schedules a check, unless one is scheduled already. Call it whenever there may be new garbage. */
  start(): void {
    if (this.#timer !== undefined || this.#stopped) return;
    this.#writtenBytes = 0;
    this.#timer = this.#host.clock.timer(this.#limits.garbageDelayMs, () => {
      this.#timer = undefined;
      this.#check();
    });
    // The timer must not keep the process alive if the program never closes its store.
    this.#timer.unref?.();
  }

  /** Resolves when the survey reads no more tables. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#survey.stop();
    // `#check` handles the error.
    await this.#surveying?.catch(() => {});
  }

  #check(): void {
    const written = this.#writtenBytes / this.#limits.memtableBytes;
    const weights = LOADS.find(({ memtables }) => written <= memtables)?.weights;
    const mustWait = weights === undefined || this.#isSweeping || this.#host.isFlushing();
    if (mustWait || weights !== IDLE) this.start();
    if (mustWait) return;
    this.#isSweeping = true;
    this.#sweep(weights)
      .catch((error) => {
        if (!this.#stopped && !isStopped(error)) this.#host.fail(error);
      })
      .finally(() => {
        this.#isSweeping = false;
      });
  }

  async #sweep(weights: GarbageWeights): Promise<void> {
    const host = this.#host;
    const tables = host.levels.metas;
    let garbage = await this.#measure(weights);
    if (this.#stopped) return;
    if (this.#isFlushWorthwhile(garbage, weights)) {
      await host.flush();
      garbage = await this.#measure(weights);
    }
    // While a merge waits for disk space, the checks go on, because the flush of a deletion may free some.
    if (garbage.byTable.size > 0 && !(await host.removeGarbage(garbage.byTable))) this.start();
    if (host.levels.metas === tables) return;
    // The merges may have moved newer versions only one level closer to the old ones.
    this.start();
    if (this.#mayHaveMissed(garbage, tables.flat())) this.#survey.redraw();
  }

  async #measure(weights: GarbageWeights): Promise<Garbage> {
    if (!this.#stopped) this.#surveying = this.#survey.update();
    await this.#surveying;
    return this.#survey.garbage(weights);
  }

  /** Whether so many samples were garbage that the tables without samples probably have much garbage too. */
  #mayHaveMissed({ byTable }: Garbage, tables: readonly TableMeta[]): boolean {
    const bytes = [...byTable.values()].reduce((sum, one) => sum + one, 0);
    return (
      tables.length > WELL_SAMPLED_TABLES_MAX &&
      bytes >= this.#limits.garbageShare * IDLE_SHARE * bytesOf(tables)
    );
  }

  /**
   * Whether a flush would free enough space, in tables and in the log. Freeing the space may mean rewriting
   * the whole level that level 0 is merged into, so the threshold grows with that level's size.
   */
  #isFlushWorthwhile({ afterFlush }: Garbage, weights: GarbageWeights): boolean {
    const host = this.#host;
    const { garbageShare, garbageBytesMin } = this.#limits;
    const { base, bytes } = levelTargets(host.levels.metas, this.#limits);
    const least = Math.max(1, garbageBytesMin, garbageShare * IDLE_SHARE * bytes[base]!);
    return (
      afterFlush + (weights === IDLE ? host.memtable().garbageBytes(host.times().afterFlush) : 0) >= least
    );
  }
}
