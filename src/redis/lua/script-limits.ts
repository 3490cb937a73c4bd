import { LimitExceeded, type TransactionAborted } from "../../data/errors.ts";

/**
 * `WorkMeter` limits the time of a script. Every JavaScript loop whose length a script controls must charge
 * it.
 */
export interface ScriptLimits {
  /** The maximum size of the reachable Lua values, of a codec's output, and of a result. */
  readonly bytesMax: number;
  /** The maximum number of compiled scripts that are kept. */
  readonly scriptsMax: number;
  /** Whether a discarded call resets a library whose variables are beyond the limits of `SavedVariables`. */
  readonly resetsVariables?: boolean;
}

export const SCRIPT_LIMITS: ScriptLimits = { bytesMax: 32 * 1024 * 1024, scriptsMax: 1000 };

export function outOfMemory(): TransactionAborted {
  return new LimitExceeded("BAD_REQUEST", "the script needs too much memory; nothing was changed");
}
