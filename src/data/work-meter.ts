/**
 * Limits the work of a command. A node has one event loop, so no other client is served until a command ends
 * or pauses.
 *
 * Code whose running time depends on a client's input calls `chargeBytes`. The transaction does so for each
 * key and page that it reads, the tree for each search, and the runner for each yield of a resumable command.
 * So most commands never use the meter themselves.
 *
 * After a fraction of a millisecond of charged work, the meter reads the clock. It charges the node's
 * `TimeBudget`, which sends the Raft heartbeats that are due, and aborts the transaction if that has used too
 * much CPU time. The charged amounts only decide how often the clock is read.
 * `docs/internals/decisions/time-and-memory.md#work-limits` has the reasons.
 */
import { countGarbage } from "../lib/garbage.ts";
import { LimitExceeded, TransactionAborted } from "./errors.ts";

/**
 * The interface through which a command reports its work. `chargeBytes` and `hold` may throw
 * `TransactionAborted`.
 */
export interface Work {
  /** Whether the command shares its limits with the other commands of a script or MULTI block. */
  readonly isShared?: boolean;
  readonly isLong?: boolean;
  /** Accounts for one operation that processes `bytes` bytes. */
  chargeBytes(bytes?: number): void;
  /** Accounts for memory that the command keeps until it ends. A negative number releases it. */
  hold(bytes: number): void;
  /**
   * Counts an item that is expensive to store, as in a sorted tree. Each item raises the command's CPU limit
   * a little, so that a huge ZADD can finish.
   */
  addedItem(): void;
}

/**
 * The part of a node's clock that the meter needs. If `cpuMs` is missing, as in the simulator, elapsed time
 * counts as CPU time.
 */
export interface WorkClock {
  nowMs(): number;
  cpuMs?(): number;
}

export interface CpuLimits {
  /** The CPU time that a command may use in one stretch, during which no other client is served. */
  readonly commandCpuMs: number;
  /** The CPU time that a script may use, including the commands that it calls. */
  readonly scriptCpuMs: number;
  /** The total CPU time that a MULTI block may use, however many commands it has. */
  readonly transactionCpuMs: number;
}

export interface WorkLimits extends CpuLimits {
  /** The memory that a command may hold. */
  readonly heldBytesMax: number;
  /** The limits of a long step. */
  readonly long?: CpuLimits;
}

/**
 * Called when a step that started at `startMs` has reached its usual CPU limit. The step continues under the
 * limits of a long step, unless this function throws.
 */
export type Extension = (startMs: number, exceeded: CpuLimitExceeded) => void;

/** For work that must not fail, such as the replay of committed entries. */
export const UNMETERED: Work = { chargeBytes() {}, hold() {}, addedItem() {} };

/** The memory overhead of a small object in a heap or an array, in addition to its content. */
export const HELD_ITEM_BYTES = 64;
/**
 * The clock is read after this many charged bytes. Each call of `chargeBytes` also adds `OPERATION_BYTES`.
 */
const BYTES_PER_CHECK = 256 * 1024;
const OPERATION_BYTES = 1024;
const BYTES_PER_US = 1024;
/**
 * Each item that a command inserts raises its CPU limit by `ITEM_CPU_MS`, so that a huge ZADD can finish. The
 * limit grows by at most two thirds (`ITEMS_SHARE_MAX`).
 */
const ITEM_CPU_MS = 0.005;
const ITEMS_SHARE_MAX = 2 / 3;
/** Garbage collections and discarded runs may take this share of a command's limit in addition. */
const EXCUSED_SHARE_MAX = 1 / 2;

/**
 * A step also ends after this much real time, unless its CPU limit is higher. A CPU quota or a slow disk
 * could otherwise stretch it beyond the pause that the other nodes excuse, and that a liveness probe
 * tolerates.
 */
const REAL_MS_MAX = 45_000;

export class CpuLimitExceeded extends LimitExceeded {
  /** If `usedCpuMs` is given, `limitMs` is the limit on real time. */
  constructor(subject: "command" | "script" | "transaction", limitMs: number, usedCpuMs?: number) {
    super(
      // A command gets TOO_LARGE, because that code makes the client's node divide a read of several keys,
      // such as MGET, into smaller reads.
      subject === "command" ? "TOO_LARGE" : "BAD_REQUEST",
      usedCpuMs === undefined
        ? `the ${subject} ran for more than ${limitMs} ms of CPU time; nothing was changed. Divide the work, or raise --${subject}-cpu-ms`
        : `the ${subject} ran for more than ${limitMs} ms of real time, but got only ${usedCpuMs} ms of CPU time; nothing was changed. Divide the work, or give the node more CPU time or a faster disk`,
    );
  }
}

class Measurement {
  subject: "command" | "script" = "command";
  /** CPU time that does not count toward the limit. Each command of a MULTI block adds a little. */
  allowanceMs = 0;
  isTransaction = false;
  items = 0;
  excusedMs = 0;
  /** The clock readings at the first `check`. Most commands end before it, and so never read a clock. */
  startMs: number | undefined;
  startCpuMs = 0;
  elapsedMs = 0;
  heldBytes = 0;
  extension: Extension | undefined;
  isLong = false;
}

export class WorkMeter implements Work {
  /** See `TimeBudget`, for these two. */
  readonly keepAlive: () => void;
  readonly chargeTime: (microseconds: number) => void;
  /** See `Pauses.expect`. */
  readonly expect: (bytes: number) => void;
  /** The CPU time of all finished measurements that took at least a millisecond. */
  measuredCpuMs = 0;
  readonly #clock: WorkClock;
  readonly #limits: WorkLimits;
  /** The measurement in progress. Outside of `measure` it is `undefined`, and no limit applies. */
  #current: Measurement | undefined;
  #bytes = 0;
  #keptAliveMs = Number.NEGATIVE_INFINITY;

  constructor(
    clock: WorkClock,
    limits: WorkLimits,
    keepAlive: () => void,
    chargeTime: WorkMeter["chargeTime"] = () => {},
    expect: WorkMeter["expect"] = () => {},
  ) {
    this.expect = expect;
    this.chargeTime = chargeTime;
    this.#clock = clock;
    this.#limits = limits;
    this.keepAlive = keepAlive;
  }

  /**
   * How long the current command has run, from its first `check` to its latest. A long read uses this time to
   * decide when to pause.
   */
  get elapsedMs(): number {
    return this.#current?.elapsedMs ?? 0;
  }

  get isShared(): boolean {
    return this.#current?.subject === "script" || this.#current?.isTransaction === true;
  }

  get commandCpuMs(): number {
    return this.#limits.commandCpuMs;
  }

  get isLong(): boolean {
    return this.#current?.isLong === true;
  }

  /** The memory that `hold` has accounted for in the current measurement. */
  get heldBytes(): number {
    return this.#current?.heldBytes ?? 0;
  }

  /** Runs `work` under the limits of a command. Its time does not count toward an enclosing measurement. */
  measure<Result>(work: () => Result, extension?: Extension): Result {
    const outer = this.enter(extension);
    try {
      return work();
    } finally {
      this.leave(outer);
    }
  }

  /** Like `measure`, without a closure. Pass the result to `leave`, also after an error. */
  enter(extension: Extension | undefined): Measurement | undefined {
    const outer = this.#current;
    this.#current = new Measurement();
    this.#current.extension = extension;
    return outer;
  }

  leave(outer: Measurement | undefined): void {
    const inner = this.#current!;
    this.#current = outer;
    if (inner.elapsedMs >= 1) this.measuredCpuMs += this.cpuMs() - inner.startCpuMs;
    if (outer !== undefined && inner.startMs !== undefined)
      outer.startCpuMs += this.cpuMs() - inner.startCpuMs;
  }

  /** Runs `work` without a limit. Its time does not count toward the current measurement. */
  exempt<Result>(work: () => Result): Result {
    const outer = this.#current;
    const startCpuMs = this.cpuMs();
    this.#current = undefined;
    try {
      return work();
    } finally {
      this.#current = outer;
      if (outer !== undefined) outer.startCpuMs += this.cpuMs() - startCpuMs;
    }
  }

  /** Applies the limit of a script to the rest of the current measurement. */
  enterScript(): void {
    this.#current!.subject = "script";
  }

  /**
   * Gives a MULTI block `cpuMs` more CPU time for one of its commands. Unused time expires at the next
   * `check`, so that many cheap commands cannot save up time for one expensive command.
   */
  allow(cpuMs: number): void {
    this.#current!.allowanceMs += cpuMs;
    this.#current!.isTransaction = true;
  }

  addedItem(): void {
    if (this.#current !== undefined) this.#current.items++;
  }

  chargeBytes(bytes = 0): void {
    this.#bytes += OPERATION_BYTES + bytes;
    if (this.#bytes >= BYTES_PER_CHECK) this.check();
  }

  /** Makes the next `chargeBytes` read the clock. Call it after slow work that was not charged. */
  checkSoon(): void {
    this.#bytes = BYTES_PER_CHECK;
  }

  hold(bytes: number): void {
    const current = this.#current;
    if (current === undefined) return;
    current.heldBytes += bytes;
    const { heldBytesMax } = this.#limits;
    if (current.heldBytes <= heldBytesMax) return;
    throw new TransactionAborted(
      "TOO_LARGE",
      `a command may hold at most ${heldBytesMax} bytes in memory; nothing was changed`,
    );
  }

  /**
   * Sends overdue heartbeats, and throws `CpuLimitExceeded` if the current measurement has exceeded its
   * limit.
   */
  check(): void {
    const nowMs = this.#clock.nowMs();
    // Work leaves garbage in proportion.
    if (countGarbage(this.#bytes)) this.excuse(this.#clock.nowMs() - nowMs);
    this.chargeTime(this.#bytes / BYTES_PER_US);
    this.#bytes = 0;
    if (nowMs >= this.#keptAliveMs + 1) {
      this.#keptAliveMs = nowMs;
      this.keepAlive();
    }
    const current = this.#current;
    if (current === undefined) return;
    if (current.startMs === undefined) {
      current.startMs = nowMs;
      current.startCpuMs = this.cpuMs();
    }
    current.elapsedMs = nowMs - current.startMs;
    // Reading the CPU time takes a system call. Skip it while the elapsed time is within the limit, because
    // CPU time never exceeds elapsed time.
    if (current.elapsedMs <= this.#limitMs(current, current.isLong) && !current.isTransaction) return;
    const usedMs = this.cpuMs() - current.startCpuMs;
    current.allowanceMs = Math.min(current.allowanceMs, usedMs);
    const exceeded = this.#excess(current, usedMs, current.isLong);
    if (exceeded === undefined) return;
    const { extension } = current;
    current.extension = undefined;
    if (extension === undefined || this.#limits.long === undefined) throw exceeded;
    // A limit that the operator has set is the same for long steps.
    const final = this.#excess(current, usedMs, true);
    if (final !== undefined) throw final;
    extension(current.startMs, exceeded);
    current.isLong = true;
    this.keepAlive();
  }

  #excess(current: Measurement, usedMs: number, isLong: boolean): CpuLimitExceeded | undefined {
    const { subject, allowanceMs, isTransaction, elapsedMs } = current;
    const limitMs = this.#limitMs(current, isLong);
    if (usedMs - allowanceMs > limitMs) return new CpuLimitExceeded(subject, Math.floor(limitMs));
    const { transactionCpuMs } = isLong ? this.#limits.long! : this.#limits;
    if (isTransaction && usedMs > transactionCpuMs)
      return new CpuLimitExceeded("transaction", transactionCpuMs);
    return elapsedMs > REAL_MS_MAX && (isTransaction ? transactionCpuMs : limitMs) <= REAL_MS_MAX
      ? new CpuLimitExceeded(subject, REAL_MS_MAX, Math.floor(usedMs))
      : undefined;
  }

  /**
   * Keeps the time of a garbage collection or of a discarded run from counting, up to a total that bounds the
   * stall of the node.
   */
  excuse(spentMs: number): void {
    const current = this.#current;
    if (current === undefined) return;
    const ms = Math.min(spentMs, EXCUSED_SHARE_MAX * this.#limits.commandCpuMs - current.excusedMs);
    current.excusedMs += ms;
    current.startCpuMs += ms;
  }

  #limitMs({ subject, items }: Measurement, isLong: boolean): number {
    const { commandCpuMs, scriptCpuMs } = isLong ? this.#limits.long! : this.#limits;
    if (subject === "script") return scriptCpuMs;
    const usualMs = this.#limits.commandCpuMs;
    return Math.max(commandCpuMs, usualMs + Math.min(items * ITEM_CPU_MS, usualMs * ITEMS_SHARE_MAX));
  }

  /** Returns a function that tells whether some of both allowances, counted from now, is left. */
  allowance(cpuMs: number, realMs: number): () => boolean {
    const endCpuMs = this.cpuMs() + cpuMs;
    const endMs = this.#clock.nowMs() + realMs;
    return () => this.#clock.nowMs() <= endMs && this.cpuMs() <= endCpuMs;
  }

  /** The CPU time of this thread so far. */
  cpuMs(): number {
    return this.#clock.cpuMs?.() ?? this.#clock.nowMs();
  }
}
