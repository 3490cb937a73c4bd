import { expect, test } from "bun:test";
import { groupId, INDEX_ZERO, logIndex } from "../../protocol/ids.ts";
import { inlineBackground } from "../../test/support/inline-background.ts";
import { MemoryFileSystem } from "../../test/support/memory-fs.ts";
import { MemoryEngine } from "../../test/support/storage/memory-engine.ts";
import { VirtualClock } from "../../test/support/virtual-clock.ts";
import { consoleLog } from "../env/console-log.ts";
import { AssertionError } from "../lib/assert.ts";
import { utf8 } from "../lib/bytes.ts";
import type { SealListener } from "../storage/engine.ts";
import { openLsm } from "../storage/lsm.ts";
import type { Replica } from "./replica.ts";
import { SealTracker } from "./seal-tracker.ts";
import { metaKey } from "./state/engine-keys.ts";

const [G0, G1] = [groupId(0), groupId(1)];

/** The part of a shard that the tracker reads. */
function shards(applied: { g0: number; g1: number; g2?: number }): readonly Replica[] {
  const view = (group: typeof G0, index: () => number) => ({
    group,
    get appliedIndex() {
      return logIndex(index());
    },
    get logTimeMs() {
      return index() * 1000;
    },
    metaForSeal: () => utf8(`group ${group} at ${index()}`),
  });
  const views = [view(G0, () => applied.g0), view(G1, () => applied.g1)];
  if (applied.g2 !== undefined) views.push(view(groupId(2), () => applied.g2!));
  return views as unknown as readonly Replica[];
}

test("a sealed memtable holds the applied index of every group", async () => {
  const seals = new SealTracker();
  const engine = new MemoryEngine(seals);
  const applied = { g0: 3, g1: 7 };
  for (const shard of shards(applied)) seals.attach(shard);
  applied.g1 = 9;
  expect(seals.flushedIndex(G1)).toBe(logIndex(7));
  await engine.flush();
  expect(engine.getSync(metaKey(G0))).toEqual(utf8("group 0 at 3"));
  expect(engine.getSync(metaKey(G1))).toEqual(utf8("group 1 at 9"));
  expect([seals.flushedIndex(G0), seals.flushedIndex(G1)]).toEqual([logIndex(3), logIndex(9)]);
});

test("the flushed index is the applied index at the seal, not at the flush", () => {
  const seals = new SealTracker();
  const applied = { g0: 0, g1: 1 };
  for (const shard of shards(applied)) seals.attach(shard);
  const listener: SealListener = seals;
  const batch = new MemoryEngine().newBatch();
  for (const at of [2, 3]) {
    applied.g1 = at;
    listener.beforeSeal(at, batch);
  }
  applied.g1 = 4;
  listener.flushed(2);
  expect(seals.flushedIndex(G1)).toBe(logIndex(2));
  listener.flushed(3);
  expect(seals.flushedIndex(G1)).toBe(logIndex(3));
  expect(() => listener.flushed(5)).toThrow(AssertionError);
});

test("an unknown group has nothing in tables", () => {
  expect(new SealTracker().flushedIndex(G1)).toBe(INDEX_ZERO);
});

test("the time that all shards have passed is the earliest of their flushed times", async () => {
  const seals = new SealTracker();
  const engine = new MemoryEngine(seals);
  const applied = { g0: 1, g1: 4, g2: 6 };
  expect(seals.flushedTimeMs).toBe(0);
  for (const shard of shards(applied)) seals.attach(shard);
  applied.g1 = 8;
  applied.g2 = 7;
  expect(seals.flushedTimeMs).toBe(4000);
  expect(seals.appliedTimeMs).toBe(7000);
  await engine.flush();
  expect(seals.flushedTimeMs).toBe(7000);
});

test("an idle node gives back the space of expired keys once the log time has moved on", async () => {
  const seals = new SealTracker();
  const fs = new MemoryFileSystem();
  const clock = new VirtualClock();
  const env = { fs, background: inlineBackground(fs), clock, log: consoleLog("error") };
  const engine = await openLsm(env, "/d", { garbageBytesMin: 5000 }, seals);
  const applied = { g0: 1, g1: 4 };
  for (const shard of shards(applied)) seals.attach(shard);
  const batch = engine.newBatch();
  for (let n = 0; n < 5000; n++) batch.put(utf8(`key${n}`), new Uint8Array(100), 10_000);
  engine.writeUnlogged(batch);
  await engine.flush();
  // The leader's empty entry. Nothing else is written.
  applied.g1 = 60;
  const before = engine.stats().tableBytes;
  for (let second = 0; second < 40; second++) {
    engine.advanceTime(seals.flushedTimeMs, seals.appliedTimeMs);
    clock.advance(1000);
    for (let turn = 0; turn < 30; turn++) await new Promise((resolve) => setImmediate(resolve));
  }
  expect(before).toBeGreaterThan(500_000);
  expect(engine.stats().tableBytes).toBeLessThan(5000);
  await engine.close();
});

test("the seal of a removed replica does not count for its successor", () => {
  const seals = new SealTracker();
  const [, former] = shards({ g0: 0, g1: 50 });
  const [, next] = shards({ g0: 0, g1: 2 });
  seals.attach(former!);
  const batch = new MemoryEngine().newBatch();
  const listener: SealListener = seals;
  listener.beforeSeal(1, batch);
  seals.detach(former!);
  expect(seals.flushedIndex(G1)).toBe(INDEX_ZERO);
  seals.attach(next!);
  listener.flushed(1);
  expect(seals.flushedIndex(G1)).toBe(logIndex(2));
});
