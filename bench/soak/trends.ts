import { median } from "../harness/statistics.ts";

/** The figures of one node in one interval. */
export interface Sample {
  readonly residentMib: number;
  readonly diskMib: number;
  readonly openFiles: number;
  readonly p99Ms: number;
}

export interface Trend {
  readonly figure: keyof Sample;
  /** The median of the second quarter of the run. */
  readonly before: number;
  /** The median of the last quarter. */
  readonly after: number;
  /** The highest `after` that counts as level. */
  readonly limit: number;
  readonly isLevel: boolean;
}

/** Each quarter needs a sample. */
export const SAMPLES_MIN = 4;

/** A figure is level if it grows by no more than `share` of its value plus `slack`. */
const TOLERANCES: readonly { figure: keyof Sample; share: number; slack: number }[] = [
  { figure: "residentMib", share: 0.05, slack: 5 },
  // The log grows and shrinks by segments of 32 MiB.
  { figure: "diskMib", share: 0.1, slack: 32 },
  { figure: "openFiles", share: 0.1, slack: 4 },
  { figure: "p99Ms", share: 0.5, slack: 2 },
];

/**
 * Compares the last quarter of a run with the second. The first quarter is the warm-up. Medians hide the
 * peaks of single compactions and garbage collections.
 */
export function trendsOf(samples: readonly Sample[]): Trend[] {
  const startOf = (quarter: number): number => Math.floor((quarter * samples.length) / 4);
  return TOLERANCES.map(({ figure, share, slack }) => {
    const values = samples.map((sample) => sample[figure]);
    const before = median(values.slice(startOf(1), startOf(2)));
    const after = median(values.slice(startOf(3)));
    const limit = before * (1 + share) + slack;
    return { figure, before, after, limit, isLevel: after <= limit };
  });
}
