/** The exit codes of `flotilla`, except for `node`, `doctor` and `engine`: `docs/reference/exit-codes.md`. */
export const COMMAND_EXIT_CODES = {
  ok: 0,
  /** The request failed, or its result is negative. */
  failed: 1,
  usage: 2,
  interrupted: 130,
} as const;
