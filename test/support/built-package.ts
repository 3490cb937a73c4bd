import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { ROOT } from "../house/source-files.ts";

/**
 * The files of the first build in this process, by their path in `dist`. A build takes about a second of CPU
 * time.
 */
let built: ReadonlyMap<string, Uint8Array> | undefined;

/** Puts the package as today's code builds it, without declarations, into the directory of a project. */
export function installBuiltPackage(project: string): void {
  const directory = join(project, "node_modules/flotilla");
  const dist = join(directory, "dist");
  built ??= build(dist);
  for (const [path, bytes] of built) {
    mkdirSync(dirname(join(dist, path)), { recursive: true });
    writeFileSync(join(dist, path), bytes);
  }
  copyFileSync(join(ROOT, "package.json"), join(directory, "package.json"));
}

function build(dist: string): ReadonlyMap<string, Uint8Array> {
  const command = [process.execPath, join(ROOT, "scripts/package.ts"), dist, "--no-types"];
  const { exitCode, stderr } = Bun.spawnSync(command);
  if (exitCode !== 0) throw new Error(`the package can't be built:\n${stderr}`);
  const paths = [...new Bun.Glob("**").scanSync(dist)];
  return new Map(paths.map((path) => [path, readFileSync(join(dist, path))]));
}
