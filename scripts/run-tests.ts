/**
 * Runs the quick tests; with `--slow`, those in `*.slow.test.ts`; with `--all`, both. The last line is the
 * number of passed and failed tests. Other arguments go to `bun test`, so `bun scripts/run-tests.ts src/raft`
 * runs a part.
 *
 * The tests generate their inputs from one seed, which is printed. `SEED=<seed>` in the environment repeats
 * those inputs, but not the timing of real processes.
 *
 * Skipped tests are listed with the prerequisites that the machine lacks. With `FLOTILLA_TEST_NO_SKIPS=1`,
 * either fails the run.
 */
import { mkdtempSync, openSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { missingPrerequisites } from "../test/support/prerequisites.ts";
import { PROGRAMS } from "../test/support/programs.ts";
import { compile } from "./bundle.ts";

/**
 * The default timeout of a test. Bun's own is 5 s, which is too short for real processes on a busy machine.
 */
const TEST_MS_MAX = 20_000;
/** The same for tests that run with low priority. */
const LOW_PRIORITY_MS_MAX = 600_000;
const FAILURE_LENGTH_MAX = 2000;
const ENTITIES: Readonly<Record<string, string>> = { lt: "<", gt: ">", amp: "&", quot: '"', apos: "'" };

/**
 * Tests that tolerate delays. Each group runs in its own process with low priority, while the other tests
 * wait for real clusters. The three processes should take about equally long.
 */
const BACKGROUND_GROUPS = [
  /^\.\/(protocol|src\/(cluster|data|gossip|leaderless|lib|node|placement|raft|redis|replica|routing)|test\/(house|sim(?!\/(mutants|runs)\.slow)|generated(?!\/(sizes-replication|connection-commands|key-states|http|random-commands))))\//,
  /^\.\/(bench\/(engine|scale)\/|src\/(backup|cli|client|storage|transfer)\/|test\/(soak|backup\/(follow|restore-advice|take)\.|e2e\/import-export(-refusals)?\.|node\/(backup|power-loss|restore)|package\/(client|json)|sim\/(mutants|runs)\.slow))/,
];

const isSlow = (file: string): boolean => file.endsWith(".slow.test.ts");

/** By argument: the files to run. */
const SUITES = new Map<string, (file: string) => boolean>([
  ["", (file) => !isSlow(file)],
  ["--slow", isSlow],
  ["--all", () => true],
]);

interface Counts {
  readonly passed: number;
  readonly failed: number;
  /** The file, name and error of each failed test. */
  readonly failures: readonly string[];
  /** The file and name of each skipped test. */
  readonly skipped: readonly string[];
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
/**
 * Messages name commands as the user would type them. Expect the same ones after `npm test` as after `bun run
 * test`.
 */
const ENVIRONMENT = { ...process.env, SEED: seed, npm_config_user_agent: `bun/${Bun.version}` };
console.log(`seed ${seed} (SEED=${seed} repeats it)`);

const maySkip = process.env.FLOTILLA_TEST_NO_SKIPS !== "1";
const missing = missingPrerequisites();
if (!maySkip && missing.length > 0) {
  console.log([...missing, "no test ran, because FLOTILLA_TEST_NO_SKIPS forbids skipping any"].join("\n"));
  process.exit(1);
}

const directory = mkdtempSync(join(tmpdir(), "flotilla-tests-"));
for (const name of PROGRAMS) await compile(`src/bin/${name}.ts`, join(directory, name));
const asked = process.argv.slice(2);
const suite = SUITES.get(asked.join());
const parts = suite === undefined ? [runPart(asked)] : runSuite(suite);
const done = await Promise.all(parts);
for (const { output } of done) await new Promise((resolve) => process.stdout.write(output, resolve));
rmSync(directory, { recursive: true });

const exitCode = done.find((part) => part.exitCode !== 0)?.exitCode ?? 0;
const counts = done.map((part) => part.counts).filter((each) => each !== undefined);
// The output is long, and logs often keep only its end.
const skipped = counts.flatMap((each) => each.skipped);
for (const line of [...skipped, ...missing]) console.log(line);
if (!maySkip && skipped.length > 0) console.log("FLOTILLA_TEST_NO_SKIPS counts skipped tests as failed");
for (const { failures } of counts) for (const failure of failures) console.log(failure);
if (counts.length < done.length) console.log("the tests ended without a report");
const passed = counts.reduce((sum, each) => sum + each.passed, 0);
const counted = counts.reduce((sum, each) => sum + each.failed, maySkip ? 0 : skipped.length);
if (counts.length === done.length && passed + counted === 0) console.log("no tests ran");
if (exitCode !== 0) console.log(`to repeat: SEED=${seed} bun scripts/run-tests.ts ${asked.join(" ")}`);
// Failures outside of a test, such as in an import, show only in the exit code.
const isWhole = exitCode === 0 && passed > 0 && counts.length === done.length;
const failed = Math.max(counted, isWhole ? 0 : 1);
console.log(
  `${passed} passed, ${failed} failed${maySkip && skipped.length > 0 ? `, ${skipped.length} skipped` : ""}`,
);
process.exit(failed === 0 ? 0 : 1);

function runSuite(isSelected: (file: string) => boolean): readonly Promise<Part>[] {
  const files = [...new Bun.Glob("./{bench,protocol,scripts,src,test}/**/*.test.ts").scanSync(ROOT)]
    .filter(isSelected)
    .sort();
  const groups = Map.groupBy(files, (file) => BACKGROUND_GROUPS.find((group) => group.test(file)));
  return [...groups].map(([group, selection]) => runPart(selection, group === undefined ? "normal" : "low"));
}

/** Low priority tests print their output after the others. */
async function runPart(selection: readonly string[], priority: "normal" | "low" = "normal"): Promise<Part> {
  const partDirectory = mkdtempSync(join(directory, "part-"));
  const report = join(partDirectory, "report.xml");
  const [before, timeoutMs] =
    priority === "normal" ? [[], TEST_MS_MAX] : [["nice", "-n", "10"], LOW_PRIORITY_MS_MAX];
  const kept = join(partDirectory, "output");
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
    {
      cwd: ROOT,
      env: { ...ENVIRONMENT, FLOTILLA_TEST_PROGRAMS: directory },
      stdio: ["ignore", output, output],
    },
  );
  const exitCode = await child.exited;
  return {
    exitCode,
    counts: readCounts(report),
    output: priority === "normal" ? "" : readFileSync(kept, "utf8"),
  };
}

/**
 * The totals of Bun's JUnit report, or `undefined` without one. Skipped tests have neither passed nor failed.
 */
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
  return {
    passed: count("tests") - failed - count("skipped"),
    failed,
    failures: failuresIn(xml),
    skipped: skippedIn(xml),
  };
}

function skippedIn(xml: string): readonly string[] {
  return Array.from(xml.matchAll(/<testcase ([^>]*)>\s*<skipped\b/g), ([, test]) =>
    withoutEntities(`skipped: ${titleOf(test!)}`),
  );
}

function failuresIn(xml: string): readonly string[] {
  return Array.from(
    xml.matchAll(/<testcase ([^>]*)>\s*<failure ([^>]*)>([^<]*)/g),
    ([, test, failure, text]) => {
      const error = text!.trim() || attribute(failure!, "message");
      const report = `failed: ${titleOf(test!)}\n${error}`;
      return withoutEntities(report).slice(0, FAILURE_LENGTH_MAX);
    },
  );
}

function titleOf(test: string): string {
  return `${attribute(test, "file")}:${attribute(test, "line")}: ${attribute(test, "name")}`;
}

function attribute(tag: string, name: string): string {
  return new RegExp(`\\b${name}="([^"]*)"`).exec(tag)?.[1] ?? "";
}

function withoutEntities(text: string): string {
  return text.replace(/&#(\d+);|&(\w+);/g, (entity, code, name) =>
    code === undefined ? (ENTITIES[name] ?? entity) : String.fromCodePoint(Number(code)),
  );
}
