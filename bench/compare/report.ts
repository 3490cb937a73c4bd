import { plainTable } from "../../src/cli/table.ts";
import { median } from "../engine/report.ts";

/** One measurement of one program. */
export interface Sample {
  readonly opsPerSecond: number;
  /**
   * Processor time per operation of all processes of the program, in microseconds. `undefined`: not known.
   */
  readonly cpuMicros: number | undefined;
  /** The same for the busiest node alone, and for the process of the clients. */
  readonly busiestCpuMicros?: number | undefined;
  readonly clientCpuMicros?: number | undefined;
  /** The mean duration of one run, for a load that repeats a fixed amount of work. */
  readonly runMs?: number | undefined;
}

/** What was measured, and beside which program. */
export interface Subject {
  readonly what: string;
  readonly peer: string;
}

/** A subject with the samples of its rounds. Those of one round belong together. */
export interface Comparison extends Subject {
  readonly rounds: readonly { readonly ours: Sample; readonly peers: Sample }[];
}

/** Several ratios: the one in the middle, and the extremes. */
export interface Spread {
  readonly median: number;
  readonly min: number;
  readonly max: number;
}

export interface Result extends Subject {
  /** Medians of the rounds. */
  readonly ours: Sample;
  readonly peers: Sample;
  /** How many times more processor time the peer needs. */
  readonly cpuRatio: Spread | undefined;
  /** How many times more operations per second Flotilla makes. */
  readonly rateRatio: Spread;
}

/** A disturbance during a round affects both programs. So each round has its own ratio. */
export function resultOf({ what, peer, rounds }: Comparison): Result {
  const cpuRatios = rounds.flatMap(({ ours, peers }) =>
    ours.cpuMicros === undefined || peers.cpuMicros === undefined ? [] : [peers.cpuMicros / ours.cpuMicros],
  );
  return {
    what,
    peer,
    ours: medianOf(rounds.map(({ ours }) => ours)),
    peers: medianOf(rounds.map(({ peers }) => peers)),
    cpuRatio: cpuRatios.length === 0 ? undefined : spreadOf(cpuRatios),
    rateRatio: spreadOf(rounds.map(({ ours, peers }) => ours.opsPerSecond / peers.opsPerSecond)),
  };
}

function medianOf(samples: readonly Sample[]): Sample {
  const of = (field: keyof Sample): number | undefined => {
    const known = samples.flatMap((sample) => sample[field] ?? []);
    return known.length === 0 ? undefined : median(known);
  };
  return {
    opsPerSecond: of("opsPerSecond")!,
    cpuMicros: of("cpuMicros"),
    busiestCpuMicros: of("busiestCpuMicros"),
    clientCpuMicros: of("clientCpuMicros"),
    runMs: of("runMs"),
  };
}

export function spreadOf(values: readonly number[]): Spread {
  return { median: median(values), min: Math.min(...values), max: Math.max(...values) };
}

const HEAD = [
  "what",
  "beside",
  "ours, CPU us",
  "theirs",
  "ratio",
  "min to max",
  "ours, a second",
  "theirs",
  "ratio",
  "min to max",
];

export function textTable(results: readonly Result[]): string {
  const table = plainTable(
    [...HEAD],
    {},
    { right: HEAD.flatMap((_, column) => (column < 2 ? [] : [column])) },
  );
  for (const { what, peer, ours, peers, cpuRatio, rateRatio } of results) {
    table.push([
      what,
      peer,
      ...[ours, peers].map(({ cpuMicros }) => (cpuMicros === undefined ? "-" : digits(cpuMicros))),
      ...spreadTexts(cpuRatio),
      ...[ours, peers].map(({ opsPerSecond }) => Math.round(opsPerSecond).toLocaleString("en-US")),
      ...spreadTexts(rateRatio),
    ]);
  }
  return `${table.toString()}\n${LEGEND}${processTable(results)}${timeTable(results)}`;
}

function timeTable(results: readonly Result[]): string {
  const rows = results.filter(({ ours }) => ours.runMs !== undefined);
  if (rows.length === 0) return "";
  const head = ["what", "beside", "ours, ms", "theirs", "times as long", "min to max"];
  const table = plainTable(head, {}, { right: [2, 3, 4, 5] });
  for (const { what, peer, ours, peers, rateRatio } of rows) {
    const timeRatio = { median: 1 / rateRatio.median, min: 1 / rateRatio.max, max: 1 / rateRatio.min };
    table.push([what, peer, digits(ours.runMs!), digits(peers.runMs!), ...spreadTexts(timeRatio)]);
  }
  return `\n\n${table.toString()}`;
}

function processTable(results: readonly Result[]): string {
  const rows = results.filter(({ ours }) => ours.busiestCpuMicros !== undefined);
  if (rows.length === 0) return "";
  const head = ["what", "beside", "busiest node, CPU us", "theirs", "ratio", "clients, CPU us", "theirs"];
  const table = plainTable(head, {}, { right: [2, 3, 4, 5, 6] });
  for (const { what, peer, ours, peers } of rows) {
    const [own, theirs] = [ours.busiestCpuMicros!, peers.busiestCpuMicros!];
    table.push([
      what,
      peer,
      ...[own, theirs, theirs / own, ours.clientCpuMicros!, peers.clientCpuMicros!].map(digits),
    ]);
  }
  return `\n\n${table.toString()}`;
}

/** The durations of the failovers of both programs, in milliseconds. */
export interface FailoverResult extends Subject {
  readonly oursMs: Spread;
  readonly peersMs: Spread;
}

export function failoverTable(results: readonly FailoverResult[]): string {
  const head = ["what", "beside", "median, ms", "theirs", "ratio", "worst, ms", "theirs", "ratio"];
  const table = plainTable(head, {}, { right: [2, 3, 4, 5, 6, 7] });
  for (const { what, peer, oursMs, peersMs } of results) {
    const cells = (field: keyof Spread): string[] =>
      [oursMs[field], peersMs[field], peersMs[field] / oursMs[field]].map(digits);
    table.push([what, peer, ...cells("median"), ...cells("max")]);
  }
  return table.toString();
}

const LEGEND = `CPU: user and system time per operation of all processes of the program. Ratios are medians of the rounds; above 1,
Flotilla is better. On a busy machine, trust those of the CPU time.`;

function spreadTexts(spread: Spread | undefined): [string, string] {
  return spread === undefined
    ? ["-", "-"]
    : [digits(spread.median), `${digits(spread.min)} to ${digits(spread.max)}`];
}

function digits(value: number): string {
  return value.toFixed(value < 10 ? 2 : value < 100 ? 1 : 0);
}
