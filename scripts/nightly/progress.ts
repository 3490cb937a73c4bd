/**
 * Which checks have passed. A stage consists of checks, such as a part of the tests, a run of the simulator
 * or a planted bug. A result stays valid until the seed or the check's inputs change (`inputs.ts`). Each
 * result is recorded at once, so an interrupted stage loses only the checks that were running.
 */
import type { Entries } from "./inputs.ts";
import { type Checkout, RecordFile } from "./records.ts";

export interface Checks {
  /** The entry files of each check, by its name. */
  readonly list: () => ReadonlyMap<string, Entries>;
  /** Runs some of the checks, prints why they fail, and calls `done` as each one ends. */
  readonly run: (names: readonly string[], done: (name: string, hasPassed: boolean) => void) => Promise<void>;
}

interface Result {
  readonly commit: string;
  readonly stage: string;
  readonly seed: number;
  readonly check: string;
  /** The hash of the check's inputs. */
  readonly inputs: string;
  readonly result: "passed" | "failed";
  /** Since the stage's previous result, or since its start. The sum is the duration of the stage. */
  readonly seconds: number;
}

export class Progress {
  readonly #checkout: Checkout;
  readonly #file: RecordFile<Result>;
  readonly #seed: number;
  readonly #print: (line: string) => void;

  constructor(checkout: Checkout, seed: number, print: (line: string) => void) {
    this.#checkout = checkout;
    this.#file = new RecordFile(checkout.recordsDirectory, "stages.jsonl");
    this.#seed = seed;
    this.#print = print;
  }

  /**
   * Runs the checks that have no valid pass, and returns whether they pass now. A tree that differs from its
   * commit runs all checks, and records none.
   */
  async complete(stage: string, checks: Checks): Promise<boolean> {
    const { commit, inputs } = this.#checkout;
    const list = checks.list();
    const known = this.#validResults(stage, list);
    const missing = new Set(list.keys().filter((name) => !hasPassed(known.get(name))));
    this.#print(`stage ${stage}: ${missing.size} of ${list.size} checks to run`);
    if (missing.size === 0) return true;
    let previousMs = performance.now();
    await checks.run([...missing], (check, isPass) => {
      if (isPass) missing.delete(check);
      const seconds = Math.round(performance.now() - previousMs) / 1000;
      previousMs = performance.now();
      const key = { stage, seed: this.#seed, check, inputs: inputs.hashOf(list.get(check)!) };
      if (this.#checkout.isClean())
        this.#file.add({ commit, ...key, result: isPass ? "passed" : "failed", seconds });
    });
    return missing.size === 0;
  }

  /** Prints the valid records of these stages, and returns whether all their checks have passed. */
  report(stages: Readonly<Record<string, Checks>>): boolean {
    this.#print(`commit ${this.#checkout.commit}, seed ${this.#seed}`);
    const states = Object.entries(stages).map(([stage, checks]) => this.#reportStage(stage, checks));
    this.#print(`${states.filter(Boolean).length} of ${states.length} stages passed`);
    return states.every(Boolean);
  }

  #reportStage(stage: string, checks: Checks): boolean {
    const list = checks.list();
    const known = this.#validResults(stage, list);
    const passed = [...known.values()].filter(hasPassed).length;
    const state = passed === list.size ? "passed" : passed < known.size ? "failed" : "incomplete";
    const seconds = Math.round([...known.values()].flat().reduce((sum, each) => sum + each.seconds, 0));
    this.#print(`${stage.padEnd(15)}${state.padEnd(12)}${passed} of ${list.size} checks, ${seconds} s`);
    // A check that fails only sometimes has found a bug too, so a later pass does not hide its failure.
    for (const [check, results] of known)
      if (results.some(({ result }) => result === "failed"))
        this.#print(`  ${hasPassed(results) ? "passed only when repeated" : "failed"}: ${check}`);
    return state === "passed";
  }

  /** The results that apply to this tree and seed, by check, the oldest first. */
  #validResults(stage: string, list: ReadonlyMap<string, Entries>): Map<string, Result[]> {
    const valid = (this.#checkout.isClean() ? this.#file.read() : []).filter(
      (line) =>
        line.stage === stage &&
        line.seed === this.#seed &&
        list.has(line.check) &&
        line.inputs === this.#checkout.inputs.hashOf(list.get(line.check)!),
    );
    return Map.groupBy(valid, ({ check }) => check);
  }
}

function hasPassed(results: readonly Result[] | undefined): boolean {
  return results?.at(-1)?.result === "passed";
}
