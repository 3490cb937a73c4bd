import { expect, test } from "bun:test";
import { type Repository, repository } from "../../test/support/repository.ts";
import { type Checks, Progress } from "../nightly/progress.ts";
import { Checkout } from "../nightly/records.ts";
import { Seeds } from "../nightly/seeds.ts";
import { requireTested } from "./tested.ts";

const STAGES = ["e2e", "cost"];
const UNTESTED = "has not passed all stages";

async function record(tree: Repository, stages: readonly string[], hasPassed = true): Promise<void> {
  const checkout = new Checkout(tree.path);
  const checks: Checks = { names: () => ["a"], run: async (_, done) => done("a", hasPassed) };
  for (const stage of stages)
    await new Progress(checkout.recordsDirectory, 1, () => {}).complete(stage, checks, checkout);
}

function commit(tree: Repository, path: string): void {
  tree.write(path, "changed");
  tree.git("add", path);
  tree.git("commit", "-m", path);
}

function releaseOf(tree: Repository): () => void {
  return () => requireTested(new Checkout(tree.path), STAGES, 1, () => {});
}

test("a commit is refused until it has passed every stage", async () => {
  using tree = repository();
  await record(tree, ["e2e"]);
  expect(releaseOf(tree)).toThrow(UNTESTED);
  await record(tree, ["cost"], false);
  expect(releaseOf(tree)).toThrow(UNTESTED);
  await record(tree, ["cost"]);
  expect(releaseOf(tree)).not.toThrow();
});

test("later commits may change documentation, and nothing else", async () => {
  using tree = repository();
  await record(tree, STAGES);
  commit(tree, "README.md");
  commit(tree, "docs/images/größe.svg");
  expect(releaseOf(tree)).not.toThrow();
  commit(tree, "src/docs/code.ts");
  commit(tree, "docs/tour.md");
  expect(releaseOf(tree)).toThrow(UNTESTED);
});

test("moving code into the documentation changes the code", async () => {
  using tree = repository();
  await record(tree, STAGES);
  tree.git("mv", "tracked", "tracked.md");
  tree.git("commit", "-m", "move");
  expect(releaseOf(tree)).toThrow(UNTESTED);
});

test("a tested branch may be merged into one that has changed only documentation", async () => {
  using tree = repository();
  tree.git("switch", "-c", "code");
  commit(tree, "code.ts");
  await record(tree, STAGES);
  tree.git("switch", "-");
  commit(tree, "README.md");
  tree.git("merge", "--no-edit", "code");
  expect(releaseOf(tree)).not.toThrow();
});

test("a tree with changes is refused, and so is a failing seed without an explanation", async () => {
  using tree = repository();
  await record(tree, STAGES);
  const checkout = new Checkout(tree.path);
  new Seeds(checkout.recordsDirectory).record(checkout, { seed: 7, flags: "" }, "a stale read");
  expect(releaseOf(tree)).toThrow("is not explained");
  tree.write("new.ts", "");
  expect(releaseOf(tree)).toThrow("untracked files");
});
