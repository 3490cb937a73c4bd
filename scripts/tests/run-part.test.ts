import { expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { HANG_MS, HANGING_WAIT_MS } from "../../test/support/hang-limit.ts";
import { runPart } from "./run-part.ts";

const PRELOAD = join(import.meta.dir, "../../test/support/preload.ts");

/** Runs a part whose files have these texts. */
async function run(texts: string[], { msMax = HANGING_WAIT_MS, hangMs = HANG_MS } = {}) {
  const root = mkdtempSync(join(tmpdir(), "flotilla-part-"));
  try {
    const files = texts.map((_, i) => `${i}.test.ts`);
    for (const [i, text] of texts.entries())
      writeFileSync(join(root, files[i]!), `import { beforeAll, test } from "bun:test";\n${text}`);
    writeFileSync(join(root, "bunfig.toml"), `test.preload = ${JSON.stringify([PRELOAD])}`);
    const environment = { ...process.env, FLOTILLA_TEST_HANG_MS: String(hangMs) };
    const options = { root, results: root, environment, msMax };
    const outcome = await runPart({ name: "a/part", files, usualSeconds: undefined }, options);
    return { ...outcome, output: readFileSync(outcome.log, "utf8") };
  } finally {
    rmSync(root, { recursive: true });
  }
}

const PASSES = 'test("passes", () => console.log("hello"));';

test("passed, failed and skipped tests are counted, and the output is kept", async () => {
  const fails = 'test("a < b", () => { throw new Error("it broke"); });';
  const { report, output, cpuSeconds } = await run([
    `${PASSES} ${fails} test.if(false)("left out", () => {});`,
  ]);
  expect(report).toEqual({
    passed: 1,
    failed: 1,
    failures: [expect.stringMatching(/^failed: 0\.test\.ts:2: a < b\n.*it broke/s)],
    skipped: ["skipped: 0.test.ts:2: left out"],
  });
  expect(output).toContain("hello");
  expect(cpuSeconds).toBeGreaterThan(0);
});

test.each([
  ["cannot be loaded", 'import "./missing.ts";'],
  ["ends the process with exit code 0", 'test("exits", () => process.exit(0));'],
])("a file that %s fails its part", async (_, text) => {
  const { report } = await run([PASSES, text]);
  expect(report.failed).toBe(1);
  expect(report.failures).toHaveLength(1);
});

test("the hang limit ends tests and hooks in every file of a part", async () => {
  const hangs = 'test("hangs", () => new Promise(() => {}));';
  // Bun's own limit would let this hook pass.
  const slowHook = `beforeAll(() => Bun.sleep(4000)); ${PASSES}`;
  const { report, output } = await run([hangs, hangs, slowHook], { hangMs: 50 });
  expect(output.match(/timed out after 50ms/g)).toHaveLength(2);
  expect(report).toMatchObject({ passed: 0, failed: 3 });
});

test("an endless loop is killed, and fails its part", async () => {
  const { report } = await run(['test("loops", () => { for (;;); });'], { msMax: 300 });
  expect(report.failures).toEqual([expect.stringContaining("a/part: the process ended with SIGKILL")]);
});
