/**
 * Runs the tests; with `--all`, also those in `*.slow.test.ts`. The last line is the number of passed and failed tests. Other
 * arguments go to `bun test`, so `bun scripts/run-tests.ts src/raft` runs a part.
 *
 * All randomness in the tests comes from one seed, which is printed. `SEED=<seed>` in the environment repeats the run.
 */
import { mkdtempSync, openSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** The default timeout of a test. Bun's own is 5 s, which is too short for real processes on a busy machine. */
const TEST_MS_MAX = 20_000;
/** The same for tests that run with low priority. */
const LOW_PRIORITY_MS_MAX = 120_000;

/** Tests that do not depend on real time, and can therefore run with low priority. */
const CPU_BOUND =
  /^\.\/(protocol|src\/(cli|client|cluster|gossip|lib|node|placement|quorum|raft|routing|shard)|test\/(house|sim))\//;

interface Counts {
  readonly passed: number;
  readonly failed: number;
}

interface Part {
  readonly exitCode: number;
  /** `undefined` if there is no report. */
  readonly counts: Counts | undefined;
  /** Output that was not printed yet. */
  readonly output: string;
}

const ROOT = join(import.meta.dir, "..");
const seed = process.env.SEED ?? String(crypto.getRandomValues(new Uint32Array(1))[0]! >>> 1);
/** Messages name commands as the user would type them. Expect the same ones after `npm test` as after `bun run test`. */
const ENVIRONMENT = { ...process.env, SEED: seed, npm_config_user_agent: `bun/${Bun.version}` };
console.log(`seed ${seed} (SEED=${seed} repeats it)`);

const directory = mkdtempSync(join(tmpdir(), "flotilla-tests-"));
const asked = process.argv.slice(2);
const includesSlow = asked.join() === "--all";
const parts = asked.length === 0 || includesSlow ? runSuite() : [runPart(asked)];
const done = await Promise.all(parts);
for (const { output } of done) process.stdout.write(output);
rmSync(directory, { recursive: true });

const exitCode = done.find((part) => part.exitCode !== 0)?.exitCode ?? 0;
const counts = done.map((part) => part.counts).filter((each) => each !== undefined);
if (counts.length < done.length) console.log("the tests ended without a report");
const passed = counts.reduce((sum, each) => sum + each.passed, 0);
const counted = counts.reduce((sum, each) => sum + each.failed, 0);
if (counts.length === done.length && passed + counted === 0) console.log("no tests ran");
if (exitCode !== 0) console.log(`to repeat: SEED=${seed} bun scripts/run-tests.ts ${asked.join(" ")}`);
// Failures outside of a test, such as in an import, show only in the exit code.
const isWhole = exitCode === 0 && passed > 0 && counts.length === done.length;
const failed = Math.max(counted, isWhole ? 0 : 1);
console.log(`${passed} passed, ${failed} failed`);
process.exit(failed === 0 ? 0 : 1);

/** Runs the CPU-bound tests in parallel with the others, which start real processes and often wait. */
function runSuite(): readonly Promise<Part>[] {
  const files = [...new Bun.Glob("./{bench,protocol,scripts,src,test}/**/*.test.ts").scanSync(ROOT)]
    .filter((file) => includesSlow || !file.endsWith(".slow.test.ts"))
    .sort();
  return [
    runPart(files.filter((file) => !CPU_BOUND.test(file))),
    runPart(
      files.filter((file) => CPU_BOUND.test(file)),
      "low",
    ),
  ];
}

/** Low priority tests print their output after the others. */
async function runPart(selection: readonly string[], priority: "normal" | "low" = "normal"): Promise<Part> {
  const report = join(directory, `${priority}.xml`);
  const [before, timeoutMs] =
    priority === "normal" ? [[], TEST_MS_MAX] : [["nice", "-n", "10"], LOW_PRIORITY_MS_MAX];
  const kept = join(directory, "output");
  const output = priority === "normal" ? "inherit" : openSync(kept, "w");
  const child = Bun.spawn(
    [
      ...before,
      process.execPath,
      "test",
      `--timeout=${timeoutMs}`,
      "--reporter=junit",
      `--reporter-outfile=${report}`,
      ...selection,
    ],
    { cwd: ROOT, env: ENVIRONMENT, stdio: ["ignore", output, output] },
  );
  const exitCode = await child.exited;
  return {
    exitCode,
    counts: readCounts(report),
    output: priority === "normal" ? "" : readFileSync(kept, "utf8"),
  };
}

/** The totals of Bun's JUnit report, or `undefined` without one. Skipped tests are in neither number. */
function readCounts(path: string): Counts | undefined {
  let xml: string;
  try {
    xml = readFileSync(path, "utf8");
  } catch {
    return undefined;
  }
  const totals = /<testsuites [^>]*>/.exec(xml)?.[0];
  if (totals === undefined) return undefined;
  const count = (name: string): number => Number(new RegExp(` ${name}="(\\d+)"`).exec(totals)?.[1] ?? 0);
  const failed = count("failures") + count("errors");
  return { passed: count("tests") - failed - count("skipped"), failed };
}
