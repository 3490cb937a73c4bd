import { copyFileSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { HANGING_WAIT_MS } from "../support/hang-limit.ts";
import { MAP_PORTS } from "./released-cluster.ts";

/** How a program ended, with what it printed to standard error. */
export interface ProgramResult {
  readonly code: number;
  readonly errors: string;
}

/**
 * Runs files of `programs/` one after the other in one process. Their project has the package at `root` as
 * its dependency `flotilla`. With `ports`, they see the ports of a `ReleasedCluster`.
 */
export async function runProgram(
  root: string,
  names: string | readonly string[],
  args: readonly string[] = [],
  ports?: string,
): Promise<ProgramResult> {
  const project = mkdtempSync(join(tmpdir(), "flotilla-program-"));
  try {
    mkdirSync(join(project, "node_modules"));
    symlinkSync(root, join(project, "node_modules/flotilla"));
    const files = [names].flat();
    for (const file of files) copyFileSync(join(import.meta.dir, "programs", file), join(project, file));
    writeFileSync(join(project, "main.ts"), files.map((file) => `await import("./${file}");\n`).join(""));
    const preload = ports === undefined ? [] : ["--preload", MAP_PORTS];
    const child = Bun.spawn([process.execPath, ...preload, "main.ts", ...args], {
      cwd: project,
      env: { ...process.env, PORTS: ports },
      stdin: "ignore",
      stdout: "ignore",
      stderr: "pipe",
      timeout: HANGING_WAIT_MS,
    });
    const errors = await child.stderr.text();
    const code = await child.exited;
    if (child.signalCode === "SIGTERM")
      throw new Error(`${files} ${args.join(" ")} did not end within ${HANGING_WAIT_MS} ms\n${errors}`);
    return { code, errors };
  } finally {
    rmSync(project, { recursive: true });
  }
}
