/**
 * The records of a repository: files of JSON Lines that only grow. They are in Git's own directory, so all
 * worktrees share them, and `git clean` leaves them alone.
 */
import { appendFileSync, existsSync, mkdirSync, readFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { Inputs } from "./inputs.ts";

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
  readonly inputs: Inputs;
  readonly #root: string;
  #isClean: boolean;

  constructor(root: string) {
    this.#root = root;
    this.commit = this.#git("rev-parse", "HEAD");
    this.#isClean = this.#git("status", "--porcelain", "--untracked-files=normal") === "";
    const files = this.#git("ls-tree", "-rz", this.commit).matchAll(/([^\t]+)\t([^\0]+)\0/g);
    this.inputs = new Inputs(root, new Map(files.map(([, modeAndHash, path]) => [path!, modeAndHash!])));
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
      this.#git("rev-parse", "HEAD") === this.commit &&
      this.#git("status", "--porcelain", "--untracked-files=no") === "";
    return this.#isClean;
  }

  #git(...args: string[]): string {
    const { success, stdout, stderr } = Bun.spawnSync(["git", "--no-optional-locks", ...args], {
      cwd: this.#root,
    });
    if (!success) throw new Error(`git ${args.join(" ")} failed: ${String(stderr).trim()}`);
    return String(stdout).trim();
  }
}
