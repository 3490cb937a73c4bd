import type { Clock } from "../env/env.ts";
import { LargeInputs } from "./large-inputs.ts";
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
  /** Decides which of the connections that receive large requests may continue to read. */
  readonly largeInputs: LargeInputs;
  readonly writes: WriteGate;
  /** The number of keys that the reads in flight of all clients name (`ReadWindow`). */
  readonly reads = { keys: 0 };
  readonly #clock: Clock;
  #queued: Flushable[] = [];
  /** A spare, empty array. Each flush swaps it with `#queued`, so that no array is allocated. */
  #flushing: Flushable[] = [];
  #isScheduled = false;

  /** `writeBytesMax` bounds the writes in flight. */
  constructor(clock: Clock, writeBytesMax?: number) {
    this.#clock = clock;
    this.writes = new WriteGate(clock, writeBytesMax);
    this.largeInputs = new LargeInputs(clock);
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
    for (let i = 0; i < connections.length; i++) connections[i]!.onFlush();
    connections.length = 0;
    this.#flushing = connections;
  };
}
