import { AssertionError } from "../lib/assert.ts";
import { StartError } from "../settings/start-error.ts";
import { failureCauseOf } from "./failure-cause.ts";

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
  /** The disk or the data on it can't be trusted any more, for example after a failed sync. */
  disk: 74,
} as const;

/** The exit code of a node that could not start. */
export function exitCodeOfStart(error: Error): number {
  if (isDiskAtFault(error)) return EXIT_CODES.disk;
  const refusal = error instanceof StartError ? error.refusal : undefined;
  if (refusal === "REMOVED") return EXIT_CODES.removed;
  // After `WRONG_CLUSTER`, the other nodes may be at fault, and a restart succeeds once they are corrected.
  return refusal === "WRONG_INCARNATION" ? EXIT_CODES.refused : EXIT_CODES.failed;
}

/** The exit code of a running node. `isUncaught`: no part of the node has expected the error. */
export function exitCodeOfFailure(error: Error, isUncaught: boolean): number {
  const isBug = !isDiskAtFault(error) && (isUncaught || error instanceof AssertionError);
  return isBug ? EXIT_CODES.bug : EXIT_CODES.disk;
}

/** Whether a restart would meet the same fault, or hide it. */
function isDiskAtFault(error: Error): boolean {
  const cause = failureCauseOf(error);
  return cause !== undefined && cause !== "fullDisk" && cause !== "noPermission";
}
