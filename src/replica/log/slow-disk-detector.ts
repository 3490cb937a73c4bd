import type { LatencyStatus } from "../../../protocol/messages.ts";
import type { DurationCounts } from "../../lib/duration-histogram.ts";
import { WindowedLatency } from "../windowed-latency.ts";

export interface SlowDiskLimits {
  /**
   * The disk counts as slow if one sync takes this long. It also counts as slow if most of the recent syncs
   * were sluggish, which means that they took at least a quarter of this time.
   */
  readonly slowSyncMs: number;
  /**
   * A slow disk counts as fast again after this long without a sluggish sync. The time doubles if the disk
   * soon becomes slow again.
   */
  readonly calmMs: number;
}

/** The number of recent syncs that the detector remembers. */
const SYNCS_KEPT = 16;
/** The disk counts as slow if more than this many recent syncs took a quarter of `slowSyncMs` or longer. */
const SLUGGISH_MAX = 8;
/** The maximum factor by which `calmMs` grows. */
const CALM_FACTOR_MAX = 64;
/** The length of one window of the sync latency statistics. */
const WINDOW_MS = 30_000;

/**
 * Detects that this node's disk is too slow for a leader. All clients of a group wait for its leader's log
 * syncs. If a node with a faster disk led the group, a majority could commit without the slow disk.
 *
 * A sync's duration is capped by the number of ticks that ran during the sync. A suspended process runs no
 * ticks, so a suspension is not mistaken for a slow disk.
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

  /** How long the current sync has taken so far, rounded to ticks. It is 0 between syncs. */
  get unfinishedSyncMs(): number {
    return this.#beganMs === undefined ? 0 : this.#ticksUnderWay * this.#tickMs;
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
    // A suspended process runs no ticks. So count only the time that ticks have covered, and a suspension
    // will not look like a slow sync. The two extra ticks cover the partial intervals at the start and at the
    // end.
    const seenMs = Math.min(tookMs, (this.#ticksUnderWay + 2) * this.#tickMs);
    const isSluggish = seenMs >= this.#limits.slowSyncMs / 4;
    if (isSluggish) this.#lastBadMs = nowMs;
    this.#sluggish[this.#at] = isSluggish;
    this.#at = (this.#at + 1) % SYNCS_KEPT;
  }

  /**
   * Subtracts `ms` from the current sync's duration, because the event loop was busy for that long and could
   * not have noticed the end of the sync.
   */
  discount(ms: number): void {
    if (this.#beganMs !== undefined) this.#beganMs += ms;
  }

  /** Discards the current measurement, because a failed sync says nothing about the disk's speed. */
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
    if (this.unfinishedSyncMs >= this.#limits.slowSyncMs) return true;
    let count = 0;
    for (const isSluggish of this.#sluggish) if (isSluggish) count++;
    return count > SLUGGISH_MAX;
  }

  #isCalm(nowMs: number): boolean {
    return nowMs - this.#lastBadMs >= this.#limits.calmMs * this.#calmFactor;
  }

  /**
   * Records that the disk has become slow. If that happens soon after a recovery, the next recovery takes
   * twice as long. The disk probably only looked fast because the node, having given up its leaderships, had
   * little to sync.
   */
  #noteSpell(nowMs: number): void {
    this.spells++;
    this.#sluggish.fill(false);
    const wasSoon = nowMs - this.#wellSinceMs < this.#limits.calmMs * this.#calmFactor * 2;
    this.#calmFactor = wasSoon ? Math.min(this.#calmFactor * 2, CALM_FACTOR_MAX) : 1;
  }
}
