import { fromUtf8 } from "../../lib/bytes.ts";
import { durationMs, UNITS_MS } from "../../lib/duration.ts";
import { UsageError } from "../command.ts";
import { doubtAboutPoint } from "./arguments.ts";

/**
 * The milliseconds of `500ms`, `10s`, `1.5h`, `2d`. Throws `UsageError`; `what`: what the message calls it.
 */
export function parseDuration(bytes: Uint8Array, what: string): number {
  const text = fromUtf8(bytes);
  const ms = durationMs(text);
  if (ms !== undefined) return ms;
  throw new UsageError(`${what} is "${text}", which is not a time: write it as 500ms, 10s, 5m, 2h or 1d.`);
}

/** Warns if a time such as `3.600s` may be meant a thousand times as long as `ms`. */
export function warnOfPoint(warn: (text: string) => void, typed: Uint8Array, ms: number): void {
  const doubt = doubtAboutPoint(typed, showDuration(ms));
  if (doubt !== undefined) warn(`warning: ${doubt}`);
}

/** The last moment that a `Date` can have. */
const DATE_MS_MAX = 8_640_000_000_000_000;

/** A moment in UTC, also one after the year 275760. */
export function showTime(ms: number): string {
  return ms > DATE_MS_MAX ? "in the far future" : new Date(ms).toISOString();
}

/**
 * In the largest unit of which there are at least two, else in seconds, rounded down: `1.5s`, `90m`, `3d`.
 */
export function showDuration(ms: number): string {
  if (ms < 1000) return `${ms}ms`;
  for (const unit of ["d", "h", "m"]) {
    const size = UNITS_MS[unit]!;
    if (ms >= 2 * size) return `${Math.floor((ms / size) * 10) / 10}${unit}`;
  }
  return `${Math.floor(ms / 100) / 10}s`;
}
