/** A store with `onDamage` keeps working beside a damaged table, and `clear` removes that table unread. */
import { expect, test } from "bun:test";
import { eventually } from "../../test/support/eventually.ts";
import { inlineBackground } from "../../test/support/inline-background.ts";
import { MemoryFileSystem } from "../../test/support/memory-fs.ts";
import {
  contentsOf,
  DIRECTORY,
  filesOf,
  fill,
  keyOf,
  openStore,
  reopened,
  SMALL,
} from "../../test/support/storage/damaged-store.ts";
import { FileError } from "../env/env.ts";
import { systemClock } from "../env/system-clock.ts";
import { fromUtf8, utf8 } from "../lib/bytes.ts";
import type { DurableEngine, SealListener } from "./engine.ts";
import { filePath } from "./files/file-names.ts";
import { openLsm } from "./lsm.ts";
import { damageOf, unlessDamaged } from "./storage-error.ts";

const KEYS = 500;
const SILENT = { debug() {}, info() {}, warn() {}, error() {} };

const FAULTS: Record<string, (fs: MemoryFileSystem, path: string) => void> = {
  "a flipped bit": (fs, path) => fs.flip(path, 20, 1),
  "a lost file": (fs, path) => fs.remove(path),
  "a read error": (fs, path) => {
    fs.onAccess = (access, accessed) => {
      if (access === "read" && accessed === path) throw new FileError("EIO", `cannot read ${path}`);
    };
  },
};

/** Opens a store with one level of tables, and damages the first one. */
async function damagedStore(fault: string, listener?: SealListener) {
  const fs = new MemoryFileSystem();
  const first = await openStore(fs);
  await fill(first, 0, KEYS, "first");
  await first.compact();
  await first.close();
  const reported = new Set<string>();
  const env = { fs, background: inlineBackground(fs), clock: systemClock(), log: SILENT };
  const options = { ...SMALL, level0TablesSlow: 4, level0TablesStop: 8 };
  const onDamage = ({ path }: { path: string }) => void reported.add(path);
  const engine = await openLsm(env, DIRECTORY, { ...options, onDamage }, listener);
  const path = `${DIRECTORY}/${filesOf(fs, "table")[0]}`;
  FAULTS[fault]!(fs, path);
  return { fs, engine, path, reported };
}

function unreadableKeys(engine: DurableEngine, path: string): number {
  let count = 0;
  for (let n = 0; n < KEYS; n++) {
    let value: string;
    try {
      value = fromUtf8(engine.getSync(utf8(keyOf(n)))!);
    } catch (error) {
      expect(damageOf(error)?.path).toBe(path);
      count++;
      continue;
    }
    expect(value).toBe(`first of ${n}`);
  }
  return count;
}

/** Adds tables that overlap all others, until compactions cannot keep up. */
async function block(engine: DurableEngine): Promise<void> {
  for (let round = 0; !engine.isBlockedByDamage; round++) {
    expect(round).toBeLessThan(2000);
    const batch = engine.newBatch();
    for (let n = 0; n < KEYS; n += 10) batch.put(utf8(`${keyOf(n)}:${round}`), utf8("x".repeat(50)));
    engine.writeUnlogged(batch);
    await engine.flush();
  }
}

test.each(Object.keys(FAULTS))("%s fails only the reads that need it, and is reported", async (fault) => {
  const { engine, path, reported } = await damagedStore(fault);
  expect(unreadableKeys(engine, path)).toBeWithin(1, KEYS / 2);
  expect([...reported]).toEqual([path]);
  reported.clear();
  expect(() => contentsOf(engine)).toThrow();
  expect([...reported]).toEqual([path]);
  await engine.close();
});

test.each(Object.keys(FAULTS))("%s blocks compactions until the store is cleared", async (fault) => {
  const { fs, engine, path, reported } = await damagedStore(fault);
  await block(engine);
  expect([...reported]).toEqual([path]);
  expect(engine.readOnlyReason).toBe("tables can't be compacted: a table is damaged");
  expect(unreadableKeys(engine, path)).toBeWithin(1, KEYS / 2);

  const snapshot = engine.snapshot();
  await engine.checkpoint("/d/kept", { mayLackTables: true });
  await engine.clear();
  expect(() => engine.getSync(utf8(keyOf(499)), snapshot)).toThrow("released");
  expect(engine.getSync(utf8(keyOf(499)))).toBeUndefined();
  expect(contentsOf(engine).size).toBe(0);
  expect(fs.list("/d/kept").filter((name) => name.endsWith(".table")).length).toBeGreaterThan(5);
  await fill(engine, 0, 4 * KEYS, "second");
  await eventually("compactions have caught up", () => engine.strain === 0);
  await engine.close();
  expect((await reopened(fs)).size).toBe(4 * KEYS);
});

test("a crash during clear leaves all old keys or none, and always the writer's state", async () => {
  let seals = 0;
  const { fs, engine, path } = await damagedStore("a flipped bit", {
    beforeSeal: (_, batch) => void batch.put(utf8("state"), utf8(`${++seals}`)),
    flushed: () => {},
  });
  fs.flip(path, 20, 1);
  await engine.flush();
  const images: MemoryFileSystem[] = [];
  fs.onOperation = () => void images.push(fs.copy());
  await engine.clear();
  fs.onOperation = undefined;
  images.push(fs.copy());
  const sizes = new Set<number>();
  for (const image of images) {
    const contents = await reopened(image);
    expect(contents.has("state")).toBe(true);
    sizes.add(contents.size);
  }
  expect([...sizes]).toEqual([KEYS + 1, 1]);
  await engine.close();
});

/** Opens a store like the engine of leaderless keyspaces. */
function openDamaged(fs: MemoryFileSystem, onDamage: () => void): Promise<DurableEngine> {
  const env = { fs, background: inlineBackground(fs), clock: systemClock(), log: SILENT };
  return openLsm(env, DIRECTORY, { ...SMALL, onDamage, opensDamaged: true });
}

test("a scan that skips damage finds every key that a lookup can read, wherever a bit flips", async () => {
  const intact = new MemoryFileSystem();
  const first = await openStore(intact);
  await fill(first, 0, KEYS, "first");
  await first.compact();
  await fill(first, 100, 140, "second");
  await first.flush();
  await first.close();
  const keys = Array.from({ length: KEYS }, (_, n) => keyOf(n));
  const tables = filesOf(intact, "table");
  let hidden = 0;
  for (const path of [tables[1], tables.at(-1)].map((name) => `${DIRECTORY}/${name}`)) {
    for (let offset = 0; offset < intact.readFile(path).length; offset += 37) {
      const fs = intact.copy();
      fs.flip(path, offset, 1);
      const engine = await openDamaged(fs, () => {});
      const found = new Set<string>();
      const scan = engine.iterate({ skipsDamage: true });
      while (scan.next()) found.add(fromUtf8(scan.key));
      const missed = keys.filter((key) => !found.has(key));
      expect(missed.filter((key) => unlessDamaged(() => engine.getSync(utf8(key))))).toEqual([]);
      hidden += missed.length;
      await engine.close();
    }
  }
  expect(hidden).toBeGreaterThan(0);
});

test("a store opens without a lost table, unless a table outside its manifest may have replaced it", async () => {
  const { fs, engine, path } = await damagedStore("a lost file");
  await engine.close();
  const withUnnamed = fs.copy();
  withUnnamed.writeFile(filePath(DIRECTORY, 9999, "table"), utf8("rows"));
  await expect(openDamaged(withUnnamed, () => {})).rejects.toThrow("is missing");
  let reports = 0;
  const opened = await openDamaged(fs, () => reports++);
  expect(reports).toBeGreaterThan(0);
  expect(unreadableKeys(opened, path)).toBeWithin(1, KEYS / 2);
  await opened.close();
});
