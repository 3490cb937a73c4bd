import { expect, spyOn, test } from "bun:test";
import { FLAG_DAMAGED, FLAG_WANTS_REBUILD } from "../../../protocol/peer/peer-codec.ts";
import { MemoryFileSystem } from "../../../test/support/memory-fs.ts";
import { MemoryLog } from "../../../test/support/server/memory-log.ts";
import { systemClock } from "../../env/system-clock.ts";
import { DamageRecord } from "./damage-record.ts";
import { Rebuild, type RebuildDependencies } from "./rebuild.ts";

const MIB = 1024 * 1024;

test("a rebuild waits for room on the disk, but only before it begins", () => {
  const world = { freeBytes: 110 * MIB, rebuildingNode: undefined as string | undefined, hasBegun: false };
  const errors: unknown[] = [];
  const store = {
    name: "engine",
    neededBytes: 100 * MIB,
    groupsLeft: 1,
    step: (isGranted: boolean) => {
      world.hasBegun ||= isGranted;
    },
  };
  const rebuild = new Rebuild({
    self: "n1",
    log: { error: (_: string, fields: unknown) => errors.push(fields) },
    record: {
      stored: { rebuilding: [] },
      isDamaged: (name: string) => name === "engine",
      needsRebuild: () => true,
      isRebuilding: () => world.hasBegun,
    },
    stores: [store],
    membership: { metadata: world },
    isMetadataCurrent: () => true,
    isAutomatic: true,
    freeDiskBytes: () => world.freeBytes,
  } as unknown as RebuildDependencies);
  const flagsAfter = (change: Partial<typeof world>): number => {
    Object.assign(world, change);
    rebuild.tick();
    return rebuild.flags;
  };

  expect([flagsAfter({}), flagsAfter({ freeBytes: 105 * MIB })]).toEqual([FLAG_DAMAGED, FLAG_DAMAGED]);
  const obstacle = "the disk has no room for a second copy of the data; free up to 128 MiB, or replace n1";
  expect(rebuild.status).toMatchObject({ isRunning: false, needsOperator: true, obstacle });
  expect(errors).toEqual([{ reason: obstacle }]);

  const wanting = FLAG_DAMAGED | FLAG_WANTS_REBUILD;
  expect(flagsAfter({ freeBytes: 130 * MIB })).toBe(wanting);
  expect(world.hasBegun).toBe(false);
  expect([flagsAfter({ rebuildingNode: "n1" }), flagsAfter({ freeBytes: MIB })]).toEqual([wanting, wanting]);
  expect(rebuild.status).toEqual({ isRunning: true, groupsLeft: 1 });
});

test("a request to rebuild an intact node logs no error", () => {
  const env = { fs: new MemoryFileSystem(), log: new MemoryLog(), clock: systemClock() };
  env.fs.makeDirectory("/data");
  using logError = spyOn(env.log, "error");
  const record = new DamageRecord(env, "/data");
  new Rebuild({ record, stores: [] } as unknown as RebuildDependencies).request();
  expect(record.needsRebuild("engine")).toBe(true);
  expect(logError).not.toHaveBeenCalled();
});
