/** Cuts the power at every disk operation of a run that imports sections between old data, under writes. */
import { expect, test } from "bun:test";
import { MemoryFileSystem } from "../../../test/support/memory-fs.ts";
import { rounds } from "../../../test/support/rounds.ts";
import { testSeed } from "../../../test/support/seed.ts";
import {
  batchOf,
  countSections,
  DIRECTORY,
  importSections,
  openSections,
} from "../../../test/support/storage/imports.ts";
import { settle } from "../../../test/support/store-run.ts";
import { VirtualClock } from "../../../test/support/virtual-clock.ts";
import { FileError } from "../../env/env.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { type Random, seededRandom } from "../../lib/prng.ts";
import { verifyStore } from "../tools/verify.ts";

const SEED = testSeed("import-crash") % 1_000_000;
const OPTIONS = {
  memtableBytes: 6000,
  level0Tables: 2,
  level1Bytes: 4000,
  levelSizeRatio: 3,
  manifestBytes: 1500,
};
const IMPORTED = 80;

/** What the store has acknowledged as durable. */
interface Promised {
  keys: number;
  isImported: boolean;
}

async function run(fs: MemoryFileSystem, clock: VirtualClock, random: Random, promised: Promised) {
  const engine = await openSections(fs, clock, OPTIONS);
  const write = async (times: number) => {
    for (let i = 0; i < times; i++) {
      for (const letter of "ace") await engine.write(batchOf(engine, letter, 8, promised.keys));
      promised.keys += 8;
    }
  };
  try {
    await write(1 + random.below(4));
    if (random.below(2) === 0) await engine.compact();
    const pending = importSections(engine, "bd", IMPORTED);
    await write(random.below(3));
    const finished = pending.finish().then(() => {
      promised.isImported = true;
    });
    await Promise.all([finished, write(random.below(3))]);
    await write(random.below(2));
  } finally {
    await engine.close();
  }
}

async function check(fs: MemoryFileSystem, clock: VirtualClock, promised: Promised) {
  const engine = await openSections(fs, clock, OPTIONS);
  const { a = 0, b = 0, c = 0, d = 0, e = 0 } = countSections(engine);
  expect(Math.min(a, c, e)).toBeGreaterThanOrEqual(promised.keys);
  expect([b, d]).toEqual(promised.isImported || b > 0 ? [IMPORTED, IMPORTED] : [0, 0]);
  // A lost import leaves nothing that is in the way of the next one.
  if (b === 0) await importSections(engine, "bd", IMPORTED).finish();
  // A merge keeps the version with the higher sequence number.
  await engine.write(batchOf(engine, "d", 1, IMPORTED - 1, "new"));
  await engine.compact();
  expect(fromUtf8(engine.getSync(utf8(`d000${IMPORTED - 1}`))!)).toStartWith("new");
  await engine.close();
  expect(verifyStore(fs, DIRECTORY, { begin() {}, advance() {} }).problems).toEqual([]);
}

test("a crash leaves all of an import or nothing, and later writes are newer", async () => {
  for (let seed = SEED; seed < SEED + rounds(2, 6); seed++) {
    let survivor: MemoryFileSystem | undefined;
    let at = 0;
    do {
      const [fs, clock] = [new MemoryFileSystem(), new VirtualClock()];
      const promised = { keys: 0, isImported: false };
      let [count, before] = [0, promised];
      survivor = undefined;
      at++;
      fs.onOperation = (_operation, path) => {
        if (++count !== at) return;
        before = { ...promised };
        survivor = fs.crash(seededRandom(seed * 100_003 + at));
        throw new FileError("EIO", `${path}: the power failed`);
      };
      await settle(clock, run(fs, clock, seededRandom(seed), promised)).catch((error) => {
        if (survivor === undefined) throw error;
      });
      const disk = survivor ?? fs.copy();
      await settle(clock, check(disk, clock, before)).catch((error) => {
        throw new Error(`seed ${seed}, operation ${at}: ${error.message}`, { cause: error });
      });
    } while (survivor !== undefined);
    expect(at).toBeGreaterThan(50);
  }
});
