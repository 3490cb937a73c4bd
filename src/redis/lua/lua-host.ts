import type { RespWriter } from "../../../protocol/resp.ts";
import { TransactionAborted } from "../../data/errors.ts";
import type { Random } from "../../lib/prng.ts";
import { LuaInterpreter, type ScriptRun } from "./interpreter.ts";
import type { Script } from "./script.ts";
import { SCRIPT_LIMITS, type ScriptLimits } from "./script-limits.ts";

/** Creates a Lua interpreter for the first script, and replaces it when it needs a reset. */
export class LuaHost {
  readonly #create: (keepAlive: (() => void) | undefined) => LuaInterpreter;
  #interpreter: LuaInterpreter | undefined;

  /** `random` seeds `math.random` for each script. */
  constructor(nowMs: () => number, random: Random, limits: ScriptLimits = SCRIPT_LIMITS) {
    this.#create = (keepAlive) => new LuaInterpreter(nowMs, random, limits, keepAlive);
  }

  /** See `LuaInterpreter.run`. */
  run(run: ScriptRun, writer: RespWriter): void {
    this.#use(run.caller.keepAlive, (interpreter) => interpreter.run(run, writer));
  }

  /** The error reply for a script that does not compile within the limits; `undefined`: it does. */
  check(script: Script, keepAlive?: () => void): string | undefined {
    try {
      return this.#use(keepAlive, (interpreter) => interpreter.check(script, keepAlive));
    } catch (error) {
      if (error instanceof TransactionAborted) return `ERR ${error.message}`;
      throw error;
    }
  }

  #use<Result>(keepAlive: (() => void) | undefined, work: (interpreter: LuaInterpreter) => Result): Result {
    this.#interpreter ??= this.#create(keepAlive);
    try {
      return work(this.#interpreter);
    } finally {
      if (this.#interpreter.needsReset) this.#interpreter = undefined;
    }
  }
}
