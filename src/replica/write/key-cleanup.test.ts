import { expect, test } from "bun:test";
import { WORK } from "../../time/kinds.ts";
import { TimeBudget } from "../../time/time-budget.ts";
import type { GroupLimits } from "../limits/group-limits.ts";
import { KeyCleanup } from "./key-cleanup.ts";

/** A leader that always has keys to count, to expire and to evict. */
function setUp() {
  const ends: (() => void)[] = [];
  const time = new TimeBudget({ nowMs: () => 0, endOfTurn: (end) => void ends.push(end) }, () => {});
  const steps: string[] = [];
  const step = (name: string) => (): boolean => steps.push(name) > 0;
  const cleanup = new KeyCleanup({ count: step("count") } as GroupLimits, time, {
    core: { role: "leader" },
    writes: {
      hasDueKeys: true,
      mustEvict: true,
      proposeExpiry: step("expire"),
      proposeEviction: step("evict"),
      tickEviction() {},
    },
    installer: { isInProgress: false },
    wake() {},
  });
  return { cleanup, endTurn: () => ends.shift()!(), steps, time };
}

test("without time, only a tick counts keys, and the other steps wait for the next turn", () => {
  const { cleanup, endTurn, steps, time } = setUp();
  time.exhaust(WORK.background);
  time.exhaust(WORK.writes);
  cleanup.tick();
  cleanup.continueCounting();
  cleanup.propose();
  expect(steps.splice(0)).toEqual(["count"]);
  endTurn();
  cleanup.continueCounting();
  cleanup.propose();
  expect(steps).toEqual(["count", "expire", "evict"]);
});
