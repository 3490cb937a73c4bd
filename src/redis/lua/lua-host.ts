import { type FunctionLibrary, validateLibrarySizes } from "../../../protocol/client/function-libraries.ts";
import type { RespWriter } from "../../../protocol/resp/resp.ts";
import { TransactionAborted } from "../../data/errors.ts";
import { CpuLimitExceeded, type WorkMeter } from "../../data/work-meter.ts";
import type { Random } from "../../lib/prng.ts";
import { type CompilationCounts, CompiledScripts, noCompilations } from "./compiled/compiled-scripts.ts";
import { LuaInterpreter, type ScriptRun } from "./interpreter.ts";
import { type Script, scriptOf } from "./script.ts";
import { SCRIPT_LIMITS, type ScriptLimits } from "./script-limits.ts";
import { parseLibraryShebang } from "./shebang.ts";

/**
 * Owns the Lua interpreter. It creates one on first use, and discards it if a script was stopped midway or
 * the interpreter holds too much memory. The compiled scripts outlive it. Run and check scripts only within
 * `WorkMeter.measure`.
 */
export class LuaHost {
  readonly #work: WorkMeter;
  readonly #create: () => LuaInterpreter;
  readonly #compiled: CompiledScripts | undefined;
  #interpreter: LuaInterpreter | undefined;
  /** The hashes of the libraries that were called since `beginRequest`. */
  readonly #called = new Set<string>();

  /** `random` seeds `math.random` for each script. */
  constructor(
    work: WorkMeter,
    random: Random,
    limits: ScriptLimits = SCRIPT_LIMITS,
    counts: CompilationCounts = noCompilations(),
  ) {
    this.#work = work;
    // Starting the first interpreter of a process takes about 100 ms of CPU time. Do not charge that time to
    // the first script.
    this.#create = () => work.exempt(() => new LuaInterpreter(work, random, limits));
    if (limits.compilation === "off") return;
    this.#compiled = new CompiledScripts(work, limits, counts, {
      withStack: (action) => this.#use((interpreter) => interpreter.withStack(action)),
      accepts: (script) => this.#use((interpreter) => interpreter.check(script)) === undefined,
      resetRandom: () => this.#interpreter?.resetRandom(),
      endRun: () => {
        if (this.#interpreter !== undefined) this.#use((interpreter) => interpreter.endCompiledRun());
      },
    });
  }

  run(run: ScriptRun, writer: RespWriter): void {
    if (run.functionName === undefined && this.#compiled?.run(run, writer)) return;
    if (run.functionName !== undefined) this.#called.add(run.script.sha);
    this.#use((interpreter) => interpreter.run(run, writer));
  }

  beginRequest(): void {
    if (this.#called.size > 0) this.#called.clear();
  }

  /** Resets the variables of the libraries that the last request has called, because it will run again. */
  discardRequest(): void {
    for (const sha of this.#called) this.#interpreter?.unload(sha);
  }

  get hasTentativeCalls(): boolean {
    return this.#interpreter?.hasTentativeCalls ?? false;
  }

  /**
   * Lua functions can change the variables of their library, and a rolled-back step must leave no such
   * change. This method undoes the pending changes if `undoes` is true, and otherwise keeps them. Returns
   * whether anything was undone.
   *
   * Call it outside of `WorkMeter.measure`, so that no CPU limit can abort it halfway.
   */
  endTentativeCalls(undoes: boolean): boolean {
    return this.#interpreter?.endTentativeCalls(undoes) ?? false;
  }

  /**
   * Compiles a script. Returns the error reply if it does not compile within the limits, or else `undefined`.
   */
  check(script: Script): string | undefined {
    try {
      return this.#use((interpreter) => interpreter.check(script));
    } catch (error) {
      if (error instanceof TransactionAborted) return `ERR ${error.message}`;
      throw error;
    }
  }

  /**
   * Loads a library to find its functions. If the library is invalid, returns the error reply as a string.
   */
  checkLibrary(text: Uint8Array): FunctionLibrary | string {
    const source = parseLibraryShebang(text);
    if (typeof source === "string") return source;
    const library = { name: source.name, code: Buffer.from(text).toString("latin1"), functions: [] };
    const error = sizeError(library);
    if (error !== undefined) return error;
    try {
      const functions = this.#use((interpreter) => interpreter.checkLibrary(scriptOf(text)));
      return typeof functions === "string"
        ? functions
        : (sizeError({ ...library, functions }) ?? { ...library, functions });
    } catch (error) {
      if (!(error instanceof TransactionAborted)) throw error;
      const reason = error instanceof CpuLimitExceeded ? "FUNCTION LOAD timeout" : error.message;
      return `ERR Error registering functions: ERR ${reason}`;
    }
  }

  #use<Result>(action: (interpreter: LuaInterpreter) => Result): Result {
    this.#interpreter ??= this.#create();
    this.#work.enterScript();
    try {
      return action(this.#interpreter);
    } finally {
      if (this.#interpreter.needsReset) this.#interpreter = undefined;
    }
  }
}

function sizeError(library: FunctionLibrary): string | undefined {
  const excess = validateLibrarySizes([library]);
  return excess && `ERR ${excess}`;
}
