import { expect, test } from "bun:test";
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
