/** Bugs of clusters with several versions. */
import { type Mutant, mutant } from "./mutant.ts";

const FEATURE_LEVELS = "src/cluster/membership/feature-levels.ts";

export const FEATURE_LEVEL_MUTANTS: readonly Mutant[] = [
  mutant("level-rises-with-the-first-upgraded-node", FEATURE_LEVELS, "programs.every(", "programs.some("),
];
