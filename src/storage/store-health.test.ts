import { expect, test } from "bun:test";
import { inlineBackground } from "../../test/support/inline-background.ts";
import { MemoryFileSystem } from "../../test/support/memory-fs.ts";
import { FileError } from "../env/env.ts";
import { systemClock } from "../env/system-clock.ts";
import { utf8 } from "../lib/bytes.ts";
import { openLsm } from "./lsm.ts";

test("spare log files are removed if a table needs their space", async () => {
  const fs = new MemoryFileSystem();
  const log = { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} };
  const env = { fs, background: inlineBackground(fs), clock: systemClock(), log };
  const options = { memtableBytes: 1 << 20, walFileBytes: 20_000, walSpareFiles: 4, retryMs: 1 };
  const engine = await openLsm(env, "/d/store", options);
  const put = (key: string): Promise<void> => {
    const batch = engine.newBatch();
    batch.put(utf8(key), utf8("x".repeat(500)));
    return engine.write(batch);
  };
  const spares = (): string[] => fs.list("/d/store").filter((name) => name.startsWith("spare-"));
  for (let i = 0; i < 300; i++) await put("key");
  await engine.flush();
  while (spares().length > 4) await new Promise((resolve) => setImmediate(resolve));
  expect(spares().length).toBe(4);
  const spareBytes = spares().map((name) => fs.readFile(`/d/store/${name}`).length);
  expect(engine.stats().walSpareBytes).toBe(spareBytes.reduce((sum, bytes) => sum + bytes));
  for (let i = 0; i < 40; i++) await put(`key ${i}`);
  expect(spares().length).toBeGreaterThan(0);
  // Not enough for a table, unless the spares are removed.
  fs.capacityBytes = fs.usedBytes + 5000;
  await engine.flush();
  expect(engine.stats().tables).toBe(2);
  expect(engine.readOnlyReason).toBeUndefined();
  await engine.close();
});

test("a flush ends even if an old log file can't be removed", async () => {
  for (const code of ["ENOSPC", "EIO"]) {
    const fs = new MemoryFileSystem();
    const log = { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} };
    const env = { fs, background: inlineBackground(fs), clock: systemClock(), log };
    const options = { walFileBytes: 2000, walSpareFiles: 0, retryMs: 1 };
    const engine = await openLsm(env, "/d/store", options);
    const put = (key: string): Promise<void> => {
      const batch = engine.newBatch();
      batch.put(utf8(key), utf8("x".repeat(500)));
      return engine.write(batch);
    };
    for (let i = 0; i < 10; i++) await put(`key ${i}`);
    const logs = (): string[] => fs.list("/d/store").filter((name) => name.endsWith(".wal"));
    expect(logs().length).toBeGreaterThan(3);
    let failures = 0;
    fs.onOperation = (operation, path) => {
      // A file that cannot be renamed is removed at once, and that fails too.
      const isRetired = (operation === "rename" || operation === "remove") && path.endsWith(".wal");
      if (!isRetired || ++failures > 2) return;
      throw new FileError(code, `cannot remove ${path}`);
    };
    await engine.flush();
    expect([failures > 1, engine.readOnlyReason]).toEqual([true, undefined]);
    await put("last");
    await engine.close();
    fs.onOperation = undefined;
    const after = await openLsm(env, "/d/store", options);
    expect(after.getSync(utf8("key 0"))?.length).toBe(500);
    expect(after.getSync(utf8("last"))?.length).toBe(500);
    expect(logs().length).toBe(1);
    await after.close();
  }
});

test("a store survives a full disk on which files can't be removed either", async () => {
  const fs = new MemoryFileSystem();
  const log = { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} };
  const env = { fs, background: inlineBackground(fs), clock: systemClock(), log };
  const fatal: Error[] = [];
  const engine = await openLsm(env, "/d/store", { retryMs: 1, onFatal: (error) => fatal.push(error) });
  const put = (key: string): Promise<void> => {
    const batch = engine.newBatch();
    batch.put(utf8(key), utf8("value"));
    return engine.write(batch);
  };
  await put("first");
  let isFull = true;
  let removals = 0;
  fs.onOperation = (operation, path) => {
    const refused = isFull && (operation === "write" ? path.endsWith(".wal") : operation === "remove");
    if (!refused) return;
    // A few test writes fail only in their cleanup.
    if (operation === "remove" && ++removals > 3) isFull = false;
    throw new FileError("ENOSPC", `no space for ${path}`);
  };
  await expect(put("second")).rejects.toMatchObject({ code: "READ_ONLY" });
  while (engine.readOnlyReason !== undefined && fatal.length === 0)
    await new Promise((resolve) => setImmediate(resolve));
  expect(fatal).toEqual([]);
  await put("third");
  await engine.close();
});

test.each([
  ["nothing", 1],
  [".table", 0],
  ["manifest", 0],
])("the flush before a close is one attempt, if there is no space for %s", async (name, tables) => {
  const fs = new MemoryFileSystem();
  const log = { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} };
  const env = { fs, background: inlineBackground(fs), clock: systemClock(), log };
  const engine = await openLsm(env, "/d/store", { retryMs: 3_600_000 });
  const batch = engine.newBatch();
  batch.put(utf8("key"), utf8("value"));
  engine.writeUnlogged(batch);
  fs.onOperation = (operation, path) => {
    if (operation === "write" && path.includes(name)) throw new FileError("ENOSPC", `no space for ${path}`);
  };
  await engine.flushAndClose();
  fs.onOperation = undefined;
  const after = await openLsm(env, "/d/store");
  expect(after.stats().tables).toBe(tables);
  await after.close();
});
