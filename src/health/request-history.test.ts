import { expect, test } from "bun:test";
import { type AgedReading, clusterHistory, HISTORY_MS, RequestHistory } from "./request-history.ts";

interface Run {
  readonly perSecond: number;
  readonly uptimeMs: number;
  /** The value of the node's monotonic clock at its start. */
  readonly originMs?: number;
  readonly members?: (ageMs: number) => number;
  readonly isPaused?: (ageMs: number) => boolean;
}

/** The readings of a node that has served reads at a constant rate. */
function readingsOf({
  perSecond,
  uptimeMs,
  originMs = 0,
  members = () => 2,
  isPaused,
}: Run): readonly AgedReading[] {
  let elapsedMs = 0;
  const history = new RequestHistory(() => ({
    reads: (perSecond * elapsedMs) / 1000,
    writes: 0,
    errors: 0,
    readMs: perSecond,
    writeMs: null,
    members: members(uptimeMs - elapsedMs),
  }));
  for (; elapsedMs < uptimeMs; elapsedMs += 130) {
    if (!isPaused?.(uptimeMs - elapsedMs)) history.tick(originMs + elapsedMs);
  }
  elapsedMs = uptimeMs;
  return history.readings(originMs + uptimeMs);
}

/**
 * For each stretch of equal steps: the age at which it begins in seconds, the reads per second, and whether
 * they are partial.
 */
function stretchesOf(...runs: readonly Run[]): unknown[] {
  return clusterHistory(runs.map(readingsOf))
    .filter((step, at, steps) => {
      const previous = steps[at - 1];
      return (
        previous?.reads !== step.reads ||
        previous.isPartial !== step.isPartial ||
        previous.ageMs !== step.ageMs + 5000
      );
    })
    .map(({ ageMs, reads, isPartial }) => [ageMs / 1000 + 5, reads, isPartial]);
}

test("nodes with different clocks add up to a steady total, and keep only the last hour", () => {
  const runs = [
    { perSecond: 100, uptimeMs: 3 * HISTORY_MS },
    { perSecond: 20, uptimeMs: 2 * HISTORY_MS + 1777, originMs: 987_654_321 },
  ];
  expect(stretchesOf(...runs)).toEqual([[3600, 120, false]]);
  expect(readingsOf(runs[0]!)).toHaveLength(722);
  expect(clusterHistory(runs.map(readingsOf)).at(-1)).toMatchObject({ ageMs: 0, readMs: 100, writeMs: null });
});

test("the totals are partial before a node's restart, and while a node does not answer", () => {
  const steady = { perSecond: 100, uptimeMs: 61_000 };
  expect(stretchesOf(steady, { perSecond: 20, uptimeMs: 22_000 })).toEqual([
    [60, 100, true],
    [20, 120, false],
  ]);
  expect(stretchesOf(steady)).toEqual([[60, 100, true]]);
});

test("the totals are complete before a node joined, and partial before one was removed", () => {
  const grown = { perSecond: 100, uptimeMs: 61_000, members: (ageMs: number) => (ageMs > 22_000 ? 1 : 2) };
  expect(stretchesOf(grown, { perSecond: 20, uptimeMs: 22_000 })).toEqual([
    [60, 100, false],
    [30, 100, true],
    [20, 120, false],
  ]);
  expect(stretchesOf({ ...grown, members: (ageMs) => (ageMs > 22_000 ? 2 : 1) })).toEqual([
    [60, 100, true],
    [20, 100, false],
  ]);
});

test("nodes that started moments apart have no partial step", () => {
  expect(stretchesOf({ perSecond: 100, uptimeMs: 60_300 }, { perSecond: 20, uptimeMs: 59_800 })).toEqual([
    [55, 120, false],
  ]);
});

test("a pause of the process leaves a gap", () => {
  const isPaused = (ageMs: number): boolean => ageMs < 60_000 && ageMs > 22_000;
  expect(stretchesOf({ perSecond: 100, uptimeMs: 91_000, members: () => 1, isPaused })).toEqual([
    [90, 100, false],
    [20, 100, false],
  ]);
});
