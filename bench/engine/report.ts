import { plainTable } from "../../src/cli/table.ts";
import type { EngineName, Figure, Op } from "./benchmarks.ts";

/**
 * Combines several rounds of a benchmark to their medians. The operations per second follow from the median
 * time, so that the two agree.
 */
export function medianFigure(rounds: readonly Figure[]): Figure {
  const merged: Record<string, unknown> = { ...rounds[0]! };
  for (const [name, value] of Object.entries(merged)) {
    if (typeof value !== "number") continue;
    const all = rounds.map((round) => (round as unknown as Record<string, number>)[name]!);
    merged[name] = Math.round(median(all) * 1000) / 1000;
  }
  merged.ops_s = Math.round(1e6 / (merged.us_op as number));
  return merged as unknown as Figure;
}

/** The middle value, or the mean of the two in the middle. */
export function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b);
  const middle = sorted.length >> 1;
  return sorted.length % 2 === 1 ? sorted[middle]! : (sorted[middle - 1]! + sorted[middle]!) / 2;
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
  const speeds = table(
    ["line", ...engines.map((engine) => `${engine}, us/op`), ...others.map((other) => `ratio to ${other}`)],
    [...rounds].map(([op, line]) => [
      op,
      ...engines.map((engine) => told(line.get(engine), ({ us_op }) => us_op.toFixed(us_op < 10 ? 2 : 1))),
      ...others.map((other) => ratio(rounds, op, other)?.toFixed(2) ?? "-"),
    ]),
  );
  const rest = table(
    [
      "line",
      "engine",
      "call",
      "CPU us/op",
      "of all threads",
      "loop late, p99 ms",
      "computing",
      "max ms",
      "write amp.",
      "space amp.",
      "went on, ms",
      "memory peak, MiB",
    ],
    [...rounds].flatMap(([op, line]) =>
      [...line]
        .filter(hasMore)
        .map(([engine, figures]) => [
          op,
          engine,
          told(figures, ({ api }) => api),
          told(figures, ({ thread_cpu_us_op }) => thread_cpu_us_op?.toFixed(2)),
          told(figures, ({ process_cpu_us_op }) => process_cpu_us_op?.toFixed(2)),
          told(figures, ({ loop_p99_ms }) => loop_p99_ms?.toFixed(2)),
          told(figures, ({ loop_cpu_p99_ms }) => loop_cpu_p99_ms?.toFixed(2)),
          told(figures, ({ loop_max_ms }) => loop_max_ms?.toFixed(1)),
          told(figures, ({ write_amp }) => write_amp?.toFixed(2)),
          told(figures, ({ space_amp }) => space_amp?.toFixed(2)),
          told(figures, ({ settle_ms }) => settle_ms?.toFixed(0)),
          told(figures, ({ rss_peak_bytes }) =>
            rss_peak_bytes === undefined ? undefined : (rss_peak_bytes / 1024 / 1024).toFixed(0),
          ),
        ]),
    ),
  );
  return `${speeds}\nA ratio above 1 means that Flotilla is faster.\n\n${rest}\n${LEGEND}`;
}

const LEGEND = `CPU: of the calling thread, and of the whole process. Loop late: the delay of a timer of 1 ms, and the part that the thread was
computing. Amp.: bytes written until idle, and bytes on disk then, per byte of user data. Went on: work after the benchmark.`;

/** RocksDB's program reports only its speed. */
function hasMore([engine]: readonly [EngineName, readonly Figure[]]): boolean {
  return engine !== "rocksdb";
}

function told(figures: readonly Figure[] | undefined, pick: (figure: Figure) => string | undefined): string {
  return (figures === undefined ? undefined : pick(medianFigure(figures))) ?? "-";
}

function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const numbers = head.flatMap((name, column) => (/^(line|engine|call)$/.test(name) ? [] : [column]));
  const texts = plainTable(head, {}, { right: numbers });
  for (const row of rows) texts.push([...row]);
  return texts.toString();
}
