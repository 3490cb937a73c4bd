import type { Clock, Env } from "../env/env.ts";
import { PauseDetector } from "../replica/read/pause-detector.ts";

/** A new number is used this often at most. */
const RESOLUTION_MS = 2;
/** How many of the last numbers this node remembers. */
const REMEMBERED = 512;
const NUMBERS = 0x1_0000;
/** A shorter suspension of this machine makes no difference. */
const PAUSE_MS_MIN = 50;

/**
 * Dates the Raft messages of one peer without comparing clocks. Both nodes number the frames that carry Raft
 * messages, and repeat the last number that they received. So this node knows that a frame with its own
 * number was sent after it had used that number first. A message that was stuck in a connection is as old as
 * it is.
 *
 * The header of a frame has room for 32 bits: the sender's number, and the repeated one (0: none).
 */
export class MessageDates {
  readonly #clock: Pick<Clock, "nowMs">;
  #number: number;
  #usedMs = Number.NEGATIVE_INFINITY;
  /** By number, modulo `REMEMBERED`: the number, and when it was first used. */
  readonly #numbers = new Uint16Array(REMEMBERED);
  readonly #timesMs = new Float64Array(REMEMBERED);
  readonly #pauses: PauseDetector;
  #pausesSeen = 0;
  /** The last number of the peer. */
  #heard = 0;

  /** The first number is random, so that the peer's echo of an earlier process of this node means nothing. */
  constructor(env: Pick<Env, "clock" | "random">) {
    this.#clock = env.clock;
    this.#pauses = new PauseDetector(env.clock, PAUSE_MS_MIN);
    this.#number = env.random.below(NUMBERS - 1);
  }

  /** The header of a frame that is sent now. */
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
   * Takes the header of a received frame. Returns a time on this node's clock that is not later than when the
   * frame was sent; negative infinity: there is no such date.
   */
  received(header: number): number {
    // A node of an earlier version sends no numbers.
    if (header === 0) return this.#clock.nowMs();
    this.#heard = Math.floor(header / NUMBERS);
    this.#noticePause();
    const own = header % NUMBERS;
    const at = own % REMEMBERED;
    return own !== 0 && this.#numbers[at] === own ? this.#timesMs[at]! : Number.NEGATIVE_INFINITY;
  }

  /**
   * While the machine was suspended, its monotonic clock stood still: earlier times say too little about the
   * age of a message.
   */
  #noticePause(): void {
    const pauses = this.#pauses.check();
    if (pauses === this.#pausesSeen) return;
    this.#pausesSeen = pauses;
    this.#numbers.fill(0);
    // The current number was used before, too.
    this.#usedMs = Number.NEGATIVE_INFINITY;
  }

  /** The peer may have restarted: its numbers begin anew. */
  reset(): void {
    this.#heard = 0;
  }
}
