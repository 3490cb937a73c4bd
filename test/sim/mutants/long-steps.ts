/** Bugs of long and large steps, and their pauses. */
import { type Mutant, mutant } from "./mutant.ts";

const GATE = "src/replica/write/large-step-gate.ts";
const PAUSES = "src/time/pauses.ts";
const ROUNDS = "src/server/redis/sharing/rounds.ts";
const STALE_POPS = "src/replica/write/stale-pops.ts";

export const LONG_STEP_MUTANTS: readonly Mutant[] = [
  mutant("timeouts-run-during-a-pause", PAUSES, "if (this.#recent.length === 0) return", "return"),
  mutant("excuse-never-ends", PAUSES, "const EXCUSED_MS = 10_000;", "const EXCUSED_MS = 60_000;"),
  mutant("node-does-not-rest", PAUSES, "if (workedMs > BLOCKED_MS)", "if (false)"),
  mutant(
    "follower-ignores-a-pause",
    "src/raft/raft.ts",
    '!this.#config.isExcused?.(leader, "leader")',
    "true",
  ),
  mutant(
    "leader-ignores-a-pause",
    "src/raft/leadership.ts",
    'this.#config.isExcused?.(follower.node, "follower")',
    "false",
  ),
  mutant("gossip-ignores-a-pause", "src/gossip/gossip.ts", "this.#isExcused?.(node)", "false"),
  mutant(
    "runaway-gets-no-penalty",
    "src/redis/runner/runner.ts",
    "else this.#longSteps.penalize(name, sizeError);",
    ";",
  ),
  mutant("large-data-announces-no-pause", PAUSES, "if (bytes <= this.largeBytes) return;", "return;"),
  mutant("large-steps-run-together", GATE, "this.#longestPendingBytes() > this.bytesMin", "false"),
  mutant(
    "undone-step-takes-no-turn",
    "src/server/redis/connection/sent-batch.ts",
    "this.hasRested = true;",
    ";",
  ),
  mutant("round-ignores-a-pause", ROUNDS, "pauses.excuses(node) || mayBeBlocked(node)", "mayBeBlocked(node)"),
  mutant("round-ends-before-a-pause-is-announced", ROUNDS, " || mayBeBlocked(node)", ""),
  mutant(
    "change-of-metadata-ignores-a-pause",
    "src/cluster/pending-answers.ts",
    "this.#timeouts.startedBefore(this.#timeoutMs)",
    "this.#clock.nowMs() - this.#timeoutMs",
  ),
  mutant(
    "excused-node-counts-for-a-change-of-members",
    "src/raft/leadership.ts",
    "follower !== undefined && this.#responds(follower)",
    "follower?.answeredAt !== undefined && this.isActive(follower)",
  ),
  mutant(
    "large-entry-is-read-unannounced",
    "src/replica/log/group-log.ts",
    "this.#beforeRead?.(location.length)",
    "",
  ),
  mutant(
    "leader-reads-a-large-entry-for-a-probe",
    "src/raft/leadership.ts",
    "log.bytesOf(follower.next)",
    "follower.next < end ? log.entries(follower.next, end, 0)[0]!.data.length : 0",
  ),
  mutant("old-pop-runs", STALE_POPS, "    return withoutPop(call);", "    return call;"),
  mutant("pop-does-not-age-in-a-socket", STALE_POPS, "this.#stalls.arrivalOf(readMs)", "readMs"),
  mutant("slow-node-returns-every-pop", STALE_POPS, "staleMs: 2 * staleMs", "staleMs"),
  mutant(
    "node-pops-before-it-reads-its-sockets",
    "src/server/redis/blocking/blocked-command.ts",
    "!stalls.isCatchingUp ||",
    "true ||",
  ),
  mutant("long-steps-starve-pops", "src/time/stalls.ts", "const HOLD_MS = 250;", "const HOLD_MS = 0;"),
  mutant("pop-waits-behind-a-large-request", "src/peers/outgoing-peer.ts", '? "pops" :', '? "requests" :'),
];
