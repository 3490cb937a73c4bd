import type { ErrorName } from "../../protocol/errors.ts";

/**
 * The exit codes of a node, for its supervisor. A published contract: `docs/reference/exit-codes.md` says
 * what to do with each. 128 + n means that a second signal, number n, stopped the node at once.
 */
export const EXIT_CODES = {
  stopped: 0,
  /** It could not start, or could not stop in time. */
  failed: 1,
  /** Invalid arguments or configuration file. */
  usage: 2,
  /** The cluster has removed this node. It can never start again. */
  removed: 3,
  /** The id belongs to another data directory, or to a process that is already running. */
  refused: 4,
  /** A broken invariant or an unexpected exception. */
  bug: 70,
  /** The disk can't be trusted any more, for example after a failed sync. */
  disk: 74,
} as const;

/** The exit code of a node that could not start. `refusal` is the cluster's error, if there was one. */
export function exitCodeOfStart(refusal: ErrorName | undefined): number {
  if (refusal === "REMOVED") return EXIT_CODES.removed;
  // After `WRONG_CLUSTER`, the other nodes may be at fault, and a restart succeeds once they are corrected.
  return refusal === "WRONG_INCARNATION" ? EXIT_CODES.refused : EXIT_CODES.failed;
}
