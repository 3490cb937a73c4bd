import { expect, test } from "bun:test";
import { utf8 } from "../../lib/bytes.ts";
import { KeyMarks } from "./watched-keys.ts";

const KEY = utf8("k");

function watchOthers(marks: KeyMarks): void {
  for (let i = 0; i < 17_000; i++) marks.markOf(utf8(`other${i}`), false);
}

test.each([
  ["eviction", watchOthers],
  ["a snapshot", (marks: KeyMarks) => marks.forget()],
])("watching a key again after %s does not revive older watch tokens", (_, forget) => {
  const marks = new KeyMarks("n1");
  const older = marks.markOf(KEY, true);
  forget(marks);
  marks.changed(KEY);
  const newer = marks.markOf(KEY, true);
  expect(marks.isUnchanged(KEY, true, older)).toBe(false);
  expect(marks.isUnchanged(KEY, true, newer)).toBe(true);
});

test("a second watcher does not invalidate the token of the first", () => {
  const marks = new KeyMarks("n1");
  const first = marks.markOf(KEY, true);
  marks.markOf(KEY, true);
  expect(marks.isUnchanged(KEY, true, first)).toBe(true);
});
