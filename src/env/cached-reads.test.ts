import { dlopen, ptr } from "bun:ffi";
import { afterAll, expect, test } from "bun:test";
import { closeSync, fsyncSync, mkdtempSync, openSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { eventually } from "../../test/support/eventually.ts";
import { hasPreadv2 } from "../../test/support/prerequisites.ts";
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

test.if(hasPreadv2)("the kernel loads a range whose fetch was started", async () => {
  const POSIX_FADV_DONTNEED = 4;
  const position = 512 * 1024;
  const { mincore, posix_fadvise } = dlopen("libc.so.6", {
    mincore: { args: ["ptr", "u64", "ptr"], returns: "i32" },
    posix_fadvise: { args: ["i32", "i64", "i64", "i32"], returns: "i32" },
  }).symbols;
  const cold = `${directory}/cold`;
  const descriptor = openSync(cold, "w");
  writeFileSync(descriptor, new Uint8Array(2 * position));
  fsyncSync(descriptor);
  posix_fadvise(descriptor, 0, 0, POSIX_FADV_DONTNEED);
  closeSync(descriptor);
  const file = bunFileSystem().open(cold, "read");
  file.cached!.start(100, position);
  // Unlike a read, `mincore` never starts a fetch itself.
  const mapped = Bun.mmap(cold);
  const pages = new Uint8Array(1);
  await eventually("the page is loaded", () => {
    expect(mincore(ptr(mapped, position), 1, pages)).toBe(0);
    return (pages[0]! & 1) === 1;
  });
  file.close();
});

test.each([
  ["reports an error", -1],
  ["misses even after a fetch", 0],
])("a file system that %s counts as unsupported", async (_name, result) => {
  const descriptor = openSync(path, "r");
  const reads = new LinuxCachedReads(descriptor, { readNoWait: () => result, willNeed() {} });
  for (let i = 0; i < 8; i++) expect(await reads.fetch(100, 0)).toBe(true);
  closeSync(descriptor);
  expect(reads.isSupported).toBe(false);
});
