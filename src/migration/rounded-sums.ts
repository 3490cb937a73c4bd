/**
 * A digest of numbers that two servers may round differently. Each number goes into one of many sums, with a
 * sign that its hash chooses. So rounding errors mostly cancel, and a changed number shows in its sum.
 */

const SUMS = 1024;
/** The sums are integers, so that they do not depend on the order of the additions. */
const UNITS = 2 ** 26;
/** In units. That is 16 times the rounding error of a 32-bit float below 1. */
const ERROR = 64;

export class RoundedSums {
  #sums: Float64Array | undefined;
  #count = 0;

  /** The numbers must have absolute errors below 2^-21. It ignores those that are not finite. */
  readonly add = (hash: bigint, numbers: readonly number[]): void => {
    this.#sums ??= new Float64Array(SUMS);
    const sums = this.#sums;
    const first = Number(hash % BigInt(SUMS));
    let state = Number((hash >> 32n) & 0xffff_ffffn) | 1;
    for (let at = 0; at < numbers.length; at++) {
      state = Math.imul(state ^ (state >>> 15), 0x2c1b_3c6d);
      const units = Number.isFinite(numbers[at]) ? Math.round(UNITS * numbers[at]!) : 0;
      sums[(first + at) % SUMS]! += state < 0 ? -units : units;
    }
    this.#count += numbers.length;
  };

  isCloseTo(other: RoundedSums, isUnrounded: boolean): boolean {
    const tolerance = isUnrounded ? 0 : ERROR * Math.sqrt(1 + this.#count / SUMS);
    const isClose = (sum: number, at: number): boolean => Math.abs(sum - other.#sums![at]!) <= tolerance;
    return this.#count === other.#count && (this.#sums?.every(isClose) ?? true);
  }

  toString(): string {
    return this.#sums?.join() ?? "";
  }
}
