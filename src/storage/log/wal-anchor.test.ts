import { expect, test } from "bun:test";
import { MemoryFileSystem } from "../../../test/support/memory-fs.ts";
import { testSeed } from "../../../test/support/seed.ts";
import {
  DIRECTORY,
  filesOf,
  fill,
  openStore,
  reopened,
  SMALL,
} from "../../../test/support/storage/damaged-store.ts";
import { seededRandom } from "../../lib/prng.ts";
import { NO_PROGRESS } from "../tools/progress.ts";
import { repairStore } from "../tools/repair.ts";
import { planRepair } from "../tools/repair-plan.ts";
import { verifyStore } from "../tools/verify.ts";

const open = (fs: MemoryFileSystem, options = {}) =>
  openStore(fs, DIRECTORY, { ...SMALL, anchorsWal: true, ...options });

test.each([0, 2])(
  "the loss of the newest log file is found after %d restarts, and repaired",
  async (restarts) => {
    const fs = new MemoryFileSystem();
    const engine = await open(fs);
    await fill(engine, 0, 10, "table");
    await engine.flush();
    await fill(engine, 10, 10, "log");
    await engine.close();
    for (let count = 0; count < restarts; count++) await (await open(fs)).close();
    expect(verifyStore(fs, DIRECTORY, NO_PROGRESS)).toMatchObject({ problems: [], notes: [] });
    fs.remove(`${DIRECTORY}/${filesOf(fs, "wal").at(-1)}`);
    await expect(open(fs)).rejects.toThrow("the newest log file is missing");
    expect(verifyStore(fs, DIRECTORY, NO_PROGRESS).problems).toHaveLength(1);
    const plan = planRepair(fs, DIRECTORY, { afterDamage: false }, NO_PROGRESS);
    expect(plan.losses).toEqual([expect.stringContaining("from record 2 on")]);
    await repairStore(plan, `${DIRECTORY}/lost/1`);
    expect((await reopened(fs)).size).toBe(10);
  },
);

test("no power loss, and no start without anchors, leaves an anchor without its file", async () => {
  const random = seededRandom(testSeed("wal-anchor"));
  const fs = new MemoryFileSystem();
  const images: MemoryFileSystem[] = [];
  fs.onOperation = () => void images.push(fs.afterPowerLoss(random));
  for (const options of [{}, {}, { memtableBytes: 1 }, { anchorsWal: false }, {}]) {
    const engine = await open(fs, { walFileBytes: 800, ...options });
    await engine.flush();
    await fill(engine, 0, 50, "table");
    await engine.flush();
    await fill(engine, 0, 10, "log");
    await engine.close();
  }
  expect(images.length).toBeGreaterThan(100);
  for (const image of images) await (await open(image)).close();
});
