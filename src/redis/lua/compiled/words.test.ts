import { expect, test } from "bun:test";
import { Words } from "./words.ts";

test("a short text is converted once, and a long one is not kept", () => {
  const words = new Words();
  const word = words.of("k".repeat(256));
  expect(word).toBeDefined();
  expect(words.of("k".repeat(256))).toBe(word!);
  expect(words.of("k".repeat(257))).toBeUndefined();
});

test("words do not pile up", () => {
  const words = new Words();
  const first = words.of("first");
  for (let i = 0; i < 1024; i++) words.of(`job:${i}`);
  expect(words.of("first")).not.toBe(first!);
});
