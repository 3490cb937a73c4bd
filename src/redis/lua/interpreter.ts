/**
 * A Lua 5.1 state that runs scripts and functions as Redis does.
 * `docs/internals/decisions/scripts.md#the-lua-interpreter` describes the design.
 */
import type { RegisteredFunction } from "../../../protocol/client/function-libraries.ts";
import type { RespWriter } from "../../../protocol/resp/resp.ts";
import { TransactionAborted } from "../../data/errors.ts";
import type { WorkMeter } from "../../data/work-meter.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import type { Random } from "../../lib/prng.ts";
import { BASE_OVERRIDES, CollectorSettings, READ_ONLY_TABLE } from "./base-library.ts";
import { BIT_LIBRARY } from "./bits.ts";
import { commandLibrary, type RunningScript, type ScriptCaller } from "./command-library.ts";
import { JsonLibrary } from "./json.ts";
import { type Library, overrideFunctions, setFunctions } from "./library.ts";
import { LuaHeap } from "./lua-heap.ts";
import { LuaInstance } from "./lua-instance.ts";
import { GLOBALS, LUA_TYPE, REGISTRY } from "./lua-module.ts";
import { LuaReply } from "./lua-reply.ts";
import { LuaStack } from "./lua-values.ts";
import { MSGPACK_LIBRARY } from "./msgpack.ts";
import { PRELUDE } from "./prelude.ts";
import { redisLibrary } from "./redis-library.ts";
import { type CompiledFunction, readFunctions } from "./registered-functions.ts";
import { beforeZero, writeError, writeList, writeResult } from "./results.ts";
import { type DiscardRisk, SavedVariables } from "./saved-variables.ts";
import type { Script } from "./script.ts";
import type { ScriptLimits } from "./script-limits.ts";
import { ScriptRandom } from "./script-random.ts";
import { parseLibraryShebang, parseShebang } from "./shebang.ts";
import { STRING_OVERRIDES } from "./string-library.ts";
import { STRUCT_LIBRARY } from "./struct.ts";

export interface ScriptRun {
  readonly caller: ScriptCaller;
  readonly script: Script;
  /** For FCALL: the function to call, in lower case. `script` is then its library. */
  readonly functionName?: string | undefined;
  readonly keys: readonly Uint8Array[];
  readonly argv: readonly Uint8Array[];
  /** The command is EVAL_RO, EVALSHA_RO or FCALL_RO. */
  readonly isRead: boolean;
  /** Set if the call is tentative. It may be discarded, so `endTentativeCalls` must follow. */
  readonly discardRisk?: DiscardRisk | undefined;
}

interface CompiledScript {
  /** The function's index in Lua's registry. */
  readonly reference: number;
  readonly mayWrite: boolean | undefined;
  readonly allowsOom: boolean;
  readonly registered?: RegisteredFunction;
}

export const NO_FUNCTION = "ERR Function not found";

/** WebAssembly memory never shrinks, so an instance that has grown beyond this is replaced. */
const INSTANCE_BYTES_MAX = 96 * 1024 * 1024;
const WRITE_FLAG = "ERR Can not execute a script with write flag using *_ro command.";

/** As in Redis, scripts get nothing else of Lua's library `os`. */
const OS_LIBRARY: Library = {
  clock: (stack) => {
    stack.pushNumber(stack.work.cpuMs() / 1000);
    return 1;
  },
};

export class LuaInterpreter {
  readonly #limits: ScriptLimits;
  readonly #heap: LuaHeap;
  readonly #stack: LuaStack;
  readonly #reply: LuaReply;
  readonly #random: ScriptRandom;
  readonly #json: JsonLibrary;
  readonly #collector = new CollectorSettings();
  readonly #scripts = new Map<string, CompiledScript>();
  readonly #libraries = new Map<string, ReadonlyMap<string, CompiledFunction>>();
  readonly #saved: SavedVariables;
  /** References to the functions of the prelude. */
  readonly #run: number;
  readonly #compile: number;
  readonly #loadLibrary: number;
  #running: RunningScript | undefined;
  #wasLent = false;
  /**
   * The interpreter must not be used again: a script was stopped in the middle, or it holds too much memory.
   */
  needsReset = false;

  constructor(work: WorkMeter, random: Random, limits: ScriptLimits) {
    const instance = new LuaInstance(work, () => this.#stack.raise(READ_ONLY_TABLE, 0));
    this.#limits = limits;
    this.#heap = new LuaHeap(instance, limits.memory, work.expect);
    this.#stack = new LuaStack(instance, work, limits.memory);
    this.#reply = new LuaReply(this.#stack);
    this.#random = new ScriptRandom(random);
    this.#json = new JsonLibrary(this.#stack);
    this.#openLibraries();
    this.#runPrelude();
    this.#saved = new SavedVariables(this.#stack);
    this.#loadLibrary = instance.module.luaL_ref(this.#stack.state, REGISTRY);
    this.#compile = instance.module.luaL_ref(this.#stack.state, REGISTRY);
    this.#run = instance.module.luaL_ref(this.#stack.state, REGISTRY);
  }

  /** Runs a script and writes its result or its error. Throws `TransactionAborted` if it exceeds a limit. */
  run(run: ScriptRun, writer: RespWriter): void {
    this.#withLimits(() => {
      const script = run.functionName === undefined ? this.#compiled(run.script) : this.#function(run);
      if (script instanceof Uint8Array) writeError(writer, script);
      else if (run.isRead && script.mayWrite === true) writer.error(WRITE_FLAG);
      else this.#execute(script, run, writer);
    });
  }

  /** Lends the empty stack to a compiled script. */
  withStack<Result>(action: (stack: LuaStack) => Result): Result {
    this.#wasLent = true;
    return this.#guarded(() => action(this.#stack));
  }

  /** Checks the memory that a compiled script has left here. */
  endCompiledRun(): void {
    if (!this.#wasLent) return;
    this.#wasLent = false;
    // The arguments of the last interpreted script may be large.
    this.#withLimits(() => this.#setArguments(undefined));
  }

  resetRandom(): void {
    this.#random.reset();
  }

  get hasTentativeCalls(): boolean {
    return !this.#saved.isEmpty;
  }

  /**
   * Keeps or undoes what the tentative calls have done to the variables of their libraries. Returns whether
   * it has undone anything.
   */
  endTentativeCalls(undoes: boolean): boolean {
    if (!this.hasTentativeCalls) return false;
    return this.#saved.end(undoes, (sha) => this.unload(sha));
  }

  /** The error reply for a script that does not compile; `undefined`: it compiles. */
  check(script: Script): string | undefined {
    const compiled = this.#withLimits(() => this.#compiled(script));
    return compiled instanceof Uint8Array ? fromUtf8(compiled) : undefined;
  }

  /** The functions that a library registers, or the error reply. */
  checkLibrary(library: Script): RegisteredFunction[] | string {
    const functions = this.#withLimits(() => this.#libraries.get(library.sha) ?? this.#load(library));
    if (functions instanceof Uint8Array) return fromUtf8(functions);
    return Array.from(functions.values(), ({ registered }) => registered);
  }

  #withLimits<Result>(action: () => Result): Result {
    const result = this.#guarded(action);
    // A collection may meet the time limit.
    this.needsReset = true;
    this.needsReset =
      this.#scripts.size + this.#libraries.size > this.#limits.scriptsMax ||
      this.#stack.instance.heap.length > INSTANCE_BYTES_MAX ||
      this.#heap.endScript();
    return result;
  }

  /** Leaves `needsReset` set if the action throws. */
  #guarded<Result>(action: () => Result): Result {
    const { module, state } = this.#stack;
    this.needsReset = true;
    try {
      const result = action();
      module.lua_settop(state, 0);
      this.needsReset = false;
      return result;
    } catch (error) {
      // Lua 5.1 does not limit the recursion of its pattern matcher.
      const isStackOverflow = error instanceof RangeError && error.message.includes("call stack");
      throw isStackOverflow
        ? new TransactionAborted("BAD_REQUEST", "the script overflowed the stack; nothing was changed")
        : error;
    } finally {
      this.#running = undefined;
    }
  }

  #execute(
    { reference, mayWrite, allowsOom, registered }: CompiledScript,
    run: ScriptRun,
    writer: RespWriter,
  ): void {
    const stack = this.#stack;
    const { module, state } = stack;
    const reply = this.#reply;
    reply.protocolVersion = 2;
    this.#running = { caller: run.caller, isReadOnly: run.isRead || mayWrite === false, allowsOom, reply };
    this.#random.reset();
    this.#json.reset();
    this.#collector.reset();
    const isTentative = registered !== undefined && run.discardRisk !== undefined;
    if (isTentative && !this.#saved.save(run.script.sha, reference, run.discardRisk))
      run.caller.cannotUndo?.();
    this.#setArguments(registered === undefined ? run : undefined);
    module.lua_rawgeti(state, REGISTRY, this.#run);
    module.lua_rawgeti(state, REGISTRY, reference);
    if (registered !== undefined) {
      stack.pushList(run.keys);
      stack.pushList(run.argv);
    }
    this.#callPrelude(3, registered === undefined ? 1 : 3);
    if (!stack.boolean(-3)) writeError(writer, this.#errorText(registered?.name ?? run.script.sha));
    else if (stack.boolean(-2)) writeList(stack, writer, reply.protocolVersion);
    else writeResult(stack, writer, reply.protocolVersion);
  }

  /** Without `run`, removes the arguments of the last script, which a function must not see. */
  #setArguments(run: ScriptRun | undefined): void {
    const stack = this.#stack;
    stack.pushCopy(GLOBALS);
    stack.setReadOnly(-1, false);
    stack.setField("KEYS", () => (run === undefined ? stack.pushNil() : stack.pushList(run.keys)));
    stack.setField("ARGV", () => (run === undefined ? stack.pushNil() : stack.pushList(run.argv)));
    stack.setReadOnly(-1, true);
  }

  /** The error on top of the stack, with the line where it happened. */
  #errorText(name: string): Uint8Array {
    const stack = this.#stack;
    // Lua reports a string if it could not call the prelude's error handler.
    if (stack.type(-1) !== LUA_TYPE.table) return Buffer.concat([utf8("ERR "), stack.bytes(-1)]);
    const text = stack.stringField(-1, "err") ?? utf8("ERR unknown error");
    const position = stack.stringField(-1, "position");
    if (position === undefined) return text;
    return Buffer.concat([beforeZero(text), utf8(` script: ${name}, on `), position, utf8(".")]);
  }

  /** The compiled script, or the text of the error. */
  #compiled({ sha, text }: Script): CompiledScript | Uint8Array {
    const known = this.#scripts.get(sha);
    if (known !== undefined) return known;
    const source = parseShebang(text);
    if (typeof source === "string") return utf8(source);
    const stack = this.#stack;
    stack.module.lua_rawgeti(stack.state, REGISTRY, this.#compile);
    stack.pushBytes(source.code);
    this.#callPrelude(2);
    if (stack.type(-2) === LUA_TYPE.nil) {
      return Buffer.concat([utf8("ERR Error compiling script (new function): "), stack.bytes(-1)]);
    }
    stack.pop(1);
    const script = {
      reference: stack.module.luaL_ref(stack.state, REGISTRY),
      mayWrite: source.mayWrite,
      allowsOom: source.allowsOom,
    };
    this.#scripts.set(sha, script);
    return script;
  }

  #function({ script, functionName }: ScriptRun): CompiledScript | Uint8Array {
    const { work } = this.#stack;
    // Loading has a limit of its own. Otherwise the first call of a library that loads slowly could never
    // succeed.
    const functions =
      this.#libraries.get(script.sha) ??
      work.measure(() => {
        work.enterScript();
        return this.#load(script);
      });
    return functions instanceof Uint8Array ? functions : (functions.get(functionName!) ?? utf8(NO_FUNCTION));
  }

  /** Runs the code of a library. Returns its functions, or the text of the error. */
  #load({ sha, text }: Script): ReadonlyMap<string, CompiledFunction> | Uint8Array {
    const source = parseLibraryShebang(text);
    if (typeof source === "string") return utf8(source);
    const stack = this.#stack;
    stack.module.lua_rawgeti(stack.state, REGISTRY, this.#loadLibrary);
    stack.pushBytes(source.code);
    this.#callPrelude(2);
    if (stack.type(-2) === LUA_TYPE.nil) return stack.bytes(-1);
    stack.pop(1);
    const functions = readFunctions(stack);
    this.#libraries.set(sha, functions);
    return functions;
  }

  /** Resets the variables of a library, because its next call loads it again. */
  unload(sha: string): void {
    const { module, state } = this.#stack;
    for (const { reference } of this.#libraries.get(sha)?.values() ?? [])
      module.luaL_unref(state, REGISTRY, reference);
    this.#libraries.delete(sha);
  }

  /** Calls a function of the prelude. These functions return the errors of scripts as values. */
  #callPrelude(results: number, args = 1): void {
    const stack = this.#stack;
    if (stack.module.lua_pcall(stack.state, args, results, 0) !== 0) throw new Error(stack.latin1(-1));
  }

  #openLibraries(): void {
    const stack = this.#stack;
    const { module, state } = stack;
    // Each of these leaves its table on the stack.
    module.luaopen_base(state);
    module.luaopen_table(state);
    module.luaopen_debug(state);
    module.luaopen_string(state);
    overrideFunctions(stack, STRING_OVERRIDES);
    module.luaopen_math(state);
    setFunctions(stack, this.#random.library);
    stack.pushCopy(GLOBALS);
    overrideFunctions(stack, { ...BASE_OVERRIDES, ...this.#collector.overrides });
    const redis = { ...redisLibrary(this.#limits.log), ...commandLibrary(() => this.#running!) };
    const libraries = {
      redis,
      os: OS_LIBRARY,
      bit: BIT_LIBRARY,
      cmsgpack: MSGPACK_LIBRARY,
      struct: STRUCT_LIBRARY,
    };
    for (const [name, library] of Object.entries(libraries)) {
      stack.setField(name, () => {
        stack.pushTable();
        setFunctions(stack, library);
      });
    }
    stack.setField("cjson", () => this.#json.pushShared());
    module.lua_settop(state, 0);
  }

  #runPrelude(): void {
    const stack = this.#stack;
    const name = "=redis\0";
    const at = stack.place(utf8(name + PRELUDE));
    const status = stack.module.luaL_loadbuffer(stack.state, at + name.length, PRELUDE.length, at);
    if (status !== 0) throw new Error(stack.latin1(-1));
    stack.pushTable();
    setFunctions(stack, {
      setReadOnly: () => {
        stack.setReadOnly(1, true);
        return 0;
      },
    });
    this.#callPrelude(5);
  }
}
