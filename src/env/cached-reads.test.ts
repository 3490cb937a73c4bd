import { afterAll, expect, test } from "bun:test";
import { closeSync, mkdtempSync, openSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { bunFileSystem } from "./bun-fs.ts";
import { LinuxCachedReads } from "./cached-reads.ts";

const directory = mkdtempSync(`${tmpdir()}/flotilla-cached-reads-`);
const path = `${directory}/file`;
const bytes = Uint8Array.from({ length: 20_000 }, (_, i) => i % 251);
writeFileSync(path, bytes);
afterAll(() => rmSync(directory, { recursive: true }));

test("a file returns its fetched bytes without waiting, or shows that its system cannot", async () => {
  const file = bunFileSystem().open(path, "read");
  const target = new Uint8Array(5000);
  await file.cached?.fetch(target.length, 7000);
  const isRead = file.cached?.read(target, target.length, 7000) === true;
  expect(isRead).toBe(file.cached !== undefined);
  if (isRead) expect(target).toEqual(bytes.slice(7000, 12_000));
  expect(file.cached?.read(target, target.length, 19_000)).not.toBe(true);
  const beyondEnd = file.cached?.fetch(target.length, 19_000);
  file.close();
  expect(await beyondEnd).not.toBe(true);
  expect(file.cached).toBeUndefined();
});

test.each([
  ["reports an error", -1],
  ["misses even after a fetch", 0],
])("a file system that %s counts as unsupported", async (_name, result) => {
  const descriptor = openSync(path, "r");
  const reads = new LinuxCachedReads(descriptor, () => result);
  for (let i = 0; i < 8; i++) expect(await reads.fetch(100, 0)).toBe(true);
  closeSync(descriptor);
  expect(reads.isSupported).toBe(false);
});
