/**
 * Frees the space of deleted and expired data on a store that is hardly written to. On a busy one, memtables
 * fill, and level 0 is merged, so deletions soon meet what they delete. On an idle one they would stay in the
 * memtable or in level 0 for ever, and so would the data.
 *
 * Some seconds after garbage was made, this estimates how much space it takes. If that is worth the work, the
 * memtable is flushed. Once nothing has been flushed for as long, garbage in level 0 may be merged
 * (`compaction-policy.ts`).
 */
import type { Clock, Timer } from "../../env/env.ts";
import type { Levels } from "../levels.ts";
import type { Memtable } from "../memtable/memtable.ts";
import { IDLE_SHARE } from "./compaction-policy.ts";
import { type LevelLimits, levelTargets } from "./level-targets.ts";

export interface GarbageLimits {
  /** Milliseconds from a deletion to the check whether a flush or a merge of level 0 would free its space. */
  readonly garbageDelayMs: number;
  /** Less garbage than this, in bytes, never causes a flush. */
  readonly garbageBytesMin: number;
  readonly garbageShare: number;
}

export interface GarbageTimerHost {
  readonly clock: Pick<Clock, "timer">;
  readonly levels: Levels;
  /** The store's time, and the one that it can advance to after a flush. */
  times(): { readonly now: number; readonly afterFlush: number };
  memtable(): Memtable;
  /** How many memtables have been sealed. */
  seals(): number;
  /** Whether sealed memtables wait for their flush, perhaps because the disk is full. */
  isFlushing(): boolean;
  flush(): void;
  /** Merges garbage in level 0 if that frees enough. */
  mergeLevel0(): void;
}

/** So many entries of the memtable, evenly spread, are examined for an estimate. */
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

  /** There may be garbage that was not there before. Cheap while a check is due already. */
  start(): void {
    if (this.#timer !== undefined || this.#stopped) return;
    const seals = this.#host.seals();
    this.#timer = this.#host.clock.timer(this.#limits.garbageDelayMs, () => {
      this.#timer = undefined;
      this.#check(seals);
    });
    // A program that does not close its store may end before that.
    this.#timer.unref?.();
  }

  /** Level 0 has a new table, or the store was opened. */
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
    // A memtable was flushed meanwhile: level 0 may soon be full anyway.
    else this.start();
  }

  /**
   * Whether a flush frees enough. In the worst case all of the base level is read to get rid of what the
   * memtable hides.
   */
  #isFlushWorthwhile(): boolean {
    const { levels } = this.#host;
    const { garbageShare, garbageBytesMin } = this.#limits;
    const { base, bytes } = levelTargets(levels.metas, this.#limits);
    const least = Math.max(garbageBytesMin, garbageShare * IDLE_SHARE * bytes[base]!);
    return this.#memtableGarbage() + this.#expiredAfterFlush() >= least;
  }

  /** Estimate of the bytes that the memtable's deletions hide in tables, and of what they take in the log. */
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

  /** Bytes of the tables whose values have all expired as soon as a flush lets the store's time advance. */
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
