/** Bugs of a saturated node. */
import { type Mutant, mutant } from "./mutant.ts";

const BUDGET = "src/time/time-budget.ts";
const NO_HEARTBEATS = { find: "this.#keepAlive = keepAlive;", replace: "this.#keepAlive = () => {};" };

export const OVERLOAD_MUTANTS: readonly Mutant[] = [
  {
    name: "deliveries-ignore-the-budget",
    file: BUDGET,
    edits: [
      NO_HEARTBEATS,
      {
        find: "if (share.spentMs < share.limitMs)",
        replace: "if (kind === WORK.messages || share.spentMs < share.limitMs)",
      },
    ],
  },
  { name: "long-work-sends-no-heartbeats", file: BUDGET, edits: [NO_HEARTBEATS] },
  mutant(
    "leader-returns-no-write",
    "src/replica/write/write-queue.ts",
    '? "returned" : "staying"',
    '? "staying" : "staying"',
  ),
  mutant("leader-returns-no-read", "src/replica/read/read-path.ts", "    this.#returnLate();\n", ""),
  {
    name: "coordinator-returns-nothing",
    file: "src/coordinator/request-queue.ts",
    // A call that is not returned early is returned before its timeout, so this bug removes both.
    edits: [
      { find: "pending.request.mayReturn === true", replace: "false" },
      { find: "this.#executedMs > pending.startedMs", replace: "false" },
    ],
  },
  {
    name: "write-of-unknown-outcome-is-returned",
    file: "src/routing/forwarding-queue.ts",
    // The queue has a second defence against the mark, so this bug removes both.
    edits: [
      { find: "if (pending.mayHaveHappened) request.mayReturn = false;", replace: "" },
      {
        find: 'if (reason === "timedOut")',
        replace: 'if (reason === "leaderBusy") pending.mayHaveHappened = false;\nif (reason === "timedOut")',
      },
    ],
  },
  mutant(
    "silent-line-keeps-its-batches",
    "src/server/redis/connection/backlog-line.ts",
    "const SILENT_MS_MAX = 500;",
    "const SILENT_MS_MAX = 1e9;",
  ),
  mutant(
    "all-evals-share-a-line",
    "src/server/redis/commands/scripts.ts",
    "caller.script = script;",
    "caller.script = undefined;",
  ),
  mutant(
    "stall-counts-as-giving-up",
    "src/net/departures.ts",
    "return this.#running.at(nowMs);",
    "return nowMs;",
  ),
];
