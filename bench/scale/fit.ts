import { sum } from "../harness/statistics.ts";
import { EVENT_NAMES, type PerEvent, perEvent } from "./events.ts";
import type { Work } from "./testbed.ts";

const ROUNDS = 3_000;
/**
 * Some events nearly always occur together, such as the read of a request and the write of its reply. Without
 * this penalty, noise would decide which of them gets the cost of both.
 */
const RIDGE = 0.05;

/**
 * The prices of the events that best explain the CPU time of the samples: a ridge regression on the relative
 * errors, in which no price is negative. The method is coordinate descent on the normal equations.
 */
export function fitPrices(samples: readonly Pick<Work, "events" | "cpuMicros">[]): PerEvent {
  // Each row is divided by its CPU time, so its expected cost is 1.
  const rows = samples.map(({ events, cpuMicros }) => EVENT_NAMES.map((event) => events[event] / cpuMicros));
  const products = EVENT_NAMES.map((_, i) =>
    EVENT_NAMES.map((_, j) => sum(rows.map((row) => row[i]! * row[j]!))),
  );
  const targets = EVENT_NAMES.map((_, i) => sum(rows.map((row) => row[i]!)));
  const prices = EVENT_NAMES.map(() => 0);
  for (let round = 0; round < ROUNDS; round++) {
    for (const [i, product] of products.entries()) {
      if (product[i] === 0) continue;
      const others = sum(prices.map((price, j) => (j === i ? 0 : price * product[j]!)));
      prices[i] = Math.max(0, (targets[i]! - others) / (product[i]! * (1 + RIDGE)));
    }
  }
  return perEvent((event) => prices[EVENT_NAMES.indexOf(event)]!);
}
