/** Bugs that leave a trace of a compiled script which has bailed out. */
import { type Mutant, mutant } from "./mutant.ts";

const TRANSACTION = "src/replica/write/transaction-writes.ts";
const EXECUTION = "src/redis/runner/execution.ts";

export const COMPILED_SCRIPT_MUTANTS: readonly Mutant[] = [
  mutant("bail-out-keeps-its-writes", EXECUTION, "this.#transaction.undoAttempt();", ""),
  mutant("bail-out-keeps-its-messages", EXECUTION, "this.messages.length = attempt.messages;", ""),
  mutant("bail-out-loses-compacted-writes", TRANSACTION, "attempt.earlier ??= ", "void "),
  mutant(
    "combined-edit-hides-a-change",
    "src/replica/write/combine-edits.ts",
    " && !separatesChanges(mutations[i + 1])",
    "",
  ),
  mutant("combined-edit-passes-a-copy", "src/replica/write/combine-edits.ts", 'case "copyPages":', ""),
];
