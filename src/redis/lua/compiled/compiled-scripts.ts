/**
 * Frequent scripts run as JavaScript (`docs/internals/decisions/scripts.md#compiled-scripts`). The
 * interpreter remains the definition of Lua. A compiled run either has exactly the effects and the result of
 * an interpreted one, or it *bails out*: its caller undoes it, and the interpreter runs the script from the
 * start.
 *
 * For example, `return redis.call('INCR', KEYS[1]) + 1` is interpreted in its first calls. Then
 * `syntax-tree.ts` parses it, `translator.ts` writes a JavaScript function, and `runtime.ts` runs that. If
 * the key holds a list one day, INCR fails, the run bails out, and the interpreter reports the error with its
 * line.
 */
import type { RespWriter } from "../../../../protocol/resp/resp.ts";
import type { WorkMeter } from "../../../data/work-meter.ts";
import type { ScriptRun } from "../interpreter.ts";
import type { Script } from "../script.ts";
import type { ScriptLimits } from "../script-limits.ts";
import { parseShebang, type ScriptSource } from "../shebang.ts";
import type { StackLender } from "./bridge.ts";
import type { BailReason } from "./budget.ts";
import { type CompiledScript, Runtime } from "./runtime.ts";

export interface CompilationCounts {
  /** The runs that have finished compiled. */
  runs: number;
  readonly bailOuts: Record<BailReason, number>;
  /** The estimated memory of the compiled scripts. */
  bytes: number;
}

/** What compiled scripts need of the interpreter. */
export interface InterpreterAccess {
  readonly withStack: StackLender;
  accepts(script: Script): boolean;
  /** Gives `math.random` a new seed. */
  resetRandom(): void;
  endRun(): void;
}

interface Entry extends Pick<ScriptSource, "mayWrite" | "allowsOom"> {
  /** `undefined`: the script has no translation. */
  readonly compiled: CompiledScript | undefined;
  readonly bytes: number;
  /** Each run adds one, and each bail-out takes `BAIL_OUT_COST`. Below zero, the script is interpreted. */
  credit: number;
}

/** A script is compiled after this many runs. */
const RUNS_BEFORE = 20;
/** Translations take at most this share of the thread's CPU time, however many scripts are frequent. */
const TRANSLATION_SHARE = 1 / 10;
/** Translating a longer script would delay other clients. */
const TEXT_BYTES_MAX = 128 * 1024;
/** What an entry counts without its compiled script. */
const ENTRY_BYTES = 1024;
/** One script may take this share of the memory, so that it does not displace all others. */
const SCRIPT_SHARE_MAX = 1 / 4;
/** A script that always bails out is tried once in this many runs. */
const BAIL_OUT_COST = 32;
const CREDIT_MAX = 8 * BAIL_OUT_COST;
/** No client sees this error, because the step runs again. */
const OBSTACLE = "ERR the script waits for a key";

export class CompiledScripts {
  readonly #work: WorkMeter;
  readonly #limits: ScriptLimits;
  readonly #interpreter: InterpreterAccess;
  readonly #counts: CompilationCounts;
  #runtime: Runtime | undefined;
  /** By hash, the oldest first. */
  readonly #entries = new Map<string, Entry>();
  /** By hash: how often the scripts that are not compiled yet have run. */
  readonly #runs = new Map<string, number>();
  #nextTranslationCpuMs = 0;

  constructor(
    work: WorkMeter,
    limits: ScriptLimits,
    counts: CompilationCounts,
    interpreter: InterpreterAccess,
  ) {
    this.#work = work;
    this.#limits = limits;
    this.#interpreter = interpreter;
    this.#counts = counts;
  }

  /** Returns `false` if the interpreter must run the script. Nothing has happened in that case. */
  run({ script, caller, keys, argv, isRead }: ScriptRun, writer: RespWriter): boolean {
    const entry = this.#entries.get(script.sha) ?? this.#compileIfHot(script);
    if (entry === undefined || (isRead && entry.mayWrite === true)) return false;
    entry.credit = Math.min(entry.credit + 1, CREDIT_MAX);
    if (entry.credit < 0 && this.#limits.compilation !== "always") return false;
    if (entry.compiled === undefined) return this.#bailedOut(entry, "unsupported");
    if (!caller.beginAttempt()) return false;
    const start = writer.length;
    const isReadOnly = isRead || entry.mayWrite === false;
    const { luaBytesMax } = this.#limits.memory();
    this.#work.enterScript();
    this.#interpreter.resetRandom();
    const run = {
      script: entry.compiled,
      caller,
      keys,
      argv,
      isReadOnly,
      allowsOom: entry.allowsOom,
      luaBytesMax,
    };
    const reason = this.#runtime!.run(run, writer);
    this.#interpreter.endRun();
    const undoes = reason !== undefined && !caller.hasObstacle;
    caller.endAttempt(undoes);
    if (reason === undefined) {
      this.#counts.runs++;
      return true;
    }
    writer.truncate(start);
    if (undoes) return this.#bailedOut(entry, reason);
    writer.error(OBSTACLE);
    return true;
  }

  #bailedOut(entry: Entry, reason: BailReason): false {
    entry.credit = Math.max(entry.credit, 0) - BAIL_OUT_COST;
    this.#counts.bailOuts[reason]++;
    return false;
  }

  #compileIfHot(script: Script): Entry | undefined {
    const { sha, text } = script;
    const runs = (this.#runs.get(sha) ?? 0) + 1;
    const waits = runs <= RUNS_BEFORE || this.#work.cpuMs() < this.#nextTranslationCpuMs;
    if (waits && this.#limits.compilation !== "always") {
      if (this.#runs.size >= this.#limits.scriptsMax) this.#runs.clear();
      this.#runs.set(sha, runs);
      return undefined;
    }
    this.#runs.delete(sha);
    const startCpuMs = this.#work.cpuMs();
    const source = parseShebang(text);
    if (typeof source === "string" || !this.#interpreter.accepts(script)) return undefined;
    this.#runtime ??= new Runtime(this.#work, this.#interpreter.withStack);
    const isShort = text.length <= TEXT_BYTES_MAX;
    // The size bounds the time of the translation, which must not push the script over its own limit.
    let compiled = isShort ? this.#work.exempt(() => this.#runtime!.compile(source.code)) : undefined;
    this.#nextTranslationCpuMs = startCpuMs + (this.#work.cpuMs() - startCpuMs) / TRANSLATION_SHARE;
    if ((compiled?.bytes ?? 0) > SCRIPT_SHARE_MAX * this.#limits.compiledBytesMax) compiled = undefined;
    const bytes = ENTRY_BYTES + (compiled?.bytes ?? 0);
    const entry = { compiled, bytes, credit: 0, mayWrite: source.mayWrite, allowsOom: source.allowsOom };
    this.#counts.bytes += bytes;
    for (const [oldest, { bytes: freed }] of this.#entries) {
      if (this.#counts.bytes <= this.#limits.compiledBytesMax) break;
      this.#entries.delete(oldest);
      this.#counts.bytes -= freed;
    }
    this.#entries.set(sha, entry);
    return entry;
  }
}

export function noCompilations(): CompilationCounts {
  return { runs: 0, bailOuts: { error: 0, unsupported: 0, budget: 0 }, bytes: 0 };
}
