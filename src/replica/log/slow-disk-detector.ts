import type { LatencyStatus } from "../../../protocol/messages.ts";
import type { DurationCounts } from "../../lib/duration-histogram.ts";
import { WindowedLatency } from "../windowed-latency.ts";

export interface SlowDiskLimits {
  /**
   * One sync that takes this long makes the disk slow. So do syncs of a quarter of this, if most of the last
   * ones were.
   */
  readonly slowSyncMs: number;
  /**
   * The disk must be fast for this long before it counts as fast again. Doubles if the disk soon becomes slow
   * again.
   */
  readonly calmMs: number;
}

/** Looks at this many of the last syncs. */
const SYNCS_KEPT = 16;
/** More sluggish syncs than this among them make the disk slow. */
const SLUGGISH_MAX = 8;
/** `calmMs` grows up to this many times. */
const CALM_FACTOR_MAX = 64;
/** The window of the latency figures, as in `RequestStats`. */
const WINDOW_MS = 30_000;

/**
 * Detects that this node's disk is too slow for a leader. All clients of a shard wait for its leader's log
 * syncs, while the followers with faster disks could do without them.
 *
 * The duration of a sync is limited to the node's ticks during it: a process that was suspended must not
 * blame its disk.
 */
export class SlowDiskDetector {
  readonly #limits: SlowDiskLimits;
  readonly #tickMs: number;
  readonly #latency = new WindowedLatency();
  #windowStartedMs = 0;
  #beganMs: number | undefined;
  #ticksUnderWay = 0;
  /** Whether each of the last syncs was sluggish: a ring buffer. */
  readonly #sluggish: boolean[] = new Array(SYNCS_KEPT).fill(false);
  #at = 0;
  #isSlow = false;
  #lastBadMs = Number.NEGATIVE_INFINITY;
  #wellSinceMs = Number.NEGATIVE_INFINITY;
  #calmFactor = 1;
  /** The number of times that the disk became slow. */
  spells = 0;

  /** `tickMs`: how often `tick` is called. */
  constructor(limits: SlowDiskLimits, tickMs: number) {
    this.#limits = limits;
    this.#tickMs = tickMs;
  }

  get isSlow(): boolean {
    return this.#isSlow;
  }

  /** The latency of syncs, in milliseconds. */
  get syncMs(): LatencyStatus | null {
    return this.#latency.status();
  }

  get syncDurations(): DurationCounts {
    return this.#latency.total;
  }

  syncBegan(nowMs: number): void {
    this.#beganMs = nowMs;
    this.#ticksUnderWay = 0;
  }

  syncEnded(nowMs: number): void {
    const tookMs = nowMs - this.#beganMs!;
    this.#beganMs = undefined;
    this.#latency.record(tookMs);
    // Two more ticks, for the one in which the sync began and the one that is due.
    const seenMs = Math.min(tookMs, (this.#ticksUnderWay + 2) * this.#tickMs);
    const isSluggish = seenMs >= this.#limits.slowSyncMs / 4;
    if (isSluggish) this.#lastBadMs = nowMs;
    this.#sluggish[this.#at] = isSluggish;
    this.#at = (this.#at + 1) % SYNCS_KEPT;
  }

  /** Excludes from the current sync a time during which its end could not be noticed. */
  discount(ms: number): void {
    if (this.#beganMs !== undefined) this.#beganMs += ms;
  }

  /** The sync failed, which says nothing about its speed. */
  syncFailed(): void {
    this.#beganMs = undefined;
  }

  /** To be called every `tickMs`. Returns whether `isSlow` has changed. */
  tick(nowMs: number): boolean {
    if (nowMs - this.#windowStartedMs >= WINDOW_MS) {
      this.#latency.rotate();
      this.#windowStartedMs = nowMs;
    }
    if (this.#beganMs !== undefined && ++this.#ticksUnderWay * this.#tickMs >= this.#limits.slowSyncMs / 4) {
      this.#lastBadMs = nowMs;
    }
    if (this.#isSlow ? !this.#isCalm(nowMs) : !this.#isBad()) return false;
    this.#isSlow = !this.#isSlow;
    if (this.#isSlow) this.#noteSpell(nowMs);
    else this.#wellSinceMs = nowMs;
    return true;
  }

  #isBad(): boolean {
    if (this.#beganMs !== undefined && this.#ticksUnderWay * this.#tickMs >= this.#limits.slowSyncMs)
      return true;
    let count = 0;
    for (const isSluggish of this.#sluggish) if (isSluggish) count++;
    return count > SLUGGISH_MAX;
  }

  #isCalm(nowMs: number): boolean {
    return nowMs - this.#lastBadMs >= this.#limits.calmMs * this.#calmFactor;
  }

  /**
   * A node that handed leadership over has little to sync, so its disk looks fast. If it is soon slow again,
   * wait longer.
   */
  #noteSpell(nowMs: number): void {
    this.spells++;
    this.#sluggish.fill(false);
    const wasSoon = nowMs - this.#wellSinceMs < this.#limits.calmMs * this.#calmFactor * 2;
    this.#calmFactor = wasSoon ? Math.min(this.#calmFactor * 2, CALM_FACTOR_MAX) : 1;
  }
}
