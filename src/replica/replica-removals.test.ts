import { expect, test } from "bun:test";
import { groupId, shardOfGroup } from "../../protocol/ids.ts";
import { shardRange } from "../../protocol/shard-range.ts";
import { inlineBackground } from "../../test/support/inline-background.ts";
import { MemoryFileSystem } from "../../test/support/memory-fs.ts";
import { MemoryEngine } from "../../test/support/storage/memory-engine.ts";
import { utf8 } from "../lib/bytes.ts";
import { NO_MEMBERS } from "../raft/configuration.ts";
import { emptyMeta, encodeMeta } from "./group-meta.ts";
import { LogStore } from "./log/log-store.ts";
import { ReplicaRemovals } from "./replica-removals.ts";
import { metaKey, spanOfShards } from "./state/engine-keys.ts";

const G1 = groupId(1);
const G2 = groupId(2);
const GROUPS = [G1, G2];

/** A disk whose syncs the test ends. */
class SlowEngine extends MemoryEngine {
  readonly #waiting: (() => void)[] = [];

  override flush(): Promise<void> {
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  async finishFlush(): Promise<void> {
    for (const resolve of this.#waiting.splice(0)) resolve();
    await Promise.resolve();
  }
}

function setup() {
  const engine = new SlowEngine();
  const disk = new MemoryFileSystem();
  const sizes = { segmentBytes: 128 * 1024, cacheBytes: 64 * 1024 };
  const logStore = LogStore.open({ fs: disk, background: inlineBackground(disk) }, "/log", sizes);
  const fatal: Error[] = [];
  const removals = new ReplicaRemovals({ engine, logStore, fail: (error) => void fatal.push(error) });
  const batch = engine.newBatch();
  for (const group of GROUPS) {
    batch.put(spanOfShards(shardRange(shardOfGroup(group)))[0], utf8("v"));
    batch.put(metaKey(group), encodeMeta({ ...emptyMeta(NO_MEMBERS), dump: [null, 0, null] }));
  }
  engine.writeUnlogged(batch);
  /** Whether the engine holds a group's data and its meta. */
  const has = (group: typeof G1) =>
    [spanOfShards(shardRange(shardOfGroup(group)))[0], metaKey(group)].map(
      (key) => engine.getSync(key) !== undefined,
    );
  return { engine, logStore, removals, fatal, has };
}

test("data is deleted after the first note is durable, and the second note follows", async () => {
  const { engine, logStore, removals, fatal, has } = setup();
  removals.begin(G1, shardRange(shardOfGroup(G1)));
  removals.flushStarted();
  // Too late for the flush under way.
  removals.begin(G2, shardRange(shardOfGroup(G2)));
  expect(GROUPS.map(has)).toEqual([
    [true, true],
    [true, true],
  ]);
  removals.flushEnded();
  expect(GROUPS.map(has)).toEqual([
    [false, false],
    [true, true],
  ]);
  expect(logStore.group(G1).mustClear).toBe(true);
  expect(removals.overlaps(shardRange(shardOfGroup(G1)))).toBe(true);
  await engine.finishFlush();
  expect(GROUPS.map((group) => removals.overlaps(shardRange(shardOfGroup(group))))).toEqual([false, true]);
  expect(GROUPS.map((group) => logStore.group(group).mustClear)).toEqual([false, true]);
  removals.flushStarted();
  removals.flushEnded();
  expect(has(G2)).toEqual([false, false]);
  await engine.finishFlush();
  expect(removals.overlaps(shardRange(shardOfGroup(G2)))).toBe(false);
  expect(fatal).toEqual([]);
});

test("a start that finds only the first note deletes the data", async () => {
  const { engine, logStore, removals, has } = setup();
  logStore.drop(G1);
  removals.resume(G1);
  expect(removals.overlaps(shardRange(shardOfGroup(G1)))).toBe(true);
  expect(GROUPS.map(has)).toEqual([
    [false, false],
    [true, true],
  ]);
  await engine.finishFlush();
  expect([removals.overlaps(shardRange(shardOfGroup(G1))), logStore.group(G1).mustClear]).toEqual([
    false,
    false,
  ]);
});
