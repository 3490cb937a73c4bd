import type { Clock } from "../env/env.ts";
import type { FlushQueue } from "./flush-queue.ts";

/** A connection may always read this many keys at a time. */
const KEYS_MIN = 4;
const PERIOD_MS = 250;

/**
 * Limits the reads that one connection has in flight, so that deep pipelines on a slow disk are slowed down
 * instead of timing out. A read that waits in its connection has no timeout yet.
 *
 * On a crowded node, a connection may read as many keys at a time as it has read in the current period and
 * the previous one. A read then waits for about two periods at most (Little's law). The limit of a connection
 * with fast reads doubles with each round trip. It depends only on replies, so it also works if the slow disk
 * belongs to another node.
 */
export class ReadWindow {
  readonly #node: FlushQueue["reads"];
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #crowdedKeys: number;
  #keys = 0;
  #isClosed = false;
  #periodStartMs = Number.NEGATIVE_INFINITY;
  /** The keys of the successful reads in the current period, and in the previous one. */
  #current = 0;
  #previous = 0;

  constructor(node: FlushQueue["reads"], clock: Pick<Clock, "nowMs">, crowdedKeys: number) {
    this.#crowdedKeys = crowdedKeys;
    this.#node = node;
    this.#clock = clock;
  }

  /** Whether the connection must wait for a reply. If so, it has a read in flight. */
  get isFull(): boolean {
    if (this.#keys < KEYS_MIN || this.#node.keys < this.#crowdedKeys) return false;
    const nowMs = this.#clock.nowMs();
    const elapsedMs = nowMs - this.#periodStartMs;
    if (elapsedMs >= PERIOD_MS) {
      this.#previous = elapsedMs < 2 * PERIOD_MS ? this.#current : 0;
      this.#current = 0;
      this.#periodStartMs = nowMs;
    }
    return this.#keys >= this.#previous + this.#current;
  }

  /** The connection's share of the node's reads in flight, from 0 to 1. */
  get share(): number {
    return this.#keys / Math.max(1, this.#node.keys);
  }

  add(keys: number): void {
    if (this.#isClosed) return;
    this.#keys += keys;
    this.#node.keys += keys;
  }

  remove(keys: number, hasSucceeded: boolean): void {
    this.add(-keys);
    if (hasSucceeded) this.#current += keys;
  }

  /** Stops counting the connection's reads, because some of them may never reply. */
  close(): void {
    this.add(-this.#keys);
    this.#isClosed = true;
  }
}
