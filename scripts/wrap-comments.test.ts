import { expect, test } from "bun:test";
import { wrapComments } from "./wrap-comments.ts";

test.each([
  ["  /** one two three four five */", "  /**\n   * one two three\n   * four five\n   */"],
  ["// one two three four five\n// six\n//\n// seven", "// one two three\n// four five six\n//\n// seven"],
  [" * - one two three four\n *   five\n * - six", " * - one two three\n *   four five\n * - six"],
  [" * one two three four five\n * 1. six\n */", " * one two three\n * four five\n * 1. six\n */"],
  ["// one two three four five\n// @ts-expect-error", "// one two three\n// four five\n// @ts-expect-error"],
])("%j is wrapped", (text, wrapped) => {
  expect(wrapComments(text, 18)).toBe(wrapped);
  expect(wrapComments(wrapped, 18)).toBe(wrapped);
});

test.each([
  " * | a table | with a long row |",
  " *     an example that is long",
  "// https://example.org/a/long/address",
  "const code = 1; // and a comment",
])("%j stays", (text) => {
  expect(wrapComments(text, 18)).toBe(text);
});
