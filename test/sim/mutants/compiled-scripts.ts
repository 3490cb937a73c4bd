/** Bugs that confuse the arguments of a compiled script, or leave a trace of one that has bailed out. */
import { type Mutant, mutant } from "./mutant.ts";

const TRANSACTION = "src/replica/write/transaction-writes.ts";
const WORDS = "src/redis/lua/compiled/words.ts";
const EXECUTION = "src/redis/runner/execution.ts";

export const COMPILED_SCRIPT_MUTANTS: readonly Mutant[] = [
  mutant("words-pile-up", WORDS, "this.#byName.size === WORDS_MAX", "false"),
  mutant("word-has-a-wrong-slot", WORDS, "slotOf(this.bytes)", "0"),
  mutant("slow-command-skips-the-time-limit", EXECUTION, "microseconds >= SLOW_COMMAND_US", "false"),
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
