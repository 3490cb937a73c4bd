/**
 * Bounds the bytes of the writes that the clients of a node have in flight
 * (`docs/internals/decisions/storage.md#large-data`). At the bound, a connection whose next request is a
 * write waits, and the node stops reading from it. The timeout of that write has not begun yet, so load
 * beyond what the disks can take is slowed down and not refused.
 */
import type { Clock } from "../env/env.ts";
import { TurnClock } from "../lib/turn-clock.ts";
import { WORK } from "../time/kinds.ts";
import type { TimeBudget } from "../time/time-budget.ts";
import type { Departures } from "./departures.ts";

export const WRITE_BYTES_MAX = 16 * 1024 * 1024;
const BYTES_MIN = 1024 * 1024;
/** If a successful write takes longer than this, the bound on the bytes in flight is halved. */
const SLOW_MS = 400;
/** While no write is slow, the bound on the bytes in flight doubles in this time, up to its maximum. */
const DOUBLING_MS = 2000;
/**
 * A connection without a write in flight may always send a write of up to this size, so that it does not wait
 * behind a bulk load.
 */
const SMALL_BYTES = 4096;

/**
 * When the node has reached its limit on bytes in flight, a connection may still write as long as it uses at
 * most this fraction of the limit. This lets ordinary clients continue during a bulk load. With these extra
 * writes, the node's total can reach about twice the limit.
 */
const CONNECTION_SHARE = 1 / 64;

export interface Writer {
  /** The size of the connection's writes in flight. Only the gate changes this counter and `extraBytes`. */
  writeBytes: number;
  /** The part of `writeBytes` that was admitted although the node was at its limit. */
  extraBytes: number;
  /** Synchronously handles the requests that have waited for the gate. */
  resume(): void;
}

export class WriteGate {
  readonly #time: TimeBudget;
  readonly #departures: Pick<Departures, "isRecent" | "prefersNewest">;
  readonly #turn: TurnClock;
  readonly #bytesMax: number;
  #bytes = 0;
  #extraBytes = 0;
  /** The limit on bytes in flight right after it was last lowered, and the time of that change. */
  #lowered: number;
  #loweredMs = Number.NEGATIVE_INFINITY;
  /**
   * The waiting connections, in the order in which they will be admitted, each with the size of its next
   * write.
   */
  readonly #waiting = new Map<Writer, number>();
  #resumed: Writer | undefined;
  #isScheduled = false;

  constructor(
    clock: Pick<Clock, "nowMs" | "endOfTurn">,
    time: TimeBudget,
    departures: Pick<Departures, "isRecent" | "prefersNewest">,
    bytesMax = WRITE_BYTES_MAX,
  ) {
    this.#time = time;
    this.#departures = departures;
    this.#bytesMax = bytesMax;
    this.#lowered = bytesMax;
    this.#turn = new TurnClock(clock);
  }

  get bytesInFlight(): number {
    return this.#bytes;
  }

  get waiting(): number {
    return this.#waiting.size;
  }

  /** Whether the connection's next write was not admitted, and is waiting for room. */
  holds(writer: Writer): boolean {
    return this.#waiting.size > 0 && this.#waiting.has(writer);
  }

  /**
   * Admits a write that takes `bytes` of memory, and returns its start time for `release`. Returns
   * `undefined` if there is no room, in which case the connection must wait for `resume`.
   */
  admit(writer: Writer, bytes: number): number | undefined {
    const isFirst = this.#waiting.size === 0 || writer === this.#resumed;
    if (isFirst && this.#hasRoom) this.#count(writer, bytes, 0);
    else if (this.#isModest(writer, bytes)) this.#count(writer, bytes, bytes);
    else {
      this.#waiting.set(writer, bytes);
      if (this.#hasRoom) this.#schedule();
      return undefined;
    }
    return this.#turn.nowMs();
  }

  /** Waits until a write of a client without a `Writer` is admitted. Call the result after its reply. */
  enter(bytes: number): Promise<(hasSucceeded: boolean) => void> {
    return new Promise((resolve) => {
      const resume = (): void => {
        const startedMs = this.admit(writer, bytes);
        if (startedMs !== undefined)
          resolve((hasSucceeded) => this.release(writer, bytes, startedMs, hasSucceeded));
      };
      const writer: Writer = { writeBytes: 0, extraBytes: 0, resume };
      resume();
    });
  }

  /** Frees the bytes of a write that has got its reply, and lowers the bound if the write was slow. */
  release(writer: Writer, bytes: number, startedMs: number, hasSucceeded: boolean): void {
    // If the connection has closed, its bytes were freed already.
    if (writer.writeBytes === 0) return;
    // Halve the bound after a slow write. Ignore writes that started before the last halving, because they
    // say nothing about the new bound.
    if (hasSucceeded && startedMs > this.#loweredMs && this.#turn.nowMs() - startedMs > SLOW_MS) {
      this.#lowered = Math.max(BYTES_MIN, Math.min(this.#bound, this.#bytes) / 2);
      this.#loweredMs = this.#turn.nowMs();
    }
    this.#count(writer, -bytes, -Math.min(bytes, writer.extraBytes));
    this.#schedule();
  }

  closed(writer: Writer): void {
    this.#waiting.delete(writer);
    this.#count(writer, -writer.writeBytes, -writer.extraBytes);
    this.#schedule();
  }

  #count(writer: Writer, bytes: number, extraBytes: number): void {
    this.#bytes += bytes;
    writer.writeBytes += bytes;
    this.#extraBytes += extraBytes;
    writer.extraBytes += extraBytes;
  }

  #isModest({ writeBytes }: Writer, bytes: number): boolean {
    if (writeBytes === 0 && bytes <= SMALL_BYTES) return true;
    // In a storm of retries, the beginnings of all pipelines would leave no time to finish any of them.
    if (this.#departures.isRecent) return false;
    const bound = this.#bound;
    return writeBytes + bytes <= bound * CONNECTION_SHARE && this.#extraBytes < bound;
  }

  get #bound(): number {
    return Math.min(
      this.#bytesMax,
      this.#lowered * 2 ** ((this.#turn.nowMs() - this.#loweredMs) / DOUBLING_MS),
    );
  }

  get #hasRoom(): boolean {
    const bytes = this.#bytes - this.#extraBytes;
    return bytes < this.#lowered || bytes < this.#bound;
  }

  #schedule(): void {
    if (this.#waiting.size === 0 || this.#isScheduled) return;
    this.#isScheduled = true;
    this.#time.defer(WORK.pipelines, this.#resume);
  }

  readonly #resume = (): void => {
    this.#isScheduled = false;
    const waiting = [...this.#waiting];
    if (this.#hasRoom && this.#departures.prefersNewest()) waiting.reverse();
    for (const [writer, bytes] of waiting) {
      if (!this.#hasRoom && !this.#isModest(writer, bytes)) continue;
      if (!this.#waiting.delete(writer)) continue;
      this.#resumed = writer;
      writer.resume();
      if (this.#waiting.size === 0 || this.#time.hasTime(WORK.pipelines)) continue;
      this.#schedule();
      break;
    }
    this.#resumed = undefined;
    if (this.#hasRoom) this.#schedule();
  };
}
