/** Bugs of transactions and scripts. */
import { type Mutant, mutant } from "./mutant.ts";

const EVALUATOR = "src/shard/call-evaluator.ts";

export const CALL_MUTANTS: readonly Mutant[] = [
  mutant(
    "watched-keys-never-change",
    EVALUATOR,
    "    return this.#parts.machine.marks.isUnchanged(draft.locate(this.#keyspace, key), exists, mark);",
    "    return exists || mark !== undefined;",
  ),
  mutant(
    "calls-run-before-the-log-is-applied",
    "src/shard/write/write-queue.ts",
    "      this.#held.length > 0 && this.#gathering === undefined && this.#core.lastIndex === this.#state.index\n",
    "      this.#held.length > 0 && this.#gathering === undefined\n",
  ),
];
