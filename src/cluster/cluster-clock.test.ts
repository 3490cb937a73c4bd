import { expect, test } from "bun:test";
import { nodeId } from "../../protocol/ids.ts";
import { MemoryLog } from "../../test/support/server/memory-log.ts";
import { ClusterClock } from "./cluster-clock.ts";

const DAY_MS = 86_400_000;
const REAL_MS = 1_700_000_000_000;

/** The clock of one node, and the wall clocks of the other nodes, which answer at once. */
class World {
  /** By how much the wall clocks are wrong. */
  ownErrorMs = 0;
  readonly errorsMs = new Map<ReturnType<typeof nodeId>, number>();
  readonly log = new MemoryLog();
  readonly clock: ClusterClock;
  asked = 0;
  #passedMs = 0;
  #suspendedMs = 0;

  constructor(...others: string[]) {
    for (const name of others) this.errorsMs.set(nodeId(name), 0);
    this.clock = new ClusterClock({
      clock: {
        nowMs: () => this.#passedMs - this.#suspendedMs,
        wallMs: () => this.realMs + this.ownErrorMs,
        timer: () => ({ cancel: () => undefined }),
        endOfTurn: () => undefined,
      },
      log: this.log,
      others: this.errorsMs,
      ask: () => this.asked++,
    });
  }

  get realMs(): number {
    return REAL_MS + this.#passedMs;
  }

  /** The error of the cluster's time. */
  get errorMs(): number {
    return this.clock.wallMs() - this.realMs;
  }

  pass(ms: number): void {
    this.#passedMs += ms;
  }

  /** The machine is suspended: its monotonic clock stands still. */
  suspend(ms: number): void {
    this.#passedMs += ms;
    this.#suspendedMs += ms;
  }

  /** The other nodes answer a ping. Each answer takes `roundTripMs`. */
  answer(roundTripMs = 2): void {
    for (const [node, errorMs] of this.errorsMs) {
      const askedMs = this.clock.nowMs();
      this.pass(roundTripMs / 2);
      const wallMs = this.realMs + errorMs;
      this.pass(roundTripMs / 2);
      this.clock.answered(node, wallMs, askedMs);
    }
  }
}

test("one wrong clock among three changes nothing, its own or another one", () => {
  for (const errorMs of [DAY_MS, -DAY_MS, 2_000]) {
    const world = new World("b", "c");
    world.answer();
    world.ownErrorMs = errorMs;
    expect(Math.abs(world.errorMs)).toBeLessThan(2);
    world.answer();
    expect(Math.abs(world.errorMs)).toBeLessThan(2);
    expect(Math.abs(world.clock.aheadMs! - errorMs)).toBeLessThan(2);
    expect(world.clock.status.isWrong).toBe(true);
    world.ownErrorMs = 0;
    world.answer();
    expect(world.errorMs).toBe(0);
    world.errorsMs.set(nodeId("c"), errorMs);
    world.answer();
    expect(world.errorMs).toBe(0);
    expect(world.log.lines).toHaveLength(2);
    expect(world.log.lines[0]).toContain("differs from the others'");
    expect(world.log.lines[1]).toContain("agrees with the others' again");
  }
});

test("a node that starts takes the time from the first two clocks that agree", () => {
  for (const errorMs of [DAY_MS, -DAY_MS]) {
    for (const wrong of ["a", "b", "c"]) {
      const world = new World("b", "c");
      if (wrong === "a") world.ownErrorMs = errorMs;
      else world.errorsMs.set(nodeId(wrong), errorMs);
      world.clock.start();
      expect(world.clock.isSettled).toBe(false);
      for (const [node, otherErrorMs] of world.errorsMs) {
        expect(world.clock.isSettled).toBe(false);
        world.clock.answered(node, world.realMs + otherErrorMs, world.clock.nowMs());
        if (wrong === "c") break;
      }
      expect(world.clock.isSettled).toBe(true);
      expect(Math.abs(world.errorMs)).toBeLessThan(2);
    }
  }
});

test("after a jump, a wrong answer does not settle the time", () => {
  const world = new World("b", "c");
  world.answer();
  world.ownErrorMs = 0;
  world.errorsMs.set(nodeId("b"), -DAY_MS);
  world.suspend(10_000);
  expect(world.clock.isSettled).toBe(false);
  world.clock.answered(nodeId("b"), world.realMs - DAY_MS, world.clock.nowMs());
  expect(world.clock.isSettled).toBe(false);
  world.clock.answered(nodeId("c"), world.realMs, world.clock.nowMs());
  expect(world.clock.isSettled).toBe(true);
  expect(Math.abs(world.errorMs)).toBeLessThan(2);
});

test("of two clocks, the one that did not jump decides", () => {
  const world = new World("b");
  world.answer();
  world.ownErrorMs = DAY_MS;
  world.answer();
  expect(Math.abs(world.errorMs)).toBeLessThan(2);
  world.ownErrorMs = 0;
  world.errorsMs.set(nodeId("b"), -DAY_MS);
  world.answer();
  expect(Math.abs(world.errorMs)).toBeLessThan(2);
  // Both were corrected.
  world.ownErrorMs = 3_000;
  world.errorsMs.set(nodeId("b"), 3_000);
  world.clock.check();
  world.answer();
  expect(world.errorMs).toBe(3_000);
});

test.each([
  [[], false],
  [[0], false],
  [[DAY_MS], true],
  [[0, DAY_MS], false],
  [[DAY_MS, DAY_MS], false],
  [[DAY_MS, -DAY_MS], true],
  [[0, DAY_MS, DAY_MS], true],
])("with other clocks that are wrong by %j ms, the time is disputed: %p", (errorsMs, isDisputed) => {
  const world = new World();
  for (const [at, errorMs] of errorsMs.entries()) world.errorsMs.set(nodeId(`n${at}`), errorMs);
  world.answer();
  expect(world.clock.isDisputed).toBe(isDisputed);
});

test("after a suspension, the time is unsettled until another node has answered a later ping", () => {
  const world = new World("b", "c");
  world.answer();
  expect(world.clock.isSettled).toBe(true);
  const askedMs = world.clock.nowMs();
  const oldMs = world.realMs;
  world.pass(1);
  world.suspend(10_000);
  expect(world.clock.isSettled).toBe(false);
  expect(world.asked).toBe(1);
  world.clock.answered(nodeId("b"), oldMs, askedMs);
  expect(world.clock.isSettled).toBe(false);
  world.answer();
  expect(world.clock.isSettled).toBe(true);
  expect(world.errorMs).toBe(0);
  expect(world.log.lines).toEqual([]);
});

test("without answers the time is settled after a second", () => {
  const world = new World("b", "c");
  world.clock.start();
  expect(world.clock.isSettled).toBe(false);
  world.pass(1_001);
  expect(world.clock.isSettled).toBe(true);
  expect(world.errorMs).toBe(0);
  expect(world.clock.aheadMs).toBeUndefined();
});

test("a node without others reports jumps, and follows its clock", () => {
  const world = new World();
  expect(world.clock.isSettled).toBe(true);
  world.ownErrorMs = DAY_MS;
  expect(world.clock.isSettled).toBe(true);
  expect(world.errorMs).toBe(DAY_MS);
  expect(world.clock.status.jumps).toBe(1);
  expect(world.log.lines).toHaveLength(1);
  expect(world.log.lines[0]).toContain("jumped");
  // A clock that is slewed does not jump.
  for (let i = 0; i < 100; i++) {
    world.ownErrorMs -= 50;
    world.clock.check();
  }
  expect(world.clock.status.jumps).toBe(1);
});

test("slow answers and removed nodes do not count", () => {
  const world = new World("b", "c");
  world.answer(3_000);
  expect(world.clock.aheadMs).toBeUndefined();
  world.errorsMs.set(nodeId("b"), -DAY_MS);
  world.errorsMs.set(nodeId("c"), -DAY_MS);
  world.answer();
  expect(Math.abs(world.errorMs + DAY_MS)).toBeLessThan(2);
  world.errorsMs.clear();
  expect(world.errorMs).toBe(0);
});
