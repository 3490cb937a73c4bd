import { expect, test } from "bun:test";
import { BackgroundWork, BLOCKED, type Job } from "./background-work.ts";
import { TimeBudget } from "./time-budget.ts";

/** `itemsByTurn` ends turns until no work is left, and tells how many items each turn has handled. */
function setUp() {
  const ends: (() => void)[] = [];
  const clock = { nowMs: () => 0, endOfTurn: (callback: () => void) => void ends.push(callback) };
  let items = 0;
  function* job(count: number, cost: number): Job<string> {
    for (let item = 0; item < count; item++) {
      items++;
      yield cost;
    }
    return "done";
  }
  const itemsByTurn = (): number[] => {
    const counts: number[] = [];
    for (; ends.length > 0; ends.shift()!()) {
      if (items > 0) counts.push(items);
      items = 0;
    }
    return counts;
  };
  function* plain(count: number, cost: number): Job {
    yield* job(count, cost);
  }
  return { background: new BackgroundWork(new TimeBudget(clock, () => {})), itemsByTurn, job, plain };
}

test("a job gets a millisecond of each turn, and returns its result", async () => {
  const { background, itemsByTurn, job } = setUp();
  const result = background.resultOf(job(250, 10));
  expect(itemsByTurn()).toEqual([100, 100, 50]);
  expect(await result).toBe("done");
});

test("the first step of a job for which a request waits takes the whole share", () => {
  const { background, itemsByTurn, plain } = setUp();
  background.start(plain(650, 10), true);
  expect(itemsByTurn()).toEqual([500, 100, 50]);
});

test("a job that has waited for the disk ends the turn for the other jobs too", () => {
  const { background, itemsByTurn, plain } = setUp();
  for (let job = 0; job < 2; job++) background.start(plain(2, BLOCKED));
  expect(itemsByTurn()).toEqual([2, 1, 1]);
});

test("an error in a later step rejects the result", async () => {
  const { background, itemsByTurn } = setUp();
  function* failing(): Job {
    yield BLOCKED;
    throw new Error("damaged");
  }
  const result = background.resultOf(failing());
  itemsByTurn();
  await expect(result).rejects.toThrow("damaged");
});

test("no step runs after the stop", () => {
  const { background, itemsByTurn, plain } = setUp();
  background.start(plain(250, 10));
  background.stop();
  expect(itemsByTurn()).toEqual([100]);
});
