import { expect, test } from "bun:test";
import { type Repository, repository } from "../../test/support/repository.ts";
import { type Checks, Progress } from "../nightly/progress.ts";
import { Checkout } from "../nightly/records.ts";
import { Seeds } from "../nightly/seeds.ts";
import { requireTested } from "./tested.ts";

const UNTESTED = "some checks have not passed";

const stage = (entries: "all" | string[], hasPassed = true): Checks => ({
  list: () => new Map([["a", entries]]),
  run: async (_, done) => done("a", hasPassed),
});
const STAGES = { quick: stage("all"), long: stage(["a.test.ts"]) };

async function record(tree: Repository, stages: Record<string, Checks>): Promise<void> {
  for (const [name, checks] of Object.entries(stages))
    await new Progress(new Checkout(tree.path), 1, () => {}).complete(name, checks);
}

function releaseOf(tree: Repository): () => void {
  return () => requireTested(new Checkout(tree.path), STAGES, 1, () => {});
}

test("a commit is refused until it has passed every stage", async () => {
  using tree = repository();
  await record(tree, { long: STAGES.long });
  expect(releaseOf(tree)).toThrow(UNTESTED);
  await record(tree, { quick: stage("all", false) });
  expect(releaseOf(tree)).toThrow(UNTESTED);
  await record(tree, { quick: STAGES.quick });
  expect(releaseOf(tree)).not.toThrow();
});

test("after a change of another test, only the quick stage must run again", async () => {
  using tree = repository();
  await record(tree, STAGES);
  tree.write("b.test.ts", "");
  tree.git("add", ".");
  tree.git("commit", "-m", "second");
  expect(releaseOf(tree)).toThrow(UNTESTED);
  await record(tree, { quick: STAGES.quick });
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
