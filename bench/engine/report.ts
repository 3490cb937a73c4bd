import { tableOf } from "../harness/output.ts";
import { median, medians } from "../harness/statistics.ts";
import { MIB } from "../harness/usage.ts";
import type { EngineName, Figure, Op } from "./benchmarks.ts";

/**
 * Combines several rounds of a benchmark to their medians. The operations per second follow from the median
 * time, so that the two agree.
 */
export function medianFigure(rounds: readonly Figure[]): Figure {
  const merged = medians(rounds);
  return { ...merged, ops_s: Math.round(1e6 / merged.us_op) };
}

/** The figures of a run, by benchmark and engine, one for each round. */
export type Rounds = ReadonlyMap<Op, ReadonlyMap<EngineName, readonly Figure[]>>;

/**
 * How many times faster Flotilla was, as the median of the rounds' ratios. A disturbance during a round
 * affects both engines.
 */
export function ratio(rounds: Rounds, op: Op, other: EngineName): number | undefined {
  const ours = rounds.get(op)?.get("flotilla");
  const theirs = rounds.get(op)?.get(other);
  if (ours === undefined || theirs === undefined) return undefined;
  return median(ours.map((figure, round) => figure.ops_s / theirs[round]!.ops_s));
}

/** Two tables: speeds with ratios, and the other figures of the benchmarks that write. */
export function textReport(rounds: Rounds): string {
  const engines = [...new Set([...rounds.values()].flatMap((line) => [...line.keys()]))];
  const others = engines.includes("flotilla") ? engines.filter((engine) => engine !== "flotilla") : [];
  const speeds = tableOf(
    ["line", ...engines.map((engine) => `${engine}, us/op`), ...others.map((other) => `ratio to ${other}`)],
    [...rounds].map(([op, line]) => [
      op,
      ...engines.map((engine) => (line.has(engine) ? medianFigure(line.get(engine)!).us_op : undefined)),
      ...others.map((other) => ratio(rounds, op, other)),
    ]),
  );
  // RocksDB's program reports only its speed.
  const figures = [...rounds.values()]
    .flatMap((line) => [...line.values()].map(medianFigure))
    .filter(({ engine }) => engine !== "rocksdb");
  const rest = tableOf(
    [...Object.keys(COLUMNS), "memory peak, MiB"],
    figures.map((figure) => [
      ...Object.values(COLUMNS).map((field) => figure[field]),
      figure.rss_peak_bytes && figure.rss_peak_bytes / MIB,
    ]),
  );
  return `${speeds}\nA ratio above 1 means that Flotilla is faster.\n\n${rest}\n${LEGEND}`;
}

const LEGEND = `CPU: of the calling thread, and of the whole process. Loop late: the delay of a timer of 1 ms, and the part that the thread was
computing. Amp.: bytes written until idle, and bytes on disk then, per byte of user data. Went on: work after the benchmark.`;

const COLUMNS: Readonly<Record<string, keyof Figure>> = {
  line: "op",
  engine: "engine",
  call: "api",
  "CPU us/op": "thread_cpu_us_op",
  "of all threads": "process_cpu_us_op",
  "loop late, p99 ms": "loop_p99_ms",
  computing: "loop_cpu_p99_ms",
  "max ms": "loop_max_ms",
  "write amp.": "write_amp",
  "space amp.": "space_amp",
  "went on, ms": "settle_ms",
};
