import type { Job } from "../../time/background-work.ts";
import type { Nearness } from "./query.ts";

const STEP_US = 0.005;
const STEPS_PER_PAUSE = 4096;

/**
 * Whether one position can be chosen from each list so that at most `slop` other words stand between them.
 * The lists must be sorted, and not empty.
 */
export function* areNear(lists: readonly (readonly number[])[], nearness: Nearness): Job<boolean> {
  const { slop = Number.POSITIVE_INFINITY, isOrdered } = nearness;
  const chosen = lists.map(() => 0);
  for (let steps = 0; ; steps += lists.length) {
    if (steps >= STEPS_PER_PAUSE) {
      yield steps * STEP_US;
      steps = 0;
    }
    let [lowest, low, high] = [0, Number.POSITIVE_INFINITY, -1];
    for (const [index, list] of lists.entries()) {
      if (isOrdered) while (list[chosen[index]!]! <= high) chosen[index]!++;
      const position = list[chosen[index]!];
      if (position === undefined) return false;
      if (position < low) [lowest, low] = [index, position];
      high = Math.max(high, position);
    }
    if (high - low - (lists.length - 1) <= slop) return true;
    // No narrower choice begins at the lowest position.
    chosen[lowest]!++;
  }
}
