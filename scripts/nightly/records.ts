/**
 * The records of a repository: files of JSON Lines that only grow. They are in Git's own directory, so all
 * worktrees share them, and `git clean` leaves them alone.
 */
import { appendFileSync, existsSync, mkdirSync, readFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";

export class RecordFile<Line> {
  readonly #path: string;

  constructor(directory: string, name: string) {
    this.#path = join(directory, name);
  }

  /** Leaves out a line that a crash or a full disk has cut off. */
  read(): Line[] {
    if (!existsSync(this.#path)) return [];
    return readFileSync(this.#path, "utf8")
      .split("\n")
      .flatMap((line) => {
        try {
          return [JSON.parse(line) as Line];
        } catch {
          return [];
        }
      });
  }

  add(line: Line): void {
    mkdirSync(dirname(this.#path), { recursive: true });
    // The line break comes first, so that it ends a line that was cut off.
    appendFileSync(this.#path, `\n${JSON.stringify({ time: new Date().toISOString(), ...line })}`);
  }
}

/** A working tree, and whether its files are still those of the commit that it had at first. */
export class Checkout {
  readonly commit: string;
  readonly #root: string;
  #isClean: boolean;

  constructor(root: string) {
    this.#root = root;
    this.commit = this.resolve("HEAD");
    this.#isClean = this.#git("status", "--porcelain", "--untracked-files=normal") === "";
  }

  get recordsDirectory(): string {
    return resolve(this.#root, this.#git("rev-parse", "--git-common-dir"), "test-records");
  }

  /**
   * Once false, it stays false, because a running test may have loaded a change that was undone since. Files
   * that appear during the run do not count, because the tests may create some.
   */
  isClean(): boolean {
    this.#isClean &&=
      this.resolve("HEAD") === this.commit &&
      this.#git("status", "--porcelain", "--untracked-files=no") === "";
    return this.#isClean;
  }

  /** Returns the full hash of a commit. Throws if there is none. */
  resolve(revision: string): string {
    return this.#git("rev-parse", "--verify", `${revision}^{commit}`);
  }

  parentsOf(commit: string): string[] {
    return this.#git("rev-parse", `${commit}^@`).match(/\w+/g) ?? [];
  }

  /** The paths that differ between `commit` and this tree's commit. A renamed file has both its paths. */
  changesSince(commit: string): string[] {
    return this.#git("diff", "--name-only", "--no-renames", "-z", commit, this.commit)
      .split("\0")
      .slice(0, -1);
  }

  #git(...args: string[]): string {
    const { success, stdout, stderr } = Bun.spawnSync(["git", "--no-optional-locks", ...args], {
      cwd: this.#root,
    });
    if (!success) throw new Error(`git ${args.join(" ")} failed: ${String(stderr).trim()}`);
    return String(stdout).trim();
  }
}
