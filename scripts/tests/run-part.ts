import { closeSync, existsSync, openSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { parseReport, type Report } from "./junit.ts";
import type { Part } from "./parts.ts";

export interface PartOptions {
  /** The working directory of the tests. */
  readonly root: string;
  /** The directory for the part's output and its JUnit report. */
  readonly results: string;
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** The process is killed after this time. The hang limit of a test cannot interrupt an endless loop. */
  readonly msMax: number;
}

export interface Outcome {
  readonly name: string;
  readonly seconds: number;
  /** Includes the processes that the tests started. */
  readonly cpuSeconds: number;
  readonly report: Report;
  /** The file with everything that the process printed. */
  readonly log: string;
}

/** Runs a part in a process of its own. A process that fails outside of a test counts as one failed test. */
export async function runPart({ name, files }: Part, options: PartOptions): Promise<Outcome> {
  const stem = join(options.results, name.replaceAll(/[^\w.]+/g, "-"));
  const [log, xml] = [`${stem}.log`, `${stem}.xml`];
  const flags = ["--reporter=junit", `--reporter-outfile=${xml}`];
  // Without the prefix, `bun test` would take a path for a filter.
  const selection = files.map((file) => `./${file}`);
  const output = openSync(log, "w");
  const startedMs = performance.now();
  const child = Bun.spawn([process.execPath, "test", ...flags, ...selection], {
    cwd: options.root,
    env: options.environment,
    stdio: ["ignore", output, output],
    timeout: options.msMax,
    killSignal: "SIGKILL",
  });
  closeSync(output);
  const exitCode = await child.exited;
  const seconds = (performance.now() - startedMs) / 1000;
  const cpuSeconds = Number(child.resourceUsage()!.cpuTime.total) / 1e6;

  const found = existsSync(xml) ? parseReport(readFileSync(xml, "utf8")) : undefined;
  const isExplained = found !== undefined && (exitCode === 0 || found.failed > 0);
  const ending = child.signalCode ?? `exit code ${exitCode}`;
  const failures = [`failed: ${name}: the process ended with ${ending} after ${seconds.toFixed(0)} s`];
  const report = isExplained ? found : { passed: 0, skipped: [], ...found, failed: 1, failures };
  return { name, seconds, cpuSeconds, report, log };
}
