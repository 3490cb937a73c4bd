import type { RunResult } from "../simulation.ts";
import type { SimulationOptions } from "./options.ts";

/** The maximum number of runs that the search takes. */
const RUNS_MAX = 150;
/** How many shorter durations are tried. */
const SHORTER_TIMES = 6;

export interface Shrinking {
  /** The options that failed, and the result. */
  readonly options: SimulationOptions;
  readonly failure: RunResult;
  /**
   * Runs a candidate. A run that takes too long must be stopped and must count as another kind of failure.
   */
  readonly attempt: (candidate: SimulationOptions) => Promise<RunResult>;
  /** Called with a line for each smaller run that fails in the same way. */
  readonly print: (line: string) => void;
}

/**
 * Searches for a smaller run with the same failure: less time, and fewer faults, nodes, clients and
 * operations. The failure may be of another node, shard or entry, but must be of the same kind. Returns the
 * smallest failing options that were found.
 */
export async function shrink({ options, failure, attempt, print }: Shrinking): Promise<SimulationOptions> {
  const kind = kindOfProblem(failure.problem);
  let best = options;
  let smallest = failure;
  let runs = 0;
  const fails = async (candidate: SimulationOptions, what: string): Promise<boolean> => {
    if (runs++ >= RUNS_MAX) return false;
    const result = await attempt(candidate);
    if (result.ok || kindOfProblem(result.problem) !== kind) return false;
    best = candidate;
    smallest = result;
    print(`still fails with ${what}: ${result.problem?.split("\n")[0]}`);
    return true;
  };

  const { profile } = failure;
  if (profile !== undefined) {
    // The shorter plan is the start of the longer one, so this comes before single faults are left out.
    let tooShortMs = 0;
    let longMs = profile.faultsMs;
    for (let step = 0; step < SHORTER_TIMES; step++) {
      const faultsMs = (tooShortMs + longMs) / 2;
      const minutes = Math.ceil(faultsMs / 60) / 1000;
      if (await fails({ ...best, minutes }, `${Math.round(faultsMs)} ms of faults`)) longMs = faultsMs;
      else tooShortMs = faultsMs;
    }
  }
  let kept = options.only ?? everyNumber(smallest.planned);
  for (let size = kept.length; size >= 1; size = Math.floor(size / 2)) {
    for (let start = 0; start < kept.length; ) {
      const fewer = [...kept.slice(0, start), ...kept.slice(start + size)];
      if (await fails({ ...best, only: fewer }, `${fewer.length} faults`)) kept = fewer;
      else start += size;
    }
  }
  if (profile === undefined) return best;
  // The scenario depends on the fault kinds and the nodes, unless it is given.
  const { scenario } = profile;
  if (profile.kinds.includes("members")) {
    const faults = profile.kinds.filter((other) => other !== "members");
    await fails({ ...best, scenario, faults }, "no change of members");
  }
  for (let nodes = 1; nodes < profile.nodes; nodes += 2) {
    if (await fails({ ...best, scenario, nodes }, `${nodes} nodes`)) break;
  }
  for (let clients = 1; clients < profile.clients; clients *= 2) {
    if (await fails({ ...best, clients }, `${clients} clients`)) break;
  }
  const { operations: most } = smallest;
  for (let operations = 1; operations < most; operations *= 2) {
    if (await fails({ ...best, operationsMax: operations }, `${operations} operations`)) break;
  }
  return best;
}

/** The first line of a problem without names, values and numbers. */
export function kindOfProblem(problem = ""): string {
  const words = problem
    .split("\n", 1)[0]!
    .replace(/"[^"]*"/g, "")
    .replace(/the system group/g, "shard 0")
    .replace(/[^\s,:;()]*\d[^\s,:;()]*|\bundefined\b/g, "#");
  return words.replace(/\s+/g, " ").trim();
}

function everyNumber(count: number): readonly number[] {
  return Array.from({ length: count }, (_, number) => number);
}
