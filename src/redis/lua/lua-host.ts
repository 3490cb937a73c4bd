import { type FunctionLibrary, validateLibrarySizes } from "../../../protocol/function-libraries.ts";
import type { RespWriter } from "../../../protocol/resp.ts";
import { TransactionAborted } from "../../data/errors.ts";
import type { Random } from "../../lib/prng.ts";
import { LuaInterpreter, type ScriptRun } from "./interpreter.ts";
import { type Script, scriptOf } from "./script.ts";
import { SCRIPT_LIMITS, type ScriptLimits, ScriptTimeout } from "./script-limits.ts";
import { parseLibraryShebang } from "./shebang.ts";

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

  /** Loads a library to find its functions. A string is the error reply. */
  checkLibrary(text: Uint8Array, keepAlive?: () => void): FunctionLibrary | string {
    const source = parseLibraryShebang(text);
    if (typeof source === "string") return source;
    const library = { name: source.name, code: Buffer.from(text).toString("latin1"), functions: [] };
    const error = sizeError(library);
    if (error !== undefined) return error;
    try {
      const functions = this.#use(keepAlive, (interpreter) =>
        interpreter.checkLibrary(scriptOf(text), keepAlive),
      );
      return typeof functions === "string"
        ? functions
        : (sizeError({ ...library, functions }) ?? { ...library, functions });
    } catch (error) {
      if (!(error instanceof TransactionAborted)) throw error;
      const reason = error instanceof ScriptTimeout ? "FUNCTION LOAD timeout" : error.message;
      return `ERR Error registering functions: ERR ${reason}`;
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

function sizeError(library: FunctionLibrary): string | undefined {
  const excess = validateLibrarySizes([library]);
  return excess && `ERR ${excess}`;
}
