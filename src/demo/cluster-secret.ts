import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { SECRET_FILE } from "../cluster/membership/identity.ts";

/**
 * Gives nodes that are started together a common secret, in their data directories. With it they prove their
 * identity to each other, so the cluster can have users without any preparation.
 */
export function shareSecret(directories: readonly string[]): void {
  const paths = directories.map((directory) => join(directory, SECRET_FILE));
  const known = paths.find((path) => existsSync(path));
  const secret = known === undefined ? `${randomBytes(32).toString("hex")}\n` : readFileSync(known);
  for (const path of paths) {
    if (existsSync(path)) continue;
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
    writeFileSync(path, secret, { mode: 0o600 });
  }
}
