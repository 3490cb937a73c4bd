import { expect, test } from "bun:test";
import { inlineBackground } from "../../../test/support/inline-background.ts";
import { MemoryFileSystem } from "../../../test/support/memory-fs.ts";
import { VirtualClock } from "../../../test/support/virtual-clock.ts";
import { consoleLog } from "../../env/console-log.ts";
import { utf8 } from "../../lib/bytes.ts";
import type { DurableEngine, SealListener, WriteBatch } from "../engine.ts";
import { openLsm } from "../lsm.ts";
import type { LsmOptions } from "../lsm-options.ts";

const SMALL: Partial<LsmOptions> = {
  memtableBytes: 200_000,
  tableBytes: 50_000,
  level1Bytes: 200_000,
  garbageBytesMin: 5000,
};
const KEYS = 10_000;
const key = (n: number): Uint8Array => utf8(`key${String(n).padStart(6, "0")}`);

interface Setting {
  readonly clock: VirtualClock;
  readonly fs: MemoryFileSystem;
  readonly engine: DurableEngine;
}

async function open(
  fs = new MemoryFileSystem(),
  listener?: SealListener,
  options: Partial<LsmOptions> = {},
): Promise<Setting> {
  const clock = new VirtualClock();
  const env = { fs, background: inlineBackground(fs), clock, log: consoleLog("error") };
  return { clock, fs, engine: await openLsm(env, "/d", { ...SMALL, ...options }, listener) };
}

/** Writes in batches, one a turn, as the groups of a node do. */
async function writeEach(
  engine: DurableEngine,
  add: (batch: WriteBatch, n: number) => void,
  count = KEYS,
): Promise<void> {
  for (let n = 0; n < count; ) {
    const batch = engine.newBatch();
    for (const end = Math.min(count, n + 500); n < end; n++) add(batch, n);
    engine.writeUnlogged(batch);
    engine.sealIfFull();
    await new Promise((resolve) => setImmediate(resolve));
  }
}

/** Lets `ms` milliseconds pass in which nothing is written. */
async function idle({ clock }: Setting, ms: number): Promise<void> {
  for (let passed = 0; passed < ms; passed += 1000) {
    clock.advance(1000);
    for (let turn = 0; turn < 30; turn++) await new Promise((resolve) => setImmediate(resolve));
  }
}

const HALF_A_MINUTE = 30_000;

const deletions: Record<string, (engine: DurableEngine) => Promise<void>> = {
  "keys are deleted": (engine) => writeEach(engine, (batch, n) => batch.delete(key(n))),
  "ranges are deleted": (engine) =>
    writeEach(engine, (batch, n) => batch.deleteRange(key(n * 1000), key((n + 1) * 1000)), KEYS / 1000),
  "values expire": async (engine) => engine.advanceTime(2000),
};

for (const [what, deleteAll] of Object.entries(deletions)) {
  test(`an idle store gives its space back soon after all ${what}`, async () => {
    const setting = await open();
    const { engine, fs } = setting;
    await writeEach(engine, (batch, n) => batch.put(key(n), new Uint8Array(50), 1000));
    await engine.flush();
    expect(engine.stats().tableBytes).toBeGreaterThan(500_000);
    await deleteAll(engine);
    await idle(setting, HALF_A_MINUTE);
    const { tableBytes, memtableBytes } = engine.stats();
    expect(tableBytes + memtableBytes).toBeLessThan(5000);
    const files = fs.list("/d").filter((name) => name.endsWith(".table"));
    expect(files.length).toBe(engine.stats().tables);
    await engine.close();
  });
}

test("an idle store flushes if the time can then advance far enough for values to expire", async () => {
  let mayAdvance = false;
  // As in a node: a restart applies again what was not flushed, at the time that it had then.
  const fs = new MemoryFileSystem();
  const setting = await open(fs, {
    beforeSeal() {},
    flushed: () => {
      if (mayAdvance) engine.advanceTime(2000);
    },
  });
  const { engine } = setting;
  await writeEach(engine, (batch, n) => batch.put(key(n), new Uint8Array(50), 1000));
  await idle(setting, HALF_A_MINUTE);
  expect(engine.stats().tableBytes).toBeGreaterThan(500_000);
  mayAdvance = true;
  engine.advanceTime(500, 2000);
  await idle(setting, HALF_A_MINUTE);
  expect(engine.stats().tableBytes).toBeLessThan(5000);
  await engine.close();
});

test("a snapshot keeps what it sees, and its release lets the space be freed", async () => {
  const setting = await open();
  const { engine } = setting;
  await writeEach(engine, (batch, n) => batch.put(key(n), new Uint8Array(50)));
  const snapshot = engine.snapshot();
  await deletions["keys are deleted"]!(engine);
  await idle(setting, HALF_A_MINUTE);
  expect(engine.stats().tableBytes).toBeGreaterThan(500_000);
  snapshot.release();
  await idle(setting, HALF_A_MINUTE);
  expect(engine.stats().tableBytes).toBeLessThan(5000);
  await engine.close();
});

test("the space is also freed if the store was closed before it was", async () => {
  const { engine, fs } = await open();
  await writeEach(engine, (batch, n) => batch.put(key(n), new Uint8Array(50)));
  await deletions["keys are deleted"]!(engine);
  await engine.flush();
  await engine.close();
  const setting = await open(fs);
  await idle(setting, HALF_A_MINUTE);
  expect(setting.engine.stats().tableBytes).toBeLessThan(5000);
  await setting.engine.close();
});

test("a few deletions cause neither flushes nor compactions", async () => {
  const setting = await open();
  const { engine } = setting;
  await writeEach(engine, (batch, n) => batch.put(key(n), new Uint8Array(50)));
  await engine.compact();
  const before = engine.stats();
  for (let round = 0; round < 20; round++) {
    await writeEach(engine, (batch, n) => batch.delete(key(n * 500 + round)), 10);
    await idle(setting, 2000);
  }
  const { flushes, compactions } = engine.stats();
  expect([flushes, compactions]).toEqual([before.flushes, before.compactions]);
  await engine.close();
});

/** One key in 200 has a value that is 1,000 times as long as the others. */
const LARGE_EVERY = 200;
const LARGE = KEYS / LARGE_EVERY;

function writeMixed(engine: DurableEngine): Promise<void> {
  return writeEach(engine, (batch, n) => {
    if (n % LARGE_EVERY === 0) batch.put(key(n), new Uint8Array(20_000), 1000);
    else batch.put(key(n), new Uint8Array(20), n % 2 === 0 ? 1_000_000 : undefined);
  });
}

const removals: Record<string, (engine: DurableEngine) => Promise<void>> = {
  deleted: (engine) => writeEach(engine, (batch, n) => batch.delete(key(n * LARGE_EVERY)), LARGE),
  "deleted by ranges": (engine) =>
    writeEach(engine, (batch, n) => batch.deleteRange(key(n * LARGE_EVERY), key(n * LARGE_EVERY + 1)), LARGE),
  overwritten: (engine) => writeEach(engine, (batch, n) => batch.put(key(n * LARGE_EVERY), utf8("x")), LARGE),
  expired: async (engine) => engine.advanceTime(2000),
};

for (const [how, remove] of Object.entries(removals)) {
  test.each(["as written", "compacted", "reopened"])(
    `large values among small ones are freed when they are ${how}, in a store that is %s`,
    async (state) => {
      let setting = await open();
      await writeMixed(setting.engine);
      if (state !== "as written") await setting.engine.compact();
      await remove(setting.engine);
      if (state === "reopened") {
        await setting.engine.flush();
        await setting.engine.close();
        setting = await open(setting.fs);
        if (how === "expired") await remove(setting.engine);
      }
      const { engine } = setting;
      await idle(setting, HALF_A_MINUTE);
      const freed = engine.stats();
      // The small entries take 370,000 bytes, and the large ones took 1,000,000.
      expect(freed.tableBytes).toBeLessThan(420_000);
      expect(engine.getSync(key(1))).toHaveLength(20);
      engine.snapshot().release();
      await idle(setting, HALF_A_MINUTE);
      const { flushes, compactions } = engine.stats();
      expect([flushes, compactions]).toEqual([freed.flushes, freed.compactions]);
      await engine.close();
    },
  );
}

test("garbage is freed in a store with many levels, and with more tables than samples", async () => {
  const setting = await open(undefined, undefined, {
    tableBytes: 1000,
    level1Bytes: 20_000,
    garbageBytesMin: 200_000,
  });
  const { engine } = setting;
  await writeEach(engine, (batch, n) => batch.put(key((n * 7919) % 1200), new Uint8Array(400)), 1200);
  await engine.compact();
  await writeEach(engine, (batch, n) => batch.put(key(n * 2), utf8("x")), 600);
  await engine.flush();
  expect(engine.stats().tables).toBeGreaterThan(300);
  await idle(setting, 2 * HALF_A_MINUTE);
  expect(engine.stats().tableBytes).toBeLessThan(400_000);
  await engine.close();
});

test("a memtable full of overwritten values is flushed, which releases its log", async () => {
  const setting = await open();
  await writeEach(setting.engine, (batch, n) => batch.put(key(0), new Uint8Array(n === 9 ? 1 : 15_000)), 10);
  await idle(setting, HALF_A_MINUTE);
  expect(setting.engine.stats().memtableBytes).toBeLessThan(5000);
  await setting.engine.close();
});

test("steady overwrites cause no early flush, and their garbage is freed when they end", async () => {
  const setting = await open();
  const { engine } = setting;
  await writeEach(engine, (batch, n) => batch.put(key(n), new Uint8Array(50)));
  await engine.compact();
  const before = engine.stats();
  for (let second = 0; second < 30; second++) {
    await writeEach(engine, (batch, n) => batch.put(key(n * 200 + second), new Uint8Array(50)), 50);
    await idle(setting, 1000);
  }
  expect(engine.stats().flushes).toBe(before.flushes);
  await idle(setting, HALF_A_MINUTE);
  expect(engine.stats().flushes).toBe(before.flushes + 1);
  expect(engine.stats().tableBytes).toBeLessThan(before.tableBytes * 1.07);
  await engine.close();
});

/** Half of the values are overwritten, and the disk has no room for the merge that would free them. */
async function withWaitingMerge(): Promise<Setting> {
  const setting = await open(undefined, undefined, { tableBytes: 1_000_000, level1Bytes: 10_000_000 });
  const { engine, fs } = setting;
  await writeEach(engine, (batch, n) => batch.put(key(n), new Uint8Array(200)), 2000);
  await engine.compact();
  await writeEach(engine, (batch, n) => batch.put(key(n * 2), utf8("x")), 1000);
  await engine.flush();
  fs.capacityBytes = fs.usedBytes + 100_000;
  await idle(setting, 10_000);
  expect(engine.stats().tableBytes).toBeGreaterThan(400_000);
  return setting;
}

test("a deletion frees space while an earlier merge of garbage waits for disk space", async () => {
  const setting = await withWaitingMerge();
  await writeEach(setting.engine, (batch) => batch.deleteRange(key(0), key(KEYS)), 1);
  await idle(setting, HALF_A_MINUTE);
  expect(setting.engine.stats().tableBytes).toBeLessThan(5000);
  await setting.engine.close();
});

test("a merge of garbage that waits for disk space runs once there is some", async () => {
  const setting = await withWaitingMerge();
  setting.fs.capacityBytes = Number.POSITIVE_INFINITY;
  await idle(setting, HALF_A_MINUTE);
  expect(setting.engine.stats().tableBytes).toBeLessThan(300_000);
  await setting.engine.close();
});

test("a damaged table does not end the process while nothing reads it", async () => {
  const { engine, fs } = await open();
  await writeEach(engine, (batch, n) => batch.put(key(n), new Uint8Array(50)));
  await engine.compact();
  await engine.close();
  const setting = await open(fs);
  for (const name of fs.list("/d").filter((file) => file.endsWith(".table"))) {
    const { length } = fs.readFile(`/d/${name}`);
    // All partitions and the top index, but not the footer, which the start has checked.
    for (let at = 0; at < length - 64; at += 50) fs.flip(`/d/${name}`, at, 1);
  }
  await writeEach(setting.engine, (batch) => batch.delete(key(7)), 1);
  await writeEach(setting.engine, (batch) => batch.deleteRange(key(10), key(20)), 1);
  await idle(setting, HALF_A_MINUTE);
  expect(() => setting.engine.getSync(key(5000))).toThrow("checksum");
  await setting.engine.close();
});

test("an idle store flushes after many edits in place, so that their writer can shorten its log", async () => {
  const setting = await open();
  const { engine } = setting;
  await writeEach(engine, (batch, n) => batch.put(key(n), Uint8Array.of(0)), 1);
  const splices = [{ offset: 0, length: 1, value: Uint8Array.of(1) }];
  for (let n = 0; n < 100; n++) engine.editUnlogged(key(0), engine.getEntry(key(0))!, splices, 0, 0);
  await idle(setting, HALF_A_MINUTE);
  expect(engine.stats().flushes).toBe(1);
  await engine.close();
});
