import { expect, test } from "bun:test";
import type { Replica } from "../replica.ts";
import { LogFlusher, type LogFlusherDependencies } from "./log-flusher.ts";

/**
 * A flusher with one shard, on a disk whose syncs take `syncMs`. `flush` resolves to the thread that synced.
 */
function setUp() {
  const state = { nowMs: 0, syncMs: 0.1, isOnlyMember: true, thread: "", flushed: 0, reads: 0 };
  const syncOn = (thread: string): void => {
    state.thread = thread;
    state.nowMs += state.syncMs;
  };
  const warnings: unknown[] = [];
  const deps = {
    log: { warn: (_message: string, fields: unknown) => warnings.push(fields) },
    handOver: () => {},
    othersHaveSlowDisks: () => false,
    clock: { nowMs: () => state.nowMs },
    logStore: { hasGathered: true, flush: async () => syncOn("pool"), flushNow: () => syncOn("loop") },
    removals: { flushStarted: () => {}, flushEnded: () => {} },
    stats: state,
    pauses: { expect: () => {}, largeBytes: 1000 },
    guard: (work: () => void) => work(),
  } as unknown as LogFlusherDependencies;
  const flusher = new LogFlusher(deps, {
    tickMs: 50,
    diskFullRetryMs: 500,
    slowSyncMs: 250,
    sluggishSyncMs: 62.5,
    calmMs: 5000,
  });
  const shard = {
    get isOnlyMember() {
      return state.isOnlyMember;
    },
    hasUnflushed: true,
    flushStarted: () => {},
    flushEnded: () => void state.flushed++,
  } as unknown as Replica;
  const flush = async (): Promise<string> => {
    flusher.advanced(shard);
    flusher.flush();
    while (flusher.isFlushing) await Promise.resolve();
    return state.thread;
  };
  return { state, flush, flusher, warnings };
}

test("a node that is alone syncs on the event loop's thread while the last syncs were short", async () => {
  const { state, flush } = setUp();
  const threads = new Set<string>();
  for (let i = 0; i < 16; i++) threads.add(await flush());
  expect([...threads]).toEqual(["pool"]);
  expect(await flush()).toBe("loop");
  state.syncMs = 5;
  expect(await flush()).toBe("loop");
  state.syncMs = 0.1;
  expect(await flush()).toBe("pool");
  expect(state.flushed).toBe(19);
});

test("syncs leave the event loop's thread while clients read during them", async () => {
  const { state, flush } = setUp();
  const count = async (flushOnce: () => Promise<string>): Promise<number> => {
    let onLoop = 0;
    for (let i = 0; i < 64; i++) if ((await flushOnce()) === "loop") onLoop++;
    return onLoop;
  };
  const readBefore = (): Promise<string> => {
    state.reads++;
    return flush();
  };
  const readDuring = (): Promise<string> => {
    const flushed = flush();
    state.reads++;
    return flushed;
  };
  await count(flush);
  expect(await count(readBefore)).toBe(62);
  await count(readDuring);
  expect(await count(flush)).toBe(0);
  state.nowMs += 1000;
  expect(await count(flush)).toBe(62);
});

test("a node of a cluster never blocks the event loop with a sync", async () => {
  const { state, flush } = setUp();
  state.isOnlyMember = false;
  for (let i = 0; i < 50; i++) expect(await flush()).toBe("pool");
});

test("the warning about a slow disk includes the sync that has not finished", async () => {
  const { state, flush, flusher, warnings } = setUp();
  state.syncMs = 0;
  const flushed = flush();
  for (let ms = 50; ms <= 250; ms += 50) flusher.tick(ms);
  expect(warnings).toEqual([{ unfinishedSyncMs: 250, syncMs: null, spells: 1 }]);
  await flushed;
});
