/**
 * Shows the progress of a job on standard error: one updating line on a terminal, and otherwise a line now
 * and then.
 */

import type { Clock, Timer } from "../env/env.ts";
import { bytes, duration } from "../health/figures.ts";
import type { Progress, ProgressUnit } from "../migration/job.ts";

export interface ProgressOutput {
  /** Whether lines are JSON. */
  readonly asJson: boolean;
  /** The width of the terminal; `undefined`: the output is a file or pipe. */
  columns(): number | undefined;
  write(text: string): void;
}

interface Phase {
  readonly name: string;
  readonly unit: ProgressUnit;
  readonly lagMs: (() => number) | undefined;
  done: number;
  total: number | undefined;
  /** Recent amounts, oldest first, from which the rate follows. */
  readonly samples: { readonly atMs: number; readonly done: number }[];
}

const REDRAW_MS = 250;
const LINE_EVERY_MS = 5_000;
const RATE_WINDOW_MS = 15_000;
const ERASE_LINE = "\r\x1b[K";

export class ProgressReporter implements Progress {
  readonly #clock: Clock;
  readonly #output: ProgressOutput;
  #phase: Phase | undefined;
  #timer: Timer | undefined;
  #isDrawn = false;

  constructor(clock: Clock, output: ProgressOutput) {
    this.#clock = clock;
    this.#output = output;
  }

  begin(name: string, unit: ProgressUnit, total?: number, lagMs?: () => number): void {
    this.end();
    this.#phase = { name, unit, lagMs, done: 0, total, samples: [{ atMs: this.#clock.nowMs(), done: 0 }] };
    this.#schedule(this.#phase);
  }

  advance(amount: number): void {
    if (this.#phase !== undefined) this.#phase.done += amount;
  }

  setTotal(total: number): void {
    if (this.#phase !== undefined) this.#phase.total = total;
  }

  end(): void {
    this.#timer?.cancel();
    this.#phase = undefined;
    this.erase();
  }

  /** Makes room for another line. The progress returns with its next update. */
  erase(): void {
    if (this.#isDrawn) this.#output.write(ERASE_LINE);
    this.#isDrawn = false;
  }

  #schedule(phase: Phase): void {
    const { asJson, write } = this.#output;
    const updates = !asJson && this.#output.columns() !== undefined;
    this.#timer = this.#clock.timer(updates ? REDRAW_MS : LINE_EVERY_MS, () => {
      const figures = measure(phase, this.#clock.nowMs());
      // A line that wraps could not be erased.
      if (updates) write(ERASE_LINE + lineOf(figures).slice(0, (this.#output.columns() || 80) - 1));
      else write(`${asJson ? JSON.stringify(figures) : lineOf(figures)}\n`);
      this.#isDrawn = updates;
      this.#schedule(phase);
    });
  }
}

function measure({ name, unit, done, total, samples, lagMs }: Phase, nowMs: number) {
  while (samples.length > 1 && samples[0]!.atMs < nowMs - RATE_WINDOW_MS) samples.shift();
  const [oldest] = samples;
  const rate = Math.max(0, ((done - oldest!.done) * 1000) / (nowMs - oldest!.atMs));
  samples.push({ atMs: nowMs, done });
  // A total may be an estimate.
  const known = total !== undefined && total >= done ? total : null;
  const leftMs = known === null || rate === 0 ? null : Math.round(((known - done) * 1000) / rate);
  return {
    event: "progress",
    phase: name,
    unit,
    done,
    total: known,
    perSecond: Math.round(rate),
    leftMs,
    lagMs: lagMs?.(),
  };
}

function lineOf({ phase, unit, done, total, perSecond, leftMs, lagMs }: ReturnType<typeof measure>): string {
  const amount = (count: number): string =>
    unit === "bytes" ? bytes(count) : `${count.toLocaleString("en-US")} ${unit}`;
  const share = total ? ` of ${amount(total)} (${Math.floor((done * 100) / total)}%)` : "";
  const left = leftMs === null ? "" : `, ${duration(leftMs)} left`;
  const lag = lagMs === undefined ? "" : `, lag ${(lagMs / 1000).toFixed(1)} s`;
  return `${phase}: ${amount(done)}${share}, ${amount(perSecond)}/s${left}${lag}`;
}
