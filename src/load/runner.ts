/**
 * Runs the clients: each starts an operation, waits for its answer, and starts the next.
 *
 * Closed loop: a client starts its next operation after the last answer, so the load adapts to the server. If
 * the server stalls for a second, each client shows a single slow answer.
 *
 * Open loop: operations are due at a fixed rate, whatever the server does. If all clients are busy, an
 * operation waits, and its latency counts from its due time. So a stall shows in all operations that it
 * delayed. To ignore them is called "coordinated omission". Timers fire about once a millisecond: operations
 * that become due between two ticks start together at the second tick, and count from there.
 */
import type { Clock } from "../env/env.ts";
import type { Driver, DriverListener, RequestKind } from "./driver.ts";
import type { Recorder } from "./recorder.ts";
import type { OperationKind, WorkSource } from "./workload.ts";

/**
 * In the closed loop a client pauses this long after a failure. Otherwise it would spin while the server is
 * gone.
 */
const REST_MS = 20;
/** A longer time between two ticks is caused by more than the timer itself. */
const TICK_LATENESS_MS_MAX = 2;
/** How long operations may still be answered after the end. Later ones count as errors. */
const DRAIN_MS_MAX = 6000;

export interface RunnerDependencies {
  readonly driver: Pick<Driver, "submit">;
  readonly clock: Clock;
  readonly clients: number;
}

export interface RunOptions {
  readonly source: WorkSource;
  readonly recorder: Recorder;
  /** Operations per second, or `undefined` for a closed loop. */
  readonly rate?: number | undefined;
}

/**
 * Runs one phase at a time over an open driver. The state of the clients is in arrays indexed by their
 * numbers.
 */
export class Runner implements DriverListener {
  readonly #driver: Pick<Driver, "submit">;
  readonly #clock: Clock;
  readonly #startMs: Float64Array;
  readonly #key: Float64Array;
  readonly #kind: OperationKind[];
  /** By client: whether its read-modify-write has read and now writes. */
  readonly #writing: Uint8Array;
  /** The idle clients. This is a stack, so that few clients do the work if there is little. */
  readonly #idle: Int32Array;
  #idleCount: number;
  #resting: number[] = [];
  #phase: Phase | undefined;

  constructor({ driver, clock, clients }: RunnerDependencies) {
    this.#driver = driver;
    this.#clock = clock;
    this.#startMs = new Float64Array(clients);
    this.#key = new Float64Array(clients);
    this.#kind = new Array<OperationKind>(clients).fill("read");
    this.#writing = new Uint8Array(clients);
    this.#idle = Int32Array.from({ length: clients }, (_, i) => clients - 1 - i);
    this.#idleCount = clients;
  }

  /**
   * Starts a phase. `done` resolves when the source is empty, or after `stop`, once all operations are
   * answered or timed out.
   */
  start({ source, recorder, rate }: RunOptions): { done: Promise<void> } {
    const { promise, resolve } = Promise.withResolvers<void>();
    const now = this.#clock.nowMs();
    this.#phase = {
      source,
      recorder,
      finish: resolve,
      schedule:
        rate === undefined ? undefined : { beginMs: now, gapMs: 1000 / rate, started: 0, lastTickMs: now },
      stopMs: Number.POSITIVE_INFINITY,
    };
    if (rate === undefined) this.#beginAll(now);
    else this.#tick();
    this.#finishIfDone();
    return { done: promise };
  }

  /** Starts no more operations that become due after now. */
  stop(): void {
    const phase = this.#phase;
    if (phase === undefined) return;
    phase.stopMs = this.#clock.nowMs();
    this.#clock.timer(DRAIN_MS_MAX, () => {
      if (this.#phase === phase) this.#giveUp(phase);
    });
    this.#finishIfDone();
  }

  succeeded(client: number, found: boolean, nowMs: number): void {
    const phase = this.#phase;
    if (phase === undefined) return;
    const kind = this.#kind[client]!;
    if (kind === "readModifyWrite" && this.#writing[client] === 0) {
      this.#writing[client] = 1;
      this.#driver.submit(client, "put", this.#key[client]!, 0, nowMs);
      return;
    }
    phase.recorder.succeeded(this.#startMs[client]!, found, nowMs);
    phase.source.settled(kind, this.#key[client]!, true);
    if (phase.schedule === undefined && nowMs < phase.stopMs && phase.source.next()) {
      this.#begin(phase, client, nowMs);
      return;
    }
    this.#free(client);
    this.#goOn(nowMs);
  }

  failed(client: number, error: string, message: string, nowMs: number): void {
    const phase = this.#phase;
    if (phase === undefined) return;
    phase.recorder.failed(error, message, nowMs);
    phase.source.settled(this.#kind[client]!, this.#key[client]!, false);
    if (phase.schedule !== undefined) {
      this.#free(client);
      this.#goOn(nowMs);
      return;
    }
    if (this.#resting.length === 0) this.#clock.timer(REST_MS, this.#wake);
    this.#resting.push(client);
    this.#finishIfDone();
  }

  readonly #wake = (): void => {
    for (const client of this.#resting) this.#free(client);
    this.#resting = [];
    if (this.#phase === undefined) return;
    this.#beginAll(this.#clock.nowMs());
    this.#finishIfDone();
  };

  #goOn(nowMs: number): void {
    const phase = this.#phase!;
    if (phase.schedule === undefined) this.#beginAll(nowMs);
    else this.#beginDue(phase, phase.schedule, phase.schedule.lastTickMs, nowMs);
    this.#finishIfDone();
  }

  /** Closed loop: starts an operation on each idle client. */
  #beginAll(nowMs: number): void {
    const phase = this.#phase!;
    if (phase.schedule !== undefined) return;
    while (this.#idleCount > 0 && nowMs < phase.stopMs && phase.source.next()) {
      this.#begin(phase, this.#idle[--this.#idleCount]!, nowMs);
    }
  }

  readonly #tick = (): void => {
    const phase = this.#phase;
    const schedule = phase?.schedule;
    if (phase === undefined || schedule === undefined) return;
    const now = this.#clock.nowMs();
    const inTime = now - schedule.lastTickMs <= TICK_LATENESS_MS_MAX;
    // Operations that became due since the last tick only waited for the timer. Older ones waited for a
    // client.
    const freshMs = inTime ? schedule.lastTickMs : Number.POSITIVE_INFINITY;
    schedule.lastTickMs = now;
    this.#beginDue(phase, schedule, now, now, freshMs);
    // The first tick after the stop starts what became due before it. The rest starts as clients become idle.
    if (now < phase.stopMs) this.#clock.timer(1, this.#tick);
    this.#finishIfDone();
  };

  /**
   * Open loop: starts the operations that are due by `untilMs` on idle clients. Those that became due after
   * `freshMs` count from now, the others from their due time.
   */
  #beginDue(phase: Phase, schedule: Schedule, untilMs: number, nowMs: number, freshMs = nowMs): void {
    const lastMs = Math.min(untilMs, phase.stopMs);
    while (this.#idleCount > 0) {
      const dueMs = nextDueMs(schedule);
      if (dueMs > lastMs || !phase.source.next()) return;
      schedule.started++;
      this.#begin(phase, this.#idle[--this.#idleCount]!, nowMs, dueMs > freshMs ? nowMs : dueMs);
    }
  }

  #begin(phase: Phase, client: number, nowMs: number, startMs = nowMs): void {
    const { source } = phase;
    this.#startMs[client] = startMs;
    this.#kind[client] = source.kind;
    this.#key[client] = source.key;
    this.#writing[client] = 0;
    this.#driver.submit(client, FIRST_REQUEST[source.kind], source.key, source.scanLimit, nowMs);
  }

  #free(client: number): void {
    this.#idle[this.#idleCount++] = client;
  }

  #finishIfDone(): void {
    const phase = this.#phase;
    if (phase === undefined || this.#idleCount + this.#resting.length < this.#idle.length) return;
    const over = this.#clock.nowMs() >= phase.stopMs;
    if (phase.schedule === undefined) {
      // Pausing clients will return, unless the phase is over. If all clients are idle, the source is empty.
      if (!over && this.#resting.length > 0) return;
    } else if (!over || backlog(phase, phase.schedule)) {
      return;
    }
    this.#end(phase);
  }

  #giveUp(phase: Phase): void {
    const { schedule, recorder, stopMs } = phase;
    const busy = this.#idle.length - this.#idleCount - this.#resting.length;
    const waiting =
      schedule === undefined ? 0 : Math.floor((stopMs - nextDueMs(schedule)) / schedule.gapMs) + 1;
    const message = `no answer ${DRAIN_MS_MAX} ms after the end`;
    if (busy > 0) recorder.failed("UNANSWERED", message, this.#clock.nowMs(), busy);
    if (waiting > 0)
      recorder.failed("NOT_STARTED", "all clients were busy to the end", this.#clock.nowMs(), waiting);
    this.#end(phase);
  }

  #end(phase: Phase): void {
    this.#phase = undefined;
    phase.finish();
  }
}

interface Phase {
  readonly source: WorkSource;
  readonly recorder: Recorder;
  readonly finish: () => void;
  readonly schedule: Schedule | undefined;
  /** Operations that are due later are not started. */
  stopMs: number;
}

interface Schedule {
  readonly beginMs: number;
  readonly gapMs: number;
  /** `started` is the number of the next operation. It is due at `beginMs + started * gapMs`. */
  started: number;
  lastTickMs: number;
}

const FIRST_REQUEST = {
  read: "get",
  staleRead: "staleGet",
  update: "put",
  insert: "put",
  scan: "scan",
  readModifyWrite: "get",
} as const satisfies Record<OperationKind, RequestKind>;

function nextDueMs(schedule: Schedule): number {
  return schedule.beginMs + schedule.started * schedule.gapMs;
}

/** Whether an operation that was due before the end has not started. */
function backlog(phase: Phase, schedule: Schedule): boolean {
  return nextDueMs(schedule) <= phase.stopMs;
}
