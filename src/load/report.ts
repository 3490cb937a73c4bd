import { escapeControls } from "../lib/printable-text.ts";
import type { ResendCounts } from "./driver.ts";
import type { LoadOptions } from "./options.ts";
import type { Interval, Summary } from "./recorder.ts";

/**
 * The last line of the output with `--json`. Resends count in the measured time only. Times are rounded to
 * microseconds, the rate to whole operations.
 */
export function jsonLine(
  options: LoadOptions,
  summary: Summary,
  { redirects, retries }: ResendCounts,
): string {
  return JSON.stringify({
    workload: options.workload,
    protocol: options.protocol,
    clients: options.clients,
    ops_s: Math.round(summary.opsPerSecond),
    p50_ms: thousandths(summary.p50),
    p99_ms: thousandths(summary.p99),
    p999_ms: thousandths(summary.p999),
    errors: summary.errors,
    redirects,
    retries,
  });
}

/** `redirects` as a percentage of the answered requests. */
function share(redirects: number, { succeeded, errors }: Summary): string {
  return `${((redirects * 100) / Math.max(1, succeeded + errors)).toFixed(3)}%`;
}

/** The figures of a run as text. */
export function textReport(
  options: LoadOptions,
  summary: Summary,
  { redirects, retries }: ResendCounts,
): string {
  const loop =
    options.rate === undefined ? "closed loop" : `open loop, ${grouped(options.rate)} operations per second`;
  const lines = [
    `workload ${options.workload} over ${options.protocol}, ${options.clients} clients, ${loop}`,
    `  ${grouped(summary.opsPerSecond)} ops/s, ${grouped(summary.succeeded)} operations in ${options.seconds} s`,
    `  p50 ${ms(summary.p50)}  p99 ${ms(summary.p99)}  p99.9 ${ms(summary.p999)}  max ${ms(summary.max)}`,
  ];
  if (summary.misses > 0) lines.push(`  ${grouped(summary.misses)} reads found nothing`);
  if (options.protocol === "binary") {
    lines.push(
      `  ${grouped(redirects)} requests (${share(redirects, summary)}) were redirected to another node`,
      `  ${grouped(retries)} retries after temporary errors`,
    );
  }
  return [...lines, `  ${grouped(summary.errors)} errors`, ...errorLines(summary)].join("\n");
}

/** One line for each kind of error. */
export function errorLines({ errorKinds }: Summary): string[] {
  return [...errorKinds].map(([name, { count, example }]) =>
    escapeControls(`    ${name}: ${grouped(count)}, the first: ${example}`),
  );
}

/** A line about the last second, `elapsedSeconds` after the start. */
export function progressLine(elapsedSeconds: number, interval: Interval): string {
  const rate = `${grouped(interval.opsPerSecond)} ops/s`.padStart(15);
  const errors = interval.errors > 0 ? `  ${grouped(interval.errors)} errors` : "";
  return `${elapsedSeconds.toFixed(0).padStart(4)} s ${rate}  p50 ${ms(interval.p50)}  p99 ${ms(interval.p99)}${errors}`;
}

function ms(value: number): string {
  return `${value.toFixed(3)} ms`;
}

export function grouped(value: number): string {
  return Math.round(value).toLocaleString("en-US");
}

function thousandths(value: number): number {
  return Math.round(value * 1000) / 1000;
}
