import { expect, test } from "bun:test";
import { shardRange } from "../../../protocol/shard-range.ts";
import { inlineBackground } from "../../../test/support/inline-background.ts";
import { MemoryFileSystem } from "../../../test/support/memory-fs.ts";
import { VirtualClock } from "../../../test/support/virtual-clock.ts";
import { consoleLog } from "../../env/console-log.ts";
import { utf8 } from "../../lib/bytes.ts";
import type { DurableEngine } from "../../storage/engine.ts";
import { openLsm } from "../../storage/lsm.ts";
import { EngineKeys } from "../state/engine-keys.ts";
import { GroupSpace } from "./group-space.ts";

const SHARDS = 4;
const KEYS = 2000;

/** Replaces the data of all shards with received copies, as a node does that was away for long. */
async function receiveAll(engine: DurableEngine, spaces: readonly GroupSpace[]): Promise<void> {
  for (const space of spaces) {
    const writer = space.receive(() => {});
    for (let n = 0; n < KEYS; n++)
      writer.add(space.shards.first, utf8(`\0key${n + 10_000}`), {
        value: new Uint8Array(50),
        expiresAt: 0,
        revision: 2,
        isCollection: false,
      });
    await writer.finish();
    space.switchBank();
    await engine.flush();
    space.clearInactive();
  }
}

test("soon after snapshots have replaced the data, the engine is as large as before", async () => {
  const fs = new MemoryFileSystem();
  const clock = new VirtualClock();
  const env = { fs, background: inlineBackground(fs), clock, log: consoleLog("error") };
  const options = { tableBytes: 50_000, level1Bytes: 200_000, garbageBytesMin: 5000 };
  const engine = await openLsm(env, "/d", options);
  const keys = new EngineKeys();
  const spaces = Array.from(
    { length: SHARDS },
    (_, shard) => new GroupSpace({ shards: shardRange(shard), writeBack() {} }, engine, keys),
  );
  await receiveAll(engine, spaces);
  await engine.compact();
  const before = engine.stats().tableBytes;
  await receiveAll(engine, spaces);
  expect(engine.stats().tableBytes).toBeGreaterThan(before * 1.5);
  // Nothing is written for half a minute.
  for (let second = 0; second < 30; second++) {
    clock.advance(1000);
    for (let turn = 0; turn < 30; turn++) await new Promise((resolve) => setImmediate(resolve));
  }
  expect(engine.stats().tableBytes).toBeLessThan(before * 1.05);
  await engine.close();
});
