import { expect, test } from "bun:test";
import { inlineBackground } from "../../test/support/inline-background.ts";
import { MemoryFileSystem } from "../../test/support/memory-fs.ts";
import { type Background, FileError, type Log } from "../env/env.ts";
import { systemClock } from "../env/system-clock.ts";
import { fromUtf8, utf8 } from "../lib/bytes.ts";
import type { Engine } from "./engine.ts";
import { openLsm } from "./lsm.ts";
import type { LsmOptions } from "./lsm-options.ts";
import { Store } from "./open.ts";

const SILENT: Log = { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} };

function open(
  fs: MemoryFileSystem,
  background: Background = inlineBackground(fs),
  options: Partial<LsmOptions> = {},
): Promise<Engine> {
  const env = { fs, background, clock: systemClock(), log: SILENT };
  return openLsm(env, "/d/store", { retryMs: 1, ...options });
}

function put(engine: Engine, key: string, value: string, sync = true): Promise<void> {
  const batch = engine.newBatch();
  batch.put(utf8(key), utf8(value));
  return engine.write(batch, { sync });
}

function get(engine: Engine, key: string): string {
  return fromUtf8(engine.getSync(utf8(key)) ?? utf8("nothing"));
}

/** A promise that the test resolves. */
function gate(): { readonly open: Promise<void>; readonly letGo: () => void } {
  let letGo = (): void => {};
  const open = new Promise<void>((resolve) => {
    letGo = resolve;
  });
  return { open, letGo: () => letGo() };
}

/** Whether `promise` settles before the turn of the loop ends. */
async function isSettled(promise: Promise<unknown>): Promise<boolean> {
  let settled = false;
  const seen = (): void => {
    settled = true;
  };
  promise.then(seen, seen);
  await new Promise((resolve) => setImmediate(resolve));
  return settled;
}

test("a store closes cleanly on a disk without space for the final record", async () => {
  for (const room of [0, 1, 10, 24]) {
    const fs = new MemoryFileSystem();
    const engine = await open(fs);
    await put(engine, "synced", "1");
    await put(engine, "not synced", "2", false);
    fs.capacityBytes = fs.usedBytes + room;
    await engine.close();
    fs.capacityBytes = Number.POSITIVE_INFINITY;
    // Everything durable is on the disk already.
    const after = await open(fs.crash({ below: () => 0, float: () => 0 }));
    expect([get(after, "synced"), get(after, "not synced")]).toEqual(["1", "2"]);
    await after.close();
  }
});

test("every call of close waits until the store is closed", async () => {
  const fs = new MemoryFileSystem();
  const inline = inlineBackground(fs);
  const { open: opened, letGo } = gate();
  const background = {
    ...inline,
    run: (job: string, argument: unknown) => opened.then(() => inline.run(job, argument)),
  };
  const engine = await open(fs, background);
  await put(engine, "key", "value");
  engine.flush().catch(() => {});
  await new Promise((resolve) => setImmediate(resolve));
  const closed = [engine.close(), engine.close()];
  expect(await isSettled(closed[0]!)).toBe(false);
  expect(await isSettled(closed[1]!)).toBe(false);
  letGo();
  await Promise.all(closed);
  await (await open(fs)).close();
});

test("a failed store unlocks its directory once all its work has ended", async () => {
  const fs = new MemoryFileSystem();
  const job = gate();
  const names = gate();
  const inline = inlineBackground(fs);
  const background = {
    ...inline,
    run: (name: string, argument: unknown) => job.open.then(() => inline.run(name, argument)),
  };
  const engine = await open(fs, background, { walFileBytes: 4000, walSpareFiles: 0 });
  await put(engine, "first", "value");
  const flushed = engine.flush();
  await new Promise((resolve) => setImmediate(resolve));
  // The next log file waits for the disk.
  const before = fs.list("/d/store").length;
  const { syncDirectory } = MemoryFileSystem.prototype;
  fs.syncDirectory = (path) => names.open.then(() => syncDirectory.call(fs, path));
  const last = put(engine, "last", "x".repeat(5000)).catch(() => {});
  await new Promise((resolve) => setImmediate(resolve));
  expect(fs.list("/d/store").length).toBe(before + 1);
  fs.onOperation = (operation, path) => {
    if (operation === "sync" && path.endsWith(".table")) throw new FileError("EIO", "the disk is broken");
  };
  job.letGo();
  await expect(flushed).rejects.toThrow("the disk is broken");
  const closed = engine.close();
  expect(await isSettled(closed)).toBe(false);
  await expect(open(fs)).rejects.toMatchObject({ code: "LOCKED" });
  names.letGo();
  await Promise.all([last, closed]);
  fs.onOperation = undefined;
  const after = await open(fs);
  expect(get(after, "first")).toBe("value");
  await after.close();
});

test("an iterator that outlives its store removes nothing from the directory, which may belong to another store", async () => {
  const fs = new MemoryFileSystem();
  const begin = async (): Promise<Engine> => {
    const engine = await open(fs);
    await put(engine, "a", "1");
    await engine.flush();
    return engine;
  };
  const first = await begin();
  const tables = fs.list("/d/store").filter((name) => name.endsWith(".table"));
  const iterator = first.iterate({});
  await put(first, "a", "2");
  await first.compact();
  expect(fs.list("/d/store")).toContain(tables[0]!);
  await first.close();
  expect(iterator.next()).toBe(true);
  expect(fromUtf8(iterator.value)).toBe("1");
  // The store was replaced by another one, whose files have the same names.
  for (const name of fs.list("/d/store")) fs.remove(`/d/store/${name}`);
  const second = await begin();
  expect(fs.list("/d/store").filter((name) => name.endsWith(".table"))).toEqual(tables);
  iterator.close();
  await new Promise((resolve) => setImmediate(resolve));
  expect(fs.list("/d/store")).toContain(tables[0]!);
  expect(get(second, "a")).toBe("1");
  await second.close();
});

test("the background thread ends with the store, even if close fails", async () => {
  const fs = new MemoryFileSystem();
  let isClosed = 0;
  const background = inlineBackground(fs);
  const env = { fs, background, clock: systemClock(), log: SILENT };
  const engine = await openLsm(env, "/d/store", {});
  const store = new Store(
    engine,
    async () => void isClosed++,
    () => 0,
  );
  await store.put(utf8("key"), utf8("value"), { sync: false });
  fs.onOperation = (operation) => {
    if (operation === "sync") throw new FileError("EIO", "the disk is broken");
  };
  const closed = [store.close(), store.close()];
  await expect(closed[0]!).rejects.toMatchObject({ code: "FAILED" });
  await expect(closed[1]!).rejects.toMatchObject({ code: "FAILED" });
  expect(isClosed).toBe(1);
  fs.onOperation = undefined;
  await (await open(fs)).close();
});
