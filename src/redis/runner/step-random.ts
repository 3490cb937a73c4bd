import { type Random, seededRandom } from "../../lib/prng.ts";

/**
 * Returns a seed of 52 bits. Scripts build ids from `math.random`, and with 32 bits two of 100,000 steps
 * would probably get the same numbers.
 */
export function drawSeed(random: Random): number {
  return random.below(2 ** 20) * 2 ** 32 + random.below(2 ** 32);
}

/**
 * The random numbers of the current step. A step that runs again must get the same numbers. Otherwise SPOP
 * would prefer cached members, because a run that picks a member on the disk is discarded.
 */
export class StepRandom implements Random {
  /** A seed until the step draws its first number. Most steps draw none, and so create no generator. */
  #source: Random | number = 0;

  restart(source: Random | number): void {
    this.#source = source;
  }

  below(bound: number): number {
    return this.#generator().below(bound);
  }

  float(): number {
    return this.#generator().float();
  }

  #generator(): Random {
    if (typeof this.#source === "number")
      this.#source = seededRandom(this.#source, Math.floor(this.#source / 2 ** 32));
    return this.#source;
  }
}
