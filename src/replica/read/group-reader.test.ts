import { expect, test } from "bun:test";
import { shardRange } from "../../../protocol/shard-range.ts";
import { inlineBackground } from "../../../test/support/inline-background.ts";
import { MemoryFileSystem } from "../../../test/support/memory-fs.ts";
import { workMeter } from "../../../test/support/work-meters.ts";
import { consoleLog } from "../../env/console-log.ts";
import { systemClock } from "../../env/system-clock.ts";
import { utf8 } from "../../lib/bytes.ts";
import { openLsm } from "../../storage/lsm.ts";
import { DEFAULT_FEED_SIZES } from "../feed/feed-sizes.ts";
import { LockTable } from "../locks/lock-table.ts";
import { ApplyBuffer } from "../state/apply-buffer.ts";
import { EngineKeys } from "../state/engine-keys.ts";
import { GroupData } from "../state/group-data.ts";
import { GroupReader, type GroupReaderDependencies } from "./group-reader.ts";

test("explain reports a value as expired before the leader has deleted it", async () => {
  const fs = new MemoryFileSystem();
  const env = { fs, background: inlineBackground(fs), clock: systemClock(), log: consoleLog("error") };
  const engine = await openLsm(env, "/d");
  const buffer = new ApplyBuffer(engine);
  const data = new GroupData(shardRange(0), new EngineKeys(), buffer, "");
  const key = utf8("k");
  buffer.put(data.engineKey(data.shards.first, undefined, key), utf8("value"), 10, 2);
  const reader = new GroupReader({
    feedSizes: DEFAULT_FEED_SIZES,
    machine: { data, locks: new LockTable() },
    work: workMeter(),
  } as GroupReaderDependencies);
  const explainAt = (logMs: number) => {
    const time = { index: 0, logMs, clockMs: logMs, wallMs: logMs, checksClockExpiry: false };
    return reader.read(data.shards.first, { kind: "explain", key, consistency: "stale" }, 0, time);
  };
  expect(explainAt(9)).toMatchObject({ explanation: { steps: [{ verdict: "value" }], valueBytes: 5 } });
  expect(explainAt(10)).toMatchObject({
    explanation: { steps: [{ verdict: "expired" }], valueBytes: null, expiresAtMs: null },
  });
  await engine.close();
});
