/** The engine of the previous release reads today's stores. */
import { expect, test } from "bun:test";
import { consoleLog } from "../../src/env/console-log.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { type LsmEnv, openLsm } from "../../src/storage/lsm.ts";
import { inlineBackground } from "../support/inline-background.ts";
import { MemoryFileSystem } from "../support/memory-fs.ts";
import { releasedSources } from "./earlier-release.ts";

const IN_TABLE = utf8("in a table");
const IN_WAL = utf8("in the WAL");

async function writeStore(fs: MemoryFileSystem, revision: number, isCollection: boolean): Promise<LsmEnv> {
  const env = { fs, background: inlineBackground(fs), clock: systemClock(), log: consoleLog("error") };
  const engine = await openLsm(env, "/d", { blockBytes: 1 });
  const batch = engine.newBatch();
  batch.put(IN_TABLE, IN_TABLE, 2e12, revision, isCollection);
  batch.put(utf8("last block"), utf8("plain"));
  engine.writeUnlogged(batch);
  await engine.compact();
  batch.clear();
  batch.put(IN_WAL, IN_WAL, 2e12);
  await engine.write(batch);
  await engine.close();
  return env;
}

for (const { version, root } of await releasedSources()) {
  const released: { openLsm: typeof openLsm } = await import(`${root}/src/storage/lsm.ts`);

  test(`${version} reads a store that has no revisions or collections left`, async () => {
    const fs = new MemoryFileSystem();
    await writeStore(fs, 7, true);
    const engine = await released.openLsm(await writeStore(fs, 0, false), "/d");
    for (const key of [IN_TABLE, IN_WAL]) expect(engine.getSync(key)).toEqual(key);
    await engine.close();
  });

  test(`${version} reads a table with revisions and collections`, async () => {
    const engine = await released.openLsm(await writeStore(new MemoryFileSystem(), 7, true), "/d");
    for (const key of [IN_TABLE, IN_WAL]) expect(engine.getSync(key)).toEqual(key);
    await engine.close();
  });
}
