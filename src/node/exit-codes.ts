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
  /** A broken invariant or an unexpected exception. */
  bug: 70,
  /** The disk can't be trusted any more, for example after a failed sync. */
  disk: 74,
} as const;
