import { type Charge, TimeBudget } from "../../src/time/time-budget.ts";

/** The `charge` of a budget whose clock stands still. It calls `keepAlive` whenever a node would. */
export function chargeWith(keepAlive: () => void): Charge {
  return new TimeBudget({ nowMs: () => 0, endOfTurn() {} }, keepAlive).charge;
}
