import { Progress } from "../nightly/progress.ts";
import type { Checkout } from "../nightly/records.ts";
import { Seeds } from "../nightly/seeds.ts";

const DOCUMENTATION = /^docs\/|\.md$/;

/**
 * Throws unless one commit has passed all `stages`: that of the checkout, or an ancestor that differs from it
 * only in documentation. Prints the record of that commit, or else that of the checkout.
 */
export function requireTested(
  checkout: Checkout,
  stages: readonly string[],
  seed: number,
  print: (line: string) => void,
): void {
  if (!checkout.isClean()) throw new Error("the tree has changed or untracked files; commit or remove them");
  if (new Seeds(checkout.recordsDirectory).unexplained().length > 0)
    throw new Error("a failing seed is not explained; .ci/nightly --status lists it");
  const records = commitsWithSameCode(checkout).map((commit) => {
    const lines: string[] = [];
    const progress = new Progress(checkout.recordsDirectory, seed, (line) => lines.push(line));
    return { hasPassed: progress.report(commit, stages), lines };
  });
  const passed = records.find(({ hasPassed }) => hasPassed);
  print((passed ?? records[0]!).lines.join("\n"));
  if (passed === undefined)
    throw new Error("this code has not passed all stages on one commit; run .ci/nightly");
}

function commitsWithSameCode(checkout: Checkout): string[] {
  const commits = new Set([checkout.commit]);
  // The loop also visits the commits that it adds.
  for (const commit of commits)
    for (const parent of checkout.parentsOf(commit))
      if (checkout.changesSince(parent).every((path) => DOCUMENTATION.test(path))) commits.add(parent);
  return [...commits];
}
