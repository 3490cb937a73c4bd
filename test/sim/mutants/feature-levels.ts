/** Bugs of clusters with several versions. */
import { type Mutant, mutant } from "./mutant.ts";

const FEATURE_LEVELS = "src/cluster/membership/feature-levels.ts";

export const FEATURE_LEVEL_MUTANTS: readonly Mutant[] = [
  mutant(
    "new-command-is-used-too-early",
    FEATURE_LEVELS,
    'if (current < levelOf("programs").level || news.length === 0) return undefined;',
    "if (news.length === 0) return undefined;",
  ),
  mutant(
    "level-rises-with-the-first-upgraded-node",
    FEATURE_LEVELS,
    "const supported = Math.min(",
    "const supported = Math.max(",
  ),
];
