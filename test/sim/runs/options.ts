/** The options of a run. The same options always give the same run, to the byte. */

import { FAULT_KINDS, type FaultKind } from "../faults/fault-kinds.ts";
import type { Scenario } from "../scenarios/scenarios.ts";

export interface SimulationOptions {
  readonly seed: number;
  /**
   * How many nodes found the cluster. With 0 the seed decides. More nodes join in most runs that change
   * members.
   */
  readonly nodes: number;
  /** The kinds of faults that may happen. With `undefined` the seed decides. */
  readonly faults: readonly FaultKind[] | undefined;
  /** What the run is about. With `undefined` the seed decides. */
  readonly scenario: Scenario | undefined;
  /** Whether there are leaderless keyspaces beside the others. With `undefined` the seed decides. */
  readonly isLeaderless: boolean | undefined;
  /** Whether reads of tables miss the page cache, and writes are paced. With `undefined` the seed decides. */
  readonly isCold: boolean | undefined;
  /**
   * Whether the links between nodes have a rate, and carry long values. With `undefined` the seed decides.
   */
  readonly hasSlowLinks?: boolean | undefined;
  /** Whether the nodes have leader priorities. With `undefined` the seed decides. */
  readonly hasPriorities?: boolean | undefined;
  /** Whether the groups have five voters. With `undefined` the seed decides. */
  readonly hasFiveVoters?: boolean | undefined;
  /** Whether work takes time, and some clients cause much of it. With `undefined` the seed decides. */
  readonly hasCpuTime?: boolean | undefined;
  /** Whether rounds of lasting faults follow the others. With `undefined` the seed decides. */
  readonly hasLastingFaults?: boolean | undefined;
  /** Whether clients keep an evicting keyspace full beside the others. */
  readonly evicts?: boolean | undefined;
  /** Whether clients use a JSON document and a Bloom filter beside the other keys. */
  readonly hasDocuments?: boolean | undefined;
  /** Whether the clients of transactions send only steps that can join bundles, and many at once. */
  readonly hasBundles?: boolean | undefined;
  /** Whether clients search an index of hashes. */
  readonly hasSearch?: boolean | undefined;
  /** Whether the tables of one or two nodes are damaged again and again. Other disks then stay intact. */
  readonly damagesTables?: boolean | undefined;
  /** How long faults happen, in simulated minutes. With 0 the seed decides on some seconds. */
  readonly minutes: number;
  /** How many clients there are. With 0 the seed decides. */
  readonly clients: number;
  /** The maximum number of operations that the clients start. */
  readonly operationsMax: number;
  /** The numbers of the planned faults that happen. With `undefined` all of them do. */
  readonly only: readonly number[] | undefined;
}

export const NODES_MAX = 7;

/** The options of a run without flags. */
export const DEFAULT_OPTIONS: SimulationOptions = {
  seed: 1,
  nodes: 0,
  faults: undefined,
  scenario: undefined,
  isLeaderless: undefined,
  isCold: undefined,
  minutes: 0,
  clients: 0,
  operationsMax: Number.POSITIVE_INFINITY,
  only: undefined,
};

/** The options that the seed decides unless their flag, or its form with `--no-`, is given. */
const DRAWN_FLAGS = {
  isLeaderless: "leaderless",
  isCold: "cold",
  hasSlowLinks: "slow-links",
  hasPriorities: "priorities",
  hasFiveVoters: "five-voters",
  hasCpuTime: "cpu-time",
  hasLastingFaults: "lasting",
} as const;

/** The command line flags for `options`. Defaults are left out. */
export function flagsOf(options: SimulationOptions): string {
  const flags = [`--seed ${options.seed}`];
  if (options.nodes !== DEFAULT_OPTIONS.nodes) flags.push(`--nodes ${options.nodes}`);
  if (options.faults !== undefined) flags.push(`--faults ${options.faults.join() || "none"}`);
  if (options.scenario !== undefined) flags.push(`--scenario ${options.scenario}`);
  for (const [option, flag] of Object.entries(DRAWN_FLAGS)) {
    const isOn = options[option as keyof typeof DRAWN_FLAGS];
    if (isOn !== undefined) flags.push(isOn ? `--${flag}` : `--no-${flag}`);
  }
  if (options.evicts) flags.push("--evict");
  if (options.hasDocuments) flags.push("--documents");
  if (options.hasBundles) flags.push("--bundles");
  if (options.hasSearch) flags.push("--search");
  if (options.damagesTables) flags.push("--damage");
  if (options.minutes !== DEFAULT_OPTIONS.minutes) flags.push(`--minutes ${options.minutes}`);
  if (options.clients !== DEFAULT_OPTIONS.clients) flags.push(`--clients ${options.clients}`);
  if (Number.isFinite(options.operationsMax)) flags.push(`--operations ${options.operationsMax}`);
  if (options.only !== undefined) flags.push(`--only ${options.only.join() || "none"}`);
  return flags.join(" ");
}

/** Parses the list of fault kinds of the command line. Throws an error for people. */
export function parseFaults(text: string): readonly FaultKind[] {
  if (text === "none") return [];
  if (text === "all") return FAULT_KINDS;
  return text.split(",").map((word) => {
    const kind = FAULT_KINDS.find((known) => known === word);
    if (kind === undefined)
      throw new Error(
        `there is no fault "${word}"; choose from ${FAULT_KINDS.join(", ")}, or use all or none`,
      );
    return kind;
  });
}
