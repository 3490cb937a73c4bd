/**
 * The files on which the result of a check depends. Every tracked file is an input of every check, with these
 * exceptions:
 *
 * - A test file is an input only of the checks that run it.
 * - The documentation is an input only of the checks whose code names a Markdown file or `docs`.
 * - A folder in `SEPARATE` is an input only of the checks whose code reaches into it, and of those that read
 *   the documentation, because its examples may run any program.
 *
 * The code of a check is its entry files, and all files that they import or name by path, recursively.
 */
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { isTest } from "../../test/house/source-files.ts";

const DOCUMENTATION = /^docs\/|\.md$/;
/** Matches a line that is no comment, and names a page or the folder of the pages. */
const NAMES_PAGES = /^(?! *\/?[*/]).*(\.md\b|["`/]docs["`/])/m;
const SEPARATE = ["bench/", "test/sim/mutants/"];
/** The product reads no documentation, although its messages name pages. */
const PRODUCT = /^(src|protocol)\//;
/** It only decides the order and the time limits of the parts. */
const TIMINGS = "scripts/tests/usual-seconds.json";

/** The files with which a check begins. `"all"` makes every file an input. */
export type Entries = readonly string[] | "all";

export class Inputs {
  readonly #root: string;
  readonly #files: ReadonlyMap<string, string>;
  readonly #hashes = new Map<string, string>();

  /** `files` has the hash of each tracked file, by its path from `root`. */
  constructor(root: string, files: ReadonlyMap<string, string>) {
    this.#root = root;
    this.#files = files;
  }

  /** A hash of the names and contents of a check's inputs. */
  hashOf(entries: Entries): string {
    return this.#hashes.getOrInsertComputed(String(entries), () => {
      const isInput = entries === "all" ? () => true : this.#selectionOf(entries);
      return Bun.SHA256.hash(JSON.stringify([...this.#files].filter(([path]) => isInput(path))), "hex");
    });
  }

  #selectionOf(entries: readonly string[]): (path: string) => boolean {
    const code = new Set(entries);
    let readsPages = false;
    // The loop also visits the files that it adds.
    for (const file of code) {
      if (!this.#files.has(file) || (PRODUCT.test(file) && !isTest(file))) continue;
      const text = readFileSync(join(this.#root, file), "utf8");
      readsPages ||= NAMES_PAGES.test(text);
      for (const [, name] of text.matchAll(/"([\w./-]+(?<!\.test)\.ts)"/g))
        code.add(join(dirname(file), name!)).add(name!);
    }
    const reached = [...code].filter((file) => this.#files.has(file));
    const unused = SEPARATE.filter(
      (folder) => !readsPages && !reached.some((file) => file.startsWith(folder)),
    );
    return (path) => {
      if (isTest(path)) return entries.includes(path);
      if (DOCUMENTATION.test(path)) return readsPages;
      return path !== TIMINGS && !unused.some((folder) => path.startsWith(folder));
    };
  }
}
