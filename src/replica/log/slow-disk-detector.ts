import type { LatencyStatus } from "../../../protocol/messages.ts";
import type { DurationCounts } from "../../lib/duration-histogram.ts";
import { RunningTime } from "../../lib/running-time.ts";
import { WindowedLatency } from "../windowed-latency.ts";

export interface SlowDiskLimits {
  /**
   * The disk counts as slow if one sync takes this long, or if the recent long syncs together take a
   * little longer.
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
/** The disk is suspect if this many were. */
const SUSPECT_SYNCS = 7;
/** A sync is _long_ from this multiple of `sluggishSyncMs` on. */
const LONG_FACTOR = 4;
/**
 * The limit for the recent long syncs together, as a multiple of `slowSyncMs`. One stall below `slowSyncMs`
 * does not reach it, but a disk that stays slow does before requests across groups give up.
 */
const TOTAL_FACTOR = 1.1;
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
  /** The durations of the recent syncs, with 0 for those that were not sluggish: a ring buffer. */
  readonly #sluggishMs: number[] = new Array(SYNCS_KEPT).fill(0);
  #at = 0;
  #isSlow = false;
  #tickedMs = 0;
  #suspectUntilMs = 0;
  #delayingUntilMs = 0;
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

  /** Whether the disk is slow, and has just been at one of its limits. */
  get isDelaying(): boolean {
    return this.#tickedMs < this.#delayingUntilMs;
  }

  /**
   * Whether the disk is slow, or is about to be. Of two disks that behave alike, each is suspect for as long
   * as the other `isDelaying`, with a margin before and after.
   */
  get isSuspect(): boolean {
    return this.#isSlow || this.#tickedMs < this.#suspectUntilMs;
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

  /** The first `allowedMs` of the sync do not count. */
  syncBegan(nowMs: number, allowedMs = 0): void {
    this.#beganMs = nowMs;
    this.#beganRunningMs = this.#running.at(nowMs) + allowedMs;
  }

  /** After a sluggish sync, `wasShared` is asked whether the disks of the other nodes stalled too. */
  syncEnded(nowMs: number, wasShared?: () => boolean): void {
    const tookMs = nowMs - this.#beganMs!;
    this.#beganMs = undefined;
    this.#latency.record(tookMs);
    const seenMs = Math.min(tookMs, this.#running.at(nowMs) - this.#beganRunningMs);
    const isSluggish = seenMs >= this.#limits.sluggishSyncMs;
    if (isSluggish) this.#lastBadMs = nowMs;
    this.#sluggishMs[this.#at] = isSluggish ? seenMs : 0;
    // A follower syncs only what its leader sends, so it can miss the next stall of shared storage. The
    // leader would then hand over, if this stall still counted as long.
    if (isSluggish && wasShared?.())
      for (const [at, ms] of this.#sluggishMs.entries())
        this.#sluggishMs[at] = Math.min(ms, this.#limits.sluggishSyncMs);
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
    this.#tickedMs = nowMs;
    this.#running.tick(nowMs);
    this.#unfinishedSyncMs =
      this.#beganMs === undefined ? 0 : Math.max(0, this.#running.at(nowMs) - this.#beganRunningMs);
    const wasSlow = this.#isSlow;
    this.#judge(nowMs);
    if (this.#isSlow === wasSlow) return false;
    if (this.#isSlow) this.#noteSpell(nowMs);
    else this.#wellSinceMs = nowMs;
    return true;
  }

  #judge(nowMs: number): void {
    const { slowSyncMs, sluggishSyncMs, calmMs } = this.#limits;
    const currentMs = this.#unfinishedSyncMs >= sluggishSyncMs ? this.#unfinishedSyncMs : 0;
    if (currentMs > 0) this.#lastBadMs = nowMs;
    if (nowMs - this.#lastBadMs >= calmMs * this.#calmFactor) this.#isSlow = false;
    if (nowMs - this.#lastBadMs >= calmMs) this.#sluggishMs.fill(0);
    let count = 0;
    let totalMs = currentMs;
    for (const durationMs of this.#sluggishMs) {
      if (durationMs > 0) count++;
      if (durationMs >= LONG_FACTOR * sluggishSyncMs) totalMs += durationMs;
    }
    if (currentMs >= 2 * sluggishSyncMs || totalMs >= slowSyncMs / 2 || count >= SUSPECT_SYNCS)
      this.#suspectUntilMs = this.#lastBadMs + slowSyncMs / 2;
    const isAtLimit =
      currentMs >= slowSyncMs || totalMs >= TOTAL_FACTOR * slowSyncMs || count >= SLUGGISH_SYNCS;
    // At the start of a stall, give the other nodes time to report that they have it too.
    if (isAtLimit && (currentMs === 0 || currentMs >= LONG_FACTOR * sluggishSyncMs)) {
      this.#isSlow = true;
      this.#delayingUntilMs = this.#lastBadMs + slowSyncMs / 4;
    }
  }

  /**
   * Records that the disk has become slow. If that happens soon after a recovery, the next recovery takes
   * twice as long. The disk probably only looked fast because the node, having given up its leaderships, had
   * little to sync.
   */
  #noteSpell(nowMs: number): void {
    this.spells++;
    const wasSoon = nowMs - this.#wellSinceMs < this.#limits.calmMs * this.#calmFactor * 2;
    this.#calmFactor = wasSoon ? Math.min(this.#calmFactor * 2, CALM_FACTOR_MAX) : 1;
  }
}
