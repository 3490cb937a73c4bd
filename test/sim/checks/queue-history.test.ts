import { expect, test } from "bun:test";
import {
  problemOfJobs,
  problemOfQueue,
  problemOfRedeliveringQueue,
  type QueueOperation,
} from "./queue-history.ts";

/**
 * Each step is a kind, its elements, and `?` for an unknown outcome or `!` for a refusal. `~` marks an open
 * receipt, and `<` a returned one. The steps do not overlap.
 */
function historyOf(steps: string): QueueOperation[] {
  return steps.split(", ").map((step, at): QueueOperation => {
    const [kind, elements = ""] = step.replace(/[?!~<]/, "").split(" ");
    return {
      kind: kind as QueueOperation["kind"],
      elements: [...elements],
      outcome: step.includes("?") ? "unknown" : step.includes("!") ? "aborted" : "committed",
      invokedAtMs: 2 * at,
      returnedAtMs: 2 * at + 1,
      ...(/[~<]/.test(step) && { receipt: step.includes("~") ? "open" : "returned" }),
    };
  });
}

function problemOf(steps: string, queued = "", kept = ""): string | undefined {
  return problemOfQueue(historyOf(steps), { queued: [...queued], kept: [...kept] });
}

function problemOfRedelivery(steps: string, queued = ""): string | undefined {
  return problemOfJobs(historyOf(steps), [...queued], true);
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

test("with redelivery, a pop of unknown outcome explains a late element, but no loss", () => {
  expect(problemOfRedelivery("push ab, take?, take b, take a")).toBeUndefined();
  expect(problemOfRedelivery("push a, take?, take", "a")).toBeUndefined();
  expect(problemOfRedelivery("push? a, take")).toBeUndefined();
  expect(problemOfRedelivery("push ab, take?, take b")).toContain("a is lost");
  expect(problemOfRedelivery("push abc, take?, take c", "ab")).toContain("b was passed over");
  expect(problemOfRedelivery("push ab, take b, take?, take a")).toContain("a was passed over");
  expect(problemOfRedelivery("push ab", "ba")).toContain("a was passed over");
  expect(problemOfRedelivery("push! a, take a")).toContain("no push");
});

test("only a delivery that its node could not confirm may be repeated", () => {
  expect(problemOfRedelivery("push ab, take~ a, take b, take~ a", "a")).toBeUndefined();
  expect(problemOfRedelivery("push a, take~ a")).toBeUndefined();
  expect(problemOfRedelivery("push a, take?, take a, take a")).toContain("a is duplicated");
  expect(problemOfRedelivery("push a, take~ a, take a", "a")).toContain("a is duplicated");
});

test("a reply to a client that is known to have left is no delivery", () => {
  expect(problemOfRedelivery("push a, take< a, take a")).toBeUndefined();
  expect(problemOfRedelivery("push a, take< a")).toContain("a is lost");
  expect(problemOfRedelivery("push? a, take< a")).toContain("a is lost");
});

test("without redelivery, nil neither hides a taken element nor passes over a queued one", () => {
  const problemOfPlain = (steps: string, queued = "") => problemOfJobs(historyOf(steps), [...queued], false);
  expect(problemOfPlain("push a, take?, take")).toBeUndefined();
  expect(problemOfPlain("push a, take")).toContain("a is lost");
  expect(problemOfPlain("take?, push a, take", "a")).toContain("a was passed over");
});

test("with redelivery and no record of the sockets, only a take explains a late or repeated element", () => {
  const problemIn = (steps: string, queued = "", kept = "") =>
    problemOfRedeliveringQueue(historyOf(steps), { queued: [...queued], kept: [...kept] });
  expect(problemIn("push ab, take?, keep b, keep a", "", "ba")).toBeUndefined();
  expect(problemIn("push ab, take a, take b", "a")).toBeUndefined();
  expect(problemIn("push ab, take b, take?, take a")).toContain("b has overtaken");
  expect(problemIn("push abc, take?, take c", "ab")).toContain("c has overtaken");
  expect(problemIn("push ab, take?, take b, keep?", "", "a")).toBeUndefined();
  expect(problemIn("push ab, take b, take?, keep?", "", "a")).toContain("a is lost");
  expect(problemIn("push ab, take?, take b", "", "a")).toContain("a is lost");
  expect(problemIn("push a, keep a", "a", "a")).toContain("duplicated");
});
