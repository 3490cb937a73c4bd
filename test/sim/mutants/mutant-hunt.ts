import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Mutant, plant } from "./mutant.ts";

const ROOT = join(import.meta.dir, "../../..");

/** The result of running the simulator on a planted bug. */
export interface Hunt {
  readonly caught: boolean;
  /** How many seeds were run. */
  readonly seeds: number;
  /** The seed that found the bug. */
  readonly seed: number | undefined;
  /** The first words of the problem that the simulator reported. */
  readonly problem: string | undefined;
}

/** A copy of the source tree, in which one bug at a time is planted. */
export class MutantTree {
  readonly #directory = mkdtempSync(join(tmpdir(), "flotilla-mutant-"));

  constructor() {
    for (const part of ["src", "protocol", "test", "package.json", "tsconfig.json"]) {
      cpSync(join(ROOT, part), join(this.#directory, part), { recursive: true });
    }
    symlinkSync(join(ROOT, "node_modules"), join(this.#directory, "node_modules"));
  }

  /** The text of each mutant's file with the bug in it. Throws if a mutant does not apply. */
  textsOf(mutants: readonly Mutant[]): readonly string[] {
    return mutants.map((mutant) => plant(mutant, readFileSync(join(this.#directory, mutant.file), "utf8")));
  }

  /** Runs the simulator with `flags` while `text` replaces `file`. Throws if the simulator does not run. */
  async hunt(file: string, text: string, flags: readonly string[]): Promise<Hunt> {
    const { output, exitCode } = await this.#run(file, text, ["test/sim/sim.ts", ...flags]);
    return huntOf(output, exitCode);
  }

  /** Like `hunt`, with one test instead of random runs. */
  async test(file: string, text: string, [path, name]: NonNullable<Mutant["test"]>): Promise<Hunt> {
    const { errors } = await this.#run(file, text, ["test", "--timeout=60000", path, "-t", name], "pipe");
    const problem = /\(fail\) (.{0,100})/.exec(errors)?.[1];
    return { caught: problem !== undefined, seeds: 1, seed: undefined, problem };
  }

  async #run(
    file: string,
    text: string,
    words: readonly string[],
    stderr: "inherit" | "pipe" = "inherit",
  ): Promise<{ output: string; errors: string; exitCode: number }> {
    const path = join(this.#directory, file);
    const sound = readFileSync(path);
    writeFileSync(path, text);
    try {
      const child = Bun.spawn([process.execPath, ...words], {
        cwd: this.#directory,
        stdio: ["ignore", "pipe", stderr],
      });
      const [output, errors] = await Promise.all([
        new Response(child.stdout).text(),
        new Response(child.stderr).text(),
      ]);
      return { output, errors, exitCode: await child.exited };
    } finally {
      writeFileSync(path, sound);
    }
  }

  remove(): void {
    rmSync(this.#directory, { recursive: true, force: true });
  }
}

/** Reads the simulator's output, of one run or of many. Throws if there is no result in it. */
export function huntOf(output: string, exitCode: number): Hunt {
  const lines = output.trim().split("\n");
  const problem = /failed: (.{0,100})/.exec(output)?.[1];
  const summary = lines.at(-1)!;
  if (!summary.startsWith("{")) throw new Error(`the simulator ended with ${exitCode} and without a result`);
  const { seed, ok, runs, failed, seeds_failed: failing } = JSON.parse(summary);
  if (ok !== undefined) return { caught: !ok, seeds: 1, seed: ok ? undefined : seed, problem };
  return { caught: failed > 0, seeds: runs, seed: failing[0], problem };
}
