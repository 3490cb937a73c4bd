/**
 * The improved estimator of Otmar Ertl, "New cardinality estimation algorithms for HyperLogLog sketches",
 * which Redis uses too.
 */
import { RANK_BITS, REGISTERS } from "./format.ts";

const ALPHA = 1 / (2 * Math.LN2);

/** Estimates the number of distinct elements from the number of registers with each rank. */
export function estimate(histogram: Int32Array): bigint {
  let sum = REGISTERS * tau(1 - histogram[RANK_BITS + 1]! / REGISTERS);
  for (let rank = RANK_BITS; rank >= 1; rank--) sum = (sum + histogram[rank]!) / 2;
  sum += REGISTERS * sigma(histogram[0]! / REGISTERS);
  const count = Math.round((ALPHA * REGISTERS * REGISTERS) / sum);
  // Only a handmade string overflows. Redis returns this number for it.
  return count < 2 ** 63 ? BigInt(count) : -(2n ** 63n);
}

/** Corrects for the share `x` of empty registers: x + Σ x^(2^k) · 2^(k-1). */
function sigma(x: number): number {
  if (x === 1) return Number.POSITIVE_INFINITY;
  for (let sum = x, power = x * x, weight = 1; ; power *= power, weight *= 2) {
    const next = sum + power * weight;
    if (next === sum) return sum;
    sum = next;
  }
}

/** Corrects for the share 1 - `x` of saturated registers: (1 - x - Σ (1 - x^(2^-k))² · 2^-k) / 3. */
function tau(x: number): number {
  if (x === 0 || x === 1) return 0;
  for (let sum = 1 - x, root = Math.sqrt(x), weight = 0.5; ; root = Math.sqrt(root), weight /= 2) {
    const next = sum - (1 - root) ** 2 * weight;
    if (next === sum) return sum / 3;
    sum = next;
  }
}
