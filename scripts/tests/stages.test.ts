import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { RELEASES } from "../../test/compatibility/earlier-release.ts";
import { ROOT, withoutCommentsAndStrings } from "../../test/house/source-files.ts";
import { TIMING_LANE } from "../../test/support/lanes.ts";
import { LONG_STAGES, nightlyStages } from "../nightly/checks.ts";
import { isSlow } from "./parts.ts";
import { COVERING_STAGES, SMOKE, type Stage, testFiles } from "./stages.ts";

const FILES = testFiles();
const textOf = (path: string): string => readFileSync(join(ROOT, path), "utf8");

test("every test file is in exactly one stage, and so is each release of a test of upgrades", () => {
  for (const file of FILES) {
    const stages = Object.values<Stage>(COVERING_STAGES).filter(({ has }) => has(file));
    if (withoutCommentsAndStrings(textOf(file)).includes("RELEASES_OF_STAGE")) {
      const commits = stages.flatMap(({ releases = RELEASES }) => releases.map(({ commit }) => commit));
      expect(commits.sort(), file).toEqual(RELEASES.map(({ commit }) => commit).sort());
    } else {
      expect(stages, `the stages of ${file}`).toHaveLength(1);
    }
  }
});

test("the scripts of CI run every stage, and the workflow has a job for each nightly stage", () => {
  expect(textOf(".ci/run")).toMatch(/^npm test\n.* --stage smoke$/m);
  expect(["quick", "smoke", ...LONG_STAGES]).toEqual(Object.keys(COVERING_STAGES));
  expect(Bun.YAML.parse(textOf(".github/workflows/nightly.yml"))).toHaveProperty(
    "jobs.stage.strategy.matrix.stage",
    Object.keys(nightlyStages(1)),
  );
});

test("the stage smoke names only existing tests, and the timing lane only existing long tests", () => {
  expect(SMOKE.filter((path) => !FILES.some((file) => file.startsWith(path)))).toEqual([]);
  expect(TIMING_LANE.filter((file) => !FILES.includes(file) || !isSlow(file))).toEqual([]);
});
