import { type Checks, Progress } from "../nightly/progress.ts";
import type { Checkout } from "../nightly/records.ts";
import { Seeds } from "../nightly/seeds.ts";

/** Prints the valid records of `stages`, and throws unless each of their checks has passed. */
export function requireTested(
  checkout: Checkout,
  stages: Readonly<Record<string, Checks>>,
  seed: number,
  print: (line: string) => void,
): void {
  if (!checkout.isClean()) throw new Error("the tree has changed or untracked files; commit or remove them");
  if (new Seeds(checkout.recordsDirectory).unexplained().length > 0)
    throw new Error("a failing seed is not explained; .ci/nightly --status lists it");
  if (!new Progress(checkout, seed, print).report(stages))
    throw new Error("some checks have not passed with their present inputs; run .ci/nightly");
}
