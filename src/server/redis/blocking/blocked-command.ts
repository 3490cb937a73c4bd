import type { Blocked } from "../../../../protocol/client/call-codec.ts";
import type { Clock, Timer } from "../../../env/env.ts";
import { WAIT_RENEWAL_MS } from "../../../redis/blocking.ts";
import type { Stalls } from "../../../time/stalls.ts";

const SLOW_ATTEMPT_MS = 100;
/** A node that is only busy answers the first attempt within this time. */
const STUCK_ATTEMPT_MS = 800;
const POSTPONED_MS = 25;
/** The node reads its sockets after each postponement. It may never catch up, if it stalls in every turn. */
const POSTPONEMENTS_MAX = 6;

export interface BlockedCommandDependencies {
  readonly clock: Pick<Clock, "nowMs" | "timer">;
  readonly stalls: Pick<Stalls, "isCatchingUp" | "awaitPop">;
  /** Changes whenever the leader of the command's keys may have lost its waiters. */
  leadership(): string;
  /** Sends the command again. */
  repeat(): void;
  /** Ends the command with a reply in RESP, or with an error. */
  finish(reply: Uint8Array | string): void;
}

/**
 * A blocking command on the client's node, from its first attempt to its reply. Between attempts nothing is
 * in flight, so a timeout needs no message. The result of an attempt in flight is always awaited, because it
 * may have taken an element.
 *
 * During an outage, the command reports its timeout only if an attempt has found nothing,
 * because that reply tells the client that the keys were empty.
 */
export class BlockedCommand {
  readonly #deps: BlockedCommandDependencies;
  readonly #startedMs: number;
  #order = 0;
  #postponements = 0;
  #leadership = "";
  #deadlineMs = Number.POSITIVE_INFINITY;
  #timeoutReply: Uint8Array | undefined;
  /** Set by CLIENT UNBLOCK. */
  #error: string | undefined;
  /** Exists while no attempt is in flight. */
  #timer: Timer | undefined;
  /** A wake-up has overtaken the result of the attempt in flight. */
  #isWoken = false;
  /** Responds to the leader's wake-up. */
  #respond: ((isPresent: boolean) => void) | undefined;

  constructor(deps: BlockedCommandDependencies) {
    this.#deps = deps;
    this.#startedMs = deps.clock.nowMs();
  }

  /** Whether an attempt has found nothing. */
  get hasBlocked(): boolean {
    return this.#timeoutReply !== undefined;
  }

  /** Whether the command waits for an element, or for the leader. */
  get isWaiting(): boolean {
    return this.hasBlocked || this.#deps.clock.nowMs() - this.#startedMs >= SLOW_ATTEMPT_MS;
  }

  /** Whether the first attempt is slow, but may still take an element soon. */
  get isOnlySlow(): boolean {
    return !this.hasBlocked && this.#deps.clock.nowMs() - this.#startedMs < STUCK_ATTEMPT_MS;
  }

  get isInFlight(): boolean {
    return this.#timer === undefined;
  }

  /**
   * Whether the next attempt of a pop must wait, because the node has stalled and may not know yet that the
   * client has left. The command is then repeated soon.
   */
  postpones(): boolean {
    const { clock, stalls } = this.#deps;
    if (!stalls.isCatchingUp || this.#postponements++ >= POSTPONEMENTS_MAX) {
      this.#postponements = 0;
      return false;
    }
    stalls.awaitPop();
    this.#timer = clock.timer(POSTPONED_MS, () => this.#continue(false));
    return true;
  }

  /** To be called for each attempt. Returns the `order` of its ticket. */
  beginAttempt(): number {
    this.#leadership = this.#deps.leadership();
    this.#isWoken = false;
    return this.#order;
  }

  /** The attempt has found nothing. `reply` is borrowed. */
  blocked({ order, timeoutMs, retryMs = WAIT_RENEWAL_MS }: Blocked, reply: Uint8Array): void {
    if (!this.hasBlocked && timeoutMs > 0) this.#deadlineMs = this.#startedMs + timeoutMs;
    this.#timeoutReply = new Uint8Array(reply);
    this.#order = order;
    this.#pause(retryMs);
  }

  /** The attempt has certainly taken nothing. The next one follows after `pauseMs`, or for a new leader. */
  refused(pauseMs: number): void {
    this.#pause(pauseMs);
  }

  /**
   * A key may be ready. `respond` is called when the next attempt has ended, or earlier if the client leaves.
   * The leader can then still drop an attempt that waits for its turn.
   */
  wake(respond?: (isPresent: boolean) => void): void {
    if (respond !== undefined) {
      this.respondToWake(true);
      this.#respond = respond;
    }
    if (this.isInFlight) this.#isWoken = true;
    else this.#continue(false);
  }

  /** Tells the leader whether the client is still connected, if a wake-up awaits its response. */
  respondToWake(isPresent: boolean): void {
    const respond = this.#respond;
    this.#respond = undefined;
    respond?.(isPresent);
  }

  followLeader(): void {
    if (this.#deps.leadership() !== this.#leadership) this.wake();
  }

  /** Ends the wait as a timeout does, or with an error. An attempt in flight may still succeed. */
  unblock(error: string | undefined): void {
    this.#error = error;
    this.#deadlineMs = 0;
    if (!this.isInFlight) this.#continue(true);
  }

  /** The command has ended, or the connection is gone. */
  cancel(): void {
    this.#timer?.cancel();
    this.respondToWake(true);
  }

  #pause(pauseMs: number): void {
    const { clock } = this.#deps;
    const leftMs = Math.max(0, this.#deadlineMs - clock.nowMs());
    const delayMs = this.#isWoken ? 0 : Math.min(Math.ceil(leftMs), pauseMs);
    this.#timer = clock.timer(delayMs, () => this.#continue(delayMs >= leftMs));
    if (!this.#isWoken) this.respondToWake(true);
  }

  #continue(hasTimedOut: boolean): void {
    this.#timer!.cancel();
    this.#timer = undefined;
    if (hasTimedOut) this.#deps.finish(this.#error ?? this.#timeoutReply!);
    else this.#deps.repeat();
  }
}
