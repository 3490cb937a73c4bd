import { expect, test } from "bun:test";
import { MemoryFileSystem } from "../../test/support/memory-fs.ts";
import { DIRECTORY, fill, keyOf, openStore, SMALL } from "../../test/support/storage/damaged-store.ts";
import { utf8 } from "../lib/bytes.ts";
import type { StoredFile } from "./files/stored-file.ts";
import { scrubFile } from "./scrub-job.ts";
import { damageOf } from "./storage-error.ts";

/** Returns the number of jobs, or the damaged file. */
async function scrub(fs: MemoryFileSystem, file: StoredFile): Promise<number | string | undefined> {
  let jobs = 0;
  try {
    for (let from = 0; from < file.bytes; jobs++)
      from = await scrubFile(fs, { file, from, bytesMax: 200 }, async () => {});
    return jobs;
  } catch (error) {
    return damageOf(error)?.path;
  }
}

test.each(["none", "zstd"] as const)(
  "every byte of every file is checked (compression: %s)",
  async (method) => {
    const fs = new MemoryFileSystem();
    const engine = await openStore(fs, DIRECTORY, {
      ...SMALL,
      memtableBytes: 100_000,
      compression: [method],
    });
    await fill(engine, 0, 100, "value");
    const batch = engine.newBatch();
    batch.deleteRange(utf8(keyOf(200)), utf8(keyOf(300)));
    await engine.write(batch);
    await engine.flush();
    const files = engine.files();
    expect(files.map(({ kind }) => kind)).toEqual(["table", "records", "current"]);
    expect(await scrub(fs, files[0]!)).toBeGreaterThan(3);
    for (const file of files) {
      expect(file.bytes).toBe(fs.readFile(file.path).length);
      const missed: number[] = [];
      for (let at = 0; at < file.bytes; at++) {
        fs.flip(file.path, at, 4);
        if ((await scrub(fs, file)) !== file.path) missed.push(at);
        fs.flip(file.path, at, 4);
      }
      expect(missed).toEqual([]);
      expect(await scrub(fs, file)).toBeNumber();
      fs.writeFile(file.path, fs.readFile(file.path).subarray(0, -1));
      expect(await scrub(fs, file)).toBe(file.path);
      fs.remove(file.path);
      expect(await scrub(fs, file)).toBe(file.path);
    }
    await engine.close();
  },
);
