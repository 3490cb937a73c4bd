import { expect, test } from "bun:test";
import { repository } from "../../test/support/repository.ts";
import { temporaryDirectory } from "../../test/support/temporary-directory.ts";
import { Checkout, RecordFile } from "./records.ts";

test("a tree with a changed or a new file is not its commit", () => {
  for (const name of ["tracked", "new"]) {
    using tree = repository();
    expect(new Checkout(tree.path).isClean()).toBe(true);
    tree.write(name, "second");
    expect(new Checkout(tree.path).isClean()).toBe(false);
  }
});

test("a change during a run counts even after it was undone, and so does a new commit", () => {
  using tree = repository();
  const edited = new Checkout(tree.path);
  tree.write("tracked", "second");
  expect(edited.isClean()).toBe(false);
  tree.write("tracked", "first");
  expect(edited.isClean()).toBe(false);

  const moved = new Checkout(tree.path);
  tree.git("commit", "--allow-empty", "-m", "second");
  expect(moved.isClean()).toBe(false);
});

test("records leave the tree clean, survive git clean, and are shared by worktrees", () => {
  using tree = repository();
  using other = temporaryDirectory();
  new RecordFile(new Checkout(tree.path).recordsDirectory, "lines.jsonl").add({ seed: 1 });
  expect(new Checkout(tree.path).isClean()).toBe(true);
  tree.git("clean", "-xdf");
  tree.git("worktree", "add", "--detach", other.path);
  expect(new RecordFile(new Checkout(other.path).recordsDirectory, "lines.jsonl").read()).toMatchObject([
    { seed: 1 },
  ]);
});
