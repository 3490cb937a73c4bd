import type { Charge } from "../time/time-budget.ts";

/** Counts estimates instead of time, so that all nodes reach it at the same point. */
const WORK_US_MAX = 100_000;

/** A `Charge` for work on one row or document, which cannot yield. It throws `failure` at the limit. */
export function limited(charge: Charge, failure: () => Error): Charge {
  let spentUs = 0;
  return (microseconds) => {
    charge(microseconds);
    spentUs += microseconds;
    if (spentUs > WORK_US_MAX) throw failure();
  };
}
