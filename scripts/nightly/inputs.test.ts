import { expect, test } from "bun:test";
import { repository } from "../../test/support/repository.ts";
import { Checkout } from "./records.ts";

const FILES = {
  "src/node.ts": 'fail("see README.md");',
  "src/plain.test.ts": 'import "./node.ts"; import "../test/lanes.ts";',
  "test/lanes.ts": '// See README.md.\nconst lane = ["test/manual.test.ts"];',
  "test/manual.test.ts": 'import "./pages.ts";',
  "test/pages.ts": 'read("README.md");',
  "test/load.test.ts": 'spawn(join(ROOT, "bench/load.ts"));',
  "bench/load.ts": "",
};
const CHECKS = { plain: "src/plain.test.ts", manual: "test/manual.test.ts", load: "test/load.test.ts" };

test.each([
  ["src/node.ts", "plain manual load"],
  ["src/größe.ts", "plain manual load"],
  ["bun.lock", "plain manual load"],
  ["test/fixture.tar", "plain manual load"],
  ["src/plain.test.ts", "plain"],
  ["test/manual.test.ts", "manual"],
  ["test/new.test.ts", ""],
  ["README.md", "manual"],
  ["docs/images/chart.svg", "manual"],
  ["bench/program.py", "manual load"],
  ["test/sim/mutants/core.ts", "manual"],
  ["scripts/tests/usual-seconds.json", ""],
])("a change of %s voids the check of all files, and these: %s", (path, voided) => {
  using tree = repository();
  const commit = (files: Record<string, string>) => {
    for (const [name, text] of Object.entries(files)) tree.write(name, text);
    tree.git("add", ".");
    tree.git("commit", "-m", "next");
    const { inputs } = new Checkout(tree.path);
    const hashes = Object.entries(CHECKS).map(([name, file]) => [name, inputs.hashOf([file])] as const);
    return new Map([["all", inputs.hashOf("all")], ...hashes]);
  };
  const before = commit(FILES);
  const after = commit({ [path]: "changed" });
  const changed = [...before.keys()].filter((name) => before.get(name) !== after.get(name));
  expect(changed.join(" ")).toBe(`all ${voided}`.trim());
});
