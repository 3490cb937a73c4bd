/** Runs parts of a stage in several processes at once, and reports the results. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir, totalmem } from "node:os";
import { join, relative } from "node:path";
import { ROOT } from "../../test/house/source-files.ts";
import { HANG_MS } from "../../test/support/hang-limit.ts";
import { missingPrerequisites } from "../../test/support/prerequisites.ts";
import { PROGRAMS } from "../../test/support/programs.ts";
import { compile } from "../bundle.ts";
import { type Part, partsOf } from "./parts.ts";
import { type Outcome, runPart } from "./run-part.ts";
import { poolSize, schedule } from "./schedule.ts";
import { STAGES, testFiles } from "./stages.ts";
import { readUsualSeconds, timingTable } from "./timings.ts";

const SLOWEST_SHOWN = 10;
/** The duration to assume for a new part when its time limit is set. */
const NEW_PART_SECONDS = 150;
/** How many times its usual duration a part may take on a slow machine whose cores are all busy. */
const SLOWDOWN_MAX = 10;

const MAY_SKIP = process.env.FLOTILLA_TEST_NO_SKIPS !== "1";

/** `paths` limits the stage to the tests in these files and folders. */
export function partsOfStage(stage: string, paths: readonly string[] = []): Part[] {
  const files = testFiles().filter(
    (file) => paths.length === 0 || paths.some((path) => file.startsWith(path)),
  );
  return partsOf(files.filter(STAGES[stage]!.has), readUsualSeconds());
}

/** Prints a line when a part ends, after the part's output if it has failed. Then calls `onOutcome`. */
export async function runStage(
  stage: string,
  parts: readonly Part[],
  seed: number,
  onOutcome?: (outcome: Outcome) => void,
): Promise<{ readonly hasPassed: boolean; readonly outcomes: readonly Outcome[] }> {
  const outcomes: Outcome[] = [];
  const missing = missingPrerequisites();
  if (!MAY_SKIP && missing.length > 0) {
    console.log([...missing, "no test ran, because FLOTILLA_TEST_NO_SKIPS forbids skipping any"].join("\n"));
    return { hasPassed: false, outcomes };
  }
  const startedMs = performance.now();
  const results = join(ROOT, "build/tests", stage);
  rmSync(results, { recursive: true, force: true });
  mkdirSync(results, { recursive: true });
  const programs = mkdtempSync(join(tmpdir(), "flotilla-tests-"));
  for (const name of PROGRAMS) await compile(`src/bin/${name}.ts`, join(programs, name));
  const environment = {
    ...process.env,
    ...STAGES[stage]!.variables,
    SEED: String(seed),
    FLOTILLA_TEST_PROGRAMS: programs,
    // Messages name commands as the user would type them. Expect the same ones under npm as under Bun.
    npm_config_user_agent: `bun/${Bun.version}`,
  };
  const run = async (part: Part): Promise<void> => {
    const msMax = HANG_MS + SLOWDOWN_MAX * (part.usualSeconds ?? NEW_PART_SECONDS) * 1000;
    const outcome = await runPart(part, { root: ROOT, results, environment, msMax });
    const hasFailed = outcome.report.failed > 0;
    if (hasFailed) console.log(readFileSync(outcome.log, "utf8"));
    const progress = `${outcomes.push(outcome)}/${parts.length}`;
    console.log(`${hasFailed ? "FAIL" : "ok  "} ${progress} ${part.name} (${outcome.seconds.toFixed(1)} s)`);
    onOutcome?.(outcome);
  };
  const memoryBytes = Math.min(totalmem(), process.constrainedMemory() || totalmem());
  await schedule(parts, run, poolSize(navigator.hardwareConcurrency, memoryBytes));
  rmSync(programs, { recursive: true });
  reportTimings(outcomes, results, (performance.now() - startedMs) / 1000);
  const repeat = `SEED=${seed} bun scripts/run-tests.ts --stage ${stage}`;
  return { hasPassed: reportTests(outcomes, missing, repeat), outcomes };
}

function reportTimings(outcomes: readonly Outcome[], results: string, seconds: number): void {
  const table = timingTable(outcomes);
  writeFileSync(join(results, "timings.txt"), `${table.join("\n")}\n`);
  const cpuSeconds = outcomes.reduce((sum, outcome) => sum + outcome.cpuSeconds, 0);
  console.log(`\n${table.slice(0, 1 + SLOWEST_SHOWN).join("\n")}`);
  console.log(
    `The run took ${seconds.toFixed(0)} s, and ${cpuSeconds.toFixed(0)} s of CPU time. ` +
      `All timings and logs are in ${relative(ROOT, results)}.\n`,
  );
}

/**
 * Repeats the failures, because logs often keep only the end of the output. Returns whether the run passed.
 */
function reportTests(outcomes: readonly Outcome[], missing: readonly string[], repeat: string): boolean {
  const skipped = outcomes.flatMap(({ report }) => report.skipped);
  for (const line of [...skipped, ...missing]) console.log(line);
  if (!MAY_SKIP && skipped.length > 0) console.log("FLOTILLA_TEST_NO_SKIPS counts skipped tests as failed");
  for (const { name, report } of outcomes.filter(({ report }) => report.failed > 0))
    console.log([...report.failures, `to repeat: ${repeat} ${name}`].join("\n"));
  const passed = outcomes.reduce((sum, { report }) => sum + report.passed, 0);
  const failed = outcomes.reduce((sum, { report }) => sum + report.failed, MAY_SKIP ? 0 : skipped.length);
  if (passed + failed === 0) console.log("no tests ran");
  const skips = MAY_SKIP && skipped.length > 0 ? `, ${skipped.length} skipped` : "";
  console.log(`${passed} passed, ${failed} failed${skips}`);
  return passed > 0 && failed === 0;
}
