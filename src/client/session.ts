/**
 * A session makes a write happen once, however often it is sent (Raft thesis §6.3). The client has one
 * session for each shard that it writes to, and opens it at the first write. Writes are numbered from 1. A
 * retry has the number of the first attempt, and the shard answers it with the result that it remembers.
 *
 * The shard remembers results until the client confirms them: each write confirms all numbers below its
 * `acknowledgedBelow`. To bound that memory, at most `window` numbers may be unconfirmed, and further writes
 * wait in the client.
 *
 * If the oldest unconfirmed write waits for a lock, the window fills up and writes of other keys would wait
 * too. The client then opens a new session for them.
 */
import { assert } from "../lib/assert.ts";
import type { PendingClientRequest } from "./pending-request.ts";

export interface SessionOwner {
  /** Asks the shard for a session, and calls `opened` or `failed` of `session` with the result. */
  openSession(session: ShardSession): void;
  /** The request was stamped and can be sent. */
  admitted(pending: PendingClientRequest): void;
}

const UNANSWERED = 0;
const ANSWERED = 1;
const BLOCKED = 2;

export class ShardSession {
  readonly shard: number;
  readonly #owner: SessionOwner;
  readonly #window: number;
  /** The session's id, or 0 while the session is not open. */
  #id = 0;
  #opening = false;
  #nextSequence = 1;
  #acknowledgedBelow = 1;
  /**
   * A ring buffer with the state of each sequence number from `#acknowledgedBelow` on: `UNANSWERED`,
   * `ANSWERED` or `BLOCKED`. The index is `sequence % #window`.
   */
  readonly #states: Uint8Array;
  #waiting: PendingClientRequest[] = [];
  #waitingFrom = 0;

  constructor(shard: number, window: number, owner: SessionOwner) {
    this.shard = shard;
    this.#window = window;
    this.#owner = owner;
    this.#states = new Uint8Array(window);
  }

  /**
   * Gives a write its stamp. Returns `false` if the write must wait for the session to open or for room in
   * the window. In that case the owner's `admitted` is called later.
   */
  admit(pending: PendingClientRequest): boolean {
    pending.session = this;
    if (this.#id !== 0 && this.#waitingFrom === this.#waiting.length && this.#hasRoom()) {
      this.#stamp(pending);
      return true;
    }
    this.#waiting.push(pending);
    if (this.#id === 0 || this.#isStuck()) this.#open();
    return false;
  }

  /** A request has ended, with a result or with an error. It will not be sent again. */
  finished(pending: PendingClientRequest): void {
    if (!this.#mark(pending, ANSWERED)) return;
    while (
      this.#acknowledgedBelow < this.#nextSequence &&
      this.#states[this.#acknowledgedBelow % this.#window] === ANSWERED
    ) {
      this.#states[this.#acknowledgedBelow % this.#window] = UNANSWERED;
      this.#acknowledgedBelow++;
    }
    this.#drain();
  }

  /**
   * Records that the request waits for a locked key, which may take long. If too many unconfirmed writes pile
   * up behind this request, later writes get a new session.
   */
  blocked(pending: PendingClientRequest): void {
    if (this.#mark(pending, BLOCKED)) this.#drain();
  }

  opened(id: number): void {
    this.#opening = false;
    this.#id = id;
    this.#nextSequence = 1;
    this.#acknowledgedBelow = 1;
    this.#states.fill(UNANSWERED);
    this.#drain();
  }

  /** The session could not be opened. Removes and returns the requests that wait for it. */
  failed(): PendingClientRequest[] {
    this.#opening = false;
    const pendingRequests = this.#waiting.slice(this.#waitingFrom);
    this.#waiting = [];
    this.#waitingFrom = 0;
    return pendingRequests;
  }

  /** Records that the shard has discarded session `id`. The next write opens a new session. */
  expired(id: number): void {
    if (this.#id === id) this.#id = 0;
  }

  /**
   * Records the state of a request's sequence number. Returns `false` if the request was not stamped by the
   * current session.
   */
  #mark({ request }: PendingClientRequest, state: number): boolean {
    if (!("stamp" in request)) return false;
    const { session, sequence } = request.stamp;
    if (session === 0 || session !== this.#id) return false;
    this.#states[sequence % this.#window] = state;
    return true;
  }

  /**
   * Whether the window of unconfirmed writes is full, and its oldest write waits for a lock. Later writes
   * then need a new session, or they would wait for that lock too.
   */
  #isStuck(): boolean {
    return !this.#hasRoom() && this.#states[this.#acknowledgedBelow % this.#window] === BLOCKED;
  }

  #open(): void {
    this.#id = 0;
    if (this.#opening) return;
    this.#opening = true;
    this.#owner.openSession(this);
  }

  #hasRoom(): boolean {
    return this.#nextSequence - this.#acknowledgedBelow < this.#window;
  }

  #stamp(pending: PendingClientRequest): void {
    assert("stamp" in pending.request, `a ${pending.request.kind} has no stamp`);
    pending.request.stamp = {
      session: this.#id,
      sequence: this.#nextSequence++,
      acknowledgedBelow: this.#acknowledgedBelow,
    };
  }

  #drain(): void {
    while (this.#waitingFrom < this.#waiting.length) {
      if (this.#id === 0 || this.#isStuck()) {
        this.#open();
        return;
      }
      if (!this.#hasRoom()) return;
      const pending = this.#waiting[this.#waitingFrom++]!;
      if (pending.settled) continue;
      this.#stamp(pending);
      this.#owner.admitted(pending);
    }
    if (this.#waitingFrom === this.#waiting.length && this.#waitingFrom > 0) {
      this.#waiting = [];
      this.#waitingFrom = 0;
    }
  }
}
