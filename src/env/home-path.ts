import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { FileError } from "./env.ts";

/**
 * Expands a leading `~` in a path that no shell has expanded, as in a configuration file or `--data=~/n1`. A
 * path that exists literally is kept, because versions up to 0.2.0 stored data in a directory named `~`.
 * Throws `FileError` for `~user`.
 */
export function expandHome(path: string): string {
  if (!path.startsWith("~") || existsSync(path)) return path;
  if (path === "~" || path.startsWith("~/")) return join(homedir(), path.slice(1));
  throw new FileError("EINVAL", `cannot expand ${path}: only ~/ is supported; use an absolute path`);
}
