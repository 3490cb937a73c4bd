/** Rules for the manual, which is the README and the pages directly in `docs/`. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT, sourceFiles } from "./source-files.ts";

const textOf = (path: string): string => readFileSync(join(ROOT, path), "utf8");
const PAGES = ["README.md", ...sourceFiles(["docs"], "*.md").map(({ path }) => path)];

/** Each match of `pattern` in the pages that `known` lacks. */
function unknownNames(pages: readonly string[], pattern: RegExp, known: ReadonlySet<string>): string[] {
  const found = pages.flatMap((page) => (textOf(page).match(pattern) ?? []).map((name) => ({ page, name })));
  expect(found).not.toBeEmpty();
  return found.filter(({ name }) => !known.has(name)).map(({ page, name }) => `${page} names ${name}`);
}

test("every metric that the manual names exists", () => {
  // Compose's volumes and the prompt's hidden history file have the same prefix.
  const metric = /(?<!docker .*|\.)\bflotilla_\w+?(?=(_bucket|_sum|_count)?\b)/g;
  // The fields that Flotilla adds to INFO have the same prefix.
  const defined = textOf("docs/reference/metrics.md") + textOf("src/server/redis/diagnostics/info-text.ts");
  expect(unknownNames(PAGES, metric, new Set(defined.match(metric)))).toEqual([]);
});

test("every flag that the manual names exists", () => {
  const generated = textOf("docs/reference/settings.md") + textOf("docs/reference/cli.md");
  const known = new Set(generated.match(/--[a-z][a-z0-9-]*/g));
  // A flag of another program follows that program's name, so only flags that begin a code span count.
  const flag = /(?<=`)--[a-z][a-z0-9-]*/g;
  // The page on performance names the flags of benchmarks and of the servers that they compare.
  const pages = PAGES.filter((page) => page !== "docs/performance.md");
  expect(unknownNames(pages, flag, known)).toEqual([]);
});
