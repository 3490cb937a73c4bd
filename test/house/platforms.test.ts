/** Rules that let a clone work on every system, and in every directory. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { places, ROOT, sourceFiles } from "./source-files.ts";

type LockEntry = [id: string, registry: string, details: { optionalDependencies?: Record<string, string> }];

const lock = readFileSync(join(ROOT, "bun.lock"), "utf8");

test("the lock file has every optional dependency, including those of other platforms", () => {
  const { packages } = Bun.JSONC.parse(lock) as { packages: Record<string, LockEntry> };
  const optional = Object.entries(packages).flatMap(([parent, [, , { optionalDependencies = {} }]]) =>
    Object.keys(optionalDependencies).map((name) => ({ parent, name })),
  );
  expect(optional).not.toBeEmpty();
  expect(optional.filter(({ parent, name }) => !(packages[`${parent}/${name}`] ?? packages[name]))).toEqual(
    [],
  );
});

test("the lock file names no registry", () => {
  expect(lock.match(/\w+:\/\/[^"]*/g)).toBeNull();
});

test("no file path is taken from a URL's pathname, which is percent-encoded", () => {
  const withFileUrls = sourceFiles(["src", "protocol", "bench", "scripts", "test", "examples"]).filter(
    ({ code }) => /\bimport\.meta\.(url|resolve)\b|\bpathToFileURL\b/.test(code),
  );
  expect(withFileUrls.flatMap((file) => places(file, /\bpathname\b/))).toEqual([]);
});

test("Git checks out text files with LF on every system", () => {
  expect(readFileSync(join(ROOT, ".gitattributes"), "utf8").split("\n")).toContain("* text=auto eol=lf");
});
