import { expect, test } from "bun:test";
import { appendFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryDirectory } from "../../test/support/temporary-directory.ts";
import { type Checks, Progress } from "./progress.ts";

const CLEAN = { commit: "c1", isClean: () => true };

/** A stage of the checks a, b and c. It ends before a check whose result is missing, as if interrupted. */
async function attempt(
  directory: string,
  results: Record<string, boolean>,
  { checkout = CLEAN, seed = 1, stage = "e2e" } = {},
) {
  const asked: string[] = [];
  const checks: Checks = {
    names: () => ["a", "b", "c"],
    run: async (names, done) => {
      asked.push(...names);
      for (const name of names) if (name in results) done(name, results[name]!);
    },
  };
  const hasPassed = await new Progress(directory, seed, () => {}).complete(stage, checks, checkout);
  return { asked: asked.join(""), hasPassed };
}

function recordOf(directory: string, stages = ["e2e"]): { hasPassed: boolean; lines: string[] } {
  const lines: string[] = [];
  const print = (line: string) => lines.push(line.replace(/\d+ s$/, "# s").replaceAll(/ +/g, " "));
  return { hasPassed: new Progress(directory, 1, print).report("c1", stages), lines: lines.slice(1, -1) };
}

const ALL = { a: true, b: true, c: true };

test("a second call runs only the checks that have failed or have not run", async () => {
  using records = temporaryDirectory();
  expect(await attempt(records.path, { a: true })).toEqual({ asked: "abc", hasPassed: false });
  expect(recordOf(records.path)).toEqual({ hasPassed: false, lines: ["e2e incomplete 1 of 3 checks, # s"] });

  expect(await attempt(records.path, { b: false, c: true })).toEqual({ asked: "bc", hasPassed: false });
  expect(recordOf(records.path).lines).toEqual(["e2e failed 2 of 3 checks, # s", " failed: b"]);

  expect(await attempt(records.path, ALL)).toEqual({ asked: "b", hasPassed: true });
  expect(await attempt(records.path, {})).toEqual({ asked: "", hasPassed: true });
  expect(recordOf(records.path)).toEqual({
    hasPassed: true,
    lines: ["e2e passed 3 of 3 checks, # s", " passed only when repeated: b"],
  });
  expect(recordOf(records.path, ["e2e", "timing"]).hasPassed).toBe(false);
});

test.each([
  ["commit", { checkout: { ...CLEAN, commit: "c2" } }],
  ["seed", { seed: 2 }],
  ["stage", { stage: "timing" }],
])("a pass does not count for another %s", async (_, other) => {
  using records = temporaryDirectory();
  await attempt(records.path, ALL);
  expect((await attempt(records.path, ALL, other)).asked).toBe("abc");
});

test("a tree with changes neither uses nor changes the record of its commit", async () => {
  using records = temporaryDirectory();
  await attempt(records.path, { a: true });
  const checkout = { ...CLEAN, isClean: () => false };
  expect(await attempt(records.path, ALL, { checkout })).toEqual({ asked: "abc", hasPassed: true });
  expect((await attempt(records.path, ALL)).asked).toBe("bc");
});

test("a change during a stage ends the recording", async () => {
  using records = temporaryDirectory();
  let looks = 0;
  await attempt(records.path, ALL, { checkout: { ...CLEAN, isClean: () => ++looks <= 2 } });
  expect((await attempt(records.path, ALL)).asked).toBe("bc");
});

test("a line that was cut off costs only its own result", async () => {
  using records = temporaryDirectory();
  await attempt(records.path, { a: true });
  appendFileSync(join(records.path, "stages.jsonl"), '\n{"commit":"c1","st');
  await attempt(records.path, { b: true });
  expect((await attempt(records.path, ALL)).asked).toBe("c");
});
