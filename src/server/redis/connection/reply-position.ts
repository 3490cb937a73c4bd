/** Positions wrap around, so that they stay small integers. */
export const POSITION_MASK = 2 ** 30 - 1;

/** Compares two positions that are in use. */
export function isBefore(a: number, b: number): boolean {
  return ((a - b) & POSITION_MASK) > POSITION_MASK >> 1;
}
