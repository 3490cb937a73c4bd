import type { WorkMeter } from "../../../data/work-meter.ts";

/**
 * Why a compiled script has bailed out:
 *
 * - `error`: the script has met a Lua error, whose text only the interpreter knows.
 * - `unsupported`: it has reached a construct or function without a translation.
 * - `budget`: it has done too much work, or nested its calls too deeply.
 */
export type BailReason = "error" | "unsupported" | "budget";

/** Ends a compiled run. It is no `Error`, because a stack trace would cost more than a short script. */
export class BailOut {
  readonly reason: BailReason;

  constructor(reason: BailReason) {
    this.reason = reason;
  }
}

export function bail(reason: BailReason): never {
  throw new BailOut(reason);
}

const UNITS_MAX = 512 * 1024;
/** No unit stands for more memory than this in the interpreter. */
const LUA_BYTES_PER_UNIT = 64;
/** The clock is read after this many units. */
const UNITS_PER_CHECK = 8 * 1024;
const BYTES_PER_UNIT = 8;

/**
 * Bounds the time and memory of a compiled run. A unit is one node of the syntax tree, one item that a
 * library function handles, or eight bytes of a string. A run that stays within its budget would also have
 * stayed within the interpreter's limit on memory.
 */
export class Budget {
  readonly #work: WorkMeter;
  /** The units that are left before the next reading of the clock, and those after it. */
  #beforeCheck = 0;
  #afterCheck = 0;

  constructor(work: WorkMeter) {
    this.#work = work;
  }

  reset(luaBytesMax: number): void {
    const units = Math.min(UNITS_MAX, Math.floor(luaBytesMax / LUA_BYTES_PER_UNIT));
    this.#beforeCheck = Math.min(units, UNITS_PER_CHECK);
    this.#afterCheck = units - this.#beforeCheck;
  }

  /** Bails out if the budget is spent, and throws `CpuLimitExceeded` at the script's time limit. */
  spend(units: number): void {
    this.#beforeCheck -= units;
    if (this.#beforeCheck < 0) this.#check();
  }

  /** Spends the units for one operation on `bytes` bytes. */
  chargeBytes(bytes = 0): void {
    this.spend(1 + ((bytes / BYTES_PER_UNIT) | 0));
  }

  #check(): void {
    const left = this.#afterCheck + this.#beforeCheck;
    if (left < 0) bail("budget");
    this.#beforeCheck = Math.min(left, UNITS_PER_CHECK);
    this.#afterCheck = left - this.#beforeCheck;
    this.#work.check();
  }
}
