/** The command line of `bun run sim`. */
import { Command, InvalidArgumentError, Option } from "commander";
import { FAULT_KINDS } from "../faults/fault-kinds.ts";
import { SCENARIOS } from "../scenarios/scenarios.ts";
import { DEFAULT_OPTIONS, NODES_MAX, parseFaults, type SimulationOptions } from "./options.ts";

export interface SimArguments {
  readonly options: SimulationOptions;
  readonly runs: number;
  readonly workers: number;
  readonly trace: boolean;
  readonly shrink: boolean;
  /** Start no more runs once one has failed. */
  readonly bail: boolean;
}

/** The exit code for invalid arguments. A failed run has exit code 1. */
export const EXIT_USAGE = 2;

/** Throws commander's error after it has printed the problem. Prints the help if the arguments ask for it. */
export function parseSimArguments(argv: readonly string[]): SimArguments {
  const command = new Command("sim")
    .description(
      "Run a whole simulated cluster under random faults, and check it. The seed decides everything.",
    )
    .option("--seed <n>", "seed of the run, or of the first of several runs (default: random)", atLeast(0))
    .option("--runs <n>", "number of runs, with the seeds that follow", atLeast(1), 1)
    .option(
      "--nodes <n>",
      `nodes that found the cluster, up to ${NODES_MAX} (0: the seed decides)`,
      atLeast(0, NODES_MAX),
    )
    .option(
      "--faults <list>",
      `kinds of faults, separated by commas: ${FAULT_KINDS.join(", ")}; or all, or none (default: the seed decides)`,
      kinds,
    )
    .addOption(
      new Option("--scenario <name>", "what the run is about (default: the seed decides)").choices(SCENARIOS),
    )
    .option("--leaderless", "with leaderless keyspaces beside the others (default: the seed decides)")
    .option("--no-leaderless", "without them")
    .option("--cold", "with disks that delay reads and slow writes down (default: the seed decides)")
    .option("--no-cold", "without them")
    .option("--slow-links", "with slow links between the nodes, and long values (default: the seed decides)")
    .option("--no-slow-links", "without them")
    .option("--priorities", "with leader priorities (default: the seed decides)")
    .option("--no-priorities", "without them")
    .option("--five-voters", "with five voters in each group (default: the seed decides)")
    .option("--no-five-voters", "without them")
    .option("--cpu-time", "with work that takes time, long steps and backlogs (default: the seed decides)")
    .option("--no-cpu-time", "without them")
    .option("--lasting", "with rounds of lasting faults after the others (default: the seed decides)")
    .option("--no-lasting", "without them")
    .option("--evict", "with an evicting keyspace beside the others")
    .option("--search", "with a search index, whose results are compared with a model")
    .option("--documents", "with a JSON document and a Bloom filter beside the other keys")
    .option("--bundles", "with many pipelines that share bundles, in the scenarios transactions and backup")
    .option("--damage", "with damage to the tables of one or two nodes, which must repair themselves")
    .option("--minutes <m>", "how many simulated minutes faults happen (0: the seed decides)", fraction)
    .option("--clients <n>", "number of clients (0: the seed decides)", atLeast(0))
    .option("--operations <n>", "most operations that the clients start", atLeast(0))
    .option("--only <list>", "numbers of the planned faults that happen, separated by commas", numbers)
    .option("--workers <n>", "processes that share the runs", atLeast(1), navigator.hardwareConcurrency)
    .option("--trace", "print every event", false)
    .option("--shrink", "after a failure, search for a smaller run that fails in the same way", false)
    .option("--bail", "start no more runs after a failure", false);
  command.exitOverride();
  command.parse(argv, { from: "user" });
  const given = command.opts();
  const options: SimulationOptions = {
    seed: given.seed ?? Math.floor(Math.random() * 2 ** 31),
    nodes: given.nodes ?? DEFAULT_OPTIONS.nodes,
    faults: given.faults,
    scenario: given.scenario,
    isLeaderless: given.leaderless,
    isCold: given.cold,
    hasSlowLinks: given.slowLinks,
    hasPriorities: given.priorities,
    hasFiveVoters: given.fiveVoters,
    hasCpuTime: given.cpuTime,
    hasLastingFaults: given.lasting,
    evicts: given.evict,
    hasDocuments: given.documents,
    hasBundles: given.bundles,
    hasSearch: given.search,
    damagesTables: given.damage,
    minutes: given.minutes ?? DEFAULT_OPTIONS.minutes,
    clients: given.clients ?? DEFAULT_OPTIONS.clients,
    operationsMax: given.operations ?? DEFAULT_OPTIONS.operationsMax,
    only: given.only,
  };
  const { runs, workers, trace, shrink, bail } = given;
  if (runs > 1 && (trace || shrink)) {
    const flag = trace ? "--trace" : "--shrink";
    command.error(
      `error: ${flag} works with one run only; --runs ${runs} prints a command with --trace for each failed run`,
    );
  }
  return { options, runs, workers, trace, shrink, bail };
}

/** Parses a flag's whole number within bounds, both included. */
export function atLeast(least: number, most = Number.MAX_SAFE_INTEGER): (text: string) => number {
  const bounds = most === Number.MAX_SAFE_INTEGER ? `of at least ${least}` : `from ${least} to ${most}`;
  return (text) => {
    // Number("") is 0.
    const number = /^\d+$/.test(text) ? Number(text) : Number.NaN;
    if (!(number >= least && number <= most))
      throw new InvalidArgumentError(`expected a whole number ${bounds}`);
    return number;
  };
}

function fraction(text: string): number {
  const number = text.trim() === "" ? Number.NaN : Number(text);
  if (!(number >= 0 && number <= 60)) throw new InvalidArgumentError("expected a number from 0 to 60");
  return number;
}

function kinds(text: string): SimulationOptions["faults"] {
  try {
    return parseFaults(text);
  } catch (error) {
    throw new InvalidArgumentError((error as Error).message);
  }
}

function numbers(text: string): readonly number[] {
  if (text === "none") return [];
  return text.split(",").map(atLeast(0));
}
