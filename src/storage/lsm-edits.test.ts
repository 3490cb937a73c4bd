/** Tests edits in place. `lsm-model.slow.test.ts` and `lsm-crash.slow.test.ts` mix them with other work. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { testSeed } from "../../test/support/seed.ts";
import { MemoryEngine } from "../../test/support/storage/memory-engine.ts";
import { openQuietStore } from "../../test/support/storage/quiet-store.ts";
import { fromUtf8, utf8 } from "../lib/bytes.ts";
import { seededRandom } from "../lib/prng.ts";
import type { Splice } from "../lib/splices.ts";
import type { DurableEngine, Engine, EngineIterator } from "./engine.ts";

const MEMTABLE_BYTES = 1024 * 1024;
const KEY = utf8("k");

let engine: DurableEngine;
beforeEach(async () => {
  engine = await openQuietStore({ memtableBytes: MEMTABLE_BYTES });
});
afterEach(() => engine.close());

function put(target: Engine, key: Uint8Array, value: string, expiresAt = 0, revision = 0): void {
  const batch = target.newBatch();
  batch.put(key, utf8(value), expiresAt, revision);
  target.writeUnlogged(batch);
}

function splice(offset: number, length: number, text: string): Splice {
  return { offset, length, value: utf8(text) };
}

function edit(splices: readonly Splice[], expiresAt = 0, revision = 0): number {
  return engine.editUnlogged(KEY, engine.getEntry(KEY)!, splices, expiresAt, revision);
}

function drain(rows: EngineIterator): string[] {
  const found: string[] = [];
  while (rows.next()) found.push(`${fromUtf8(rows.value)} ${rows.expiresAt} ${rows.revision}`);
  return found;
}

test("random edits of neighboring values match a model", () => {
  const random = seededRandom(testSeed("lsm-edits"));
  const oracle = new MemoryEngine();
  const text = (): string => String(random.below(1e9)).slice(0, random.below(6));
  for (let step = 0; step < 5000; step++) {
    const key = Uint8Array.of(random.below(4));
    const length = oracle.getSync(key)?.length;
    const attributes = [random.below(2) * 5000, random.below(256 ** random.below(4))] as const;
    const value = text();
    const splices = Array.from({ length: random.below(3) }, () =>
      splice(random.below((length ?? 0) + 3), random.below(4), text()),
    );
    const isPut = length === undefined || random.below(4) === 0;
    for (const target of [engine, oracle])
      if (isPut) put(target, key, value, ...attributes);
      else target.editUnlogged(key, target.getEntry(key)!, splices, ...attributes);
    expect(drain(engine.iterate({}))).toEqual(drain(oracle.iterate({})));
  }
});

test("each snapshot and each open iterator keeps its version", () => {
  put(engine, KEY, "a");
  using first = engine.snapshot();
  edit([splice(0, 1, "b")]);
  using second = engine.snapshot();
  edit([splice(0, 1, "c")]);
  const open = engine.iterate({});
  edit([splice(0, 1, "d")]);
  const readers = [first, second, undefined].map((snapshot) => engine.iterate({ snapshot }));
  expect([open, ...readers].flatMap(drain)).toEqual(["c 0 0", "a 0 0", "b 0 0", "d 0 0"]);
});

test("an edit leaves a sealed memtable alone", async () => {
  put(engine, KEY, "a");
  const sealed = engine.getSync(KEY)!;
  const flushed = engine.flush();
  edit([splice(0, 1, "b")]);
  expect([fromUtf8(sealed), fromUtf8(engine.getSync(KEY)!)]).toEqual(["a", "b"]);
  await flushed;
});

test("edits of one value take no memory, but fill the memtable", () => {
  put(engine, KEY, "a");
  const { memtableBytes } = engine.stats();
  const { unloggedBytes } = engine;
  for (let i = 0; i < MEMTABLE_BYTES / 64; i++) edit([splice(0, 1, "b")]);
  expect(engine.stats().memtableBytes).toBe(memtableBytes);
  expect(engine.unloggedBytes - unloggedBytes).toBeGreaterThan(MEMTABLE_BYTES);
  engine.sealIfFull();
  expect(engine.stats().sealedMemtables).toBe(1);
});

test("a few edits that each move a long value fill the memtable, because a replay repeats the moves", () => {
  put(engine, KEY, "x".repeat(MEMTABLE_BYTES / 4));
  for (let i = 0; i < 128; i++) edit([splice(0, 1, "")]);
  engine.sealIfFull();
  expect(engine.stats().sealedMemtables).toBe(1);
});

test.each([
  ["grows byte by byte", (i: number) => edit([splice(i, 0, "x")])],
  ["gains and loses a deadline", (i: number) => edit([splice(19_999, 1, "x")], (i % 2) * 5000)],
])("a value that %s takes a few times its length", (_, change) => {
  put(engine, KEY, "");
  for (let i = 0; i < 20_000; i++) change(i);
  expect(engine.stats().memtableBytes).toBeWithin(20_000, 7 * 20_000);
});

test("an edit reports the bytes that it copies, moves or fills", async () => {
  put(engine, KEY, "x".repeat(1000));
  await engine.flush();
  const splices = [splice(0, 1, "y"), splice(0, 1, "z"), splice(0, 100, ""), splice(950, 0, "y")];
  expect(splices.map((one) => edit([one]))).toEqual([1000, 0, 900, 50]);
  expect(edit([], 5000)).toBe(951);
});

test("a scan finds a key that an earlier scan has found expired, once an edit has removed its deadline", () => {
  for (let i = 0; i < 1000; i++) put(engine, utf8(`j${i}`), "gone", 10);
  put(engine, KEY, "a", 10);
  put(engine, utf8("l"), "b");
  expect(drain(engine.iterate({ now: 10 }))).toEqual(["b 0 0"]);
  edit([]);
  expect(drain(engine.iterate({ now: 10 }))).toEqual(["a 0 0", "b 0 0"]);
});
