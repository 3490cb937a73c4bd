import { copyFileSync, mkdirSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { MAP_PORTS } from "./released-cluster.ts";

const PROGRAM_MS_MAX = 60_000;

/** How a program ended, with what it printed to standard error. */
export interface ProgramResult {
  readonly code: number;
  readonly errors: string;
}

/**
 * Runs a file of `programs/` in a project of its own, which has the package at `root` as its dependency
 * `flotilla`. With `ports`, the program sees the ports of a `ReleasedCluster`.
 */
export async function runProgram(
  root: string,
  name: string,
  args: readonly string[] = [],
  ports?: string,
): Promise<ProgramResult> {
  const project = mkdtempSync(join(tmpdir(), "flotilla-program-"));
  try {
    mkdirSync(join(project, "node_modules"));
    symlinkSync(root, join(project, "node_modules/flotilla"));
    copyFileSync(join(import.meta.dir, "programs", name), join(project, name));
    const preload = ports === undefined ? [] : ["--preload", MAP_PORTS];
    const child = Bun.spawn([process.execPath, ...preload, name, ...args], {
      cwd: project,
      env: { ...process.env, PORTS: ports },
      stdin: "ignore",
      stdout: "ignore",
      stderr: "pipe",
      timeout: PROGRAM_MS_MAX,
    });
    const errors = await child.stderr.text();
    const code = await child.exited;
    if (child.signalCode === "SIGTERM")
      throw new Error(`${name} ${args.join(" ")} did not end within ${PROGRAM_MS_MAX} ms\n${errors}`);
    return { code, errors };
  } finally {
    rmSync(project, { recursive: true });
  }
}
