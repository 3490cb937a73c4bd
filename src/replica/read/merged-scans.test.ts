import { afterAll, expect, test } from "bun:test";
import { keyspaceId, shardId } from "../../../protocol/ids.ts";
import type { Scan } from "../../../protocol/messages.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import { inlineBackground } from "../../../test/support/inline-background.ts";
import { MemoryFileSystem } from "../../../test/support/memory-fs.ts";
import { consoleLog } from "../../env/console-log.ts";
import { systemClock } from "../../env/system-clock.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { openLsm } from "../../storage/lsm.ts";
import { ApplyBuffer } from "../state/apply-buffer.ts";
import { EngineKeys } from "../state/engine-keys.ts";
import { GroupData } from "../state/group-data.ts";
import { MergedScans } from "./merged-scans.ts";

/** More than the engine remembers runs of deleted keys. */
const SHARDS = 80;
const fs = new MemoryFileSystem();
const engine = await openLsm(
  { fs, background: inlineBackground(fs), clock: systemClock(), log: consoleLog("error") },
  "/d",
);
afterAll(() => engine.close());
const buffer = new ApplyBuffer(engine);
const data = new GroupData(shardRange(0, SHARDS), new EngineKeys(), buffer, "");
const scans = new MergedScans(data);

function inKeyspace(id: number) {
  const keyspace = keyspaceId(id);
  const keyOf = (shard: number, key: string) => data.engineKey(shardId(shard), keyspace, utf8(key));
  const scan: Scan = {
    kind: "scan",
    start: utf8(""),
    end: undefined,
    limit: 3,
    keysOnly: false,
    consistency: "linearizable",
    shard: undefined,
    keyspace,
  };
  const put = (shard: number, key: string, expiresAt = 0) =>
    buffer.put(keyOf(shard, key), utf8(String(shard)), expiresAt);
  const deleteRun = (shard: number, prefix: string) => {
    for (let n = 0; n < 100; n++) buffer.delete(keyOf(shard, prefix + n));
  };
  return { scan, put, deleteRun };
}

function read(scan: Scan, { shards = data.shards, logMs = 0, clockMs = 0 } = {}): string | undefined {
  const page = scans.read(
    scan,
    shards,
    { index: 0, logMs, clockMs, wallMs: 0, checksClockExpiry: clockMs > logMs },
    1000,
  );
  const entries = page?.entries.map(({ key, value }) => fromUtf8(key) + fromUtf8(value));
  return entries?.concat(page?.more ? "..." : []).join(" ");
}

test.each([1, 1000])(
  "a page merges the requested shards of keyspace %d from tables and memtables",
  async (id) => {
    const { scan, put } = inKeyspace(id);
    put(3, "a");
    put(1, "b");
    buffer.commit();
    await engine.flush();
    put(3, "c");
    put(2, "d");
    expect(read(scan)).toBe("a3 b1 c3 ...");
    expect(read({ ...scan, start: utf8("b") })).toBe("b1 c3 d2");
    expect(read({ ...scan, end: utf8("c"), keysOnly: true })).toBe("a b");
    expect(read(scan, { shards: shardRange(1, 3) })).toBe("b1 d2");
  },
);

test("a key that has expired only by the clock makes the scan wait for the log", () => {
  const { scan, put } = inKeyspace(2);
  put(1, "a", 100);
  put(2, "b");
  expect(read(scan, { logMs: 50, clockMs: 60 })).toBe("a1 b2");
  expect(read(scan, { logMs: 50, clockMs: 100 })).toBeUndefined();
  expect(read(scan, { logMs: 100 })).toBe("b2");
});

test("a page ends where one shard has a long run of deleted keys", () => {
  const { scan, put, deleteRun } = inKeyspace(3);
  put(1, "a");
  deleteRun(1, "b");
  put(1, "c");
  put(2, "d");
  expect(read(scan)).toBe("a1 ...");
  expect(read({ ...scan, start: utf8("a\0") })).toBe("c1 d2");
});

test("a scan finishes in several turns although every shard begins with deleted keys", () => {
  const { scan, put, deleteRun } = inKeyspace(4);
  for (let shard = 0; shard < SHARDS; shard++) deleteRun(shard, "a");
  put(70, "b");
  put(5, "c");
  let page = read(scan);
  expect(page).toBe("...");
  for (let turn = 0; turn < SHARDS && page === "..."; turn++) page = read(scan);
  expect(page).toBe("b70 c5");
});
