import type { Random } from "../../lib/prng.ts";
import { toInt } from "./c-integers.ts";
import type { Library } from "./library.ts";
import { badArgument, LuaError } from "./lua-error.ts";
import type { LuaStack } from "./lua-values.ts";

const MULTIPLIER = 0x5deece66dn;
const INCREMENT = 0xbn;
const MASK = (1n << 48n) - 1n;
const LARGEST = 2 ** 31 - 1;

/**
 * The random numbers of scripts. Each script starts from a new seed. After `math.randomseed`, it gets the
 * same numbers as in Redis.
 */
export class ScriptRandom {
  readonly #seeds: Random;
  /** `undefined`: the script has not used the generator yet. */
  #state: bigint | undefined;

  constructor(seeds: Random) {
    this.#seeds = seeds;
  }

  reset(): void {
    this.#state = undefined;
  }

  /** In place of the functions of `math`. */
  readonly library: Library = {
    random: (stack) => {
      const part = this.#next();
      const count = stack.top;
      if (count > 2) throw new LuaError("wrong number of arguments");
      if (count === 0) stack.pushNumber(part);
      else {
        const first = count === 1 ? 1 : integer(stack, 1, "random");
        const last = integer(stack, count, "random");
        if (first > last) throw badArgument(count, "random", "interval is empty");
        stack.pushNumber(Math.floor(part * (last - first + 1)) + first);
      }
      return 1;
    },
    randomseed: (stack) => {
      const seed = BigInt.asUintN(32, BigInt(integer(stack, 1, "randomseed")));
      this.#state = (seed << 16n) | 0x330en;
      return 0;
    },
  };

  /** From 0 up to 1, which is excluded: `lrand48` of C. */
  #next(): number {
    this.#state ??= BigInt(this.#seeds.below(2 ** 32) * 2 ** 16 + this.#seeds.below(2 ** 16));
    this.#state = (this.#state * MULTIPLIER + INCREMENT) & MASK;
    return (Number(this.#state >> 17n) % LARGEST) / LARGEST;
  }
}

const integer = (stack: LuaStack, index: number, name: string): number =>
  toInt(stack.checkNumber(index, name));
