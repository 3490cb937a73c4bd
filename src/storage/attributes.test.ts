import { expect, test } from "bun:test";
import { inlineBackground } from "../../test/support/inline-background.ts";
import { MemoryFileSystem } from "../../test/support/memory-fs.ts";
import { consoleLog } from "../env/console-log.ts";
import { systemClock } from "../env/system-clock.ts";
import { utf8 } from "../lib/bytes.ts";
import { attributeBytes, valueKind } from "./attributes.ts";
import type { Engine, StoredEntry } from "./engine.ts";
import { type LsmEnv, openLsm } from "./lsm.ts";
import { Store } from "./open.ts";
import { dump, recognize } from "./tools/dump.ts";
import { NO_PROGRESS } from "./tools/progress.ts";
import { repairStore } from "./tools/repair.ts";
import { planRepair } from "./tools/repair-plan.ts";
import { verifyStore } from "./tools/verify.ts";

/** The lowest and the highest revision of each length. */
const REVISIONS = [0, 8, 16, 24, 31, 32, 40, 48].flatMap((bits) => [2 ** bits - 1, 2 ** bits]);
/** Each value is also its key. */
const ENTRIES: StoredEntry[] = [...REVISIONS, Number.MAX_SAFE_INTEGER]
  .flatMap((revision) => [0, 2e12].map((expiresAt) => ({ revision, expiresAt })))
  .flatMap((entry) => [false, true].map((isCollection) => ({ ...entry, isCollection })))
  .map((entry, i) => ({ ...entry, value: utf8(`key ${100 + i}`) }));
const KEY = utf8("key");

function newEnv(fs = new MemoryFileSystem()): LsmEnv {
  return { fs, background: inlineBackground(fs), clock: systemClock(), log: consoleLog("error") };
}

function write(engine: Engine): void {
  const batch = engine.newBatch();
  for (const { value, expiresAt, revision, isCollection } of ENTRIES)
    batch.put(value, value, expiresAt, revision, isCollection);
  engine.writeUnlogged(batch);
}

function expectEntries(engine: Engine): void {
  // The third read of a key in a table hits the value cache.
  for (let read = 0; read < 3; read++)
    for (const entry of ENTRIES) expect(engine.getEntry(entry.value)).toEqual(entry);
  for (const { value, expiresAt, revision } of ENTRIES)
    expect(engine.getEntry(value, undefined, 2e12) === undefined).toBe(expiresAt !== 0 && revision === 0);
}

test("a revision takes as few bytes as it needs", () => {
  const lengths = [0, 1, 255, 256, 2 ** 32 - 1, 2 ** 32, 2 ** 53 - 1].map((revision) =>
    attributeBytes(valueKind(0, revision, true)),
  );
  expect(lengths).toEqual([0, 1, 1, 2, 4, 5, 7]);
});

test("attributes survive a seal, a flush, the value cache, a compaction and a restart", async () => {
  const env = newEnv();
  const engine = await openLsm(env, "/d");
  write(engine);
  expectEntries(engine);
  const flushed = engine.flush();
  expectEntries(engine);
  await flushed;
  expectEntries(engine);
  expect(engine.stats().readsPerLevel[0]).toBeLessThan(3 * ENTRIES.length);
  write(engine);
  await engine.compact();
  await engine.close();
  const reopened = await openLsm(env, "/d");
  expectEntries(reopened);
  await reopened.close();
});

test("an invalid revision leaves the batch unchanged, and the WAL refuses revisions and collections", async () => {
  const engine = await openLsm(newEnv(), "/d");
  const batch = engine.newBatch();
  for (const revision of [-1, 0.5, 2 ** 53, Number.NaN])
    expect(() => batch.put(KEY, KEY, 0, revision)).toThrow("a revision must be");
  expect(batch.count).toBe(0);
  for (const isCollection of [false, true]) {
    batch.put(KEY, KEY, 0, isCollection ? 0 : 1, isCollection);
    await expect(engine.write(batch)).rejects.toMatchObject({ code: "INVALID" });
    batch.clear();
  }
  expect(engine.getEntry(KEY)).toBeUndefined();
  batch.put(KEY, KEY);
  await engine.write(batch);
  await engine.close();
});

test("a batch of the embedded store ignores further arguments", async () => {
  const engine = await openLsm(newEnv(), "/d");
  await using store = new Store(
    engine,
    async () => {},
    () => 0,
  );
  const batch = store.batch();
  [0].forEach(batch.put.bind(batch, KEY, KEY));
  Reflect.apply(batch.put, batch, [KEY, KEY, 0, "text"]);
  Reflect.apply(batch.put, batch, [KEY, KEY, 0, 7, true]);
  await store.write(batch);
  expect(engine.getEntry(KEY)).toEqual({ value: KEY, expiresAt: 0, revision: 0, isCollection: false });
});

test("a repair keeps the attributes of a table without a footer, and dump shows them", async () => {
  const fs = new MemoryFileSystem();
  const table = (): string => `/d/${fs.list("/d").find((name) => name.endsWith(".table"))}`;
  const engine = await openLsm(newEnv(fs), "/d");
  write(engine);
  await engine.flush();
  await engine.close();
  fs.flip(table(), fs.readFile(table()).length - 1, 1);
  await repairStore(planRepair(fs, "/d", { afterDamage: false }, NO_PROGRESS), "/d/lost");
  expect(verifyStore(fs, "/d", NO_PROGRESS).problems).toEqual([]);
  const repaired = await openLsm(newEnv(fs), "/d");
  expectEntries(repaired);
  await repaired.close();

  const lines: string[] = [];
  const file = recognize(fs, table(), undefined)!;
  for (const json of [false, true])
    dump(fs, table(), file, { keysOnly: true, json, limit: 100 }, (line) => lines.push(line));
  expect(lines.join("\n")).toContain("put until 2000000000000 revision 256 collection\n");
  expect(lines.join("\n")).toContain('"revision":256,"isCollection":true');
});
