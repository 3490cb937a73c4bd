/** Decides when each part starts. `test/support/lanes.ts` explains the two lanes. */
import { PORT_OWNERS_MAX } from "../../test/support/free-port.ts";
import { TIMING_LANE } from "../../test/support/lanes.ts";

/** The memory to allow for a test process and its nodes. */
const PART_BYTES = 2 * 1024 ** 3;

/**
 * How many parts run at once. Tests of clusters wait for much of their time, so there is one part more than
 * there are cores. Half of the ports remain for the tests' child processes, and for a second run.
 */
export function poolSize(cores: number, memoryBytes: number): number {
  return Math.max(1, Math.floor(Math.min(cores + 1, memoryBytes / PART_BYTES, PORT_OWNERS_MAX / 2)));
}

/** Runs the tests of function in order, `size` parts at a time. Then runs each test of timing alone. */
export async function schedule<Part extends { readonly name: string }>(
  parts: readonly Part[],
  run: (part: Part) => Promise<void>,
  size: number,
): Promise<void> {
  const timing = parts.filter(({ name }) => TIMING_LANE.includes(name));
  const waiting = parts.filter((part) => !timing.includes(part));
  const work = async (): Promise<void> => {
    while (waiting.length > 0) await run(waiting.shift()!);
  };
  await Promise.all(Array.from({ length: size }, work));
  for (const part of timing) await run(part);
}
