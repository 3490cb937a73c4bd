/**
 * The published tables. Each figure stands once: the tables of the performance page leave out those of the
 * README. Figures are rounded before they are divided, so each ratio is the quotient of the printed figures.
 */

import { counted } from "../../src/lib/counted.ts";
import { formatNumber, markdownTable } from "../harness/output.ts";
import { median, medians } from "../harness/statistics.ts";
import type { Measured } from "../harness/turns.ts";
import { FIELDS, latencyCells, PERCENTILES, type Result, resultsOf } from "../latency/report.ts";
import { README_ROWS } from "./readme-rows.ts";
import type { RowResult } from "./results.ts";

/** The headings of the columns, by the beginning of a side's name. */
const PEERS: Readonly<Record<string, string>> = {
  redis: "Redis",
  kvrocks: "Kvrocks",
  etcd: "etcd",
  baseline: "baseline",
};
const TITLES = {
  secured: "Three nodes with a user and TLS",
  single: "One node",
  etcd: "Three nodes beside etcd",
  failover: "Failover",
  securedLatency: "Latency of three nodes",
  latency: "Latency of one node",
} as const;
/** The names and units of `latencyCells`. */
const LATENCY_FIGURES: readonly (readonly [name: string, unit: string])[] = [
  ...["GET", "SET"].flatMap((name) =>
    FIELDS.map((field) => [`${name} latency, ${PERCENTILES[field]}`, " ms"] as const),
  ),
  ["CPU time of all servers", "% of a core"],
  ["peak memory of a server", " MiB"],
  ["written to disk", " MiB"],
];
/** With every other unit, less is better. */
const RATE = "/s";

/** Turns the name of a row into the words of the manual. */
const WORDING: readonly (readonly [RegExp, string])[] = [
  [/(, )?three nodes:|, 50 (clients|at a time)/g, ""],
  [/\b1 (?=key|client)/g, "one "],
  [/10000/, "10,000"],
  [/kill -9|silent/, "failover: $&"],
  [/silent leader, idle/, "silent leader, idle cluster"],
  [/pipeline/, "pipelines of"],
  [/rate limit/, "a rate limiter's Lua script"],
  [/SET EX/, "SET with EX"],
  [/LRANGE 100/, "LRANGE of 100 elements"],
  [/HGETALL/, "HGETALL of 20 fields"],
  [/\b(?!HTTP|CPU)[A-Z][A-Z.]+\b|kill -9/g, "`$&`"],
];

/** One measured quantity, with the rounded median of each side. */
interface Line {
  readonly table: keyof typeof TITLES;
  readonly what: string;
  /** Follows the name in the table. */
  readonly suffix?: string;
  readonly unit: string;
  readonly figures: Readonly<Record<string, number>>;
}

export function markdownOf(results: readonly RowResult[]): string {
  const latencies = resultsOf(results.flatMap(({ runs }) => runs ?? []));
  const lines = [...results.flatMap(linesOf), ...latencyLines(latencies)];
  const readme = Object.entries(README_ROWS).flatMap(([heading, names]) => {
    const found = names.flatMap((name) => lines.filter(({ what }) => what === name));
    return found.length === 0 ? [] : [heading, ...found];
  });
  const others = Map.groupBy(
    lines.filter((line) => !readme.includes(line)),
    ({ table }) => TITLES[table],
  );
  const tables = [["README", readme] as const, ...others].flatMap(([title, rows]) =>
    rows.length === 0 ? [] : [`## ${title}`, publishedTable(rows)],
  );
  return [...tables, "## Conditions", conditionsOf(results)].join("\n\n");
}

function linesOf({ part, what, rates, failoversMs }: RowResult): Line[] {
  const line = <Each>(
    name: string,
    { samples }: Measured<Each>,
    pick: (all: readonly Each[]) => number,
  ): Line => {
    const figures = Object.entries(samples).map(([side, rounds]) => [side, rounded(pick(rounds))]);
    return { table: part, what: name, unit: rates ? RATE : " ms", figures: Object.fromEntries(figures) };
  };
  if (rates) return [line(what, rates, (all) => medians(all).opsPerSecond)];
  if (!failoversMs) return [];
  return [line(what, failoversMs, median), line(`${what}, slowest`, failoversMs, (all) => Math.max(...all))];
}

function latencyLines(results: readonly Result[]): Line[] {
  return [...Map.groupBy(results, (result) => placeOf(result).title)].flatMap(([title, group]) =>
    LATENCY_FIGURES.map(([name, unit], i): Line => {
      const figures = group.map((result) => [placeOf(result).side, rounded(Number(latencyCells(result)[i]))]);
      const table = title === "" ? "latency" : "securedLatency";
      const suffix = name.endsWith("p99") ? `, at ${formatNumber(group[0]!.load.rate)}/s` : "";
      return { table, what: title + name, suffix, unit, figures: Object.fromEntries(figures) };
    }),
  );
}

function placeOf({ subject }: Result): { readonly title: string; readonly side: string } {
  const [setup, side = "ours"] = subject.split("-");
  return setup === "secured" ? { title: "three nodes: ", side } : { title: "", side: subject };
}

/** A string among `rows` is a heading. A peer's cell has its figure, and the ratio in parentheses. */
function publishedTable(rows: readonly (Line | string)[]): string {
  const peers = Object.keys(PEERS).filter((peer) =>
    rows.some((row) => typeof row !== "string" && figureOf(row, peer) !== undefined),
  );
  const sides = ["ours", ...peers];
  return markdownTable(
    ["", "Flotilla", ...peers.map((peer) => PEERS[peer]!)],
    rows.map((row) =>
      typeof row === "string"
        ? [`**${row}**`, ...sides.map(() => "")]
        : [labelOf(row.what) + (row.suffix ?? ""), ...sides.map((side) => cellOf(row, side))],
    ),
  );
}

function cellOf(line: Line, side: string): string {
  const [ours, figure] = [line.figures.ours, figureOf(line, side)];
  if (figure === undefined) return "";
  const text = formatNumber(figure) + line.unit;
  if (side === "ours" || !ours || !figure) return text;
  const ratio = line.unit === RATE ? ours / figure : figure / ours;
  return `${text} (${ratio.toFixed(ratio < 10 ? 2 : 1)})`;
}

function conditionsOf(results: readonly RowResult[]): string {
  const items = results.flatMap(({ part, machine, versions, stolenPercent, rates, failoversMs, runs }) => {
    const rounds = counted((runs ?? (rates ?? failoversMs)!.samples.ours!).length, "round");
    const load = runs?.[0]?.load;
    const size = load ? ` of ${load.seconds} s at ${load.rate} requests/s on ${load.keys} keys` : "";
    return [
      `- Machine: ${machine}.`,
      `- ${part}: ${rounds}${size}; ${versions}; steal time ${stolenPercent.toFixed(1)}% of a core.`,
    ];
  });
  return [
    ...new Set(items),
    "- Figures are medians. A ratio in parentheses above 1 means that Flotilla is better.",
  ].join("\n");
}

/** A peer that ran in several configurations gets its highest rate. */
function figureOf({ figures }: Line, peer: string): number | undefined {
  const sides = Object.keys(figures).filter((side) => side.startsWith(peer));
  return sides.length === 0 ? undefined : Math.max(...sides.map((side) => figures[side]!));
}

/** Keeps three significant digits, and at most two decimals. */
function rounded(value: number): number {
  return Number(value < 1 ? value.toFixed(2) : value.toPrecision(3));
}

function labelOf(what: string): string {
  return WORDING.reduce((text, [from, to]) => text.replace(from, to), what).trim();
}
