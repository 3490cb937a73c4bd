/**
 * The results of fresh seeds. A seed that has failed is kept until it is explained. A later pass is no
 * explanation, because almost any change of the code gives a seed another run.
 */
import { commandOf, type SimulatorRun } from "./profiles.ts";
import { type Checkout, RecordFile } from "./records.ts";

/** A run of the simulator or a part of the stage `seeded`. */
export type Trial = SimulatorRun | { readonly seed: number; readonly part: string };

interface Result {
  /** Ends with `-dirty` if the tree differed from its commit. */
  readonly commit: string;
  readonly trial: Trial;
  /** Missing if the trial has passed. */
  readonly problem?: string | undefined;
}

interface Explanation {
  readonly seed: number;
  readonly explanation: string;
}

export class Seeds {
  readonly #results: RecordFile<Result>;
  readonly #explanations: RecordFile<Explanation>;

  constructor(directory: string) {
    this.#results = new RecordFile(directory, "seeds.jsonl");
    this.#explanations = new RecordFile(directory, "explanations.jsonl");
  }

  record(checkout: Pick<Checkout, "commit" | "isClean">, trial: Trial, problem: string | undefined): void {
    const commit = checkout.isClean() ? checkout.commit : `${checkout.commit}-dirty`;
    this.#results.add({ commit, trial, problem: problem?.split("\n", 1)[0] });
  }

  /** The first failure of each trial that has no explanation, on whichever commit. */
  unexplained(): Result[] {
    const explained = this.#explained();
    return failuresOf(this.#results.read()).filter(({ trial }) => !explained.has(trial.seed));
  }

  /** Returns false if the seed has never failed. */
  explain(seed: number, explanation: string): boolean {
    if (!failuresOf(this.#results.read()).some(({ trial }) => trial.seed === seed)) return false;
    this.#explanations.add({ seed, explanation });
    return true;
  }

  /** Describes the seeds that ran on a commit, and then all failures that have no explanation. */
  report(commit: string): string[] {
    const results = this.#results.read().filter((result) => result.commit === commit);
    const count = (some: readonly Result[]): number => new Set(some.map(({ trial }) => trial.seed)).size;
    const failures = failuresOf(results);
    const explained = this.#explained();
    const unexplained = this.unexplained();
    return [
      `${count(results)} fresh seeds ran on this commit, and ${count(failures)} failed`,
      ...failures
        .filter(({ trial }) => explained.has(trial.seed))
        .map(({ trial }) => `  explained: ${repetitionOf(trial)}: ${explained.get(trial.seed)}`),
      ...unexplained.map(
        ({ commit, trial, problem }) => `  unexplained, at ${commit}: ${repetitionOf(trial)}: ${problem}`,
      ),
      `${count(unexplained)} failing seeds have no explanation`,
    ];
  }

  #explained(): Map<number, string> {
    return new Map(this.#explanations.read().map(({ seed, explanation }) => [seed, explanation]));
  }
}

function failuresOf(results: readonly Result[]): Result[] {
  const failures = results.filter(({ problem }) => problem !== undefined);
  return [...Map.groupBy(failures, ({ trial }) => repetitionOf(trial)).values()].map(([first]) => first!);
}

export function repetitionOf(trial: Trial): string {
  return "flags" in trial
    ? commandOf(trial)
    : `SEED=${trial.seed} bun scripts/run-tests.ts --stage seeded ${trial.part}`;
}
