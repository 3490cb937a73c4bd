import { DETECTING_RUNS } from "./detecting-runs.ts";
import { DETECTING_TESTS } from "./detecting-tests.ts";

/** What catches a planted bug: the flags of `bun run sim`, or a test file and a part of a test's name. */
export type Detector = { readonly sim: string } | { readonly file: string; readonly test: string };

export const DETECTORS: readonly (readonly [mutant: string, detector: Detector])[] = [
  ...Object.entries(DETECTING_RUNS).flatMap(([sim, names]) => names.map((name) => [name, { sim }] as const)),
  ...Object.entries(DETECTING_TESTS).flatMap(([file, tests]) =>
    Object.entries(tests).map(([name, test]) => [name, { file, test }] as const),
  ),
];

/** Throws if the bug has none. */
export function detectorOf(mutant: string): Detector {
  const found = DETECTORS.find(([name]) => name === mutant);
  if (found === undefined)
    throw new Error(`${mutant} is in neither detecting-runs.ts nor detecting-tests.ts`);
  return found[1];
}
