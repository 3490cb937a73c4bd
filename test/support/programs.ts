/**
 * The programs that tests start most often. `scripts/run-tests.ts` compiles them, because loading their
 * source takes four times as long.
 */
import { join, relative } from "node:path";

export const PROGRAMS = ["node", "cli", "flotilla"] as const;
type Program = (typeof PROGRAMS)[number];

/** The runner's temporary directory, which holds the executables. A plain `bun test` has none. */
export const RUN_DIRECTORY = process.env.FLOTILLA_TEST_PROGRAMS;

export function sourceOf(program: Program): string {
  return join(import.meta.dir, "../../src/bin", `${program}.ts`);
}

/** The command that starts `program`: its executable if the runner has made one, and otherwise its source. */
export function commandOf(program: Program): readonly string[] {
  return RUN_DIRECTORY === undefined ? [process.execPath, sourceOf(program)] : [join(RUN_DIRECTORY, program)];
}

/** A wrapper that makes a program load `file` first, whether the program is an executable or source. */
export function preloading(file: string): readonly string[] {
  // Bun splits the variable at spaces, which the path of the checkout may contain.
  return ["env", `BUN_OPTIONS=--preload ./${relative(".", file)}`];
}

/** A wrapper under which a node and its JavaScript heap size themselves for `bytes` of memory. */
export function withMemory(bytes: number): readonly string[] {
  return [...preloading(join(import.meta.dir, "small-memory.ts")), `BUN_JSC_forceRAMSize=${bytes}`];
}
