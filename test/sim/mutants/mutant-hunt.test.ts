import { expect, test } from "bun:test";
import { join } from "node:path";
import { mutant } from "./mutant.ts";
import { type Hunt, huntMutants } from "./mutant-hunt.ts";
import { MutantTree } from "./mutant-tree.ts";

const QUORUM = "src/raft/quorum.ts";
const MAJORITY = "return (voters >> 1) + 1;";
const DETECTOR = { file: "src/raft/quorum.test.ts", test: "any two majorities share a member" };
/** This test fails in every copy of the tree, because the copy has no documentation. */
const ALWAYS_FAILS = { file: "test/house/files.test.ts", test: "every relative link in the documentation" };

test("a bug counts as caught only if its detector fails because of it", async () => {
  const wrong = mutant("wrong", QUORUM, MAJORITY, "return 1;");
  const hunts: Hunt[] = [];
  await huntMutants({
    targets: [
      { mutant: wrong, detector: DETECTOR },
      { mutant: mutant("harmless", QUORUM, MAJORITY, "return 1 + (voters >> 1);"), detector: DETECTOR },
      { mutant: mutant("outdated", QUORUM, MAJORITY, "return renamed;"), detector: DETECTOR },
      { mutant: mutant("absent", QUORUM, "no such text", ""), detector: DETECTOR },
      { mutant: wrong, detector: { ...DETECTOR, test: "no such test" } },
      { mutant: wrong, detector: ALWAYS_FAILS },
    ],
    seedsMax: 1,
    workers: 1,
    done: (hunt) => hunts.push(hunt),
  });
  expect(hunts.map(({ caught, problem }) => [caught, problem])).toEqual([
    [true, expect.stringContaining(DETECTOR.test)],
    [false, undefined],
    [false, "the planted bug is outdated: ReferenceError: renamed is not defined"],
    [false, expect.stringContaining("has 0 places")],
    [false, expect.stringContaining('no test "no such test"')],
    [false, expect.stringContaining("it also fails without the bug")],
  ]);
});

test("a property test in the copy of the tree uses the seed of the hunt", async () => {
  using tree = new MutantTree();
  using _bug = tree.plant(mutant("unsorted", QUORUM, "while (at > 0 &&", "while (at < 0 &&"));
  const failure = await tree.test(DETECTOR.file, "a majority has reached the result", 7);
  expect(failure?.problem).toContain("{ seed: 7,");
});

test("an invalid argument is reported in one line", async () => {
  for (const [flags, problem] of [
    [["--seeds", "0"], "expected a whole number of at least 1"],
    [["--seeds", "abc"], "expected a whole number of at least 1"],
    [["--mutants", "nope"], 'there is no mutant "nope"'],
  ] as const) {
    const child = Bun.spawn([process.execPath, join(import.meta.dir, "../mutants.ts"), ...flags], {
      stdio: ["ignore", "ignore", "pipe"],
    });
    const said = await new Response(child.stderr).text();
    expect(await child.exited).toBe(2);
    expect(said.trim().split("\n")).toHaveLength(1);
    expect(said).toContain(problem);
  }
});
