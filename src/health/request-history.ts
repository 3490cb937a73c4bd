/**
 * The request rates of the last hour. Each node records readings of its counters in a `RequestHistory`, and
 * `clusterHistory` adds up those of all nodes. A reading has an age by its node's monotonic clock instead of
 * a timestamp, so the wall clocks need not agree.
 */
import type { NodeId } from "../../protocol/ids.ts";

export const HISTORY_MS = 3_600_000;
export const HISTORY_STEP_MS = 5000;
/** If two readings are further apart than this, the process was paused, and that period gets no rates. */
export const HISTORY_GAP_MS = 3 * HISTORY_STEP_MS;

/** Counters since the start of the node, and the p99 latencies of the last minute. */
export interface Reading {
  readonly reads: number;
  readonly writes: number;
  readonly errors: number;
  readonly readMs: number | null;
  readonly writeMs: number | null;
  /** The number of nodes in the cluster at the time of the reading. */
  readonly members: number;
}

export interface AgedReading extends Reading {
  readonly ageMs: number;
}

/** Requests per second in the whole cluster, and the highest p99 latency of any node. */
export interface Rates extends Omit<Reading, "members"> {
  /** Whether the figures of some member are missing, so that the rates are lower bounds. */
  readonly isPartial: boolean;
}

/** A node whose figures are missing from a result. */
export interface MissingNode {
  readonly node: NodeId;
  readonly error: string;
}

/** The body of `GET /v1/history`. */
export interface ClusterHistory {
  /**
   * The rates, oldest first. Each item covers the period of `HISTORY_STEP_MS` that ended `ageMs` ago. A
   * period that no node has recorded is absent.
   */
  readonly steps: readonly (Rates & { readonly ageMs: number })[];
  readonly missing: readonly MissingNode[];
}

/** The readings of one node, in memory. */
export class RequestHistory {
  readonly #read: () => Reading;
  /** Oldest first. */
  readonly #recorded: { readonly atMs: number; readonly reading: Reading }[] = [];
  #nextMs = Number.NEGATIVE_INFINITY;

  constructor(read: () => Reading) {
    this.#read = read;
  }

  /**
   * Records a reading if one is due. Call it several times a second, with the time of the monotonic clock.
   */
  tick(nowMs: number): void {
    if (nowMs < this.#nextMs) return;
    this.#nextMs = nowMs + HISTORY_STEP_MS;
    this.#recorded.push({ atMs: nowMs, reading: this.#read() });
    if (this.#recorded.length > HISTORY_MS / HISTORY_STEP_MS + 1) this.#recorded.shift();
  }

  /** Returns a fresh reading, followed by the recorded ones, newest first. */
  readings(nowMs: number): readonly AgedReading[] {
    const past = this.#recorded.map(({ atMs, reading }) => ({ ...reading, ageMs: Math.ceil(nowMs - atMs) }));
    return [{ ...this.#read(), ageMs: 0 }, ...past.reverse()];
  }
}

/** Computes the cluster's request rates over the last hour from the counter readings of each node. */
export function clusterHistory(nodes: readonly (readonly AgedReading[])[]): ClusterHistory["steps"] {
  const steps: ClusterHistory["steps"][number][] = [];
  for (let ageMs = HISTORY_MS - HISTORY_STEP_MS; ageMs >= 0; ageMs -= HISTORY_STEP_MS) {
    const known = nodes.flatMap((readings) => stepOf(readings, ageMs) ?? []);
    if (known.length > 0) steps.push({ ageMs, ...totalOf(known) });
  }
  // The nodes of a new cluster start moments apart, so the oldest period may lack some of them. Drop that
  // period, or the history would count as partial for an hour.
  return steps[0]?.isPartial && steps[1]?.isPartial === false ? steps.slice(1) : steps;
}

/** Adds up the request rates of several nodes in one period, and takes their highest latencies. */
export function totalOf(nodes: readonly Reading[]): Rates {
  const sum = (counter: "reads" | "writes" | "errors"): number =>
    Math.round(10 * nodes.reduce((total, node) => total + node[counter], 0)) / 10;
  const highest = (latency: "readMs" | "writeMs"): number | null => {
    const known = nodes.flatMap((node) => node[latency] ?? []);
    return known.length === 0 ? null : Math.max(...known);
  };
  return {
    reads: sum("reads"),
    writes: sum("writes"),
    errors: sum("errors"),
    readMs: highest("readMs"),
    writeMs: highest("writeMs"),
    isPartial: nodes.some(({ members }) => members > nodes.length),
  };
}

/**
 * Returns a node's requests per second in the period of `HISTORY_STEP_MS` that ended `ageMs` ago, or
 * `undefined` if its readings do not cover the whole period.
 */
function stepOf(readings: readonly AgedReading[], ageMs: number): Reading | undefined {
  const startAgeMs = ageMs + HISTORY_STEP_MS;
  const last = readings.findIndex((reading) => reading.ageMs >= startAgeMs);
  if (last < 0) return undefined;
  const rates = { reads: 0, writes: 0, errors: 0, members: 0 };
  let at = last;
  // The readings are not aligned with the period. So the rate between two consecutive readings is weighted by
  // the fraction of the period that lies between them.
  for (; readings[at]!.ageMs > ageMs; at--) {
    const older = readings[at]!;
    const newer = readings[at - 1]!;
    const lengthMs = older.ageMs - newer.ageMs;
    if (lengthMs > HISTORY_GAP_MS) return undefined;
    const overlapMs = Math.min(older.ageMs, startAgeMs) - Math.max(newer.ageMs, ageMs);
    for (const counter of ["reads", "writes", "errors"] as const)
      rates[counter] +=
        (((newer[counter] - older[counter]) * 1000) / lengthMs) * (overlapMs / HISTORY_STEP_MS);
    rates.members = Math.max(rates.members, older.members, newer.members);
  }
  return { ...rates, readMs: readings[at]!.readMs, writeMs: readings[at]!.writeMs };
}
