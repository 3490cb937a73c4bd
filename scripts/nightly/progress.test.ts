import { expect, test } from "bun:test";
import { appendFileSync } from "node:fs";
import { join } from "node:path";
import { type Repository, repository } from "../../test/support/repository.ts";
import { type Checks, Progress } from "./progress.ts";
import { Checkout } from "./records.ts";

const list: Checks["list"] = () => new Map(["a", "b", "c"].map((name) => [name, [`${name}.test.ts`]]));

/** A stage of the checks a, b and c. It ends before a check whose result is missing, as if interrupted. */
async function attempt(
  tree: Repository,
  results: Record<string, boolean>,
  { seed = 1, stage = "long", afterEach = () => {} } = {},
) {
  const asked: string[] = [];
  const run: Checks["run"] = async (names, done) => {
    asked.push(...names);
    for (const name of names.filter((each) => each in results)) {
      done(name, results[name]!);
      afterEach();
    }
  };
  const hasPassed = await new Progress(new Checkout(tree.path), seed, () => {}).complete(stage, {
    list,
    run,
  });
  return { asked: asked.join(""), hasPassed };
}

function recordOf(tree: Repository, names = ["long"]): { hasPassed: boolean; lines: string[] } {
  const lines: string[] = [];
  const print = (line: string) => lines.push(line.replace(/\d+ s$/, "# s").replaceAll(/ +/g, " "));
  const stages = Object.fromEntries(names.map((name) => [name, { list, run: async () => {} }]));
  const hasPassed = new Progress(new Checkout(tree.path), 1, print).report(stages);
  return { hasPassed, lines: lines.slice(1, -1) };
}

const ALL = { a: true, b: true, c: true };

test("a second call runs only the checks that have failed or have not run", async () => {
  using tree = repository();
  expect(await attempt(tree, { a: true })).toEqual({ asked: "abc", hasPassed: false });
  expect(recordOf(tree)).toEqual({ hasPassed: false, lines: ["long incomplete 1 of 3 checks, # s"] });

  expect(await attempt(tree, { b: false, c: true })).toEqual({ asked: "bc", hasPassed: false });
  expect(recordOf(tree).lines).toEqual(["long failed 2 of 3 checks, # s", " failed: b"]);

  expect(await attempt(tree, ALL)).toEqual({ asked: "b", hasPassed: true });
  expect(await attempt(tree, {})).toEqual({ asked: "", hasPassed: true });
  expect(recordOf(tree)).toEqual({
    hasPassed: true,
    lines: ["long passed 3 of 3 checks, # s", " passed only when repeated: b"],
  });
  expect(recordOf(tree, ["long", "simulator"]).hasPassed).toBe(false);
});

test.each([{ seed: 2 }, { stage: "simulator" }])("a pass does not count for %j", async (other) => {
  using tree = repository();
  await attempt(tree, ALL);
  expect((await attempt(tree, ALL, other)).asked).toBe("abc");
});

test.each([
  ["notes.md", ""],
  ["b.test.ts", "b"],
  ["tracked", "abc"],
])("after a commit that changes %s, these checks run again: %s", async (path, asked) => {
  using tree = repository();
  await attempt(tree, ALL);
  tree.write(path, "changed");
  tree.git("add", path);
  tree.git("commit", "-m", "second");
  expect((await attempt(tree, ALL)).asked).toBe(asked);
});

test("a tree with changes neither uses nor changes the records", async () => {
  using tree = repository();
  await attempt(tree, { a: true });
  tree.write("tracked", "second");
  expect(await attempt(tree, ALL)).toEqual({ asked: "abc", hasPassed: true });
  tree.git("restore", "tracked");
  expect((await attempt(tree, ALL)).asked).toBe("bc");
});

test("a change during a stage ends the recording", async () => {
  using tree = repository();
  await attempt(tree, ALL, { afterEach: () => tree.write("tracked", "second") });
  tree.git("restore", "tracked");
  expect((await attempt(tree, ALL)).asked).toBe("bc");
});

test("a line that was cut off costs only its own result", async () => {
  using tree = repository();
  await attempt(tree, { a: true });
  appendFileSync(join(new Checkout(tree.path).recordsDirectory, "stages.jsonl"), '\n{"commit":"c1","st');
  await attempt(tree, { b: true });
  expect((await attempt(tree, ALL)).asked).toBe("c");
});
