/** Bugs of the recovery after a majority was lost. */
import { type Mutant, mutant } from "./mutant.ts";

export const RECOVERY_MUTANTS: readonly Mutant[] = [
  mutant(
    "recovery-takes-the-shortest-log",
    "src/cli/recovery-plan.ts",
    "other.lastIndex - one.lastIndex",
    "one.lastIndex - other.lastIndex",
  ),
  mutant(
    "recovery-leaves-locks",
    "src/coordinator/coordinator.ts",
    "generation.epoch !== this.#deps.epoch()",
    "false",
  ),
];
