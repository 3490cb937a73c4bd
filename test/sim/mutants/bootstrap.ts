/** Bugs of founding a cluster while founders lose their disks. */
import { type Mutant, mutant } from "./mutant.ts";

const BOOTSTRAP = "src/cluster/membership/bootstrap.ts";

export const BOOTSTRAP_MUTANTS: readonly Mutant[] = [
  mutant(
    "founders-vote-before-all-have-met",
    BOOTSTRAP,
    "    return this.#others.length === 0 || this.#state.isRecordedByAll;\n",
    "    return true;\n",
  ),
  mutant(
    "founders-notes-are-ignored",
    "src/cluster/membership/membership.ts",
    "      bootstrap.incarnations[hello.node] ??\n      this.#seen.get(hello.node)?.incarnation;\n",
    "      undefined;\n",
  ),
];
