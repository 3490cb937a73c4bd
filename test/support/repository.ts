import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { temporaryDirectory } from "./temporary-directory.ts";

export interface Repository extends Disposable {
  readonly path: string;
  readonly git: (...args: string[]) => void;
  readonly write: (name: string, text: string) => void;
}

/** A temporary Git repository with one commit, which has the file `tracked`. */
export function repository(): Repository {
  const directory = temporaryDirectory();
  const git = (...args: string[]): void => {
    const settings = ["user.name=test", "user.email=test@example.com", "commit.gpgsign=false"];
    const words = ["git", ...settings.flatMap((setting) => ["-c", setting]), ...args];
    const { success, stderr } = Bun.spawnSync(words, { cwd: directory.path });
    if (!success) throw new Error(`git ${args.join(" ")} failed: ${stderr}`);
  };
  const write = (name: string, text: string): void => {
    const path = join(directory.path, name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text);
  };
  git("init");
  write("tracked", "first");
  git("add", "tracked");
  git("commit", "-m", "first");
  return Object.assign(directory, { git, write });
}
