import { expect, test } from "bun:test";
import { nodeId } from "../../protocol/ids.ts";
import { Pauses } from "./pauses.ts";

const [n2, n3] = [nodeId("n2"), nodeId("n3")];

function create() {
  const clock = { ms: 100_000, nowMs: () => clock.ms };
  const pauses = new Pauses(clock);
  /** Lets time pass with ticks, and calls `each` before every tick. */
  const run = (durationMs: number, each = (): void => {}): void => {
    for (const endMs = clock.ms + durationMs; clock.ms < endMs; pauses.tick()) {
      clock.ms += 50;
      each();
    }
  };
  const block = (durationMs: number): void => {
    clock.ms += durationMs;
    pauses.begin();
  };
  /** How much of the past a timeout covers. */
  const span = (needed?: (typeof n2)[]) => clock.ms - pauses.startedBefore(5000, needed);
  return { clock, pauses, run, block, span };
}

test("a ping excuses its own node for 10 s, unless the node ends the pause", () => {
  const { pauses, run } = create();
  pauses.heard(n2, true);
  run(9950);
  expect([pauses.excuses(n2), pauses.excuses(n3)]).toEqual([true, false]);
  run(50);
  expect(pauses.excuses(n2)).toBe(false);
  pauses.heard(n3, true);
  pauses.heard(n3, false);
  expect(pauses.excuses(n3)).toBe(false);
});

test("a pause counts for 60 s, including the time before its announcement", () => {
  const { pauses, run } = create();
  run(58_000, () => pauses.heard(n2, true));
  expect(pauses.excuses(n2)).toBe(true);
  run(50, () => pauses.heard(n2, true));
  expect(pauses.excuses(n2)).toBe(false);
  run(200_000, () => pauses.heard(n2, true));
  expect(pauses.excuses(n2)).toBe(false);
});

test("a timeout stands still only for the nodes that it needs, and counts overlaps once", () => {
  const { pauses, run, span } = create();
  pauses.heard(n2, true);
  run(1000);
  pauses.heard(n3, true);
  run(3000);
  pauses.heard(n2, false);
  run(1000);
  pauses.heard(n3, false);
  run(1000);
  expect([span([]), span([n2]), span([n3]), span()]).toEqual([5000, 11_000, 11_000, 12_000]);
  run(4000);
  expect(span()).toBe(5000);
});

test("a clock without the pauses stands still while any excuse lasts", () => {
  const { clock, pauses, run } = create();
  const { nowMs } = pauses.excludedFrom(clock as never);
  const startMs = nowMs();
  pauses.heard(n2, true);
  run(4000);
  pauses.heard(n3, true);
  run(1000);
  pauses.heard(n2, false);
  expect(nowMs()).toBe(startMs);
  run(12_000);
  expect(nowMs()).toBe(startMs + 3000);
});

test("a series of pauses extends a timeout by at most 60 s", () => {
  const { pauses, run, span } = create();
  for (let i = 0; i < 50; i++) {
    pauses.heard(n2, true);
    run(5000);
    pauses.heard(n2, false);
  }
  expect(span()).toBe(65_000);
});

test("a node's own pause ends a second after its work, and covers all of it", () => {
  const { pauses, run, block, span } = create();
  block(3000);
  run(1000);
  expect(pauses.isPausing).toBe(true);
  run(50);
  expect([pauses.isPausing, span([])]).toEqual([false, 9050]);
});

test("a node rests for 10 s after being blocked for more than 5 s", () => {
  const { clock, pauses, run, block } = create();
  block(4000);
  run(50);
  expect(pauses.restMs(clock.ms)).toBe(0);
  block(5500);
  run(3050);
  expect(pauses.restMs(clock.ms)).toBe(7000);
  run(7000);
  expect(pauses.restMs(clock.ms)).toBe(0);
});

test("the undone attempt of a step causes no new rest, however slow it is", () => {
  const { clock, pauses, run, block } = create();
  block(6000);
  run(50);
  const startMs = clock.ms;
  block(8000);
  run(pauses.restMs(startMs));
  expect(pauses.restMs(clock.ms)).toBe(0);
});

test("no long step starts later than 10 s into a pause", () => {
  const { clock, pauses, run, block } = create();
  for (let i = 0; i < 3; i++) {
    expect(pauses.restMs(clock.ms)).toBe(0);
    block(4000);
    run(50);
  }
  const restMs = pauses.restMs(clock.ms);
  expect(restMs).toBeGreaterThan(0);
  run(restMs);
  expect(pauses.restMs(clock.ms)).toBe(0);
});

test("only large data begins a pause, and a node that keeps running gets a new one in time", () => {
  const clock = { ms: 0, nowMs: () => clock.ms };
  const [peer, announced] = [new Pauses(clock), [] as boolean[]];
  const announce = (): void => {
    announced.push(pauses.isPausing);
    peer.heard(n2, pauses.isPausing);
  };
  const pauses = new Pauses(clock, { announce, largeBytes: 100 });
  pauses.expect(100);
  expect(announced).toEqual([]);
  for (; clock.ms < 200_000; clock.ms += 50) {
    pauses.tick();
    pauses.expect(101);
    peer.heard(n2, pauses.isPausing);
    expect(peer.excuses(n2)).toBe(true);
  }
  expect(announced.slice(0, 3)).toEqual([true, false, true]);
});
