import { expect, test } from "bun:test";
import { LogHistory } from "./log-history.ts";
import type { Segment } from "./log-segment.ts";

/** Segments 1 to 4 of 1000 bytes began at the times 0, 100, 200 and 300, and it is 350. */
test.each([
  ["no limit is reached", { ms: 1000, bytes: 9000 }, 1, 1e9, [1, 350]],
  ["the time", { ms: 120, bytes: 9000 }, 1, 1e9, [3, 150]],
  ["the bytes", { ms: 1000, bytes: 3500 }, 1, 1e9, [2, 250]],
  ["many small entries", { ms: 1000, bytes: 3500 }, 10, 1e9, [4, 50]],
  ["little free space", { ms: 1000, bytes: 9000 }, 1, 4000, [3, 150]],
  ["not even the newest fits", { ms: 1000, bytes: 900 }, 1, 1e9, [5, 0]],
])("the kept segments: %s", (_case, limits, entries, freeBytes, expected) => {
  const history = new LogHistory(limits);
  const segments: Segment[] = [];
  for (const number of [1, 2, 3, 4]) {
    segments.push({ number, end: 1000, entries } as Segment);
    history.update(segments, (number - 1) * 100, 1e9);
  }
  history.update(segments, 350, freeBytes);
  expect([history.oldestSegment, history.spanMs]).toEqual(expected);
});
