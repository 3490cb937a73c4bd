import type { ReadRequest } from "../../../../protocol/messages.ts";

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
 * Keeps the pipelined reads of one connection from going back in time. A group usually executes them in order, so they are sent without
 * waiting. If one is postponed or retried, the responses that overtake it are dropped, and those reads are repeated after it.
 */
export class ReadOrder {
  /** By group. */
  readonly #newest: (OrderedRead | undefined)[] = [];
  readonly #repeat: (read: OrderedRead) => void;
  #dropped = 0;

  constructor(repeat: (read: OrderedRead) => void) {
    this.#repeat = repeat;
  }

  /** While true, a new read would overtake those that are still to be repeated. */
  get isRepeating(): boolean {
    return this.#dropped > 0;
  }

  add(request: ReadRequest, position: number, group: number): OrderedRead {
    const previous = this.#newest[group];
    const read = { request, position, group, previous, next: undefined, mustRepeat: false };
    if (previous !== undefined) previous.next = read;
    this.#newest[group] = read;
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
    for (let read = next; read?.mustRepeat; read = read.next) {
      read.mustRepeat = false;
      this.#dropped--;
      this.#repeat(read);
    }
  }
}
