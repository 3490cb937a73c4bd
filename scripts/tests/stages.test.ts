import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../test/house/source-files.ts";
import { TIMING_LANE } from "../../test/support/lanes.ts";
import { requiredStages } from "../nightly/checks.ts";
import { isSlow } from "./parts.ts";
import { SMOKE, testFiles } from "./stages.ts";

const FILES = testFiles();
const textOf = (path: string): string => readFileSync(join(ROOT, path), "utf8");

test(".ci/run runs its two stages, and the workflow has a job for each required stage", () => {
  expect(textOf(".ci/run")).toMatch(/^npm test\n.* --stage smoke$/m);
  expect(Bun.YAML.parse(textOf(".github/workflows/nightly.yml"))).toHaveProperty(
    "jobs.stage.strategy.matrix.stage",
    Object.keys(requiredStages(1)),
  );
});

test("the stage smoke names only existing tests, and the timing lane only existing long tests", () => {
  expect(SMOKE.filter((path) => !FILES.some((file) => file.startsWith(path)))).toEqual([]);
  expect(TIMING_LANE.filter((file) => !FILES.includes(file) || !isSlow(file))).toEqual([]);
});
