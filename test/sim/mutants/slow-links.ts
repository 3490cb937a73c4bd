/** Bugs that waste a slow link, or let short messages wait for it. */
import { type Mutant, mutant } from "./mutant.ts";

export const SLOW_LINK_MUTANTS: readonly Mutant[] = [
  mutant(
    "empty-append-overtakes-entries",
    "src/peers/outgoing-peer.ts",
    'const isStreamed = message.kind === "append" ||',
    'const isStreamed = (message.kind === "append" && message.entries.length > 0) ||',
  ),
  mutant(
    "probe-repeats-long-entries",
    "src/raft/progress.ts",
    "const PROBE_BYTES_MAX = 16 * 1024;",
    "const PROBE_BYTES_MAX = Number.POSITIVE_INFINITY;",
  ),
  mutant(
    "queued-snapshot-part-is-sent-again",
    "src/replica/snapshot/snapshot-sender.ts",
    "if (this.#deps.isQueued()) {",
    "if (false) {",
  ),
  mutant(
    "queued-record-is-sent-again",
    "src/leaderless/replica-frames.ts",
    "if (bytes > 0 && this.isOnItsWay(node, message)) return;",
    "",
  ),
  mutant(
    "heartbeat-waits-behind-the-kernels-buffer",
    "src/peers/peer-output.ts",
    "this.#connection?.limitUnsent?.(UNSENT_BYTES_MAX);",
    "",
  ),
];
