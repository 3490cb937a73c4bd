/**
 * How long the parts take. `usual-seconds.json` has the durations on two cores, which order the next runs.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Outcome } from "./run-part.ts";

const USUAL_SECONDS = join(import.meta.dir, "usual-seconds.json");

export function readUsualSeconds(): Record<string, number> {
  return JSON.parse(readFileSync(USUAL_SECONDS, "utf8"));
}

export function writeUsualSeconds(outcomes: readonly Outcome[]): void {
  const entries = outcomes.map(({ name, seconds }) => [name, Math.ceil(seconds)]).sort();
  writeFileSync(USUAL_SECONDS, `${JSON.stringify(Object.fromEntries(entries), null, 2)}\n`);
}

/** A heading and a line for each part, the slowest first. */
export function timingTable(outcomes: readonly Outcome[]): string[] {
  const column = (seconds: number): string => seconds.toFixed(1).padStart(8);
  const rows = outcomes
    .toSorted((a, b) => b.seconds - a.seconds)
    .map(({ name, seconds, cpuSeconds }) => `${column(seconds)}${column(cpuSeconds)}  ${name}`);
  return ["  wall s   CPU s  file or folder", ...rows];
}
