import { type Random, seededRandom } from "../../lib/prng.ts";

/**
 * Returns a seed of 52 bits. Scripts build ids from `math.random`, and with 32 bits two of 100,000 steps
 * would probably get the same numbers.
 */
export function drawSeed(random: Random): number {
  return random.below(2 ** 20) * 2 ** 32 + random.below(2 ** 32);
}

interface Draw {
  /** `undefined` for a `float`. */
  readonly bound: number | undefined;
  readonly value: number;
}

/**
 * The random numbers of the current step. A step that runs again must get the same numbers. Otherwise SPOP
 * would prefer cached members, because a run that picks a member on the disk is discarded.
 */
export class StepRandom implements Random {
  /** A seed until the step draws its first number. Most steps draw none, and so create no generator. */
  #source: Random | number = 0;
  /**
   * The draws of the current attempt, and those of an undone attempt that are still to come, the next last.
   */
  #recorded: Draw[] | undefined;
  #repeated: Draw[] | undefined;
  #isAttempt = false;

  restart(source: Random | number): void {
    this.#source = source;
    this.#isAttempt = false;
    this.#recorded = undefined;
    this.#repeated = undefined;
  }

  beginAttempt(): void {
    this.#isAttempt = true;
  }

  /** If `undoes` is set, the draws since `beginAttempt` are repeated. The generator itself cannot go back. */
  endAttempt(undoes: boolean): void {
    this.#isAttempt = false;
    if (undoes) this.#repeated = this.#recorded?.reverse();
    this.#recorded = undefined;
  }

  below(bound: number): number {
    return this.#draw(bound);
  }

  float(): number {
    return this.#draw(undefined);
  }

  #draw(bound: number | undefined): number {
    const repeated = this.#repeated?.pop();
    if (repeated !== undefined && repeated.bound === bound) return repeated.value;
    const value = bound === undefined ? this.#generator().float() : this.#generator().below(bound);
    if (!this.#isAttempt) return value;
    this.#recorded ??= [];
    this.#recorded.push({ bound, value });
    return value;
  }

  #generator(): Random {
    if (typeof this.#source === "number")
      this.#source = seededRandom(this.#source, Math.floor(this.#source / 2 ** 32));
    return this.#source;
  }
}
