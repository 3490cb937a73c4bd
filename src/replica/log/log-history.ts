/**
 * Decides how long applied entries stay in the log for watchers and backups. Whole segments are kept or given
 * up.
 */
import type { Segment } from "./log-segment.ts";

export interface HistoryLimits {
  readonly ms: number;
  readonly bytes: number;
}

/**
 * Each entry has an object in memory, and a start reads them all. So an entry counts as at least this many
 * bytes.
 */
const ENTRY_BYTES_MIN = 256;
/** A segment counts as at most this, so that two large steps do not displace the default history. */
const SEGMENT_BYTES_MAX = 56 * 1024 * 1024;
/** Of the space that is free or in the log, the rest is left for data. */
const DISK_SHARE_MAX = 1 / 4;

export class LogHistory {
  readonly #limits: HistoryLimits;
  /** When each segment was first seen. For segments of an earlier process, that is the start. */
  readonly #beganMs = new WeakMap<Segment, number>();
  /**
   * The number of the oldest segment to keep. It is beyond the newest one if not even that fits the limits.
   */
  oldestSegment = 0;
  /** How far back the kept segments reach at least. */
  spanMs = 0;

  constructor(limits: HistoryLimits) {
    this.#limits = limits;
  }

  /** To be called about once a second. `segments` are ascending. `freeBytes`: what the disk has left. */
  update(segments: readonly Segment[], nowMs: number, freeBytes: number): void {
    for (const segment of segments) if (!this.#beganMs.has(segment)) this.#beganMs.set(segment, nowMs);
    const { ms, bytes } = this.#limits;
    const usedBytes = segments.reduce((sum, { end }) => sum + end, 0);
    let bytesLeft = bytes;
    let diskLeft = (usedBytes + freeBytes) * DISK_SHARE_MAX;
    this.oldestSegment = segments.at(-1)!.number + 1;
    this.spanMs = 0;
    for (const segment of segments.toReversed()) {
      const indexBytes = segment.entries * ENTRY_BYTES_MIN;
      bytesLeft -= Math.max(Math.min(segment.end, SEGMENT_BYTES_MAX), indexBytes);
      diskLeft -= Math.max(segment.end, indexBytes);
      if (Math.min(bytesLeft, diskLeft) < 0 || this.spanMs >= ms) return;
      this.oldestSegment = segment.number;
      this.spanMs = nowMs - this.#beganMs.get(segment)!;
    }
  }
}
