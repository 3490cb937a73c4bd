/**
 * Frees the space of deleted and expired data in a store with few writes. In a busy store, memtables fill up
 * and level 0 is merged, so tombstones soon meet the data that they delete. In an idle store, the tombstones
 * would stay in the memtable or in level 0 forever, and the deleted data would stay on disk.
 *
 * A few seconds after garbage appears, the timer estimates its size, and flushes the memtable if that frees
 * enough space. Once a whole delay passes without a flush, garbage in level 0 may be merged
 * (`compaction-policy.ts`).
 */
import type { Clock, Timer } from "../../env/env.ts";
import type { Levels } from "../levels.ts";
import type { Memtable } from "../memtable/memtable.ts";
import { IDLE_SHARE } from "./compaction-policy.ts";
import { type LevelLimits, levelTargets } from "./level-targets.ts";

export interface GarbageLimits {
  /**
   * The time from a deletion until the store checks whether a flush or a merge of level 0 would free space.
   */
  readonly garbageDelayMs: number;
  /** The minimum amount of garbage that justifies a flush. */
  readonly garbageBytesMin: number;
  readonly garbageShare: number;
}

export interface GarbageTimerHost {
  readonly clock: Pick<Clock, "timer">;
  readonly levels: Levels;
  /**
   * The store's time, which decides which values have expired. `now` is its current value, and `afterFlush`
   * is the value that it may reach once the memtable is flushed.
   */
  times(): { readonly now: number; readonly afterFlush: number };
  memtable(): Memtable;
  /** How many memtables have been sealed. */
  seals(): number;
  /** Whether sealed memtables wait for their flush, perhaps because the disk is full. */
  isFlushing(): boolean;
  flush(): void;
  mergeLevel0(): void;
}

/** The number of evenly spread memtable entries that are examined to estimate the garbage. */
const SAMPLES = 256;

export class GarbageTimer {
  readonly #host: GarbageTimerHost;
  readonly #limits: GarbageLimits & LevelLimits;
  #timer: Timer | undefined;
  #stopped = false;

  constructor(host: GarbageTimerHost, limits: GarbageLimits & LevelLimits) {
    this.#host = host;
    this.#limits = limits;
  }

  /** Schedules a check, unless one is scheduled already. Call it whenever there may be new garbage. */
  start(): void {
    if (this.#timer !== undefined || this.#stopped) return;
    const seals = this.#host.seals();
    this.#timer = this.#host.clock.timer(this.#limits.garbageDelayMs, () => {
      this.#timer = undefined;
      this.#check(seals);
    });
    // The timer must not keep the process alive if the program never closes its store.
    this.#timer.unref?.();
  }

  /** Schedules a check if level 0 may hold garbage. Call it after a flush, and after opening the store. */
  level0Changed(): void {
    const hasGarbage = this.#host.levels.metas[0]!.some(
      ({ tombstones, rangeTombstones, expiring }) => tombstones + rangeTombstones + expiring > 0,
    );
    if (hasGarbage) this.start();
  }

  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #check(sealsBefore: number): void {
    const host = this.#host;
    if (host.isFlushing()) this.start();
    else if (this.#isFlushWorthwhile()) host.flush();
    else if (host.seals() === sealsBefore) host.mergeLevel0();
    // A memtable was flushed during the delay, so level 0 may soon be full and merged anyway. Check again
    // later.
    else this.start();
  }

  /**
   * Whether a flush would free enough space. Freeing the space may mean rewriting the whole level that level
   * 0 is merged into, so the threshold grows with that level's size.
   */
  #isFlushWorthwhile(): boolean {
    const { levels } = this.#host;
    const { garbageShare, garbageBytesMin } = this.#limits;
    const { base, bytes } = levelTargets(levels.metas, this.#limits);
    const least = Math.max(garbageBytesMin, garbageShare * IDLE_SHARE * bytes[base]!);
    return this.#memtableGarbage() + this.#expiredAfterFlush() >= least;
  }

  /**
   * Estimates the bytes that a flush would free: the data in tables that the memtable's deletions hide, and
   * the space of those deletions in the write-ahead log.
   */
  #memtableGarbage(): number {
    const { levels } = this.#host;
    const { afterFlush } = this.#host.times();
    const memtable = this.#host.memtable();
    let bytes = 0;
    for (const tombstones of memtable.rangeTombstones) {
      bytes += levels.bytesHiddenBy(tombstones, Number.POSITIVE_INFINITY);
    }
    if (!memtable.mayHaveGarbage(afterFlush)) return bytes;
    const { keys, examined } = memtable.sampleGarbage(SAMPLES, afterFlush);
    let hidden = 0;
    for (const key of keys) hidden += levels.bytesOf(key);
    return bytes + (hidden * memtable.count + keys.length * memtable.byteLength) / Math.max(1, examined);
  }

  /**
   * Estimates the bytes in tables that would expire if the memtable were flushed. A flush lets the store's
   * time advance from `now` to `afterFlush`, so count the tables whose last expiry time lies in that
   * interval.
   */
  #expiredAfterFlush(): number {
    const { now, afterFlush } = this.#host.times();
    let bytes = 0;
    for (const tables of this.#host.levels.metas) {
      for (const { latestExpiry, expiring, entries, bytes: all } of tables) {
        if (latestExpiry > now && latestExpiry <= afterFlush) bytes += (all * expiring) / entries;
      }
    }
    return bytes;
  }
}
