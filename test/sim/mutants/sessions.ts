/** Bugs of sessions, of commands and of the responses that clients get. */
import { type Mutant, mutant } from "./mutant.ts";

const SESSIONS = "src/replica/state/sessions.ts";

export const SESSION_MUTANTS: readonly Mutant[] = [
  mutant("retried-write-happens-again", SESSIONS, "    session.responses.set(stamp.sequence, kept);\n", ""),
  mutant(
    "sessions-are-not-in-the-tables",
    "src/replica/applied-state.ts",
    "      dump: this.#deps.machine.dump(),\n      bank:",
    "      dump: null,\n      bank:",
  ),
  mutant(
    "sessions-are-not-in-the-snapshot",
    "src/replica/applied-state.ts",
    "    this.#deps.machine.restore(head.dump);\n",
    "",
  ),
  mutant(
    "entries-are-applied-by-the-nodes-own-clock",
    "src/replica/applied-state.ts",
    "reader.timeMs = this.#logTimeMs;",
    "reader.timeMs = Math.floor(this.#deps.clock.wallMs());",
  ),
  mutant(
    "session-numbers-by-the-nodes-memory",
    SESSIONS,
    "    this.#next = next;\n",
    "    if (next === 0) this.#next = next;\n",
  ),
  mutant(
    "session-answers-are-lost-in-a-dump",
    SESSIONS,
    "    return [this.#next, rows] satisfies SessionDump;",
    "    return [this.#next, rows.map(([id, used, floor]) => [id, used, floor, []] as const)] satisfies SessionDump;",
  ),
  mutant(
    "answers-for-another-leaders-entry",
    "src/replica/write/proposals.ts",
    "      if (first.term === entryTerm) {\n        if (first.index !== index) return undefined;\n",
    "      if (first.index === index) {\n",
  ),
  mutant(
    "reads-before-they-are-applied",
    "src/replica/read/read-queue.ts",
    "if (index === undefined || index > applied) continue;",
    "if (index === undefined || index > applied + 1) continue;",
  ),
  mutant(
    "compare-and-set-ignores-a-mismatch",
    "src/data/string.ts",
    "if (!matches) return FALSE;",
    "if (!matches && current === undefined) return FALSE;",
  ),
  mutant(
    "batch-is-not-atomic",
    "src/data/requests.ts",
    "of request.entries) ",
    "of request.entries.slice(request.entries.length > 2 && transaction.nowMs % 2 === 0 ? 1 : 0)) ",
  ),
  mutant(
    "command-misses-the-previous-write",
    "src/replica/state/apply-buffer.ts",
    "    this.commit();\n    return this.chunks.isUsed",
    "    return this.chunks.isUsed",
  ),
];
