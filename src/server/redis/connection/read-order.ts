import type { ReadRequest } from "../../../../protocol/messages.ts";
import { isBefore } from "./reply-position.ts";

/** A read in flight, linked to its neighbors among the connection's reads of the same group. */
export interface OrderedRead {
  request: ReadRequest;
  readonly position: number;
  readonly group: number;
  previous: OrderedRead | undefined;
  next: OrderedRead | undefined;
  /** The response came before that of `previous`, and was dropped. */
  mustRepeat: boolean;
}

/**
 * Repeated reads may overtake each other again, so repeating all of them at once could take quadratic time.
 * With this limit, the number in flight doubles with each round trip while they stay in order.
 */
const REPEATS_PER_REPLY = 2;
/**
 * While a read waits, this many may overtake it. If it waits for the disk, their own data is fetched
 * meanwhile.
 */
const DROPPED_MAX = 256;

/**
 * Keeps the pipelined reads of one connection from going back in time. A group usually executes them in
 * order, so they are sent without waiting. If one is postponed or retried, the responses that overtake it are
 * dropped, and those reads are repeated after it.
 */
export class ReadOrder {
  /** By group. */
  readonly #newest: (OrderedRead | undefined)[] = [];
  readonly #repeat: (read: OrderedRead) => void;
  #dropped = 0;

  constructor(repeat: (read: OrderedRead) => void) {
    this.#repeat = repeat;
  }

  /** While true, many reads are still to be repeated, and a new one would only join them. */
  get isRepeating(): boolean {
    return this.#dropped >= DROPPED_MAX;
  }

  /**
   * A queued read may be sent after later ones. It must not wait for them, because their replies wait for its
   * own.
   */
  add(request: ReadRequest, position: number, group: number): OrderedRead {
    let previous = this.#newest[group];
    let next: OrderedRead | undefined;
    while (previous !== undefined && isBefore(position, previous.position)) {
      next = previous;
      previous = previous.previous;
    }
    const read = { request, position, group, previous, next, mustRepeat: false };
    if (previous !== undefined) previous.next = read;
    if (next === undefined) this.#newest[group] = read;
    else next.previous = read;
    return read;
  }

  /** Whether the response that has arrived may be used. */
  accepts(read: OrderedRead): boolean {
    if (read.previous === undefined) return true;
    read.mustRepeat = true;
    this.#dropped++;
    return false;
  }

  /** The command of `read` has replied. */
  remove({ previous, next, group }: OrderedRead): void {
    if (next === undefined) this.#newest[group] = previous;
    else next.previous = previous;
    if (previous !== undefined) previous.next = next;
    let left = Math.min(REPEATS_PER_REPLY, this.#dropped);
    for (let read = next; read !== undefined && left > 0; read = read.next) {
      if (!read.mustRepeat) continue;
      left--;
      read.mustRepeat = false;
      this.#dropped--;
      this.#repeat(read);
    }
  }
}
