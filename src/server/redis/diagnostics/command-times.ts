import type { Clock } from "../../../env/env.ts";
import { TurnClock } from "../../../lib/turn-clock.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import type { Command } from "../../../redis/command.ts";
import { withoutSecrets } from "../../../redis/without-secrets.ts";
import type { RedisSettings } from "./settings.ts";
import { SlowLog, type TimedClient } from "./slow-log.ts";

export interface CommandCount {
  calls: number;
  /** The number of error replies. */
  failed: number;
  /** Calls that were not executed, for example because of a wrong number of arguments. */
  rejected: number;
  microseconds: number;
  /** Element `i` counts the calls that took more than 2^(i-1) and at most 2^i microseconds. */
  readonly histogram: Uint32Array;
}

/** Returns a percentile of a command's duration in microseconds, rounded up to a power of two. */
export function percentile({ calls, histogram }: CommandCount, percent: number): number {
  let left = Math.ceil((calls * percent) / 100);
  const exponent = histogram.findIndex((count) => {
    left -= count;
    return left <= 0;
  });
  return 2 ** Math.max(0, exponent);
}

export interface LatencyEvent {
  readonly seconds: number;
  readonly ms: number;
}

/** The maximum number of samples kept for a latency event. At most one is taken per second. */
const SAMPLES_MAX = 160;
/**
 * The maximum number of error codes that are counted by name, because scripts can invent codes. Further codes
 * count as ERR.
 */
const ERROR_CODES_MAX = 128;
const EXPONENT_MAX = 31;

/**
 * How often commands were called, and how long they took: from the start of a command to its reply. That
 * includes the round trip to other nodes and the wait for a majority, but not the wait for earlier commands
 * of the connection.
 */
export class CommandTimes {
  total = 0;
  /**
   * The numbers of existing and of missing keys that commands such as GET, MGET and STRLEN have looked up.
   */
  hits = 0;
  misses = 0;
  /** Connections of any protocol that were refused because too many were open. */
  rejectedConnections = 0;
  /** The highest memory use that INFO or MEMORY STATS has reported. */
  memoryPeakBytes = 0;
  readonly errors = new Map<string, number>();
  readonly slow: SlowLog;
  readonly #clock: Pick<Clock, "nowMs" | "wallMs" | "endOfTurn">;
  readonly #settings: RedisSettings;
  /** The statistics by command name, such as `get` or `client|id`. */
  readonly #counts = new Map<string, CommandCount>();
  readonly #turn: TurnClock;
  readonly #events = new Map<string, { readonly samples: LatencyEvent[]; maxMs: number }>();

  constructor(clock: Pick<Clock, "nowMs" | "wallMs" | "endOfTurn">, settings: RedisSettings) {
    this.#clock = clock;
    this.#turn = new TurnClock(clock);
    this.#settings = settings;
    this.slow = new SlowLog(settings);
  }

  countOf(name: string): CommandCount {
    let count = this.#counts.get(name);
    if (count === undefined) {
      count = {
        calls: 0,
        failed: 0,
        rejected: 0,
        microseconds: 0,
        histogram: new Uint32Array(EXPONENT_MAX + 1),
      };
      this.#counts.set(name, count);
    }
    return count;
  }

  /**
   * Returns the start time for a command that runs now. To save a clock reading, this is the end time of the
   * previous command if that ended in the same turn.
   */
  startMs(): number {
    return this.#turn.nowMs();
  }

  /**
   * Adds a finished command to the statistics and, if it was slow, to the slow log and the latency events.
   */
  answered(
    command: Command,
    args: Arguments,
    client: TimedClient,
    startedMs: number,
    hasFailed: boolean,
  ): void {
    // Reading the clock takes time. For a command that started in an earlier turn, the cached time of this
    // turn is precise enough. For a command that started in this turn, read the clock again.
    const endedMs = startedMs < this.#turn.firstMs ? this.#turn.nowMs() : this.#turn.look();
    const ms = endedMs - startedMs;
    const microseconds = Math.max(0, Math.round(ms * 1000));
    this.count(command.name, microseconds, hasFailed);
    const { slowerThanUs, latencyThresholdMs } = this.#settings;
    if (slowerThanUs >= 0 && microseconds >= slowerThanUs)
      this.slow.add(withoutSecrets(command, args), client, microseconds, this.#clock.wallMs());
    if (latencyThresholdMs > 0 && ms >= latencyThresholdMs) {
      this.#sample(command.row.flags.includes("fast") ? "fast-command" : "command", Math.round(ms));
    }
  }

  count(name: string, microseconds: number, hasFailed: boolean): void {
    const count = this.countOf(name);
    this.total++;
    count.calls++;
    count.microseconds += microseconds;
    count.histogram[microseconds <= 1 ? 0 : Math.min(EXPONENT_MAX, 32 - Math.clz32(microseconds - 1))]!++;
    if (hasFailed) count.failed++;
  }

  /** Counts an error reply by its code. `text` is the reply, or at least its beginning. */
  countError(text: string): void {
    const found = /^\w{1,32}(?= )/.exec(text)?.[0] ?? "ERR";
    const code = this.errors.has(found) || this.errors.size < ERROR_CODES_MAX ? found : "ERR";
    this.errors.set(code, (this.errors.get(code) ?? 0) + 1);
  }

  lookedUp(exists: boolean): void {
    if (exists) this.hits++;
    else this.misses++;
  }

  get counts(): readonly (readonly [name: string, count: CommandCount])[] {
    return [...this.#counts].sort(([a], [b]) => (a < b ? -1 : 1));
  }

  /** For each latency event, its samples (oldest first) and its longest duration since the last reset. */
  get events(): ReadonlyMap<string, { readonly samples: readonly LatencyEvent[]; readonly maxMs: number }> {
    return this.#events;
  }

  resetCounts(): void {
    this.total = 0;
    this.hits = 0;
    this.misses = 0;
    this.rejectedConnections = 0;
    this.errors.clear();
    this.#counts.clear();
  }

  /** Returns whether the event had samples. */
  resetEvent(name: string): boolean {
    return this.#events.delete(name);
  }

  #sample(name: string, ms: number): void {
    const seconds = Math.floor(this.#clock.wallMs() / 1000);
    const event = this.#events.get(name) ?? { samples: [], maxMs: 0 };
    this.#events.set(name, event);
    event.maxMs = Math.max(event.maxMs, ms);
    const last = event.samples.at(-1);
    if (last?.seconds !== seconds) event.samples.push({ seconds, ms });
    else if (ms > last.ms) event.samples[event.samples.length - 1] = { seconds, ms };
    if (event.samples.length > SAMPLES_MAX) event.samples.shift();
  }
}
