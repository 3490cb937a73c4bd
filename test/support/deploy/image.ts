/** The image that `deploy/Dockerfile` describes. */
import { cpSync, readFileSync, symlinkSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { ROOT } from "../../house/source-files.ts";
import type { Variables } from "./containers.ts";

export function deployFile(path: string): string {
  return readFileSync(join(ROOT, "deploy", path), "utf8");
}

/** The arguments of each instruction with this keyword. */
export function instructions(keyword: string): readonly string[] {
  const lines = deployFile("Dockerfile")
    .replace(/\s*\\\n\s*/g, " ")
    .split("\n");
  return lines.flatMap((line) => (line.startsWith(`${keyword} `) ? line.slice(keyword.length + 1) : []));
}

/** The only deviation from the files: fewer shards move faster. */
export const FEW_SHARDS: Variables = { FLOTILLA_NODE_SHARDS: "8" };

export const IMAGE = {
  variables: Object.fromEntries(
    instructions("ENV")[0]!
      .split(" ")
      .map((pair) => pair.split("=")),
  ) as Variables,
  entrypoint: JSON.parse(instructions("ENTRYPOINT")[0]!) as readonly string[],
  command: JSON.parse(instructions("CMD")[0]!) as readonly string[],
  healthCheck: instructions("HEALTHCHECK")[0]!.split(" CMD ")[1]!,
};

/**
 * Runs the build stage in `directory` with the installed dependencies, and returns the directory of the
 * executable.
 */
export async function buildExecutable(directory: string): Promise<string> {
  const copies = instructions("COPY").map((line) => line.split(" ").slice(0, -1));
  const [, executable] = copies.pop()!;
  for (const source of copies.flat())
    cpSync(join(ROOT, source), join(directory, source), { recursive: true });
  symlinkSync(join(ROOT, "node_modules"), join(directory, "node_modules"));
  const [, ...args] = instructions("RUN")[1]!.split(" ");
  await Bun.$`${process.execPath} ${args}`.cwd(directory).quiet();
  return join(directory, relative(instructions("WORKDIR")[0]!, dirname(executable!)));
}

/** The first shell or TOML code block of a page in `docs/` that contains `text`. */
export function documented(text: string, name = "deployment.md"): string {
  const page = readFileSync(join(ROOT, "docs", name), "utf8");
  return [...page.matchAll(/```(?:sh|toml)\n(.*?)```/gs)].find(([, block]) => block!.includes(text))![1]!;
}
