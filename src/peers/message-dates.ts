import type { Clock, Env } from "../env/env.ts";
import { SuspensionDetector } from "../replica/read/suspension-detector.ts";

/** This node moves on to its next frame number at most this often. Frames in between share a number. */
const RESOLUTION_MS = 2;
/** This node remembers this many of its latest frame numbers, and when it first sent each. */
const REMEMBERED = 512;
const NUMBERS = 0x1_0000;
/** A suspension of this machine, such as a paused VM, is ignored if it is shorter than this. */
const SUSPENSION_MS_MIN = 50;

/**
 * Finds the earliest time at which a peer can have sent a Raft message, without comparing clocks. Both nodes
 * number the frames that carry Raft messages, and echo the last number that they received. For example, this
 * node first sends the number 7 at time t. A frame that echoes 7 must have been sent after t. So a message
 * that was delayed in the connection is never mistaken for a fresh one.
 *
 * The frame's header has 16 bits for the sender's number, and 16 for the echoed number (0 if there is none).
 */
export class MessageDates {
  readonly #clock: Pick<Clock, "nowMs">;
  #number: number;
  #usedMs = Number.NEGATIVE_INFINITY;
  /**
   * Each recent frame number, and the time at which it was first sent. The index is the number modulo
   * `REMEMBERED`.
   */
  readonly #numbers = new Uint16Array(REMEMBERED);
  readonly #timesMs = new Float64Array(REMEMBERED);
  readonly #suspensions: SuspensionDetector;
  #suspensionsSeen = 0;
  /** The last frame number received from the peer, which this node echoes. */
  #heard = 0;

  /**
   * The first frame number is random, so that the peer's echo of a number from before this node's restart is
   * unlikely to match a new one.
   */
  constructor(env: Pick<Env, "clock" | "random">) {
    this.#clock = env.clock;
    this.#suspensions = new SuspensionDetector(env.clock, SUSPENSION_MS_MIN);
    this.#number = env.random.below(NUMBERS - 1);
  }

  /**
   * Returns the header for an outgoing frame: this node's frame number, and the last number received from the
   * peer.
   */
  header(): number {
    const nowMs = this.#clock.nowMs();
    if (nowMs >= this.#usedMs + RESOLUTION_MS) {
      this.#number = (this.#number % (NUMBERS - 1)) + 1;
      this.#usedMs = nowMs;
      this.#numbers[this.#number % REMEMBERED] = this.#number;
      this.#timesMs[this.#number % REMEMBERED] = nowMs;
    }
    return this.#number * NUMBERS + this.#heard;
  }

  /**
   * Returns the earliest time at which the peer can have sent the frame with this header. The header echoes
   * one of this node's frame numbers, so the frame is no older than the first use of that number. Returns
   * `-Infinity` if this node does not remember the number.
   */
  received(header: number): number {
    this.#heard = Math.floor(header / NUMBERS);
    this.#noticeSuspension();
    const own = header % NUMBERS;
    const at = own % REMEMBERED;
    return own !== 0 && this.#numbers[at] === own ? this.#timesMs[at]! : Number.NEGATIVE_INFINITY;
  }

  /**
   * Forgets the recorded times if the machine was suspended. The monotonic clock stands still during a
   * suspension, so a time from before it would seem more recent than it is.
   */
  #noticeSuspension(): void {
    const suspensions = this.#suspensions.check();
    if (suspensions === this.#suspensionsSeen) return;
    this.#suspensionsSeen = suspensions;
    this.#numbers.fill(0);
    // Start a new frame number with the next frame, because the current number's time was just erased.
    this.#usedMs = Number.NEGATIVE_INFINITY;
  }

  /** Forgets the peer's last frame number, because the peer may have restarted with new numbers. */
  reset(): void {
    this.#heard = 0;
  }
}
