import { expect, test } from "bun:test";
import { MemoryFileSystem } from "../../../test/support/memory-fs.ts";
import {
  batchOf,
  countSections,
  DIRECTORY,
  importSections,
  openSections,
  rangeOfSection,
} from "../../../test/support/storage/imports.ts";
import { settle } from "../../../test/support/store-run.ts";
import { VirtualClock } from "../../../test/support/virtual-clock.ts";
import { FileError } from "../../env/env.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import type { DurableEngine } from "../engine.ts";
import { parseFileName } from "../files/file-names.ts";
import type { LsmOptions } from "../lsm-options.ts";
import { readManifest } from "../manifest/manifest.ts";

/** Runs `check` on a new store, in virtual time. The store must have no leftover files when it is closed. */
async function withStore(
  options: Partial<LsmOptions>,
  check: (engine: DurableEngine, fs: MemoryFileSystem, clock: VirtualClock) => Promise<void>,
) {
  const [fs, clock] = [new MemoryFileSystem(), new VirtualClock()];
  const run = async () => {
    const engine = await openSections(fs, clock, options);
    await check(engine, fs, clock);
    await engine.close();
    const files = tableFiles(fs);
    const reopened = await openSections(fs.copy(), clock, options);
    expect(files).toBe(reopened.stats().tables);
    await reopened.close();
  };
  await settle(clock, run());
}

const tableFiles = (fs: MemoryFileSystem) =>
  fs.list(DIRECTORY).filter((name) => parseFileName(name)?.kind === "table").length;
const pass = (clock: VirtualClock, ms: number) => new Promise<void>((resolve) => clock.timer(ms, resolve));

async function fill(engine: DurableEngine, letters: string, count: number) {
  for (const letter of letters) engine.writeUnlogged(batchOf(engine, letter, count));
  await engine.compact();
}

function deleteSections(engine: DurableEngine, letters: string) {
  const batch = engine.newBatch();
  for (const letter of letters) batch.deleteRange(...rangeOfSection(letter));
  engine.writeUnlogged(batch);
}

test("imported data is written once, to the last level, and appears all at once", () =>
  withStore({}, async (engine, _, clock) => {
    const pending = importSections(engine, "bd", 200);
    await pass(clock, 100);
    expect(countSections(engine)).toEqual({});
    await pending.finish();
    expect(countSections(engine)).toEqual({ b: 200, d: 200 });
    const { tables, tablesPerLevel, flushBytesWritten, compactionBytesWritten } = engine.stats();
    expect(tables).toBe(10);
    expect([tablesPerLevel.at(-1), flushBytesWritten, compactionBytesWritten]).toEqual([10, 0, 0]);
  }));

test("a table that reaches across the imported ranges is split", () =>
  withStore({}, async (engine) => {
    await fill(engine, "ace", 3);
    expect(engine.stats().tables).toBe(1);
    await importSections(engine, "bd", 10).finish();
    expect(countSections(engine)).toEqual({ a: 3, b: 10, c: 3, d: 10, e: 3 });
    expect([engine.stats().tablesPerLevel.at(-1), engine.stats().compactions]).toEqual([5, 1]);
  }));

const LEFTOVERS: Record<string, (engine: DurableEngine) => void> = {
  "a key": (engine) => engine.writeUnlogged(batchOf(engine, "b", 1)),
  "a tombstone": (engine) => {
    const batch = engine.newBatch();
    batch.delete(utf8("b00003"));
    engine.writeUnlogged(batch);
  },
  "a range tombstone inside": (engine) => {
    const batch = engine.newBatch();
    batch.deleteRange(utf8("b00002"), utf8("b00004"));
    engine.writeUnlogged(batch);
  },
  "a range tombstone around": (engine) => {
    const batch = engine.newBatch();
    batch.deleteRange(utf8("a5"), utf8("c"));
    engine.writeUnlogged(batch);
  },
};

test.each(Object.keys(LEFTOVERS))("a range with %s is declined, wherever that is", (kind) =>
  withStore({}, async (engine) => {
    const accepts = (letter: string) => {
      const pending = engine.beginImport(() => {});
      const isAccepted = pending.addRange(...rangeOfSection(letter));
      pending.cancel();
      return isAccepted;
    };
    LEFTOVERS[kind]!(engine);
    expect(accepts("b")).toBe(false);
    const flushed = engine.flush();
    await Promise.resolve();
    expect([engine.stats().sealedMemtables, accepts("b")]).toEqual([1, false]);
    await flushed;
    expect([accepts("b"), accepts("c")]).toEqual([false, true]);
    deleteSections(engine, "b");
    await engine.compact();
    expect(accepts("b")).toBe(true);
  }),
);

test("a scan finds imported keys where earlier scans found only deleted ones", () =>
  withStore({}, async (engine, _, clock) => {
    await fill(engine, "acz", 500);
    const batch = engine.newBatch();
    for (const letter of "ac")
      for (let n = 0; n < 500; n++) batch.delete(utf8(`${letter}${String(n).padStart(5, "0")}`));
    using _keepsTombstones = engine.snapshot();
    engine.writeUnlogged(batch);
    const pending = importSections(engine, "b", 10);
    await pass(clock, 100);
    expect(countSections(engine)).toEqual({ z: 500 });
    using early = engine.iterate({});
    await pending.finish();
    early.next();
    expect(countSections(engine)).toEqual({ b: 10, z: 500 });
  }));

test("earlier unlogged writes are durable with an import", () =>
  withStore({}, async (engine, fs, clock) => {
    engine.writeUnlogged(batchOf(engine, "a", 1));
    await importSections(engine, "b", 10).finish();
    const restarted = await openSections(fs.copy(), clock);
    expect(countSections(restarted)).toEqual({ a: 1, b: 10 });
    await restarted.close();
  }));

test("the sequence number of an import lies between those of two memtables", () =>
  withStore({}, async (engine, fs, clock) => {
    engine.writeUnlogged(batchOf(engine, "a", 5));
    const pending = importSections(engine, "b", 40);
    await pass(clock, 1);
    engine.writeUnlogged(batchOf(engine, "c", 5));
    pending.write(batchOf(engine, "b", 40, 40));
    await pending.finish();
    await engine.flush();
    const sequences = readManifest(fs, DIRECTORY)!.tables.map(({ largestSequence }) => largestSequence);
    expect(sequences.sort((a, b) => a - b)).toEqual([5, 6, 6, 11]);
  }));

test("a write after a restart is newer than the import", () =>
  withStore({}, async (engine, fs, clock) => {
    await importSections(engine, "b", 10).finish();
    expect(readManifest(fs, DIRECTORY)!.lastSequence).toBe(1);
    const restarted = await openSections(fs.copy(), clock);
    await restarted.write(batchOf(restarted, "b", 1, 9, "new"));
    await restarted.compact();
    expect(fromUtf8(restarted.getSync(utf8("b00009"))!)).toStartWith("new");
    await restarted.close();
  }));

test("an import that is cancelled at any moment leaves neither data nor files", async () => {
  let isFinished = false;
  let wasCommitted = false;
  for (let operations = 0; !isFinished; operations++) {
    await withStore({}, async (engine, fs) => {
      await fill(engine, "ac", 3);
      const pending = importSections(engine, "b", 80);
      let count = 0;
      fs.onOperation = () => void (count++ === operations && queueMicrotask(() => pending.cancel()));
      isFinished = await pending.finish().then(
        () => true,
        () => false,
      );
      wasCommitted ||= !isFinished && engine.stats().tableBytes > 8000;
      expect(countSections(engine)).toEqual({ a: 3, c: 3, ...(isFinished && { b: 80 }) });
    });
  }
  expect(wasCommitted).toBe(true);
});

test("closing the store ends an import, and removes its files", () =>
  withStore({}, async (engine, fs, clock) => {
    const pending = importSections(engine, "b", 400);
    while (tableFiles(fs) < 3) await pass(clock, 1);
    const finished = pending.finish().catch((error) => error);
    await engine.close();
    expect(await finished).toMatchObject({ code: "CLOSED" });
    expect(tableFiles(fs)).toBe(0);
  }));

test("the store closes while the flush before an import waits for disk space", () =>
  withStore({}, async (engine, fs, clock) => {
    engine.writeUnlogged(batchOf(engine, "a", 1));
    fs.capacityBytes = fs.usedBytes;
    importSections(engine, "b", 40);
    await pass(clock, 100);
    const closed = engine.close().then(() => "closed");
    expect(await Promise.race([closed, pass(clock, 10_000)])).toBe("closed");
    fs.capacityBytes = Number.POSITIVE_INFINITY;
  }));

test("an import is busy while its tables wait for the disk, and continues when there is space", () =>
  withStore({}, async (engine, fs, clock) => {
    fs.onOperation = (operation, path) => {
      if (operation === "write") throw new FileError("ENOSPC", `${path}: the disk is full`);
    };
    let progress = 0;
    const pending = engine.beginImport(() => progress++);
    pending.addRange(...rangeOfSection("b"));
    pending.write(batchOf(engine, "b", 40));
    expect(pending.isBusy).toBe(false);
    pending.write(batchOf(engine, "b", 40, 40));
    await pass(clock, 200);
    expect([pending.isBusy, progress]).toEqual([true, 0]);
    fs.onOperation = () => {};
    await pending.finish();
    expect([progress, countSections(engine)]).toEqual([2, { b: 80 }]);
  }));

test.each(["finish", "cancel"] as const)(
  "an import that waits for space makes the store read-only until %s",
  (end) =>
    withStore({}, async (engine, fs, clock) => {
      fs.onOperation = (operation, path) => {
        if (operation === "write" && path.includes(".table"))
          throw new FileError("ENOSPC", `${path}: the disk is full`);
      };
      const pending = importSections(engine, "b", 200);
      await pass(clock, 200);
      expect(engine.readOnlyReason).toStartWith("imported data can't be written");
      if (end === "finish") fs.onOperation = () => {};
      await pending[end]();
      await pass(clock, 2000);
      expect(engine.readOnlyReason).toBeUndefined();
    }),
);

test("unsorted data never reaches the manifest", () =>
  withStore({}, async (engine) => {
    for (const [letter, message] of [
      ["b", "must ascend"],
      ["c", "outside of its ranges"],
    ] as const) {
      const pending = importSections(engine, "b", 40);
      pending.write(batchOf(engine, letter, 10));
      expect(await pending.finish().catch((error) => error.message)).toContain(message);
      expect(engine.stats().tables).toBe(0);
    }
  }));

test("a damaged table in the way fails the import, and the next one is declined", () =>
  withStore({ onDamage() {}, blockCacheBytes: 0 }, async (engine, fs) => {
    await fill(engine, "ac", 10);
    const file = fs.open(engine.files()[0]!.path, "write");
    file.write(utf8("damage"), 0, 6, 20);
    file.close();
    const pending = importSections(engine, "b", 10);
    expect(await pending.finish().catch((error) => error.code)).toBe("CORRUPT");
    expect(() => importSections(engine, "b", 10)).toThrow("not empty");
  }));

test("a finished import does not wait for a long merge, which then begins again", () =>
  withStore({ tableBytes: 40_000, level1Bytes: 100_000 }, async (engine, _, clock) => {
    await importSections(engine, "a", 60_000).finish();
    const pending = importSections(engine, "c", 10);
    // One small table with both tombstones is merged with the whole section.
    const batch = engine.newBatch();
    batch.deleteRange(utf8("a00000"), utf8("a00010"));
    batch.deleteRange(utf8("a59990"), utf8("a60000"));
    engine.writeUnlogged(batch);
    const compacted = engine.compact();
    while (engine.stats().compactions === 0) await pass(clock, 1);
    const finished = pending.finish();
    await pass(clock, 2);
    clock.advance(10_000);
    await finished;
    expect(engine.stats().compactionBytesWritten).toBeLessThan(1000);
    await compacted;
    expect(engine.stats().compactionBytesWritten).toBeGreaterThan(6_000_000);
    expect(countSections(engine)).toEqual({ a: 59_980, c: 10 });
  }));

test.each([1, 2])(
  "replacing large sections rewrites no data, if level 0 is full at %d tables",
  (level0Tables) =>
    withStore({ level1Bytes: 8000, levelSizeRatio: 4, level0Tables }, async (engine, _, clock) => {
      for (let n = 0; n < 400; n += 20) {
        for (const letter of "aceg") engine.writeUnlogged(batchOf(engine, letter, 20, n));
        await engine.flush();
      }
      await engine.compact();
      const before = engine.stats();
      await importSections(engine, "bdfh", 400).finish();
      deleteSections(engine, "aceg");
      await engine.flush();
      await pass(clock, 30_000);
      const after = engine.stats();
      expect(countSections(engine)).toEqual({ b: 400, d: 400, f: 400, h: 400 });
      expect(after.tableBytes).toBeLessThan(1.1 * before.tableBytes);
      expect(after.compactionBytesWritten - before.compactionBytesWritten).toBeLessThan(
        0.05 * before.tableBytes,
      );
    }),
);
