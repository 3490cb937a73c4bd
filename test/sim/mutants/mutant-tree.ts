import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { runMany } from "../runs/many-runs.ts";
import type { SimulationOptions } from "../runs/options.ts";
import { type Mutant, plant } from "./mutant.ts";

const ROOT = join(import.meta.dir, "../../..");
/** Without `bunfig.toml`, fast-check would ignore `SEED`. */
const PARTS = ["src", "protocol", "test", "package.json", "tsconfig.json", "bunfig.toml"];
/** Many planted bugs make their test hang, so the usual limit would make the hunt slow. */
const HANG_MS = 120_000;

/** A run or a test that has failed. */
export interface Failure {
  readonly seed: number;
  readonly problem: string;
}

/** A copy of the source tree, in which one bug at a time is planted. */
export class MutantTree implements Disposable {
  readonly #directory = mkdtempSync(join(tmpdir(), "flotilla-mutant-"));

  constructor() {
    for (const part of PARTS) cpSync(join(ROOT, part), join(this.#directory, part), { recursive: true });
    symlinkSync(join(ROOT, "node_modules"), join(this.#directory, "node_modules"));
  }

  /** The tree has the bug until the result is disposed. Throws if the bug does not apply. */
  plant(mutant: Mutant): Disposable {
    const path = join(this.#directory, mutant.file);
    const original = readFileSync(path, "utf8");
    writeFileSync(path, plant(mutant, original));
    return { [Symbol.dispose]: () => writeFileSync(path, original) };
  }

  /** Runs the simulator with consecutive seeds, until one fails. */
  async simulate(options: SimulationOptions, runs: number): Promise<Failure | undefined> {
    let failure: Failure | undefined;
    await runMany({
      options,
      runs,
      workers: 1,
      worker: join(this.#directory, "test/sim/runs/worker.ts"),
      done: ({ ok, seed, problem }) => {
        if (!ok) failure = { seed, problem: problem! };
        return ok;
      },
    });
    return failure;
  }

  /**
   * Runs the tests of `file` whose names contain `name`. Throws if there is none, or if the file does not
   * load.
   */
  async test(file: string, name: string, seed: number): Promise<Failure | undefined> {
    const flags = ["--bail", "-t", RegExp.escape(name)];
    const child = Bun.spawn([process.execPath, "test", ...flags, `./${file}`], {
      cwd: this.#directory,
      env: {
        ...process.env,
        SEED: String(seed),
        NO_COLOR: "1",
        FLOTILLA_TEST_HANG_MS: String(HANG_MS),
        // A random test may need all its rounds to find the bug.
        FLOTILLA_TEST_NIGHTLY: "1",
        // Compiled programs would lack the planted bug.
        FLOTILLA_TEST_PROGRAMS: undefined,
      },
      stdio: ["ignore", "ignore", "pipe"],
    });
    const output = await new Response(child.stderr).text();
    if ((await child.exited) === 0) return undefined;
    const failed = /^\(fail\) (.*?)( \[[\d.]+m?s\])?$/m.exec(output)?.[1];
    if (failed === undefined) throw new Error(`no test "${name}" of ${file} has run: ${output.trim()}`);
    return { seed, problem: `${failed}\n${output}` };
  }

  [Symbol.dispose](): void {
    rmSync(this.#directory, { recursive: true, force: true });
  }
}
