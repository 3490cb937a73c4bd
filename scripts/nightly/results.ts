import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { ROOT } from "../../test/house/source-files.ts";

/** Runs Bun with `args`, prints its output, and yields each line of JSON whose first field is `field`. */
export async function* resultsOf<Result>(
  field: keyof Result & string,
  args: readonly string[],
): AsyncGenerator<Result> {
  const child = Bun.spawn([process.execPath, ...args], { cwd: ROOT, stderr: "inherit" });
  for await (const line of createInterface(Readable.from(child.stdout))) {
    console.log(line);
    if (line.startsWith(`{"${field}":`)) yield JSON.parse(line) as Result;
  }
  await child.exited;
}
