import type { Random } from "../lib/prng.ts";

/** Chooses one of the offered places, with a chance that follows their bytes. See `Engine.randomKey`. */
export class KeyLottery {
  readonly random: Random;
  /** Returns the key of the chosen place. */
  winner: (() => Uint8Array | undefined) | undefined;
  #bytes = 0;

  constructor(random: Random) {
    this.random = random;
  }

  offer(bytes: number, key: () => Uint8Array | undefined): void {
    this.#bytes += bytes;
    if (this.random.float() * this.#bytes < bytes) this.winner = key;
  }
}
