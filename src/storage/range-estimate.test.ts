import { expect, test } from "bun:test";
import { inlineBackground } from "../../test/support/inline-background.ts";
import { MemoryFileSystem } from "../../test/support/memory-fs.ts";
import { MemoryLog } from "../../test/support/server/memory-log.ts";
import { systemClock } from "../env/system-clock.ts";
import { utf8 } from "../lib/bytes.ts";
import { openLsm } from "./lsm.ts";

test("the estimates of many ranges do not follow their first keys", async () => {
  const fs = new MemoryFileSystem();
  const env = { fs, background: inlineBackground(fs), clock: systemClock(), log: new MemoryLog() };
  const engine = await openLsm(env, "/store");
  const prefixes = [..."abcdefghijklmnop"];
  const batch = engine.newBatch();
  for (const prefix of prefixes) {
    for (let i = 0; i < 600; i++) batch.put(utf8(`${prefix}:first:${i}`), new Uint8Array(100), 2 ** 50);
    for (let i = 0; i < 1400; i++) batch.put(utf8(`${prefix}:later:${i}`), new Uint8Array(1000));
  }
  engine.writeUnlogged(batch);
  await engine.flush();
  const estimates = prefixes.map((prefix) => engine.estimate(utf8(`${prefix}:`), utf8(`${prefix};`)));
  expect(estimates.reduce((sum, { keys }) => sum + keys, 0)).toBeWithin(20_000, 45_000);
  await engine.close();
});

test("the estimates of a growing memtable include its newest keys", async () => {
  const fs = new MemoryFileSystem();
  const env = { fs, background: inlineBackground(fs), clock: systemClock(), log: new MemoryLog() };
  const engine = await openLsm(env, "/store");
  const keysOf = (prefix: string): number => engine.estimate(utf8(`${prefix}:`), utf8(`${prefix};`)).keys;
  for (let count = 10; count <= 2000; count += 10) {
    const batch = engine.newBatch();
    for (let i = count - 10; i < count; i++) batch.put(utf8(`${i % 2 === 0 ? "b" : "a"}:${i}`), utf8("v"));
    engine.writeUnlogged(batch);
    expect(keysOf("a") + keysOf("b")).toBeCloseTo(count);
    expect(keysOf("a")).toBeWithin(0.4 * count, 0.6 * count);
  }
  await engine.close();
});

test("an estimate ignores neighbors of another size and deleted ranges, in a memtable and in tables", async () => {
  const fs = new MemoryFileSystem();
  const env = { fs, background: inlineBackground(fs), clock: systemClock(), log: new MemoryLog() };
  const engine = await openLsm(env, "/store");
  const batch = engine.newBatch();
  for (let i = 0; i < 8000; i++) {
    batch.put(utf8(`a${i}`), new Uint8Array(500), i % 2 === 0 ? 0 : Number.MAX_SAFE_INTEGER);
    batch.put(utf8(`b${i}`), new Uint8Array(0));
  }
  engine.writeUnlogged(batch);
  const [a, b, c] = [utf8("a"), utf8("b"), utf8("c")];
  for (let round = 0; round < 2; round++) {
    expect(engine.estimate(a, b).keys).toBeWithin(7000, 9000);
    expect(engine.estimate(a, b).expiring).toBeWithin(3000, 5000);
    expect(engine.estimate(b, c).keys).toBeWithin(7000, 10_000);
    expect(engine.estimate(a, c).keys).toBe(16_000);
    await engine.flush();
  }
  batch.clear();
  batch.deleteRange(a, b);
  batch.put(utf8("a1"), a);
  engine.writeUnlogged(batch);
  expect(engine.estimate(a, b).keys).toBe(1);
  await engine.flush();
  expect(engine.estimate(a, b).keys).toBe(1);
  await engine.close();
});

test("the estimated bytes of a compressed table are those of its data", async () => {
  const fs = new MemoryFileSystem();
  const env = { fs, background: inlineBackground(fs), clock: systemClock(), log: new MemoryLog() };
  const engine = await openLsm(env, "/store", { compression: "zstd" });
  const batch = engine.newBatch();
  for (let i = 0; i < 1000; i++) batch.put(utf8(`key:${i}`), new Uint8Array(1000));
  engine.writeUnlogged(batch);
  await engine.flush();
  expect(engine.stats().tableBytes).toBeLessThan(100_000);
  expect(engine.estimate(utf8("a"), utf8("z")).bytes).toBeWithin(1_000_000, 1_100_000);
  await engine.close();
});
