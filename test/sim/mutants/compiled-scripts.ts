/** Bugs that leave a hot key stale, or that leave a trace of a compiled script which has bailed out. */
import { type Mutant, mutant } from "./mutant.ts";

const HOT_KEYS = "src/data/hot/hot-keys.ts";
const TRANSACTION = "src/replica/write/write-transaction.ts";
const EXECUTION = "src/redis/runner/execution.ts";

export const COMPILED_SCRIPT_MUTANTS: readonly Mutant[] = [
  mutant("hot-key-survives-an-ordinary-write", TRANSACTION, "this.hotKeys?.logged(mutation);", ""),
  mutant("hot-key-survives-a-flush", HOT_KEYS, 'if (mutation.kind === "clear") this.clear();', ""),
  mutant(
    "hot-key-survives-its-term",
    TRANSACTION,
    "this.hotKeys?.clear();",
    "if (this.#attempt) this.hotKeys?.clear();",
  ),
  mutant(
    "hot-key-survives-a-rollback",
    TRANSACTION,
    "#savepoint) this.forgetDecoded();",
    "#savepoint) this.#kept.clear();",
  ),
  mutant("hot-key-never-expires", HOT_KEYS, " || hasExpired(hot.deadline, nowMs)", ""),
  mutant(
    "hot-key-ignores-locks",
    HOT_KEYS,
    "scope.expectUnlocked(scope.use(hot.shard), hot.key);",
    "scope.use(hot.shard);",
  ),
  mutant("bail-out-keeps-its-writes", EXECUTION, "this.#transaction.undoAttempt();", ""),
  mutant("bail-out-keeps-its-messages", EXECUTION, "this.messages.length = attempt.messages;", ""),
  mutant(
    "bail-out-loses-compacted-writes",
    TRANSACTION,
    "if (attempt !== undefined) attempt.earlier",
    "if (false) attempt.earlier",
  ),
  mutant(
    "combined-edit-hides-a-change",
    "src/replica/write/combine-edits.ts",
    " && !separatesChanges(mutations[i + 1])",
    "",
  ),
  mutant("combined-edit-passes-a-copy", "src/replica/write/combine-edits.ts", 'case "copyPages":', ""),
];
