import type { Ticket } from "../../../protocol/client/call-codec.ts";

export interface QueuedWaiter {
  readonly ticket: Ticket;
  /** The most elements that the command takes. */
  readonly count: number;
  /** Whether the command runs at the coordinator, where the leader cannot make it wait for its turn. */
  readonly isCoordinated: boolean;
  /** The queue whose elements have woken the waiter. It counts against the elements of no other key. */
  readonly wokenBy: object | undefined;
}

/** Bounds the work for each write, and the burst of commands that must all return before they are late. */
const WOKEN_MAX = 256;

/**
 * The consumers that compete for the elements of one key, in the order of their arrival.
 *
 * For example, five clients wait with `COUNT 2`, and three elements arrive. `nextDue` returns the first
 * client, and once that one is woken, the second. If either becomes late, the third is due.
 */
export class WaiterQueue<Waiter extends QueuedWaiter> {
  /** The result of `Consumer.available` after the last write of the key. */
  available = 0;
  readonly #waiting: Waiter[] = [];
  readonly #woken: Waiter[] = [];
  readonly #late = new Set<Waiter>();

  get isEmpty(): boolean {
    return this.#waiting.length + this.#woken.length + this.#late.size === 0;
  }

  /** The first waiter that is not late. */
  get first(): Waiter | undefined {
    const waiting = this.#waiting[0];
    const woken = this.#woken[0];
    return woken === undefined || (waiting !== undefined && precedes(waiting, woken)) ? waiting : woken;
  }

  get firstWoken(): Waiter | undefined {
    return this.#woken[0];
  }

  /** The next waiter to wake, if the woken waiters before it will leave an element. */
  nextDue(): Waiter | undefined {
    const next = this.#waiting[0];
    if (next === undefined) return undefined;
    let claimed = 0;
    let ahead = 0;
    for (const woken of this.#woken) {
      if (precedes(next, woken)) break;
      if (++ahead === WOKEN_MAX || mayOvertake(next, woken)) return undefined;
      if (woken.wokenBy === this) claimed += Math.min(woken.count, Number.MAX_SAFE_INTEGER);
    }
    return claimed < this.available ? next : undefined;
  }

  add(waiter: Waiter): void {
    insert(this.#waiting, waiter);
  }

  markWoken(waiter: Waiter): void {
    this.remove(waiter);
    insert(this.#woken, waiter);
  }

  markLate(waiter: Waiter): void {
    this.remove(waiter);
    this.#late.add(waiter);
  }

  remove(waiter: Waiter): void {
    if (this.#late.delete(waiter)) return;
    const list = this.#woken.includes(waiter) ? this.#woken : this.#waiting;
    list.splice(list.indexOf(waiter), 1);
  }
}

/** Commands keep their order on the way to the coordinator only if they come from the same node. */
function mayOvertake(later: QueuedWaiter, earlier: QueuedWaiter): boolean {
  return later.isCoordinated && !(earlier.isCoordinated && earlier.ticket.node === later.ticket.node);
}

function precedes(one: QueuedWaiter, other: QueuedWaiter): boolean {
  return one.ticket.order < other.ticket.order;
}

function insert<Waiter extends QueuedWaiter>(list: Waiter[], waiter: Waiter): void {
  list.splice(list.findLastIndex((other) => !precedes(waiter, other)) + 1, 0, waiter);
}
