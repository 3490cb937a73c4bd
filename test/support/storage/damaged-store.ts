/** Makes stores for the tests of the tools: on a disk in memory, with tables in several levels and a log. */

import type { Log } from "../../../src/env/env.ts";
import { FileError, type FileHandle } from "../../../src/env/env.ts";
import { systemClock } from "../../../src/env/system-clock.ts";
import { fromUtf8, utf8 } from "../../../src/lib/bytes.ts";
import type { DurableEngine, Engine } from "../../../src/storage/engine.ts";
import { openLsm } from "../../../src/storage/lsm.ts";
import type { LsmOptions } from "../../../src/storage/lsm-options.ts";
import { inlineBackground } from "../inline-background.ts";
import type { MemoryFileSystem } from "../memory-fs.ts";

const SILENT: Log = { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} };
export const DIRECTORY = "/d/store";

export const SMALL: Partial<LsmOptions> = {
  memtableBytes: 6000,
  tableBytes: 3000,
  blockBytes: 300,
  partitionBytes: 200,
  level0Tables: 3,
  level1Bytes: 8000,
  levelSizeRatio: 3,
  retryMs: 1,
};

export function openStore(
  fs: MemoryFileSystem,
  directory = DIRECTORY,
  options: Partial<LsmOptions> = SMALL,
): Promise<DurableEngine> {
  const env = { fs, background: inlineBackground(fs), clock: systemClock(), log: SILENT };
  return openLsm(env, directory, options);
}

export function keyOf(n: number): string {
  return `key${String(n).padStart(4, "0")}`;
}

/** Writes `count` keys from number `first` on, ten per batch. */
export async function fill(engine: Engine, first: number, count: number, value: string): Promise<void> {
  for (let at = first; at < first + count; at += 10) {
    const batch = engine.newBatch();
    for (let n = at; n < Math.min(at + 10, first + count); n++)
      batch.put(utf8(keyOf(n)), utf8(`${value} of ${n}`));
    await engine.write(batch);
  }
}

/** The content of a store. Throws if scans and gets disagree. */
export function contentsOf(engine: Engine): Map<string, string> {
  const found = new Map<string, string>();
  using iterator = engine.iterate({});
  while (iterator.next()) found.set(fromUtf8(iterator.key), fromUtf8(iterator.value));
  for (const [key, value] of found) {
    const got = engine.getSync(utf8(key));
    // A scan merges by sequence numbers, but a get relies on the levels.
    if (got === undefined || fromUtf8(got) !== value)
      throw new Error(`a get of ${key} does not find ${value}`);
  }
  return found;
}

/** Opens the store in a directory, and returns its content. */
export async function reopened(fs: MemoryFileSystem, directory = DIRECTORY): Promise<Map<string, string>> {
  const engine = await openStore(fs, directory);
  const found = contentsOf(engine);
  await engine.close();
  return found;
}

/**
 * Makes a closed store with 500 keys in tables of several levels, and 60 more only in the log. Some keys are
 * overwritten, deleted, range-deleted or expiring. Returns its content.
 */
export async function makeStore(
  fs: MemoryFileSystem,
  options: Partial<LsmOptions> = SMALL,
): Promise<Map<string, string>> {
  const engine = await openStore(fs, DIRECTORY, options);
  await fill(engine, 0, 500, "first");
  await fill(engine, 100, 200, "second");
  const batch = engine.newBatch();
  for (let n = 150; n < 160; n++) batch.delete(utf8(keyOf(n)));
  batch.deleteRange(utf8(keyOf(400)), utf8(keyOf(420)));
  batch.put(utf8("expiring"), utf8("later"), 4_000_000_000_000);
  await engine.write(batch);
  await engine.flush();
  await fill(engine, 600, 60, "log");
  const contents = contentsOf(engine);
  await engine.close();
  return contents;
}

/** The files of a kind, by name. */
export function filesOf(fs: MemoryFileSystem, kind: "table" | "wal" | "manifest"): string[] {
  return fs.list(DIRECTORY).filter((name) => name.endsWith(`.${kind}`));
}

/** Flips a bit of a file. */
export function damage(fs: MemoryFileSystem, name: string, offset: number): void {
  const path = `${DIRECTORY}/${name}`;
  const bytes = fs.readFile(path);
  bytes[offset < 0 ? bytes.length + offset : offset]! ^= 4;
  fs.writeFile(path, bytes);
}

/** An image of a directory: the bytes of all its files. */
export function imageOf(fs: MemoryFileSystem, directory = DIRECTORY): Record<string, string> {
  return Object.fromEntries(
    fs
      .list(directory)
      .filter((name) => name !== "lost")
      .map((name) => [name, Buffer.from(fs.readFile(`${directory}/${name}`)).toString("base64")]),
  );
}

/** Lets reads of the byte at `offset` fail, as for a bad sector. Returns a function that ends the fault. */
export function failReads(fs: MemoryFileSystem, path: string, offset: number): () => void {
  const open = fs.open.bind(fs);
  fs.open = (name, mode) => {
    const file = open(name, mode);
    const read: FileHandle["read"] = (target, at, length, position) => {
      if (position <= offset && offset < position + length) throw new FileError("EIO", `cannot read ${path}`);
      return file.read(target, at, length, position);
    };
    return name === path ? { ...file, read } : file;
  };
  return () => {
    fs.open = open;
  };
}
