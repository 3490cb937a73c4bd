/**
 * The published tables. Each figure stands once: the tables of the performance page leave out those of the
 * README. Figures are rounded before they are divided, so each ratio is the quotient of the printed figures.
 */

import { counted } from "../../src/lib/counted.ts";
import { formatNumber, markdownTable } from "../harness/output.ts";
import { median, medians } from "../harness/statistics.ts";
import type { Measured } from "../harness/turns.ts";
import {
  FIELDS,
  LATENCY_HEAD,
  latencyCells,
  PERCENTILES,
  type Result,
  resultsOf,
} from "../latency/report.ts";
import type { PartName } from "./parts.ts";
import { type Peer, README_ROWS } from "./readme-rows.ts";
import type { RowResult } from "./results.ts";

const SETUPS: Readonly<Record<PartName, string>> = {
  secured: "three nodes, user and TLS",
  single: "one node",
  etcd: "three nodes, binary protocol",
  failover: "three nodes, failover",
  latency: "one node",
};
const PEERS: readonly Peer[] = ["Redis", "Kvrocks", "etcd", "baseline"];
const IN_README = "see README";
/** The names of the first cells of `latencyCells`. */
const LATENCIES = ["GET", "SET"].flatMap((name) => FIELDS.map((field) => `${name} ${PERCENTILES[field]}`));

/** Turns the name of a row into the words of the manual. */
const WORDING: readonly (readonly [RegExp, string])[] = [
  [/(, )?three nodes:|, 50 (clients|at a time)/g, ""],
  [/\b1 (?=key|client)/g, "one "],
  [/10000/, "10,000"],
  [/pipeline/, "pipelines of"],
  [/rate limit/, "a rate limiter's Lua script"],
  [/SET EX/, "SET with EX"],
  [/LRANGE 100/, "LRANGE of 100 elements"],
  [/HGETALL/, "HGETALL of 20 fields"],
  [/\b(?!HTTP|CPU)[A-Z][A-Z.]+\b|kill -9/g, "`$&`"],
];

/** One measured quantity, with the rounded median of each side. */
interface Line {
  readonly part: PartName;
  readonly what: string;
  /** Whether the figures are milliseconds. Otherwise they are rates. */
  readonly isTime: boolean;
  readonly figures: Readonly<Record<string, number>>;
}

export function markdownOf(results: readonly RowResult[]): string {
  const latencies = resultsOf(results.flatMap(({ runs }) => runs ?? []));
  const lines = [...results.flatMap(linesOf), ...latencyLines(latencies)];
  const table = (part: PartName): string => pageTable(lines.filter((line) => line.part === part));
  const sections = {
    README: readmeTable(lines),
    "Three nodes with a user and TLS": table("secured"),
    "One node": table("single"),
    "Three nodes beside etcd": table("etcd"),
    Failover: table("failover"),
    Latency: latencyTable(latencies, lines),
    Conditions: conditionsOf(results),
  };
  return Object.entries(sections)
    .flatMap(([title, text]) => (text === "" ? [] : [`## ${title}`, text]))
    .join("\n\n");
}

function linesOf({ part, what, rates, failoversMs }: RowResult): Line[] {
  const line = <Each>(
    name: string,
    { samples }: Measured<Each>,
    pick: (all: readonly Each[]) => number,
  ): Line => {
    const figures = Object.entries(samples).map(([side, rounds]) => [side, rounded(pick(rounds))]);
    return { part, what: name, isTime: rates === undefined, figures: Object.fromEntries(figures) };
  };
  if (rates) return [line(what, rates, (all) => medians(all).opsPerSecond)];
  if (!failoversMs) return [];
  return [line(what, failoversMs, median), line(`${what}, slowest`, failoversMs, (all) => Math.max(...all))];
}

function latencyLines(results: readonly Result[]): Line[] {
  return [...Map.groupBy(results, (result) => placeOf(result).title)].flatMap(([title, group]) =>
    LATENCIES.map((name, i): Line => {
      const figures = group.map((result) => [placeOf(result).side, rounded(Number(latencyCells(result)[i]))]);
      return { part: "latency", what: title + name, isTime: true, figures: Object.fromEntries(figures) };
    }),
  );
}

function placeOf({ subject }: Result): { readonly title: string; readonly side: string } {
  const [setup, side = "ours"] = subject.split("-");
  return setup === "secured" ? { title: "three nodes: ", side } : { title: "", side: subject };
}

function readmeTable(lines: readonly Line[]): string {
  const rows = README_ROWS.flatMap(([part, what, peer]) => {
    const line = lines.find((each) => each.part === part && each.what === what);
    if (line === undefined || !isInReadme(line, peer)) return [];
    const setup = SETUPS[part === "latency" && what.startsWith("three") ? "secured" : part];
    const cell = (side: string): string => formatNumber(figureOf(line, side)!) + (line.isTime ? " ms" : "/s");
    return [[setup, labelOf(what), cell("ours"), peer, cell(peer), ratioOf(line, peer)]];
  });
  const head = ["setup", "load", "Flotilla", "peer", "peer's figure", "ratio"];
  return rows.length === 0 ? "" : markdownTable(head, rows, 2);
}

function pageTable(lines: readonly Line[]): string {
  const has = (line: Line, peer: Peer): boolean => figureOf(line, peer) !== undefined;
  const peers = PEERS.filter((peer) => lines.some((line) => has(line, peer)));
  const rows = lines
    .filter(
      (line) => !isInReadme(line, "ours") || peers.some((peer) => has(line, peer) && !isInReadme(line, peer)),
    )
    .map((line) => [
      labelOf(line.what),
      isInReadme(line, "ours") ? IN_README : line.figures.ours,
      ...peers.flatMap((peer) =>
        isInReadme(line, peer) ? [IN_README, ""] : [figureOf(line, peer), ratioOf(line, peer)],
      ),
    ]);
  if (rows.length === 0) return "";
  const head = lines[0]!.isTime ? ["loss", "Flotilla, ms"] : ["load", "Flotilla, requests/s"];
  return markdownTable([...head, ...peers.flatMap((peer) => [peer, "ratio"])], rows);
}

function latencyTable(results: readonly Result[], lines: readonly Line[]): string {
  const rows = results.map((result) => {
    const { title, side } = placeOf(result);
    const cells = latencyCells(result).map((cell, i) => {
      const line = lines.find(({ what }) => what === title + LATENCIES[i]);
      return line !== undefined && isInReadme(line, side) ? IN_README : cell;
    });
    return [result.label, ...cells];
  });
  return rows.length === 0 ? "" : markdownTable(["server", ...LATENCY_HEAD.map(labelOf)], rows);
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
  return [...new Set(items), "- Figures are medians. A ratio above 1 means that Flotilla is faster."].join(
    "\n",
  );
}

/** Whether the README shows the figure of `side`. It has a row only if both of its figures were measured. */
function isInReadme(line: Line, side: string): boolean {
  const peers = README_ROWS.filter(([part, what]) => part === line.part && what === line.what).map(
    (row) => row[2],
  );
  return peers.some(
    (peer) => ratioOf(line, peer) && ["ours", peer.toLowerCase()].includes(side.toLowerCase()),
  );
}

/** A peer that ran in several configurations gets its highest rate. */
function figureOf({ figures }: Line, peer: string): number | undefined {
  const sides = Object.keys(figures).filter((side) => side.startsWith(peer.toLowerCase()));
  return sides.length === 0 ? undefined : Math.max(...sides.map((side) => figures[side]!));
}

function ratioOf(line: Line, peer: Peer): string | undefined {
  const [ours, theirs] = [line.figures.ours, figureOf(line, peer)];
  if (ours === undefined || theirs === undefined) return undefined;
  const ratio = line.isTime ? theirs / ours : ours / theirs;
  return ratio.toFixed(ratio < 10 ? 2 : 1);
}

/** Keeps three significant digits, and at most two decimals. */
function rounded(value: number): number {
  return Number(value < 1 ? value.toFixed(2) : value.toPrecision(3));
}

function labelOf(what: string): string {
  return WORDING.reduce((text, [from, to]) => text.replace(from, to), what).trim();
}
