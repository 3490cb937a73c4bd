/** Scans that run in slices must end, whatever is written between the slices. */

import { expect, test } from "bun:test";
import { keyspaceId, nodeId, shardId } from "../../../protocol/ids.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import { inlineBackground } from "../../../test/support/inline-background.ts";
import { MemoryFileSystem } from "../../../test/support/memory-fs.ts";
import { consoleLog } from "../../env/console-log.ts";
import { systemClock } from "../../env/system-clock.ts";
import { utf8 } from "../../lib/bytes.ts";
import { seededRandom } from "../../lib/prng.ts";
import { openLsm } from "../../storage/lsm.ts";
import { TimeBudget } from "../../time/time-budget.ts";
import { DEFAULT_FEED_SIZES } from "../feed/feed-sizes.ts";
import { startWatch } from "../feed/key-listing.ts";
import { Victims } from "../limits/victims.ts";
import { SKIPPED_KEYS_PER_STEP } from "../read/scan-page.ts";
import { ScanSnapshots } from "../read/scan-snapshots.ts";
import { ApplyBuffer } from "./apply-buffer.ts";
import { EngineKeys } from "./engine-keys.ts";
import { FIRST_REVISION, GroupData } from "./group-data.ts";

const SHARD = shardId(0);
const DELETED_KEYS = 10_000;
const TURNS_MAX = 50;
const LAST = utf8("last");
const keyAt = (index: number): Uint8Array => utf8(`key:${String(index).padStart(6, "0")}`);

async function openGroup() {
  const fs = new MemoryFileSystem();
  const env = { fs, background: inlineBackground(fs), clock: systemClock(), log: consoleLog("error") };
  const engine = await openLsm(env, "/d");
  const buffer = new ApplyBuffer(engine);
  const data = new GroupData(shardRange(0), new EngineKeys(), buffer, "");
  return { engine, buffer, data, [Symbol.asyncDispose]: () => engine.close() };
}

test("a scan can start although each turn writes more entries than a slice sorts", async () => {
  await using group = await openGroup();
  const { buffer, data } = group;
  let written = 0;
  const write = (count: number): void => {
    for (let i = 0; i < count; i++) buffer.put(data.engineKey(SHARD, keyspaceId(2), keyAt(written++)), LAST);
    buffer.endTurn();
  };
  write(10_000);
  for (let turn = 0; turn < 20; turn++) write(0);
  const results = Array.from({ length: 16 }, (_, turn) => {
    write(turn % 2 === 0 ? 2000 : 0);
    return data.prepareScan(100);
  });
  // The old entries are still sorted in slices.
  expect([results[0], results.at(-1)]).toEqual([false, true]);
});

/** Each returns a function that runs one slice, and says whether it has found the key `LAST`. */
const SEARCHES: Record<string, (data: GroupData) => () => boolean> = {
  "a count": (data) => {
    const counter = data.counters.keep(SHARD, undefined);
    return () => counter.count({ entries: 4096 }) && counter.keys === 1;
  },
  "the sweep of an eviction": (data) => {
    const part = { keyspace: undefined, shards: [SHARD], bytes: 1, whenFull: "evict" } as const;
    const victims = new Victims(data, part, seededRandom(1));
    // A counter that has found no key yet allows no random samples.
    const counters = [data.counters.keep(SHARD, undefined)];
    return () => victims.choose(counters, 1)?.length === 1;
  },
};

test.each(Object.keys(SEARCHES))("%s passes deleted keys while writes cut the empty spans", async (name) => {
  await using group = await openGroup();
  const { buffer, data } = group;
  for (let i = 0; i < DELETED_KEYS; i++) buffer.delete(data.engineKey(SHARD, undefined, keyAt(i)));
  buffer.put(data.engineKey(SHARD, undefined, LAST), LAST, 0, 2);
  data.prepareScan(Number.POSITIVE_INFINITY);
  const step = SEARCHES[name]!(data);
  let turns = 0;
  for (; turns < TURNS_MAX && !step(); turns++) {
    for (let i = 0; i < DELETED_KEYS; i += 8) {
      buffer.put(data.engineKey(SHARD, undefined, keyAt(i)), LAST, 0, 2);
      buffer.delete(data.engineKey(SHARD, undefined, keyAt(i)));
    }
  }
  expect(turns).toBeLessThan(TURNS_MAX);
});

test("the listing of a watch resumes behind the deleted keys that it has passed", async () => {
  await using group = await openGroup();
  const { engine, buffer, data } = group;
  const deletedKeys = SKIPPED_KEYS_PER_STEP + 1000;
  for (let i = 0; i < deletedKeys; i++) buffer.delete(data.engineKey(SHARD, undefined, keyAt(i)));
  buffer.put(data.engineKey(SHARD, undefined, LAST), LAST, 0, 2);
  data.revision = FIRST_REVISION;
  data.prepareScan(Number.POSITIVE_INFINITY);
  const self = { node: nodeId("n1"), address: "" };
  const clock = systemClock();
  const env = { clock, time: new TimeBudget(clock, () => {}), random: seededRandom(1) };
  const snapshots = new ScanSnapshots({ ...env, buffer, keys: new EngineKeys(), self, max: 1 });
  using _ = { [Symbol.dispose]: () => snapshots.closeAll() };
  const layout = { shards: 1, slotOfKeyspace: () => undefined, hasCoordinator: () => false };
  const deps = { data, snapshots, layout, history: () => "", feedSizes: DEFAULT_FEED_SIZES };
  const time = { index: 1, logMs: 0, clockMs: 0, wallMs: 0, checksClockExpiry: false };
  const pageAt = (cursor: Uint8Array | undefined) => {
    const request = { kind: "watchStart", shard: SHARD, key: utf8(""), isPrefix: true, cursor } as const;
    const page = startWatch(deps, request, time);
    if (page.kind !== "changes") throw new Error(`the listing failed: ${Bun.inspect(page)}`);
    return page;
  };

  const first = pageAt(new Uint8Array(0));
  expect(first.body).toHaveLength(0);
  // These writes make the engine forget most of the span that the first page has found empty.
  for (let i = 0; i < deletedKeys; i += 8) buffer.put(data.engineKey(SHARD, undefined, keyAt(i)), LAST, 0, 3);
  data.prepareScan(Number.POSITIVE_INFINITY);
  const before = engine.stats().deletedKeysScanned;
  const second = pageAt(first.cursor);
  expect([Buffer.from(second.body).includes("last"), second.cursor]).toEqual([true, undefined]);
  expect(engine.stats().deletedKeysScanned - before).toBeLessThan(2000);
});
