import { TransactionAborted } from "../../data/errors.ts";

export interface ScriptLimits {
  /** How long a script may run. Meanwhile the node only sends heartbeats. */
  readonly runMsMax: number;
  /** The maximum size of the reachable Lua values, of a codec's output, and of a result. */
  readonly bytesMax: number;
  /** The maximum number of compiled scripts that are kept. */
  readonly scriptsMax: number;
}

export const SCRIPT_LIMITS: ScriptLimits = { runMsMax: 500, bytesMax: 32 * 1024 * 1024, scriptsMax: 1000 };

export function outOfMemory(): TransactionAborted {
  return new TransactionAborted("BAD_REQUEST", "the script needs too much memory; nothing was changed");
}

export class ScriptTimeout extends TransactionAborted {
  constructor(runMsMax: number) {
    super("BAD_REQUEST", `the script ran for more than ${runMsMax} ms; nothing was changed`);
  }
}

/** The clock is read after this many bytes were processed. Each step also counts as `STEP_BYTES`. */
const BYTES_PER_CHECK = 256 * 1024;
const STEP_BYTES = 128;

/** Stops a script at its deadline. */
export class ScriptTimer {
  readonly #nowMs: () => number;
  readonly #runMsMax: number;
  #deadlineMs = Number.POSITIVE_INFINITY;
  #bytes = 0;
  #keptAliveMs = 0;
  #keepAlive: (() => void) | undefined;

  constructor(nowMs: () => number, runMsMax: number) {
    this.#nowMs = nowMs;
    this.#runMsMax = runMsMax;
  }

  /** Checks of the time call `keepAlive`, at most once a millisecond. */
  start(keepAlive: (() => void) | undefined, runMsMax: number = this.#runMsMax): void {
    this.#keepAlive = keepAlive;
    this.#keptAliveMs = this.#nowMs();
    this.#deadlineMs = this.#keptAliveMs + runMsMax;
  }

  stop(): void {
    this.#keepAlive = undefined;
    this.#deadlineMs = Number.POSITIVE_INFINITY;
  }

  /** Accounts for a step of work on `bytes` bytes. Every JavaScript loop whose length a script controls must reach this. */
  charge(bytes = 0): void {
    this.#bytes += STEP_BYTES + bytes;
    if (this.#bytes >= BYTES_PER_CHECK) this.check();
  }

  check(): void {
    this.#bytes = 0;
    const nowMs = this.#nowMs();
    if (nowMs >= this.#keptAliveMs + 1) {
      this.#keptAliveMs = nowMs;
      this.#keepAlive?.();
    }
    if (nowMs > this.#deadlineMs) throw new ScriptTimeout(this.#runMsMax);
  }
}
