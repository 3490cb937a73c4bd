/** Rules for files: working links, and tests that all run and never sleep. */
import { expect, test } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { isTest, places, ROOT, sourceFiles } from "./source-files.ts";

const filesMatching = (...patterns: string[]): string[] =>
  patterns.flatMap((pattern) => [...new Bun.Glob(pattern).scanSync({ cwd: ROOT })]).sort();
const textOf = (path: string): string => readFileSync(join(ROOT, path), "utf8");

test("every relative link in the documentation leads to a file, and to a heading if it has an anchor", () => {
  const pages = filesMatching("*.md", "{docs,protocol,deploy,examples}/**/*.md");
  expect(pages).toEqual(expect.arrayContaining(["SECURITY.md", "docs/tour.md", "protocol/README.md"]));
  const broken = pages.flatMap((page) =>
    linksOf(textOf(page))
      .filter((link) => !exists(link.startsWith("#") ? page + link : join(dirname(page), link)))
      .map((link) => `${page} links to ${link}`),
  );
  expect(broken).toEqual([]);
});

test("every page and heading that code, messages and deployment files mention exists", () => {
  const mentions = filesMatching("{src,protocol,deploy,examples,scripts}/**/*").flatMap((file) =>
    mentionsOf(textOf(file)).map((target) => ({ file, target })),
  );
  expect(mentions.map(({ file }) => file)).toContain("deploy/monitoring/alerts.yml");
  expect(mentions.filter(({ target }) => !exists(target))).toEqual([]);
});

test("only the changelog and the page on upgrades name versions", () => {
  const pages = filesMatching("*.md", "docs/*.md", "docs/reference/*.md");
  const namesVersions = (page: string): boolean => {
    // The reference also names the levels of the storage engine.
    const level = page.startsWith("docs/reference/") ? /feature level \d/ : /level \d/;
    const prose = withoutCodeBlocks(textOf(page));
    return /(?<![\d.])0\.1?\d\.\d(?![\d.]\d)/.test(prose) || level.test(prose);
  };
  expect(pages.filter(namesVersions)).toEqual(["CHANGELOG.md", "docs/upgrade.md"]);
});

/**
 * `target` is a path from the root of the repository, with an optional anchor. Only the anchors of Markdown
 * files are checked.
 */
function exists(target: string): boolean {
  const [path, anchor] = target.split("#") as [string, string?];
  if (!existsSync(join(ROOT, path))) return false;
  return anchor === undefined || !path.endsWith(".md") || anchorsOf(textOf(path)).includes(anchor);
}

const withoutCodeBlocks = (markdown: string): string => markdown.replaceAll(/```[\s\S]*?```/g, "");

/** The relative targets of a page's links. Links in code do not count. */
function linksOf(markdown: string): string[] {
  const prose = withoutCodeBlocks(markdown).replaceAll(/`[^`\n]*`/g, "");
  const inline = [...prose.matchAll(/\]\(<?([^)\s>]+)>?(?:\s+"[^"]*")?\)/g)].map((match) => match[1]!);
  const reference = [...prose.matchAll(/^\[[^\]]+\]:\s+(\S+)/gm)].map((match) => match[1]!);
  return [...inline, ...reference].filter((link) => !/^[a-z]+:/.test(link)).map(decodeURIComponent);
}

/** The anchors that GitHub gives to a page's headings. A repeated heading gets a number. */
function anchorsOf(markdown: string): string[] {
  const names = [...withoutCodeBlocks(markdown).matchAll(/^#+ (.*)$/gm)].map(([, heading]) =>
    heading!
      .toLowerCase()
      .replaceAll(/\]\([^)]*\)|[^\p{L}\p{N}_ -]/gu, "")
      .replaceAll(" ", "-"),
  );
  return names.map((name, i) => {
    const repeats = names.slice(0, i).filter((earlier) => earlier === name).length;
    return repeats === 0 ? name : `${name}-${repeats}`;
  });
}

/** The pages in `docs/` that a text names, with their anchors. */
function mentionsOf(text: string): string[] {
  return text.match(/\bdocs\/[\w/-]+\.md(#[\w-]+)?/g) ?? [];
}

test("only real links are found", () => {
  const page =
    '[a](x.md) ![b](y.png "title") [c](https://e.org/z) [d](#here) [e](w.md#part) `[f](v.md)`\n[g]: u.md\n';
  expect(linksOf(page)).toEqual(["x.md", "y.png", "#here", "w.md#part", "u.md"]);
});

test("only real headings have anchors", () => {
  const page = "# Pub/sub, [keys](k.md)\n```sh\n# a comment\n```\n## `--data` file\n## Pub/sub keys\n";
  expect(anchorsOf(page)).toEqual(["pubsub-keys", "--data-file", "pubsub-keys-1"]);
});

test("a mention of a missing page or heading is noticed", () => {
  const text =
    "Read docs/tour.md. See (../docs/tour.md#kill-the-leader), docs/tour.md#none and `docs/a/none.md`.";
  expect(mentionsOf(text).map(exists)).toEqual([true, true, false, false]);
});

const tests = sourceFiles(["src", "protocol", "bench", "test"]).filter(({ path }) => isTest(path));

test("no test is skipped, and none excludes others", () => {
  expect(
    tests.flatMap((file) => places(file, /\b(test|it|describe)\s*\.\s*(only|skip|todo|failing)\b/)),
  ).toEqual([]);
});

test("tests wait for conditions and do not sleep", () => {
  // `Bun.sleep(0)` is a turn of the event loop, not a wait. Polling lives in test/support/eventually.ts.
  // The one other pause, in test/support/pace.ts, only limits the rate of a client or times a stall.
  const dozing = /\bBun\.sleep(Sync)?\((?!0\))|\bsetTimeout\(\s*(resolve|done|\(\)\s*=>\s*(resolve|done)\b)/;
  expect(tests.flatMap((file) => places(file, dozing))).toEqual([]);
});

test("tests leave their time limit to test/support/hang-limit.ts", () => {
  const ownLimit = /\bsetDefaultTimeout\b|^ {0,2}\}, (\d+_000|[A-Z_]+_MS\w*)\);$/;
  expect(tests.flatMap((file) => places(file, ownLimit))).toEqual([]);
});
