import { expect, test } from "bun:test";
import { steadyHeapGrowth } from "../../../test/support/heap-growth.ts";
import { utf8 } from "../../lib/bytes.ts";
import { WatchedKeys } from "./watched-keys.ts";

const KEY = utf8("k");

function watchOthers(watched: WatchedKeys): void {
  for (let i = 0; i < 17_000; i++) watched.watch(utf8(`other${i}`), false);
}

test.each([
  ["eviction", watchOthers],
  ["a snapshot", (watched: WatchedKeys) => watched.forget(1)],
])("watching a key again after %s does not revive older watch tokens", (_, forget) => {
  const watched = new WatchedKeys("n1");
  const older = watched.watch(KEY, true);
  forget(watched);
  watched.changed(KEY);
  const newer = watched.watch(KEY, true);
  expect(watched.isUnchanged(KEY, true, older)).toBe(false);
  expect(watched.isUnchanged(KEY, true, newer)).toBe(true);
});

test("a second watcher does not invalidate the token of the first", () => {
  const watched = new WatchedKeys("n1");
  const first = watched.watch(KEY, true);
  watched.watch(KEY, true);
  expect(watched.isUnchanged(KEY, true, first)).toBe(true);
});

test("watching known keys again and again after an eviction takes no memory", () => {
  const watched = new WatchedKeys("n1");
  watchOthers(watched);
  const token = watched.watch(KEY, true);
  const keys = Array.from({ length: 10_000 }, (_, i) => utf8(`other${7000 + i}`));
  const grownBytes = steadyHeapGrowth(() => {
    for (let round = 0; round < 50; round++) for (const key of keys) watched.watch(key, true);
  });
  expect(grownBytes).toBeLessThan(4 << 20);
  // This also keeps the table alive during the measurement.
  expect(watched.isUnchanged(KEY, true, token)).toBe(true);
});
