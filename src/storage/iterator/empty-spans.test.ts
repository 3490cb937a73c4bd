import { expect, test } from "bun:test";
import { inlineBackground } from "../../../test/support/inline-background.ts";
import { MemoryFileSystem } from "../../../test/support/memory-fs.ts";
import { testSeed } from "../../../test/support/seed.ts";
import { MemoryEngine } from "../../../test/support/storage/memory-engine.ts";
import { consoleLog } from "../../env/console-log.ts";
import { systemClock } from "../../env/system-clock.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { seededRandom } from "../../lib/prng.ts";
import type { DurableEngine, Engine, ScanRange, WriteBatch } from "../engine.ts";
import { openLsm } from "../lsm.ts";
import { EncodedBatch } from "../write-batch.ts";
import { EmptySpans, SPANS_MAX } from "./empty-spans.ts";

const SEED = testSeed("empty-spans.test.ts");
const key = (n: number): Uint8Array => utf8(`key${String(n).padStart(6, "0")}`);

function open(): Promise<DurableEngine> {
  const fs = new MemoryFileSystem();
  const env = { fs, background: inlineBackground(fs), clock: systemClock(), log: consoleLog("error") };
  return openLsm(env, "/d");
}

function write(engine: Engine, fill: (batch: WriteBatch) => void): void {
  const batch = engine.newBatch();
  fill(batch);
  engine.writeUnlogged(batch);
}

function first(engine: Engine, range: ScanRange = {}): string | undefined {
  using iterator = engine.iterate({ ...range, limit: 1 });
  return iterator.next() ? fromUtf8(iterator.key) : undefined;
}

/** How many deleted keys `work` steps over. */
function passedBy(engine: Engine, work: () => void): number {
  const before = engine.stats().deletedKeysScanned;
  work();
  return engine.stats().deletedKeysScanned - before;
}

test("only the first scan steps over a long run of deleted keys, in tables and memtables, in both directions", async () => {
  for (const flushed of [false, true]) {
    const engine = await open();
    write(engine, (batch) => {
      for (let i = 0; i < 20_000; i++) batch.put(key(i), utf8("value"));
    });
    write(engine, (batch) => {
      for (let i = 1; i < 19_999; i++) batch.delete(key(i));
    });
    if (flushed) await engine.flush();
    const after = { gt: key(0) };
    const before = { lt: key(19_999), reverse: true };
    expect(first(engine, after)).toBe("key019999");
    expect(passedBy(engine, () => expect(first(engine, after)).toBe("key019999"))).toBeLessThan(20);
    expect(passedBy(engine, () => expect(first(engine, before)).toBe("key000000"))).toBeLessThan(20);
    // A write elsewhere changes nothing, and one within the run is found.
    write(engine, (batch) => batch.put(key(30_000), utf8("value")));
    expect(passedBy(engine, () => expect(first(engine, after)).toBe("key019999"))).toBeLessThan(20);
    write(engine, (batch) => batch.put(key(7000), utf8("value")));
    expect(passedBy(engine, () => expect(first(engine, after)).toBe("key007000"))).toBeLessThan(20);
    expect(passedBy(engine, () => expect(first(engine, before)).toBe("key007000"))).toBeLessThan(20);
    await engine.close();
  }
});

test("a second scan skips hundreds of runs of deleted keys", async () => {
  const engine = await open();
  write(engine, (batch) => {
    for (let i = 0; i < 20_000; i++)
      if (i % 100 === 0) batch.put(key(i), utf8("value"));
      else batch.delete(key(i));
  });
  const scan = (): void => {
    using iterator = engine.iterate({});
    let keys = 0;
    while (iterator.next()) keys++;
    expect(keys).toBe(200);
  };
  scan();
  expect(passedBy(engine, scan)).toBeLessThan(2000);
  await engine.close();
});

test("taking the first key of a queue costs the same however many were taken before", async () => {
  const engine = await open();
  let end = 0;
  const append = (count: number): void =>
    write(engine, (batch) => {
      for (let i = 0; i < count; i++) batch.put(key(end++), utf8("job"));
    });
  append(100);
  const costs: number[] = [];
  for (let taken = 0; taken < 5000; taken++) {
    costs.push(passedBy(engine, () => expect(first(engine)).toBe(fromUtf8(key(taken)))));
    write(engine, (batch) => batch.delete(key(taken)));
    append(1);
    if (taken === 3000) await engine.flush();
  }
  expect(Math.max(...costs)).toBeLessThan(100);
  await engine.close();
});

test("a scan can be interrupted after many deleted keys, and the next ones get further", async () => {
  const engine = await open();
  write(engine, (batch) => {
    for (let i = 0; i < 10_000; i++) batch.delete(key(i));
    batch.put(key(10_000), utf8("value"));
  });
  for (const reverse of [false, true]) {
    if (reverse) write(engine, (batch) => batch.put(key(0), utf8("value")));
    const end = reverse ? { reverse, lt: key(10_000) } : {};
    let scans = 0;
    for (let isDone = false; !isDone; scans++) {
      using iterator = engine.iterate({ ...end, deletedKeysMax: 1000 });
      const passed = passedBy(engine, () => {
        isDone = iterator.next();
      });
      expect(passed).toBeLessThan(1100);
      expect(iterator.isInterrupted).toBe(!isDone);
    }
    // Backward, the first scans have seen nearly all.
    expect(scans).toBe(reverse ? 1 : 10);
  }
  // A scan of the past would begin again each time.
  using snapshot = engine.snapshot();
  write(engine, (batch) => batch.delete(key(0)));
  expect(first(engine, { gt: key(0), snapshot, deletedKeysMax: 1000 })).toBe("key010000");
  await engine.close();
});

test("expired keys are skipped by readers for which they have expired", async () => {
  const engine = await open();
  write(engine, (batch) => {
    for (let i = 0; i < 1000; i++) batch.put(key(i), utf8("value"), 50);
    batch.put(key(1000), utf8("value"));
  });
  expect(first(engine, { now: 60 })).toBe("key001000");
  expect(passedBy(engine, () => expect(first(engine, { now: 60 })).toBe("key001000"))).toBeLessThan(20);
  expect(first(engine, { now: 49 })).toBe("key000000");
  await engine.close();
});

test("random writes and scans over mostly deleted keys match a sorted map", async () => {
  const random = seededRandom(SEED);
  const engine = await open();
  const oracle = new MemoryEngine();
  const engines = [engine, oracle] as const;
  const KEYS = 600;
  let now = 1;
  for (let round = 0; round < 400; round++) {
    const kind = random.below(8);
    const from = random.below(KEYS);
    const until = from + random.below(KEYS - from) + 1;
    const expiresAt = now + random.below(9);
    const fill = (batch: WriteBatch): void => {
      if (kind === 0) batch.deleteRange(key(from), key(until));
      else if (kind > 4) for (let i = 0; i < 3; i++) batch.put(key((from + i * 200) % KEYS), utf8("value"));
      else if (kind > 1) for (let i = from; i < until; i++) batch.delete(key(i));
      else for (let i = from; i < until; i++) batch.put(key(i), utf8("value"), expiresAt);
    };
    const snapshots = engines.map((one) => one.snapshot());
    for (const one of engines) write(one, fill);
    if (random.below(20) === 0) await engine.flush();
    if (random.below(4) === 0) now++;
    for (let scan = 0; scan < 6; scan++) {
      const range = {
        gte: key(random.below(KEYS)),
        reverse: random.below(2) === 0,
        limit: 1 + random.below(3),
        now: Math.max(0, now - random.below(3)),
      };
      const old = random.below(4) === 0;
      const [found, right] = engines.map((one, i) => {
        const keys: string[] = [];
        using iterator = one.iterate({ ...range, snapshot: old ? snapshots[i] : undefined });
        while (iterator.next()) keys.push(fromUtf8(iterator.key));
        return keys;
      });
      expect(found).toEqual(right!);
    }
    for (const snapshot of snapshots) snapshot.release();
  }
  expect(engine.stats().deletedKeysScanned).toBeGreaterThan(0);
  await engine.close();
});

test("spans that touch are joined, puts cut them, and the oldest are forgotten", () => {
  const spans = new EmptySpans(5);
  const shown = (): string =>
    spans.all.map(({ start, end }) => `${fromUtf8(start)}-${fromUtf8(end).replace("\0", "0")}`).join(" ");
  const add = (from: string, to: string, sequence = 5): void =>
    spans.add({ start: utf8(from), end: utf8(to), sequence, now: 0 });
  add("b", "d");
  add("m", "p");
  add("d", "f");
  expect(shown()).toBe("b-f m-p");
  add("a", "z", 4);
  expect(shown()).toBe("b-f m-p");
  const batch = new EncodedBatch();
  batch.put(utf8("c"), utf8("value"));
  batch.delete(utf8("n"));
  spans.written(batch.bytes, 12, batch.count, 7);
  expect(shown().replaceAll("\0", "0")).toBe("b-c c0-f m-p");
  for (let i = 0; i < SPANS_MAX; i++) add(`x${i + 10_000}`, `x${i + 10_000}!`, 7);
  expect(spans.all.length).toBeWithin(SPANS_MAX / 2, SPANS_MAX + 1);
  expect(shown()).not.toContain("b-c");
});
