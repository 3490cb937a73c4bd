import { FIXED_LIMITS, type StepLimits } from "../../../protocol/step-limits.ts";
import { LimitExceeded, type TransactionAborted } from "../../data/errors.ts";

/** Which scripts run as JavaScript: the frequent ones, all from their first call, or none. */
export type ScriptCompilation = "hot" | "always" | "off";

/** Takes a message of `redis.log`, and one of the levels in `REDIS_CONSTANTS`. */
export type ScriptLog = (level: number, message: string) => void;

export type LuaMemory = Pick<StepLimits, "luaBytesMax" | "remedy">;

/**
 * `WorkMeter` limits the time of a script. Every JavaScript loop whose length a script controls must charge
 * it.
 */
export interface ScriptLimits {
  /** The maximum size of the reachable Lua values, of a codec's output, and of a result. */
  readonly memory: () => LuaMemory;
  /** The maximum number of compiled scripts that are kept. */
  readonly scriptsMax: number;
  readonly log?: ScriptLog;
  readonly compilation: ScriptCompilation;
  /** The memory of the scripts that are compiled to JavaScript. */
  readonly compiledBytesMax: number;
}

export const SCRIPT_LIMITS: ScriptLimits = {
  memory: () => FIXED_LIMITS,
  scriptsMax: 1000,
  compilation: "hot",
  compiledBytesMax: 32 * 1024 * 1024,
};

export function outOfMemory({ remedy }: LuaMemory): TransactionAborted {
  return new LimitExceeded("BAD_REQUEST", `the script needs too much memory; nothing was changed${remedy}`);
}
