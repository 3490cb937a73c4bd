import { BACKLOG_STEPS } from "../../protocol/client/status-messages.ts";

const WINDOW_MS = 60_000;
const READING_MS = 1000;

/**
 * Measures for how much of the last minute the coordinator had a backlog.
 *
 * The time in which some batch is in flight would say little, because two clients are enough to keep one in
 * flight. More load makes the batches and the queue longer instead. Only committed batches count, so steps
 * that wait for an unavailable group are no backlog by themselves.
 */
export class BacklogMeter {
  /** The values of `#totalMs` in the last minute, oldest first. */
  readonly #readings: { readonly atMs: number; readonly totalMs: number }[] = [];
  #totalMs = 0;
  #committedMs = Number.NEGATIVE_INFINITY;

  /** From 0 to 1. A coordinator that began less than a minute ago counts as idle before that. */
  get share(): number {
    return Math.min(1, (this.#totalMs - (this.#readings[0]?.totalMs ?? 0)) / WINDOW_MS);
  }

  /** `steps`: those of the batch and those queued behind it. `arrivedMs`: when its first request arrived. */
  batchCommitted(steps: number, arrivedMs: number, nowMs: number): void {
    if (steps >= BACKLOG_STEPS) this.#totalMs += nowMs - Math.max(arrivedMs, this.#committedMs);
    this.#committedMs = nowMs;
  }

  /** To be called several times a second. */
  tick(nowMs: number): void {
    const readings = this.#readings;
    if (readings.length > 0 && nowMs - readings.at(-1)!.atMs < READING_MS) return;
    readings.push({ atMs: nowMs, totalMs: this.#totalMs });
    while (nowMs - readings[0]!.atMs > WINDOW_MS) readings.shift();
  }
}
