import { expect, test } from "bun:test";
import { temporaryDirectory } from "../../test/support/temporary-directory.ts";
import { Seeds } from "./seeds.ts";

const at = (commit: string, isClean = true) => ({ commit, isClean: () => isClean });
const RUN = { seed: 7, flags: "--damage" };

test("a failing seed is kept across commits and passes, until it is explained", () => {
  using records = temporaryDirectory();
  const first = new Seeds(records.path);
  first.record(at("c1"), { seed: 6, flags: "" }, undefined);
  first.record(at("c1"), RUN, "a write is lost\nat 3 s");
  first.record(at("c2"), RUN, "another write is lost");
  first.record(at("c3"), RUN, undefined);

  const seeds = new Seeds(records.path);
  expect(seeds.unexplained()).toMatchObject([{ commit: "c1", trial: RUN }]);
  expect(seeds.report("c3")).toEqual([
    "1 fresh seeds ran on this commit, and 0 failed",
    "  unexplained, at c1: bun run sim --seed 7 --damage: a write is lost",
    "1 failing seeds have no explanation",
  ]);

  expect([seeds.explain(6, "a typo"), seeds.explain(7, "fixed by c3")]).toEqual([false, true]);
  expect(seeds.unexplained()).toEqual([]);
  expect(seeds.report("c1")).toEqual([
    "2 fresh seeds ran on this commit, and 1 failed",
    "  explained: bun run sim --seed 7 --damage: fixed by c3",
    "0 failing seeds have no explanation",
  ]);
});

test("a tree with changes keeps its failures, but its seeds do not count for its commit", () => {
  using records = temporaryDirectory();
  const seeds = new Seeds(records.path);
  seeds.record(at("c1", false), RUN, undefined);
  seeds.record(at("c1", false), { seed: 8, part: "src/raft" }, "a test has failed");
  expect(seeds.report("c1").slice(0, 2)).toEqual([
    "0 fresh seeds ran on this commit, and 0 failed",
    "  unexplained, at c1-dirty: SEED=8 bun scripts/run-tests.ts --stage seeded src/raft: a test has failed",
  ]);
});
