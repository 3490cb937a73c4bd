/** Compares the samples of the sides, with CPU times and the range of the rounds. */

import type { Sample } from "./meter.ts";
import { type Cell, tableOf } from "./output.ts";
import { medians, type Spread, spreadOf } from "./statistics.ts";
import type { Measured } from "./turns.ts";

export interface Comparison {
  readonly what: string;
  readonly peer: string;
  /** Medians of the rounds. */
  readonly ours: Sample;
  readonly peers: Sample;
  /** The peer's CPU time divided by Flotilla's. */
  readonly cpuRatio: Spread | undefined;
  /** Flotilla's rate divided by the peer's. */
  readonly rateRatio: Spread;
}

/**
 * Compares `ours` with each other side, and `baseline` with each peer. A disturbance during a round affects
 * all sides, so each round has its own ratio.
 */
export function comparisonsOf({ what, samples }: Measured): Comparison[] {
  const compare = (side: string, peer: string): Comparison => {
    const [ours, peers] = [samples[side]!, samples[peer]!];
    const cpuRatios = ours.map(({ cpuMicros }, round) => peers[round]!.cpuMicros! / cpuMicros!);
    return {
      what: side === "ours" ? what : `${what} (${side})`,
      peer,
      ours: medians(ours),
      peers: medians(peers),
      cpuRatio: cpuRatios.every(Number.isFinite) ? spreadOf(cpuRatios) : undefined,
      rateRatio: spreadOf(ours.map(({ opsPerSecond }, round) => opsPerSecond / peers[round]!.opsPerSecond)),
    };
  };
  const others = Object.keys(samples).filter((name) => name !== "ours");
  const peers = "baseline" in samples ? others.filter((name) => name !== "baseline") : [];
  return [...others.map((peer) => compare("ours", peer)), ...peers.map((peer) => compare("baseline", peer))];
}

export function comparisonTable(results: readonly Measured[]): string {
  const comparisons = results.flatMap(comparisonsOf);
  const table = (
    field: keyof Sample,
    head: readonly string[],
    cellsOf: (row: Comparison) => Cell[],
  ): string[] => {
    const rows = comparisons
      .filter(({ ours }) => field in ours)
      .map((row) => [row.what, row.peer, ...cellsOf(row)]);
    return rows.length === 0 ? [] : [tableOf(["what", "beside", ...head], rows)];
  };
  const both = ({ ours, peers }: Comparison, field: keyof Sample): Cell[] => [ours[field], peers[field]];
  const beside = ["theirs", "ratio", "min to max"];
  return [
    ...table("opsPerSecond", ["ours, CPU us", ...beside, "ours, a second", ...beside], (row) => [
      ...both(row, "cpuMicros"),
      ...spreadCells(row.cpuRatio),
      ...both(row, "opsPerSecond"),
      ...spreadCells(row.rateRatio),
    ]),
    LEGEND,
    ...table(
      "busiestCpuMicros",
      ["busiest node, CPU us", "theirs", "main thread", "theirs", "clients", "theirs"],
      (row) => [
        ...both(row, "busiestCpuMicros"),
        ...both(row, "mainThreadMicros"),
        ...both(row, "clientCpuMicros"),
      ],
    ),
    ...table("runMs", ["ours, ms", "theirs", "times as long", "min to max"], (row) => {
      const { median, min, max } = row.rateRatio;
      return [...both(row, "runMs"), ...spreadCells({ median: 1 / median, min: 1 / max, max: 1 / min })];
    }),
  ].join("\n\n");
}

const LEGEND = `CPU: user and system time per operation of all processes of the store. Ratios are medians of the rounds; above 1,
Flotilla is better. On a busy machine, trust those of the CPU time.`;

function spreadCells(spread: Spread | undefined): Cell[] {
  return [spread?.median, spread && `${spread.min.toFixed(2)} to ${spread.max.toFixed(2)}`];
}
