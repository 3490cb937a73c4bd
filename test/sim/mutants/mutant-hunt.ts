/**
 * Plants bugs one at a time, and runs the detector of each. A failure counts only if the same run or test
 * passes without the bug, so neither a real bug nor a broken detector can pass for a success.
 */
import { parseSimArguments } from "../runs/arguments.ts";
import type { Detector } from "./detectors.ts";
import type { Mutant } from "./mutant.ts";
import { type Failure, MutantTree } from "./mutant-tree.ts";

export interface HuntOptions {
  readonly targets: readonly { readonly mutant: Mutant; readonly detector: Detector }[];
  /** The maximum number of seeds that the simulator tries for one bug. */
  readonly seedsMax: number;
  /** Replaces the detectors' first seeds. */
  readonly firstSeed?: number | undefined;
  /** How many bugs are hunted at the same time. */
  readonly workers: number;
  /** Called once for each bug, in no particular order. */
  readonly done: (hunt: Hunt) => void;
}

export interface Hunt {
  readonly mutant: string;
  readonly caught: boolean;
  readonly by: "sim" | "test";
  /** How many seeds were run. */
  readonly seeds: number;
  /** The seed that failed. */
  readonly seed?: number;
  /** The first words of the failure, or the reason why it does not count. */
  readonly problem?: string;
}

export const DEFAULT_SEEDS_MAX = 40;
/** The general runs get more seeds, because only some of them draw what a bug needs. */
const GENERAL_SEEDS_MAX = 100;
/** A detector with flags gets nothing that it does not ask for. */
const PLAIN = "--no-cold --no-slow-links --no-priorities --no-five-voters --no-cpu-time --no-lasting";

/** These errors show that the text of a planted bug no longer fits the code around it. */
const OUTDATED = /\bReferenceError\b.*|\S+ is not (defined|a function)\b/;
const PROBLEM_CHARACTERS_MAX = 120;

/** By detector and seed: the result without a bug. Many bugs share one. */
type Controls = Map<string, Promise<Failure | undefined>>;

export async function huntMutants(options: HuntOptions): Promise<void> {
  const targets = options.targets.values();
  const controls: Controls = new Map();
  const work = async (): Promise<void> => {
    using tree = new MutantTree();
    for (const { mutant, detector } of targets) {
      const by = "sim" in detector ? "sim" : "test";
      const { caught, ...rest } = await hunt(tree, mutant, detector, options, controls).catch(
        (error: Error) => ({ caught: false, seeds: 0, problem: error.message }),
      );
      options.done({ mutant: mutant.name, caught, by, ...rest });
    }
  };
  await Promise.all(Array.from({ length: Math.min(options.workers, options.targets.length) }, work));
}

async function hunt(
  tree: MutantTree,
  mutant: Mutant,
  detector: Detector,
  options: HuntOptions,
  controls: Controls,
): Promise<Omit<Hunt, "mutant" | "by">> {
  const { ownSeed, seedsMax, run } = attemptsOf(tree, detector, options.seedsMax);
  const firstSeed = options.firstSeed ?? ownSeed;
  let failure: Failure | undefined;
  {
    using _bug = tree.plant(mutant);
    failure = await run(firstSeed, seedsMax);
  }
  if (failure === undefined) return { caught: false, seeds: seedsMax };
  const { seed, problem } = failure;
  const tried = { seeds: seed - firstSeed + 1, seed };
  const outdated = OUTDATED.exec(problem)?.[0];
  if (outdated !== undefined)
    return { caught: false, ...tried, problem: `the planted bug is outdated: ${firstWordsOf(outdated)}` };
  const key = JSON.stringify([detector, seed]);
  if (!controls.has(key)) controls.set(key, run(seed, 1));
  const control = await controls.get(key);
  return control === undefined
    ? { caught: true, ...tried, problem: firstWordsOf(problem) }
    : { caught: false, ...tried, problem: `it also fails without the bug: ${firstWordsOf(control.problem)}` };
}

interface Attempts {
  readonly ownSeed: number;
  readonly seedsMax: number;
  readonly run: (firstSeed: number, seeds: number) => Promise<Failure | undefined>;
}

/** A test gets one seed only, because it must catch its bug with any. */
function attemptsOf(tree: MutantTree, detector: Detector, seedsMax: number): Attempts {
  if ("test" in detector)
    return { ownSeed: 1, seedsMax: 1, run: (seed) => tree.test(detector.file, detector.test, seed) };
  const isGeneral = detector.sim === "";
  const { options } = parseSimArguments(
    `--seed 1 ${isGeneral ? "" : PLAIN} ${detector.sim}`.trim().split(/\s+/),
  );
  return {
    ownSeed: options.seed,
    seedsMax: isGeneral ? Math.ceil((seedsMax * GENERAL_SEEDS_MAX) / DEFAULT_SEEDS_MAX) : seedsMax,
    run: (seed, seeds) => tree.simulate({ ...options, seed }, seeds),
  };
}

function firstWordsOf(problem: string): string {
  return problem.split("\n", 1)[0]!.slice(0, PROBLEM_CHARACTERS_MAX);
}
