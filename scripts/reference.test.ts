import { expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { DIRECTORY, generate, NOTICE, PAGES } from "./reference.ts";

const files = readdirSync(DIRECTORY).sort();
const textOf = (page: string): string => readFileSync(join(DIRECTORY, page), "utf8");

for (const page of PAGES) {
  test(`docs/reference/${page} is up to date`, async () => {
    const committed = files.includes(page) ? textOf(page) : "";
    expect(committed, "the page is out of date: run `bun run reference`").toBe(await generate(page));
  });
}

test("each page that says that it is generated has a generator", () => {
  expect(files.filter((page) => textOf(page).startsWith(NOTICE) && !PAGES.includes(page))).toEqual([]);
});

test("the index links to every page", () => {
  const index = textOf("README.md");
  expect(files.filter((page) => page !== "README.md" && !index.includes(`](${page})`))).toEqual([]);
});
