/**
 * The programs that tests start most often. `scripts/run-tests.ts` compiles them, because loading their
 * source takes four times as long.
 */
import { join } from "node:path";

export const PROGRAMS = ["node", "cli"] as const;
type Program = (typeof PROGRAMS)[number];

export function sourceOf(program: Program): string {
  return join(import.meta.dir, "../../src/bin", `${program}.ts`);
}

/** The command that starts `program`: its executable if the runner has made one, and otherwise its source. */
export function commandOf(program: Program): readonly string[] {
  const directory = process.env.FLOTILLA_TEST_PROGRAMS;
  return directory === undefined ? [process.execPath, sourceOf(program)] : [join(directory, program)];
}
