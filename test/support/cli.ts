import { HANGING_WAIT_MS } from "./hang-limit.ts";
import { commandOf, sourceOf } from "./programs.ts";

/** The entry file of the command line tool. */
export const CLI = sourceOf("cli");

export interface Ran {
  readonly code: number;
  readonly output: string;
  readonly errors: string;
}

/** Runs a command like a shell. It may use any node at `addresses`. */
export async function cli(addresses: readonly string[], ...args: string[]): Promise<Ran> {
  const child = Bun.spawn([...commandOf("cli"), "--addr", addresses.join(","), ...args], {
    stdin: "ignore",
    stdout: "pipe",
    stderr: "pipe",
    timeout: HANGING_WAIT_MS,
  });
  const [output, errors, code] = await Promise.all([child.stdout.text(), child.stderr.text(), child.exited]);
  return { code, output, errors };
}
