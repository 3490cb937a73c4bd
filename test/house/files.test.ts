/** Rules for files: working links, and tests that all run and never sleep. */
import { expect, test } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { isTest, places, ROOT, sourceFiles } from "./source-files.ts";

test("every relative link in the documentation leads to a file", () => {
  const pages = [
    "README.md",
    ...["docs", "protocol", "examples"].flatMap((folder) => [
      ...new Bun.Glob(`${folder}/**/*.md`).scanSync({ cwd: ROOT }),
    ]),
  ];
  const broken = pages.flatMap((page) =>
    linksOf(readFileSync(join(ROOT, page), "utf8"))
      .filter((link) => !existsSync(join(ROOT, dirname(page), link)))
      .map((link) => `${page} links to ${link}`),
  );
  expect(broken).toEqual([]);
});

/** The relative targets of a page's links, without anchors. Links in code do not count. */
function linksOf(markdown: string): string[] {
  const prose = markdown.replaceAll(/```[\s\S]*?```|`[^`\n]*`/g, "");
  const inline = [...prose.matchAll(/\]\(<?([^)\s>]+)>?(?:\s+"[^"]*")?\)/g)].map((match) => match[1]!);
  const reference = [...prose.matchAll(/^\[[^\]]+\]:\s+(\S+)/gm)].map((match) => match[1]!);
  return [...inline, ...reference]
    .filter((link) => !/^([a-z]+:|#)/.test(link))
    .map((link) => decodeURIComponent(link.replace(/#.*$/, "")));
}

test("only real links are found", () => {
  const page =
    '[a](x.md) ![b](y.png "title") [c](https://e.org/z) [d](#here) [e](w.md#part) `[f](v.md)`\n[g]: u.md\n';
  expect(linksOf(page)).toEqual(["x.md", "y.png", "w.md", "u.md"]);
});

const tests = sourceFiles(["src", "protocol", "bench", "test"]).filter(({ path }) => isTest(path));

test("no test is skipped, and none excludes others", () => {
  expect(
    tests.flatMap((file) => places(file, /\b(test|it|describe)\s*\.\s*(only|skip|todo|failing)\b/)),
  ).toEqual([]);
});

test("tests wait for conditions and do not sleep", () => {
  // `Bun.sleep(0)` is a turn of the event loop, not a wait. Polling lives in test/support/eventually.ts.
  const dozing = /\bBun\.sleep(Sync)?\((?!0\))|\bsetTimeout\(\s*(resolve|done|\(\)\s*=>\s*(resolve|done)\b)/;
  expect(tests.flatMap((file) => places(file, dozing))).toEqual([]);
});
