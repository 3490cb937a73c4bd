/**
 * Remembers which reading of an ambiguous password file the cluster accepted. Otherwise each command would
 * begin with a failed login, and a script would lock its user out. The cache holds only the index of the
 * reading.
 */
import { createHash } from "node:crypto";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import { dirname, join, resolve } from "node:path";

export interface ReadingCache {
  load(): number;
  save(index: number): void;
}

export function readingCache(
  cacheHome: string | undefined,
  user: string | undefined,
  passwordFile: string,
): ReadingCache {
  const name = createHash("sha256")
    .update(JSON.stringify([user, resolve(passwordFile)]))
    .digest("hex");
  const path = (): string => join(cacheHome || join(homedir(), ".cache"), "flotilla", "readings", name);
  return {
    load() {
      try {
        return Number(readFileSync(path(), "utf8"));
      } catch {
        return 0;
      }
    },
    save(index) {
      try {
        mkdirSync(dirname(path()), { recursive: true });
        writeFileSync(path(), String(index));
      } catch {
        // The login has succeeded, even if the home directory is missing or read-only.
      }
    },
  };
}
