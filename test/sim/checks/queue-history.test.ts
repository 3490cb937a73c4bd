import { expect, test } from "bun:test";
import { problemOfQueue, type QueueOperation } from "./queue-history.ts";

/**
 * Each step is a kind, its elements, and `?` for an unknown outcome or `!` for a refusal. The steps do not
 * overlap.
 */
function problemOf(steps: string, queued = "", kept = ""): string | undefined {
  const history = steps.split(", ").map((step, at): QueueOperation => {
    const [kind, elements = ""] = step.replace(/[?!]/, "").split(" ");
    return {
      kind: kind as QueueOperation["kind"],
      elements: [...elements],
      outcome: step.includes("?") ? "unknown" : step.includes("!") ? "aborted" : "committed",
      invokedAtMs: 2 * at,
      returnedAtMs: 2 * at + 1,
    };
  });
  return problemOfQueue(history, { queued: [...queued], kept: [...kept] });
}

test("operations of unknown outcome may or may not take effect, and may do so late", () => {
  expect(problemOf("push abc, take a, keep b", "c", "b")).toBeUndefined();
  expect(problemOf("push? a, push b, take b, take a")).toBeUndefined();
  expect(problemOf("push? a, push b, take b")).toBeUndefined();
  expect(problemOf("take?, keep?, push abc, take c", "", "b")).toBeUndefined();
});

test("a lost element is reported unless an earlier pop of unknown outcome explains it", () => {
  expect(problemOf("push ab, take?")).toContain("b is lost");
  expect(problemOf("push ab, take b, take?")).toContain("a is lost");
  expect(problemOf("push a, keep?")).toContain("a is lost");
  expect(problemOf("push ab, keep b", "", "ab")).toContain("a is lost");
  expect(problemOf("push a, keep a")).toContain("not kept");
});

test("duplicates, refused pushes and changes of order are reported", () => {
  expect(problemOf("push a, take a, take a")).toContain("duplicated");
  expect(problemOf("push a, take a", "a")).toContain("duplicated");
  expect(problemOf("push a, keep a, keep a", "", "a")).toContain("delivered twice");
  expect(problemOf("push! a, take a")).toContain("no push");
  expect(problemOf("push a, push b, take b, take a")).toContain("b has overtaken");
  expect(problemOf("push ab, take b", "a")).toContain("b has overtaken");
  expect(problemOf("push ab", "ba")).toContain("b has overtaken");
});
