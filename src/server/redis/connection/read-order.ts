import type { ReadRequest } from "../../../../protocol/messages.ts";
import { isBefore } from "./reply-position.ts";

/** A read in flight, linked to its neighbors among the connection's reads of the same group. */
export interface OrderedRead {
  request: ReadRequest;
  readonly position: number;
  readonly group: number;
  previous: OrderedRead | undefined;
  next: OrderedRead | undefined;
  /** Whether the read must be sent again, because it was answered before the earlier read `previous`. */
  mustRepeat: boolean;
}

/**
 * A read that overtakes an earlier read is sent again. Each reply triggers at most this many repeats. Repeats
 * that were all sent at once could overtake each other again and again, which takes quadratic time.
 */
const REPEATS_PER_REPLY = 2;
/**
 * The connection takes no new commands while this many reads wait to be repeated. The limit is high because a
 * read's first attempt is not wasted: it loads the data from the disk, which makes the repeat fast.
 */
const DROPPED_MAX = 256;

/**
 * Keeps the pipelined reads of one connection monotonic: a later read must not return older data than an
 * earlier one. A group usually executes reads in order, so they are sent without waiting. If one read is
 * postponed or retried, the responses that overtake it are dropped, and those reads are repeated after it.
 */
export class ReadOrder {
  /** The last read in flight of each group, which is the tail of that group's linked list. */
  readonly #newest: (OrderedRead | undefined)[] = [];
  readonly #repeat: (read: OrderedRead) => void;
  #dropped = 0;

  constructor(repeat: (read: OrderedRead) => void) {
    this.#repeat = repeat;
  }

  /** Whether so many reads wait to be repeated that the connection should send no new ones. */
  get isRepeating(): boolean {
    return this.#dropped >= DROPPED_MAX;
  }

  /**
   * Inserts a read into its group's list, in the order of the client's commands.
   *
   * Appending could deadlock. Suppose that read A leaves a queue late, after the client's next read B was
   * sent. If A were appended, A would wait for B. But replies are sent in order, so B also waits for A.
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

  /**
   * Whether the response to `read` may be used. If an earlier read is still in flight, marks `read` for
   * repetition and returns `false`.
   */
  accepts(read: OrderedRead): boolean {
    if (read.previous === undefined) return true;
    read.mustRepeat = true;
    this.#dropped++;
    return false;
  }

  /**
   * Removes a read whose command has replied. Then resends up to `REPEATS_PER_REPLY` later reads whose
   * responses came too early and were dropped.
   */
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
