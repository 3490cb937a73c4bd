import type { Clock } from "../env/env.ts";
import { WORK } from "../time/kinds.ts";
import type { TimeBudget } from "../time/time-budget.ts";
import { BroadcastOutput } from "./broadcast-output.ts";
import { Departures } from "./departures.ts";
import { WriteGate } from "./write-gate.ts";

/** A connection whose output is written at the end of a turn of the event loop. */
export interface Flushable {
  /**
   * Sends what was written during the turn, then continues with requests that had to wait. The connection may
   * add itself to the queue again during this call.
   */
  onFlush(): void;
}

/**
 * The connections whose output is sent at the end of this turn of the event loop. Each connection thus sends
 * all its replies of the turn in one system call.
 */
export class FlushQueue {
  readonly time: TimeBudget;
  readonly departures: Departures;
  readonly broadcasts: BroadcastOutput;
  readonly writes: WriteGate;
  /** The number of keys that the reads in flight of all clients name (`ReadWindow`). */
  readonly reads = { keys: 0 };
  readonly #clock: Clock;
  #queued: Flushable[] = [];
  /** A spare, empty array. Each flush swaps it with `#queued`, so that no array is allocated. */
  #flushing: Flushable[] = [];
  #isScheduled = false;

  /** `writeBytesMax` bounds the writes in flight. */
  constructor(clock: Clock, time: TimeBudget, writeBytesMax?: number) {
    this.#clock = clock;
    this.time = time;
    this.departures = new Departures(clock);
    this.broadcasts = new BroadcastOutput(clock, time);
    this.writes = new WriteGate(clock, time, this.departures, writeBytesMax);
  }

  /** Queues one call of `onFlush`. The caller must not add a connection that is queued already. */
  add(connection: Flushable): void {
    this.#queued.push(connection);
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#clock.endOfTurn(this.#flushAll);
  }

  readonly #flushAll = (): void => {
    this.#isScheduled = false;
    const connections = this.#queued;
    this.#queued = this.#flushing;
    const outer = this.time.enter(WORK.replies);
    for (let i = 0; i < connections.length; i++) connections[i]!.onFlush();
    this.time.leave(outer);
    connections.length = 0;
    this.#flushing = connections;
  };
}
