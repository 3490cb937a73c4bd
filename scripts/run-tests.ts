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
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir, totalmem } from "node:os";
import { join, normalize, relative } from "node:path";
import { Command, Option } from "commander";
import { HANG_MS } from "../test/support/hang-limit.ts";
import { missingPrerequisites } from "../test/support/prerequisites.ts";
import { PROGRAMS } from "../test/support/programs.ts";
import { testSeed } from "../test/support/seed.ts";
import { compile } from "./bundle.ts";
import { type Part, partsOf } from "./tests/parts.ts";
import { type Outcome, runPart } from "./tests/run-part.ts";
import { poolSize, schedule } from "./tests/schedule.ts";
import { STAGES, testFiles } from "./tests/stages.ts";
import { readUsualSeconds, timingTable, writeUsualSeconds } from "./tests/timings.ts";

const ROOT = join(import.meta.dir, "..");
const SLOWEST_SHOWN = 10;
/** The duration to assume for a new part when its time limit is set. */
const NEW_PART_SECONDS = 150;
/** How many times its usual duration a part may take on a slow machine whose cores are all busy. */
const SLOWDOWN_MAX = 10;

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

const seed = testSeed("tests");

const maySkip = process.env.FLOTILLA_TEST_NO_SKIPS !== "1";
const missing = missingPrerequisites();
if (!maySkip && missing.length > 0) {
  console.log([...missing, "no test ran, because FLOTILLA_TEST_NO_SKIPS forbids skipping any"].join("\n"));
  process.exit(1);
}

const { has, releases } = STAGES[stage]!;
const allFiles = testFiles();
for (const path of paths)
  if (!allFiles.some((file) => file.startsWith(path))) command.error(`error: there are no tests in ${path}`);
const files = allFiles
  .filter((file) => paths.length === 0 || paths.some((path) => file.startsWith(path)))
  .filter(has);
const results = join(ROOT, "build/tests", stage);
rmSync(results, { recursive: true, force: true });
mkdirSync(results, { recursive: true });

const outcomes = await runParts(partsOf(files, readUsualSeconds()));
reportTimings(outcomes);
const hasPassed = reportTests(outcomes);
if (hasPassed && updateTimings) writeUsualSeconds(outcomes);
process.exitCode = hasPassed ? 0 : 1;

/** Prints a line when a part ends, after the part's output if it has failed. */
async function runParts(parts: readonly Part[]): Promise<Outcome[]> {
  const programs = mkdtempSync(join(tmpdir(), "flotilla-tests-"));
  for (const name of PROGRAMS) await compile(`src/bin/${name}.ts`, join(programs, name));
  const environment = {
    ...process.env,
    FLOTILLA_TEST_PROGRAMS: programs,
    FLOTILLA_TEST_RELEASES: releases?.map(({ version }) => version).join(),
    // Messages name commands as the user would type them. Expect the same ones under npm as under Bun.
    npm_config_user_agent: `bun/${Bun.version}`,
  };
  const outcomes: Outcome[] = [];
  const run = async (part: Part): Promise<void> => {
    const msMax = HANG_MS + SLOWDOWN_MAX * (part.usualSeconds ?? NEW_PART_SECONDS) * 1000;
    const outcome = await runPart(part, { root: ROOT, results, environment, msMax });
    const hasFailed = outcome.report.failed > 0;
    if (hasFailed) console.log(readFileSync(outcome.log, "utf8"));
    const progress = `${outcomes.push(outcome)}/${parts.length}`;
    console.log(`${hasFailed ? "FAIL" : "ok  "} ${progress} ${part.name} (${outcome.seconds.toFixed(1)} s)`);
  };
  const memoryBytes = Math.min(totalmem(), process.constrainedMemory() || totalmem());
  await schedule(parts, run, poolSize(navigator.hardwareConcurrency, memoryBytes));
  rmSync(programs, { recursive: true });
  return outcomes;
}

function reportTimings(outcomes: readonly Outcome[]): void {
  const table = timingTable(outcomes);
  writeFileSync(join(results, "timings.txt"), `${table.join("\n")}\n`);
  const cpuSeconds = outcomes.reduce((sum, outcome) => sum + outcome.cpuSeconds, 0);
  console.log(`\n${table.slice(0, 1 + SLOWEST_SHOWN).join("\n")}`);
  console.log(
    `The run took ${process.uptime().toFixed(0)} s, and ${cpuSeconds.toFixed(0)} s of CPU time. ` +
      `All timings and logs are in ${relative(ROOT, results)}.\n`,
  );
}

/**
 * Repeats the failures, because logs often keep only the end of the output. Returns whether the run passed.
 */
function reportTests(outcomes: readonly Outcome[]): boolean {
  const skipped = outcomes.flatMap(({ report }) => report.skipped);
  for (const line of [...skipped, ...missing]) console.log(line);
  if (!maySkip && skipped.length > 0) console.log("FLOTILLA_TEST_NO_SKIPS counts skipped tests as failed");
  for (const { name, report } of outcomes.filter(({ report }) => report.failed > 0))
    console.log([...report.failures, `to repeat: SEED=${seed} bun scripts/run-tests.ts ${name}`].join("\n"));
  const passed = outcomes.reduce((sum, { report }) => sum + report.passed, 0);
  const failed = outcomes.reduce((sum, { report }) => sum + report.failed, maySkip ? 0 : skipped.length);
  if (passed + failed === 0) console.log("no tests ran");
  const skips = maySkip && skipped.length > 0 ? `, ${skipped.length} skipped` : "";
  console.log(`${passed} passed, ${failed} failed${skips}`);
  return passed > 0 && failed === 0;
}
