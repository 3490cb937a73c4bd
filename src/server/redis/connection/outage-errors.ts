/** The errors with which a Redis connection reports an outage. `patience.ts` decides when it does. */

/** `wait`: see `patience.ts`. `errors`: commands fail early, with CLUSTERDOWN, TRYAGAIN or TIMEOUT. */
export type OutageMode = "wait" | "errors";

export interface OutageOptions {
  readonly mode: OutageMode;
  /** How long a command keeps waiting. In the mode `errors`, only blocking commands such as BLPOP wait. */
  readonly waitMs: number;
  /** Whether this node reaches the majority of no Raft group. */
  readonly isCutOff: () => boolean;
}

const OUTAGE = /^(CLUSTERDOWN|TRYAGAIN|TIMEOUT) /;
const BEHIND_WRITE = "this command has not run, but a write of its pipeline may have";

export function isOutage(error: string): boolean {
  return OUTAGE.test(error);
}

/** Whether the command of this outage error may have taken effect, or may still do so. */
export function isUnknown(error: string): boolean {
  return error.startsWith("TIMEOUT ");
}

/**
 * The error of the mode `wait` for a command that has not run. Most libraries retry only after LOADING, but
 * some then repeat the whole pipeline. No library retries after TIMEOUT.
 */
export function notRunError(error: string, pipelineHasWritten: boolean): string {
  const cause = error.slice(error.indexOf(" ") + 1);
  return pipelineHasWritten ? `TIMEOUT ${BEHIND_WRITE}: ${cause}` : `LOADING ${cause}`;
}
