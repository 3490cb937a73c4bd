import type { LatencyStatus } from "../../../protocol/messages.ts";
import type { DurationCounts } from "../../lib/duration-histogram.ts";
import { RunningTime } from "../../lib/running-time.ts";
import { WindowedLatency } from "../windowed-latency.ts";

export interface SlowDiskLimits {
  /**
   * The disk counts as slow if one sync takes this long, or if consecutive sluggish syncs take twice as long.
   */
  readonly slowSyncMs: number;
  /** A sync that takes this long is _sluggish_. The disk counts as slow if most of the recent syncs were. */
  readonly sluggishSyncMs: number;
  /**
   * A slow disk counts as fast again after this long without a sluggish sync. The time doubles if the disk
   * soon becomes slow again.
   */
  readonly calmMs: number;
}

/** The number of recent syncs that the detector remembers. */
const SYNCS_KEPT = 16;
/** The disk counts as slow if this many of the recent syncs were sluggish. */
const SLUGGISH_SYNCS = 9;
/** The maximum factor by which `calmMs` grows. */
const CALM_FACTOR_MAX = 64;
/** The length of one window of the sync latency statistics. */
const WINDOW_MS = 30_000;

/**
 * Detects that this node's disk is too slow for a leader. All clients of a group wait for its leader's log
 * syncs. If a node with a faster disk led the group, a majority could commit without the slow disk.
 *
 * Syncs are measured in running time, so a stalled or throttled process does not blame its disk.
 */
export class SlowDiskDetector {
  readonly #limits: SlowDiskLimits;
  readonly #running: RunningTime;
  readonly #latency = new WindowedLatency();
  #windowStartedMs = 0;
  #beganMs: number | undefined;
  #beganRunningMs = 0;
  #unfinishedSyncMs = 0;
  /** The total duration of the sluggish syncs since the last fast one. */
  #sluggishMs = 0;
  /** Whether each of the last syncs was sluggish: a ring buffer. */
  readonly #sluggish: boolean[] = new Array(SYNCS_KEPT).fill(false);
  #at = 0;
  #isSlow = false;
  #isSuspect = false;
  #lastBadMs = Number.NEGATIVE_INFINITY;
  #wellSinceMs = Number.NEGATIVE_INFINITY;
  #calmFactor = 1;
  /** The number of times that the disk became slow. */
  spells = 0;

  constructor(limits: SlowDiskLimits, tickMs: number) {
    this.#limits = limits;
    this.#running = new RunningTime(0, tickMs);
  }

  get isSlow(): boolean {
    return this.#isSlow;
  }

  /** Whether the disk has recently come at least halfway to counting as slow. */
  get isSuspect(): boolean {
    return this.#isSuspect;
  }

  /** The latency of syncs, in milliseconds. */
  get syncMs(): LatencyStatus | null {
    return this.#latency.status();
  }

  /** How long the current sync had taken at the last tick, or 0 if there was none. */
  get unfinishedSyncMs(): number {
    return Math.round(this.#unfinishedSyncMs);
  }

  get syncDurations(): DurationCounts {
    return this.#latency.total;
  }

  syncBegan(nowMs: number): void {
    this.#beganMs = nowMs;
    this.#beganRunningMs = this.#running.at(nowMs);
  }

  syncEnded(nowMs: number): void {
    const tookMs = nowMs - this.#beganMs!;
    this.#beganMs = undefined;
    this.#latency.record(tookMs);
    const seenMs = Math.min(tookMs, this.#running.at(nowMs) - this.#beganRunningMs);
    const isSluggish = seenMs >= this.#limits.sluggishSyncMs;
    this.#sluggishMs = isSluggish ? this.#sluggishMs + seenMs : 0;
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
    this.#running.tick(nowMs);
    this.#unfinishedSyncMs = this.#beganMs === undefined ? 0 : this.#running.at(nowMs) - this.#beganRunningMs;
    if (this.#unfinishedSyncMs >= this.#limits.sluggishSyncMs) this.#lastBadMs = nowMs;
    const isCalm = this.#isCalm(nowMs);
    if (isCalm) this.#sluggishMs = 0;
    const slowness = isCalm ? 0 : this.#slowness();
    this.#isSuspect = slowness >= 0.5;
    if (this.#isSlow ? !isCalm : slowness < 1) return false;
    this.#isSlow = !this.#isSlow;
    if (this.#isSlow) this.#noteSpell(nowMs);
    else this.#wellSinceMs = nowMs;
    return true;
  }

  /** How close the disk is to the nearest limit of `SlowDiskLimits`. It counts as slow at 1. */
  #slowness(): number {
    const { slowSyncMs } = this.#limits;
    let count = 0;
    for (const isSluggish of this.#sluggish) if (isSluggish) count++;
    return Math.max(
      this.#unfinishedSyncMs / slowSyncMs,
      this.#sluggishMs / (2 * slowSyncMs),
      count / SLUGGISH_SYNCS,
    );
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
