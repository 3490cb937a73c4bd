import { expect, test } from "bun:test";
import { WORK, type WorkKind } from "./kinds.ts";
import { TimeBudget } from "./time-budget.ts";

/** A budget whose clock advances only by charged work, and whose turns end on request. */
function setUp() {
  const ends: (() => void)[] = [];
  const state = { nowMs: 0, keptAliveMs: [] as number[] };
  const clock = {
    nowMs: () => state.nowMs,
    endOfTurn: (callback: () => void) => void ends.push(callback),
    spend: (ms: number) => {
      state.nowMs += ms;
    },
  };
  const time = new TimeBudget(clock, () => state.keptAliveMs.push(state.nowMs));
  /** Returns how long the deferred tasks ran. */
  const turn = (): number => {
    const startMs = state.nowMs;
    for (const end of ends.splice(0)) end();
    return state.nowMs - startMs;
  };
  /** Endless work in steps of `stepMs`. */
  const flood = (kind: WorkKind, stepMs: number): { steps: number } => {
    const done = { steps: 0 };
    const task = (): void => {
      do {
        time.charge(1000 * stepMs);
        done.steps++;
      } while (time.hasTime(kind));
      time.defer(kind, task);
    };
    time.defer(kind, task);
    return done;
  };
  return { time, state, turn, flood };
}

test("a turn does not get longer with the number of busy kinds and tasks", () => {
  const { time, turn, flood } = setUp();
  const kinds = [WORK.pipelines, WORK.messages, WORK.handshakes, WORK.background];
  for (const kind of kinds) for (let i = 0; i < 100; i++) flood(kind, 0.25);
  turn();
  const before = kinds.map((kind) => time.measuredMs(kind));
  expect([turn(), turn(), turn()]).toEqual([10, 10, 10]);
  expect(kinds.map((kind, at) => time.measuredMs(kind) - before[at]!)).toEqual([7.5, 7.5, 7.5, 7.5]);
  expect(time.hasTime(WORK.requests)).toBe(true);
});

test("the tasks of a kind take turns", () => {
  const { turn, flood } = setUp();
  const floods = Array.from({ length: 40 }, () => flood(WORK.pipelines, 0.25));
  for (let i = 0; i < 6; i++) turn();
  expect(floods.map(({ steps }) => steps)).toEqual(Array(40).fill(3));
});

test("a task that is preferred as the newest gets the whole share", () => {
  const { time, turn, flood } = setUp();
  time.reorder(WORK.pipelines, () => true);
  const floods = Array.from({ length: 3 }, () => flood(WORK.pipelines, 0.25));
  turn();
  expect(floods.map(({ steps }) => steps)).toEqual([0, 0, 20]);
});

test("after a step has overrun its share, the other kinds get as much time", () => {
  const { time, turn, flood } = setUp();
  flood(WORK.writes, 30);
  flood(WORK.messages, 1);
  turn();
  const beforeMs = time.measuredMs(WORK.messages);
  turn();
  expect(time.measuredMs(WORK.messages) - beforeMs).toBe(30);
});

test("nested work counts only for the inner kind", () => {
  const { time } = setUp();
  time.run(WORK.requests, () => {
    time.charge(1000);
    time.run(WORK.messages, () => time.charge(6000));
  });
  expect([time.measuredMs(WORK.requests), time.measuredMs(WORK.messages)]).toEqual([1, 6]);
  expect([time.hasTime(WORK.requests), time.hasTime(WORK.messages)]).toEqual([true, false]);
});

test("a step that cannot stop sends heartbeats as it goes", () => {
  const { time, state } = setUp();
  time.run(WORK.writes, () => {
    for (let i = 0; i < 8; i++) time.charge(125);
  });
  expect(state.keptAliveMs).toEqual([0.25, 0.5, 0.75, 1]);
});

test("an exhausted kind runs no further task in its turn", () => {
  const { time, turn } = setUp();
  let runs = 0;
  for (let i = 0; i < 3; i++)
    time.defer(WORK.background, () => {
      runs++;
      time.exhaust(WORK.background);
    });
  turn();
  expect([runs, time.waiting(WORK.background)]).toEqual([1, 2]);
});

test("only turns that leave work of clients undone count as saturated", () => {
  const { time, turn, flood } = setUp();
  flood(WORK.background, 1);
  for (let i = 0; i < 3; i++) turn();
  expect(time.saturatedMs).toBe(0);
  flood(WORK.messages, 1);
  for (let i = 0; i < 3; i++) turn();
  expect(time.saturatedMs).toBe(20);
});

test("the equal share shrinks with the busy kinds, and ignores overruns", () => {
  const { time, turn, flood } = setUp();
  const shares = [WORK.writes, WORK.reads, WORK.messages, WORK.pipelines].map((kind) => {
    flood(kind, kind === WORK.writes ? 30 : 1);
    for (let i = 0; i < 3; i++) turn();
    return time.shareMs;
  });
  expect(shares).toEqual([5, 5, 10 / 3, 2.5]);
});
