/**
 * Runs test files in several processes at once; `--help` lists the choices. The last line of the output is
 * the number of passed and failed tests. Every process's output, its JUnit report and the timings stay in
 * `build/tests`.
 *
 * The tests generate their inputs from the seed 1, or from `SEED` in the environment. A seed repeats the
 * inputs, but not the timing of real processes.
 *
 * Skipped tests are listed with the prerequisites that the machine lacks. With `FLOTILLA_TEST_NO_SKIPS=1`,
 * either fails the run.
 */
import { normalize } from "node:path";
import { Command, Option } from "commander";
import { testSeed } from "../test/support/seed.ts";
import { partsOfStage, runStage } from "./tests/run-stage.ts";
import { STAGES, testFiles } from "./tests/stages.ts";
import { writeUsualSeconds } from "./tests/timings.ts";

const command = new Command("run-tests")
  .description("Run the quick tests, or all tests in the given files and folders.")
  .argument("[paths...]")
  .addOption(new Option("--stage <name>", "run the tests of this stage").choices(Object.keys(STAGES)))
  .addOption(
    new Option("--update-timings", "run all tests, and record their durations").implies({ stage: "all" }),
  )
  .parse();
const paths = command.args.map(normalize);
const { stage = paths.length > 0 ? "all" : "quick", updateTimings } = command.opts<{
  stage?: string;
  updateTimings?: true;
}>();
if (updateTimings && paths.length > 0) command.error("error: --update-timings takes no paths");
const files = testFiles();
for (const path of paths)
  if (!files.some((file) => file.startsWith(path))) command.error(`error: there are no tests in ${path}`);

const { hasPassed, outcomes } = await runStage(stage, partsOfStage(stage, paths), testSeed("tests"));
if (hasPassed && updateTimings) writeUsualSeconds(outcomes);
process.exitCode = hasPassed ? 0 : 1;
