/**
 * Which checks a commit has passed. A stage consists of checks, such as a part of the tests, a run of the
 * simulator or a planted bug. Each result is recorded at once, so an interrupted stage loses only the checks
 * that were running.
 */
import { type Checkout, RecordFile } from "./records.ts";

export interface Checks {
  readonly names: () => readonly string[];
  /** Runs some of the checks, prints why they fail, and calls `done` as each one ends. */
  readonly run: (names: readonly string[], done: (name: string, hasPassed: boolean) => void) => Promise<void>;
}

interface Result {
  readonly commit: string;
  readonly stage: string;
  readonly seed: number;
  readonly check: string;
  readonly result: "passed" | "failed";
  /** Since the stage's previous result, or since its start. The sum is the duration of the stage. */
  readonly seconds: number;
  /** The number of checks in the stage. */
  readonly checks: number;
}

export class Progress {
  readonly #file: RecordFile<Result>;
  readonly #seed: number;
  readonly #print: (line: string) => void;

  constructor(directory: string, seed: number, print: (line: string) => void) {
    this.#file = new RecordFile(directory, "stages.jsonl");
    this.#seed = seed;
    this.#print = print;
  }

  /**
   * Runs the checks that the commit has not passed with this seed, and returns whether they pass now. A tree
   * that differs from its commit runs all checks, and records none.
   */
  async complete(
    stage: string,
    checks: Checks,
    checkout: Pick<Checkout, "commit" | "isClean">,
  ): Promise<boolean> {
    const { commit } = checkout;
    const names = checks.names();
    const known = latestOf(checkout.isClean() ? this.#resultsOf(commit, stage) : []);
    const missing = new Set(names.filter((name) => known.get(name) !== "passed"));
    this.#print(`stage ${stage}: ${missing.size} of ${names.length} checks to run`);
    if (missing.size === 0) return true;
    let previousMs = performance.now();
    await checks.run([...missing], (check, hasPassed) => {
      if (hasPassed) missing.delete(check);
      const seconds = Math.round(performance.now() - previousMs) / 1000;
      previousMs = performance.now();
      const result = hasPassed ? "passed" : "failed";
      if (checkout.isClean())
        this.#file.add({ commit, stage, seed: this.#seed, check, result, seconds, checks: names.length });
    });
    return missing.size === 0;
  }

  /** Prints the record of a commit, and returns whether it has passed all these stages. */
  report(commit: string, stages: readonly string[]): boolean {
    this.#print(`commit ${commit}, seed ${this.#seed}`);
    const passed = stages.filter((stage) => this.#reportStage(commit, stage));
    this.#print(`${passed.length} of ${stages.length} stages passed`);
    return passed.length === stages.length;
  }

  #reportStage(commit: string, stage: string): boolean {
    const results = this.#resultsOf(commit, stage);
    if (results.length === 0) {
      this.#print(`${stage.padEnd(15)}not run`);
      return false;
    }
    const latest = latestOf(results);
    const passed = [...latest.values()].filter((result) => result === "passed").length;
    const { checks } = results[0]!;
    const state = passed === checks ? "passed" : passed < latest.size ? "failed" : "incomplete";
    const seconds = Math.round(results.reduce((sum, result) => sum + result.seconds, 0));
    this.#print(`${stage.padEnd(15)}${state.padEnd(12)}${passed} of ${checks} checks, ${seconds} s`);
    // A check that fails only sometimes has found a bug too, so a later pass does not hide its failure.
    for (const check of new Set(
      results.filter(({ result }) => result === "failed").map(({ check }) => check),
    ))
      this.#print(`  ${latest.get(check) === "passed" ? "passed only when repeated" : "failed"}: ${check}`);
    return state === "passed";
  }

  #resultsOf(commit: string, stage: string): Result[] {
    return this.#file
      .read()
      .filter((line) => line.commit === commit && line.stage === stage && line.seed === this.#seed);
  }
}

function latestOf(results: readonly Result[]): Map<string, Result["result"]> {
  return new Map(results.map(({ check, result }) => [check, result]));
}
