import { expect, test } from "bun:test";
import { shardRange } from "../../../protocol/shard-range.ts";
import { MemoryFileSystem } from "../../../test/support/memory-fs.ts";
import { MemoryLog } from "../../../test/support/server/memory-log.ts";
import { systemClock } from "../../env/system-clock.ts";
import { createDamagePolicy, recordLostData } from "./damage-policy.ts";
import { DamageRecord } from "./damage-record.ts";

const DISPUTED = shardRange(0, 4);
const UNDISPUTED = shardRange(4, 8);

/** An intact node whose replica of shard 2 has once differed from the others. */
function setUp() {
  const env = { fs: new MemoryFileSystem(), log: new MemoryLog(), clock: systemClock() };
  env.fs.makeDirectory("/data");
  const record = new DamageRecord(env, "/data");
  record.setDisputed(2, true);
  const world = { isOlderThanSalvage: false, isMetadataCurrent: true, isRebuildGranted: false };
  const policy = createDamagePolicy({
    record,
    damagedNodes: { isDamaged: () => false, isOlderThanSalvage: () => world.isOlderThanSalvage },
    lastCopies: { prepareDeletion: () => true },
    isMetadataCurrent: () => world.isMetadataCurrent,
    isRebuildGranted: () => world.isRebuildGranted,
    hasSuccessor: () => true,
    handOver: () => false,
  });
  return { record, world, policy };
}

test("a snapshot of disputed shards requests one rebuild, and waits until the old files are kept", () => {
  const { record, policy } = setUp();
  policy.beforeSnapshot(UNDISPUTED);
  expect(record.needsRebuild("engine")).toBe(false);

  policy.beforeSnapshot(DISPUTED);
  policy.beforeSnapshot(DISPUTED);
  expect(record.stored.findings).toHaveLength(1);
  expect([policy.mustKeepData(DISPUTED), policy.mustKeepData(UNDISPUTED)]).toEqual([true, false]);

  record.setRebuilding("engine", true);
  record.resolve("engine");
  policy.beforeSnapshot(DISPUTED);
  expect(policy.mustKeepData(DISPUTED)).toBe(false);
});

test.each([
  ["another node has been salvaged", { isOlderThanSalvage: true }],
  ["its metadata may be outdated", { isMetadataCurrent: false }],
])("only a damaged node keeps all its data if %s", (_, change) => {
  const { record, world, policy } = setUp();
  Object.assign(world, change);
  record.add("quorum", "000001.sst", "wrong checksum");
  expect(policy.mustKeepData(UNDISPUTED)).toBe(false);
  record.add("engine", "000001.sst", "wrong checksum");
  expect(policy.mustKeepData(UNDISPUTED)).toBe(true);
});

test("replicas copy data only during a granted rebuild, and not into damaged tables", () => {
  const { record, world, policy } = setUp();
  expect(policy.mayCopyData()).toBe(false);
  world.isRebuildGranted = true;
  expect(policy.mayCopyData()).toBe(true);
  record.add("engine", "000001.sst", "wrong checksum");
  expect(policy.mayCopyData()).toBe(false);
});

test("a replica without data is a finding, unless a rebuild explains it", () => {
  const { record } = setUp();
  const replicas = [{ hasData: true }, { hasData: false }];
  recordLostData(record, replicas.slice(0, 1));
  record.setRebuilding("engine", true);
  recordLostData(record, replicas);
  expect(record.stored.findings).toEqual([]);

  record.setRebuilding("engine", false);
  recordLostData(record, replicas);
  expect(record.stored.findings).toMatchObject([{ store: "engine", what: "a replica has lost its data" }]);
});
