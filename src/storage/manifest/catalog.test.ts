import { expect, test } from "bun:test";
import { inlineBackground } from "../../../test/support/inline-background.ts";
import { MemoryFileSystem } from "../../../test/support/memory-fs.ts";
import { consoleLog } from "../../env/console-log.ts";
import { FileError } from "../../env/env.ts";
import { systemClock } from "../../env/system-clock.ts";
import { utf8 } from "../../lib/bytes.ts";
import { Levels } from "../levels.ts";
import { openLsm } from "../lsm.ts";
import { BlockCache } from "../table/block-cache.ts";
import { TableCache } from "../table/table-cache.ts";
import { Catalog } from "./catalog.ts";
import { ManifestWriter, readManifest } from "./manifest.ts";

test("after a failed switch to a new manifest, a queued change removes no table that the new one names", async () => {
  const fs = new MemoryFileSystem();
  const env = { fs, background: inlineBackground(fs), clock: systemClock(), log: consoleLog("error") };
  const engine = await openLsm(env, "/d");
  const batch = engine.newBatch();
  batch.put(utf8("key"), utf8("value"));
  await engine.write(batch);
  await engine.flush();
  await engine.close();

  const state = { ...readManifest(fs, "/d")!, nextFileNumber: 100 };
  const levels = new Levels(new TableCache(fs, "/d", new BlockCache(0), 1), state.tables);
  // The engine learns of a failure only after the next change has started, so `checkAlive` does not throw
  // yet.
  const host = {
    retryAfter: (error: unknown) => Promise.reject(error),
    checkAlive: () => {},
    written: () => {},
  };
  const catalog = new Catalog(await ManifestWriter.create(fs, "/d", 99, state), levels, state, 1, host);
  let isRenamed = false;
  fs.onOperation = (operation) => {
    isRenamed ||= operation === "rename";
    if (isRenamed && operation === "syncDirectory") throw new FileError("EIO", "the disk has failed");
  };
  const changes = [catalog.change([], []), catalog.change([], [state.tables[0]!.number])];
  const failed = { reason: { code: "FAILED" } };
  expect(await Promise.allSettled(changes)).toMatchObject([failed, failed]);

  fs.onOperation = undefined;
  const reopened = await openLsm(env, "/d");
  expect(reopened.getSync(utf8("key"))).toEqual(utf8("value"));
  await reopened.close();
});
