import { expect, test } from "bun:test";
import { groupId, logIndex, term } from "../../../protocol/ids.ts";
import { inlineBackground } from "../../../test/support/inline-background.ts";
import { MemoryFileSystem } from "../../../test/support/memory-fs.ts";
import { fill, openStore, reopened } from "../../../test/support/storage/damaged-store.ts";
import { VirtualClock } from "../../../test/support/virtual-clock.ts";
import { FileError } from "../../env/env.ts";
import { LogStore } from "../../replica/log/log-store.ts";
import { DamageRecord } from "./damage-record.ts";
import { Scrubber } from "./scrubber.ts";

const HOUR_MS = 3_600_000;
const INTERVAL_MS = 30 * 24 * HOUR_MS;
const GROUP = groupId(1);
const SILENT = { debug() {}, info() {}, warn() {}, error() {} };

/** The stores of a node, each with several files. */
async function createStores() {
  const fs = new MemoryFileSystem();
  const clock = new VirtualClock();
  const env = { fs, clock, log: SILENT, background: inlineBackground(fs) };
  const engine = await openStore(fs, "/data/engine");
  const quorum = await openStore(fs, "/data/quorum");
  for (const store of [engine, quorum]) {
    await fill(store, 0, 500, "first");
    await store.compact();
  }
  const logStore = LogStore.open(env, "/data/raft-log", { segmentBytes: 2000, cacheBytes: 0 });
  const append = async (count: number): Promise<void> => {
    for (let i = 0; i < count; i++) {
      const index = logIndex(logStore.group(GROUP).lastIndex + 1);
      logStore.append(GROUP, undefined, [
        { index, term: term(1), kind: "commands", data: new Uint8Array(300) },
      ]);
      await logStore.flush();
    }
  };
  /** Drops all segments, and writes new ones into their files. */
  const reuseSegments = async (): Promise<void> => {
    for (let round = 0; round < 3; round++) {
      logStore.compact(GROUP, logStore.group(GROUP).lastIndex);
      await append(10);
    }
  };
  await append(30);
  const damage = new DamageRecord(env, "/data");
  /** A single node compares nothing. */
  const comparison = { shards: [], compare: () => Promise.reject(new Error("there is no shard to compare")) };
  const start = (intervalMs = INTERVAL_MS, bytesPerSecond = 4000): Scrubber => {
    const deps = {
      env,
      directory: "/data",
      damage,
      logStore,
      engine,
      intervalMs,
      bytesPerSecond: { scheduled: bytesPerSecond, requested: 2 * bytesPerSecond },
      comparison,
    };
    const scrubber = new Scrubber(deps);
    scrubber.addLeaderless(Promise.resolve(quorum));
    scrubber.start();
    return scrubber;
  };
  const finish = (scrubber: Scrubber) => clock.until(() => scrubber.status.running === undefined, HOUR_MS);
  const scrubNow = async (): Promise<Scrubber> => {
    const scrubber = start(0);
    scrubber.begin();
    await finish(scrubber);
    return scrubber;
  };
  const damaged = () => damage.stored.findings.map(({ store, file }) => `/data/${store}/${file}`);
  return { fs, clock, engine, quorum, logStore, reuseSegments, start, finish, scrubNow, damaged };
}

test("a pass finds damage in the log and in both engines, and forgets a segment that is gone", async () => {
  const { fs, engine, quorum, logStore, reuseSegments, scrubNow, damaged } = await createStores();
  await scrubNow();
  expect(damaged()).toEqual([]);
  const paths = [logStore.segments[1]!.path, engine.files()[2]!.path, quorum.files()[0]!.path];
  for (const path of paths) fs.flip(path, 500, 1);
  const scrubber = await scrubNow();
  scrubber.maintain();
  expect(damaged()).toEqual(paths);
  await reuseSegments();
  scrubber.maintain();
  expect(damaged()).toEqual(paths.slice(1));
});

test("passes keep their rate and their interval, also across restarts, and nothing runs in between", async () => {
  const { clock, start, finish } = await createStores();
  const startedMs = clock.wallMs();
  const first = start();
  await clock.until(() => (first.status.running?.totalBytes ?? 0) > 0, 2 * HOUR_MS);
  const { totalBytes } = first.status.running!;
  await finish(first);
  const { endedMs } = first.status.last!;
  expect(endedMs - startedMs - HOUR_MS).toBe(Math.round(totalBytes / 4));
  clock.advance(INTERVAL_MS / 2);
  first.stop();
  const second = start();
  const { timersRun } = clock;
  await clock.until(() => second.status.running !== undefined, INTERVAL_MS);
  expect(clock.wallMs() - endedMs).toBeCloseTo(INTERVAL_MS, 0);
  expect(clock.timersRun - timersRun).toBeLessThan(20);
  expect(second.status.running!.number).toBe(2);
  const requestedMs = clock.wallMs();
  second.begin();
  await finish(second);
  expect(second.status.last!.endedMs - requestedMs).toBeCloseTo(totalBytes / 8, -0.5);
});

test.each(["stop", "crash"])("a pass continues after a %s", async (how) => {
  const { fs, clock, engine, quorum, logStore, start, finish, damaged } = await createStores();
  const first = start(INTERVAL_MS, 100);
  first.begin();
  const [passed, ahead] = [logStore.segments[0]!.path, quorum.files()[0]!.path];
  let isReached = false;
  fs.onAccess = (_, path) => {
    isReached ||= path === engine.files()[3]!.path;
  };
  await clock.until(() => isReached, HOUR_MS);
  const saved = fs.readFile("/data/scrub.json");
  first.stop();
  if (how === "crash") fs.writeFile("/data/scrub.json", saved);
  for (const path of [passed, ahead]) fs.flip(path, 500, 1);
  const second = start();
  await finish(second);
  expect(damaged()).toEqual([ahead]);
  expect(second.status.last?.number).toBe(1);
});

test("with an interval of 0, no pass begins or continues by itself", async () => {
  const { clock, start } = await createStores();
  const first = start();
  first.begin();
  first.stop();
  const second = start(0);
  clock.advance(2 * INTERVAL_MS);
  expect(second.status).toEqual({ intervalMs: 0 });
});

test.each(["compacted", "cleared", "closed"])(
  "files of a store that is %s meanwhile are no damage",
  async (how) => {
    const { fs, clock, engine, reuseSegments, start, finish, damaged } = await createStores();
    const tables = engine.files().filter(({ kind }) => kind === "table");
    const scrubber = start();
    scrubber.begin();
    await clock.until(() => scrubber.status.running!.checkedBytes > 0);
    await reuseSegments();
    await fill(engine, 0, 500, "second");
    await (how === "cleared" ? engine.clear() : engine.compact());
    if (how === "closed") {
      await engine.close();
      fs.rename("/data/engine", "/data/damaged");
    }
    await finish(scrubber);
    expect(tables.filter(({ path }) => fs.exists(path))).toEqual([]);
    expect(damaged()).toEqual([]);
    expect(scrubber.status.last?.uncheckedFiles).toBe(0);
  },
);

test.each([
  ["EIO", 1, 0, 0],
  ["EIO", 2, 1, 0],
  ["EACCES", 2, 0, 1],
])("%s in %d reads gives %d findings and %d unchecked files", async (code, times, findings, unchecked) => {
  const { fs, engine, scrubNow, damaged } = await createStores();
  let left = times;
  fs.onAccess = (access, path) => {
    if (access === "read" && path === engine.files()[0]!.path && left-- > 0) throw new FileError(code, code);
  };
  const scrubber = await scrubNow();
  expect([damaged().length, scrubber.status.last?.uncheckedFiles]).toEqual([findings, unchecked]);
});

test.each(["records", "current"])(
  "a damaged manifest (%s) is written again, and not recorded",
  async (kind) => {
    const { fs, engine, scrubNow, damaged } = await createStores();
    fs.flip(engine.files().find((file) => file.kind === kind)!.path, 3, 1);
    await expect(reopened(fs.copy(), "/data/engine")).rejects.toThrow("damaged");
    await scrubNow();
    expect(damaged()).toEqual([]);
    expect((await reopened(fs.copy(), "/data/engine")).size).toBe(500);
  },
);

test("a full disk delays the new manifest until the next flush, and stops nothing", async () => {
  const { fs, engine, scrubNow } = await createStores();
  fs.flip(engine.files().find(({ kind }) => kind === "records")!.path, 100, 1);
  fs.capacityBytes = fs.usedBytes;
  expect((await scrubNow()).status.last?.number).toBe(1);
  expect(engine.readOnlyReason).toBeUndefined();
  fs.capacityBytes = Number.POSITIVE_INFINITY;
  await fill(engine, 500, 1, "last");
  await engine.flush();
  expect((await reopened(fs.copy(), "/data/engine")).size).toBe(501);
});

test("a damaged scrub.json only makes the scrub start over", async () => {
  const { fs, start, scrubNow } = await createStores();
  await scrubNow();
  fs.flip("/data/scrub.json", 30, 1);
  expect(start().status).toEqual({ intervalMs: INTERVAL_MS });
});
