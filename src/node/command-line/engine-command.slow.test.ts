import { expect, test } from "bun:test";
import { MemoryFileSystem } from "../../../test/support/memory-fs.ts";
import { testSeed } from "../../../test/support/seed.ts";
import { runEngine as run } from "../../../test/support/stopped-node.ts";
import {
  contentsOf,
  DIRECTORY,
  damage,
  failReads,
  filesOf,
  fill,
  imageOf,
  keyOf,
  makeStore,
  openStore,
  reopened,
  SMALL,
} from "../../../test/support/storage/damaged-store.ts";
import { FileError } from "../../env/env.ts";
import { utf8 } from "../../lib/bytes.ts";
import { type Random, seededRandom } from "../../lib/prng.ts";
import { Entry } from "../../storage/entry.ts";
import { LSM_DEFAULTS, type LsmOptions, tableOptions } from "../../storage/lsm-options.ts";
import { ManifestWriter, metaOf, type TableMeta } from "../../storage/manifest/manifest.ts";
import { TableWriter } from "../../storage/table/table-writer.ts";

/** Without compactions, so that the versions of a key are in many tables. */
const UNCOMPACTED = { ...SMALL, level0Tables: 100, level0TablesSlow: 100, level0TablesStop: 100 };

/** Repairs the store. Then checks that it verifies, and that no byte was deleted. */
async function repaired(fs: MemoryFileSystem, ...flags: string[]): Promise<string> {
  const before = imageOf(fs);
  const plan = await run(fs, "repair", DIRECTORY, ...flags);
  expect(plan.code).toBe(1);
  expect(plan.out).toContain(`To repair the store: bun run engine repair ${DIRECTORY}`);
  expect(imageOf(fs)).toEqual(before);
  const { code, out } = await run(fs, "repair", DIRECTORY, "--yes", ...flags);
  expect([code, out]).toEqual([0, expect.stringContaining("no problems")]);
  expectKept(fs, before);
  return out;
}

function expectKept(fs: MemoryFileSystem, before: Record<string, string>): void {
  const kept = new Set(Object.values(imageOf(fs)));
  for (const lost of fs.list(`${DIRECTORY}/lost`))
    for (const bytes of Object.values(imageOf(fs, `${DIRECTORY}/lost/${lost}`))) kept.add(bytes);
  for (const [name, bytes] of Object.entries(before)) expect([name, kept.has(bytes)]).toEqual([name, true]);
}

test("an undamaged store verifies, and neither command changes it", async () => {
  const fs = new MemoryFileSystem();
  await makeStore(fs);
  const before = imageOf(fs);
  expect(await run(fs, "verify", DIRECTORY)).toEqual({
    code: 0,
    out: expect.stringMatching(/^no problems: \d tables with \d{3} entries, 1 log file with \d\d records\n$/),
    err: "",
  });
  expect(await run(fs, "repair", DIRECTORY, "--yes")).toEqual({
    code: 0,
    out: "nothing to repair\n",
    err: "",
  });
  expect(imageOf(fs)).toEqual(before);
});

test("a store that can't be locked is read, but not repaired", async () => {
  const fs = new MemoryFileSystem();
  await makeStore(fs);
  damage(fs, "CURRENT", 3);
  fs.writeFile(`${DIRECTORY}/LOCK`, new Uint8Array());
  const before = imageOf(fs);
  fs.lock = () => {
    throw new FileError("EACCES", "cannot lock it");
  };
  expect(await run(fs, "repair", DIRECTORY)).toMatchObject({
    code: 1,
    err: expect.stringContaining("(cannot lock it)"),
  });
  expect(await run(fs, "repair", DIRECTORY, "--yes")).toMatchObject({
    code: 2,
    out: "",
    err: expect.stringContaining("cannot lock it"),
  });
  expect(imageOf(fs)).toEqual(before);
});

/** All values that each key of `makeStore` ever had: if a version is lost, an older one may appear. */
function versionsOfStore(): Map<string, Set<string>> {
  const versions = new Map<string, Set<string>>();
  for (const value of ["first", "second", "log"])
    for (let n = 0; n < 700; n++) {
      const all = versions.get(keyOf(n)) ?? new Set();
      versions.set(keyOf(n), all.add(`${value} of ${n}`));
    }
  return versions.set("expiring", new Set(["later"]));
}

/** The number of flipped bits to try; RUNS sets another one. */
const FLIPS = Number(process.env.RUNS ?? 60);

test("a flipped bit anywhere is found, and repaired without wrong values", async () => {
  const whole = new MemoryFileSystem();
  await makeStore(whole, UNCOMPACTED);
  const versions = versionsOfStore();
  const random = seededRandom(7);
  const names = whole.list(DIRECTORY);
  let found = 0;
  for (let round = 0; round < FLIPS; round++) {
    const fs = whole.copy();
    const name = names[round % names.length]!;
    const offset = random.below(whole.readFile(`${DIRECTORY}/${name}`).length);
    damage(fs, name, offset);
    const where = `${name} at ${offset}`;
    const { code, out } = await run(fs, "verify", DIRECTORY);
    // Damage in the last record of a file looks like an unfinished write.
    if (code === 0) {
      expect([where, out]).toEqual([where, expect.stringMatching(/ends here|never finished/)]);
      continue;
    }
    found++;
    expect([where, code, out]).toEqual([where, 1, expect.stringContaining(`${DIRECTORY}/${name}: offset `)]);
    await repaired(fs);
    const contents = await reopened(fs);
    for (const [key, value] of contents)
      expect([where, key, versions.get(key)?.has(value)]).toEqual([where, key, true]);
    if (name === "CURRENT") expect([where, contents]).toEqual([where, await reopened(whole.copy())]);
  }
  expect(found).toBeGreaterThan(FLIPS * 0.8);
});

test("after any damage to files, a repaired store has only values that were written", async () => {
  const seed = testSeed("engine-command");
  const versions = versionsOfStore();
  const wholes: MemoryFileSystem[] = [];
  for (const options of [
    SMALL,
    UNCOMPACTED,
    { ...SMALL, walFileBytes: 3000, compression: "zstd" as const },
  ]) {
    const whole = new MemoryFileSystem();
    await makeStore(whole, options);
    wholes.push(whole);
  }
  let repairs = 0;
  for (let round = 0; round < FLIPS; round++) {
    const random = seededRandom(seed + round);
    const fs = wholes[round % wholes.length]!.copy();
    for (let left = 1 + random.below(6); left > 0; left--) spoil(fs, random);
    const where = `SEED=${seed + round}`;
    if (fs.list(DIRECTORY).length === 0) continue;
    try {
      const flags = random.below(2) === 0 ? [] : ["--after-damage"];
      const { code, out, err } = await run(fs, "repair", DIRECTORY, ...flags);
      expect([code, err]).toEqual([expect.any(Number), ""]);
      if (code === 1) {
        repairs++;
        expect(out).toContain("Lost or uncertain:");
        await repaired(fs, ...flags);
      }
      for (const [key, value] of await reopened(fs))
        expect([key, versions.get(key)?.has(value)]).toEqual([key, true]);
      for (const name of wholes[0]!.list(DIRECTORY))
        if (fs.exists(`${DIRECTORY}/${name}`))
          expect((await run(fs, "dump", `${DIRECTORY}/${name}`)).code).toBeLessThan(2);
    } catch (error) {
      throw new Error(`${where}: ${(error as Error).message}`, { cause: error });
    }
  }
  expect(repairs).toBeGreaterThan(FLIPS * 0.7);
});

/** Damages a file in a random way. */
function spoil(fs: MemoryFileSystem, random: Random): void {
  const names = fs.list(DIRECTORY);
  const name = names[random.below(names.length)];
  if (name === undefined) return;
  const path = `${DIRECTORY}/${name}`;
  const bytes = fs.readFile(path);
  const at = random.below(bytes.length + 1);
  switch (random.below(6)) {
    case 0:
      fs.remove(path);
      break;
    case 1:
      fs.writeFile(path, bytes.subarray(0, at));
      break;
    case 2:
      fs.writeFile(path, bytes.fill(0, at, at + 512));
      break;
    case 3:
      for (let i = at; i < Math.min(bytes.length, at + 100); i++) bytes[i] = random.below(256);
      fs.writeFile(path, bytes);
      break;
    case 4: {
      const longer = new Uint8Array(bytes.length + random.below(300));
      longer.set(bytes);
      fs.writeFile(path, longer);
      break;
    }
    default:
      if (bytes.length > 0) damage(fs, name, at % bytes.length);
  }
}

/** A closed store of 500 keys, each written once: a lost entry is a lost key. */
async function makePlainStore(
  fs: MemoryFileSystem,
  options: Partial<LsmOptions>,
): Promise<Map<string, string>> {
  const engine = await openStore(fs, DIRECTORY, options);
  await fill(engine, 0, 500, "first");
  await engine.flush();
  const contents = contentsOf(engine);
  await engine.close();
  return contents;
}

test("a damaged block loses only its own entries, and the report lists their keys", async () => {
  for (const compression of ["none", "zstd"] as const) {
    const fs = new MemoryFileSystem();
    const before = await makePlainStore(fs, { ...SMALL, compression });
    const table = filesOf(fs, "table")[2]!;
    damage(fs, table, 10);
    const out = await repaired(fs);
    expect(out).toMatch(/\.table: \d+ entries of \d+ are written/);
    const lost = Number(/\.table: (\d+) entries are lost/.exec(out)![1]);
    expect(lost).toBeGreaterThan(3);
    expect(lost).toBeLessThan(60);
    expect(out).toMatch(/its keys are (above ".*" )?up to "key0/);
    const after = await reopened(fs);
    expect(after.size).toBe(before.size - lost);
    for (const [key, value] of after) expect(value).toBe(before.get(key)!);
    const missing = [...before.keys()].filter((key) => !after.has(key));
    expect(out).toContain(`are lost: the keys from "${missing[0]}" up to "${missing.at(-1)}" may`);
  }
});

test("the data blocks are found without an index", async () => {
  for (const compression of ["none", "zstd"] as const) {
    for (const part of ["top index", "partition", "footer", "properties"]) {
      const fs = new MemoryFileSystem();
      const before = await makeStore(fs, { ...SMALL, compression });
      const table = filesOf(fs, "table")[1]!;
      const { out: dumped } = await run(fs, "dump", `${DIRECTORY}/${table}`, "--limit", "0");
      damage(fs, table, Number(new RegExp(`${part} at (\\d+)`).exec(dumped)![1]) + 2);
      const out = await repaired(fs);
      expect(out).toMatch(/\.table: (\d+) entries( of \1)? are written/);
      expect([part, await reopened(fs)]).toEqual([part, before]);
    }
  }
});

test("a missing or truncated table is reported with its keys", async () => {
  const fs = new MemoryFileSystem();
  const before = await makePlainStore(fs, SMALL);
  const [first, , third] = filesOf(fs, "table");
  fs.remove(`${DIRECTORY}/${first}`);
  fs.writeFile(`${DIRECTORY}/${third}`, fs.readFile(`${DIRECTORY}/${third}`).subarray(0, 1000));
  const { code, out } = await run(fs, "verify", DIRECTORY);
  expect(code).toBe(1);
  const missing = new RegExp(`${first} of level \\d is missing: (\\d+) entries from "key0000" to "key0`);
  expect(out).toMatch(missing);
  expect(out).toContain(`${third}: offset 1000: the file has 1000 bytes, expected `);
  const tables = filesOf(fs, "table").length;
  expect(out).toMatch(new RegExp(`^\\d problems: ${tables} tables with `, "m"));
  const told = await repaired(fs);
  expect(told).toMatch(missing);
  expect(told).toContain(`${first}: removed from the manifest`);
  const after = await reopened(fs);
  for (const [key, value] of after) expect(value).toBe(before.get(key)!);
  const lost = Number(missing.exec(told)![1]);
  expect(after.has(keyOf(0))).toBe(false);
  expect(after.has(keyOf(lost))).toBe(true);
  const lostInThird = Number(new RegExp(`${third}: (\\d+) entries are lost`).exec(told)![1]);
  expect(lostInThird).toBeGreaterThan(10);
  expect(after.size).toBe(before.size - lost - lostInThird);
});

test("a lost table of deletes is reported, since deleted keys may reappear", async () => {
  const fs = new MemoryFileSystem();
  await makeStore(fs, UNCOMPACTED);
  const table = filesOf(fs, "table").at(-1)!;
  const { out: dumped } = await run(fs, "dump", `${DIRECTORY}/${table}`, "--limit", "0");
  expect(dumped).toContain('range tombstone "key0400" up to "key0420"');
  // Between the top index and the properties.
  damage(fs, table, Number(/properties at (\d+)/.exec(dumped)![1]) - 20);
  const out = await repaired(fs);
  expect(out).toContain("1 range deletion is lost: the deleted keys may reappear");
  expect((await reopened(fs)).get(keyOf(405))).toBe("first of 405");
});

test("a damaged log is recovered up to the damage, or with --after-damage as far as it is readable", async () => {
  const whole = new MemoryFileSystem();
  const before = await makeStore(whole);
  const log = filesOf(whole, "wal")[0]!;
  const { out: dumped } = await run(whole, "dump", `${DIRECTORY}/${log}`);
  // Record 74 writes key0620 to key0629.
  const offset = Number(/record 74 at (\d+)/.exec(dumped)![1]);
  damage(whole, log, offset + 40);
  await expect(openStore(whole)).rejects.toMatchObject({ code: "CORRUPT" });

  let fs = whole.copy();
  let out = await repaired(fs);
  expect(out).toContain("the log: writes the batches that are not in tables yet (2) to tables");
  expect(out).toContain("record 74 can't be read: these batches are lost");
  expect(out).toContain("3 readable batches are behind the damage and left out");
  let after = await reopened(fs);
  expect(after).toEqual(new Map([...before].filter(([key]) => key < keyOf(620))));

  fs = whole.copy();
  out = await repaired(fs, "--after-damage");
  expect(out).toContain("the log: writes the batches that are not in tables yet (5)");
  after = await reopened(fs);
  expect(after).toEqual(new Map([...before].filter(([key]) => key < keyOf(620) || key >= keyOf(630))));
});

test("the records of a log file with a damaged header are recovered", async () => {
  const fs = new MemoryFileSystem();
  const before = await makeStore(fs);
  const log = filesOf(fs, "wal")[0]!;
  damage(fs, log, 20);
  const { out } = await run(fs, "dump", `${DIRECTORY}/${log}`, "--limit", "1");
  expect(out).toContain("DAMAGED at 0: the header's checksum is wrong; the next record is at 40");
  await repaired(fs);
  expect(await reopened(fs)).toEqual(before);
});

test("a repaired store accepts writes, and reuses no record or file numbers", async () => {
  const fs = new MemoryFileSystem();
  await makeStore(fs);
  const { out: log } = await run(fs, "dump", `${DIRECTORY}/${filesOf(fs, "wal")[0]}`);
  const records = log.match(/^record /gm)!.length;
  damage(fs, filesOf(fs, "wal")[0]!, 23_300);
  const numbers = fs
    .list(DIRECTORY)
    .map((name) => Number.parseInt(name, 10))
    .filter((n) => n > 0);
  await repaired(fs);
  const { out: manifest } = await run(fs, "dump", `${DIRECTORY}/${filesOf(fs, "manifest")[0]}`);
  expect(Number(/flushed record (\d+)/.exec(manifest)![1])).toBe(records);
  const engine = await openStore(fs);
  await fill(engine, 610, 20, "new");
  const contents = contentsOf(engine);
  await engine.close();
  expect(contents.get(keyOf(615))).toBe("new of 615");
  expect(await reopened(fs)).toEqual(contents);
  const kept = filesOf(fs, "table")
    .map((name) => Number.parseInt(name, 10))
    .filter((n) => !numbers.includes(n));
  for (const number of kept) expect(number).toBeGreaterThan(Math.max(...numbers));
  expect((await run(fs, "verify", DIRECTORY)).code).toBe(0);
});

test("a store without a manifest is rebuilt from the tables of all levels", async () => {
  // Deep tables with high sequence numbers for some keys, and low ones for others.
  for (const options of [
    SMALL,
    UNCOMPACTED,
    { ...SMALL, level0Tables: 4, level1Bytes: 3000, walFileBytes: 2000 },
  ]) {
    const fs = new MemoryFileSystem();
    const engine = await openStore(fs, DIRECTORY, options);
    const random = seededRandom(11);
    for (let round = 0; round < 60; round++) {
      await fill(engine, random.below(300), 1 + random.below(30), `round ${round}`);
      const batch = engine.newBatch();
      for (let i = 0; i < 5; i++) batch.delete(utf8(keyOf(random.below(300))));
      if (round % 10 === 5) batch.deleteRange(utf8(keyOf(40)), utf8(keyOf(60)));
      await engine.write(batch);
    }
    await engine.flush();
    await fill(engine, 290, 30, "in the log");
    const before = contentsOf(engine);
    await engine.close();
    const manifest = filesOf(fs, "manifest").at(-1)!;
    fs.remove(`${DIRECTORY}/${manifest}`);
    const { code, out } = await run(fs, "verify", DIRECTORY);
    expect([code, out]).toEqual([1, expect.stringContaining(`it names ${manifest}, which does not exist`)]);
    const told = await repaired(fs);
    expect(told).toContain("deleted keys may reappear");
    expect(await reopened(fs)).toEqual(before);
  }
});

test("tables that a truncated manifest lacks are recovered", async () => {
  const fs = new MemoryFileSystem();
  const engine = await openStore(fs, DIRECTORY, UNCOMPACTED);
  await fill(engine, 0, 300, "first");
  await fill(engine, 50, 100, "second");
  await engine.flush();
  const manifest = `${DIRECTORY}/${filesOf(fs, "manifest")[0]}`;
  const older = fs.readFile(manifest);
  await engine.compact();
  const before = contentsOf(engine);
  await engine.close();
  fs.writeFile(manifest, older);
  await expect(openStore(fs)).rejects.toThrow(/table \d+ is missing/);
  expect(await repaired(fs)).toContain("So the repair uses all tables in the directory");
  expect(await reopened(fs)).toEqual(before);
});

/** Writes a table of puts: `[key, sequence, value]`, sorted by key. */
function writeTable(
  fs: MemoryFileSystem,
  number: number,
  level: number,
  entries: readonly (readonly [string, number, string])[],
): TableMeta {
  const writer = new TableWriter(fs, DIRECTORY, number, {
    ...tableOptions(LSM_DEFAULTS, level),
    blockBytes: 60,
  });
  for (const [key, sequence, value] of entries) {
    const entry = new Entry();
    entry.keyBytes = utf8(key);
    entry.keyEnd = entry.keyBytes.length;
    entry.sequence = sequence;
    entry.valueBytes = utf8(value);
    entry.valueEnd = entry.valueBytes.length;
    writer.add(entry);
  }
  return metaOf(writer.finish(), level);
}

/**
 * A deep table with an old version of `a` and the highest sequence number of all, and a table with the newer
 * `a`.
 */
function writeTwoLevels(fs: MemoryFileSystem): TableMeta[] {
  const keys = Array.from({ length: 20 }, (_, n) => [`k${10 + n}`, 100 + n, "deep"] as const);
  return [writeTable(fs, 5, 6, [["a", 1, "old"], ...keys]), writeTable(fs, 6, 5, [["a", 50, "new"]])];
}

test("a high sequence number in a table does not make all its entries newer", async () => {
  const fs = new MemoryFileSystem();
  writeTwoLevels(fs);
  await repaired(fs);
  const contents = await reopened(fs);
  expect([contents.size, contents.get("a")]).toEqual([21, "new"]);
});

test("entries that are saved from a deep table stay older than those of newer tables", async () => {
  const fs = new MemoryFileSystem();
  const tables = writeTwoLevels(fs);
  const state = { nextFileNumber: 8, lastSequence: 200, flushedRecord: 0, tables };
  (await ManifestWriter.create(fs, DIRECTORY, 7, state)).close();
  const { out } = await run(fs, "dump", `${DIRECTORY}/000005.table`);
  damage(fs, "000005.table", Number([...out.matchAll(/data block at (\d+)/g)].at(-1)![1]));
  expect(await repaired(fs)).toMatch(/000005\.table: \d\d entries of 21 are written/);
  const contents = await reopened(fs);
  expect(contents.get("a")).toBe("new");
  expect(contents.size).toBeGreaterThan(15);
});

test("the log is newer than entries of tables with unknown numbers", async () => {
  const fs = new MemoryFileSystem();
  const engine = await openStore(fs, DIRECTORY, UNCOMPACTED);
  const batch = engine.newBatch();
  for (let n = 0; n < 200; n++) batch.put(utf8(keyOf(n)), utf8("table"));
  // Without the log, so that it has few batches and the table has high sequence numbers.
  engine.writeUnlogged(batch);
  await engine.flush();
  await fill(engine, 0, 10, "log");
  await engine.close();
  fs.remove(`${DIRECTORY}/CURRENT`);
  for (const manifest of filesOf(fs, "manifest")) fs.remove(`${DIRECTORY}/${manifest}`);
  damage(fs, filesOf(fs, "table")[0]!, 1000);
  expect(await repaired(fs)).toContain("The manifest can't be read at all");
  const contents = await reopened(fs);
  for (let n = 0; n < 10; n++) expect(contents.get(keyOf(n))).toBe(`log of ${n}`);
  expect(contents.size).toBeGreaterThan(150);
});

test("range deletes survive damage to another block", async () => {
  const fs = new MemoryFileSystem();
  await makeStore(fs, UNCOMPACTED);
  damage(fs, filesOf(fs, "table").at(-1)!, 10);
  expect(await repaired(fs)).not.toContain("deletes of ranges");
  const contents = await reopened(fs);
  for (let n = 400; n < 420; n++) expect(contents.has(keyOf(n))).toBe(false);
});

test("blocks behind a damaged index and a damaged block are found", async () => {
  const fs = new MemoryFileSystem();
  const before = await makePlainStore(fs, { ...SMALL, partitionBytes: 10_000 });
  const table = filesOf(fs, "table")[1]!;
  const { out } = await run(fs, "dump", `${DIRECTORY}/${table}`);
  const blocks = [...out.matchAll(/data block at (\d+).*?(?=data block|$)/gs)];
  const second = blocks[1]!;
  const entries = second[0].match(/ put /g)!.length;
  damage(fs, table, Number(second[1]) + 20);
  damage(fs, table, Number(/partition at (\d+)/.exec(out)![1]) + 20);
  expect(await repaired(fs)).toContain(`${table}: ${entries} entries are lost`);
  expect((await reopened(fs)).size).toBe(before.size - entries);
});

test("a page that the disk cannot read counts as damage in any file", async () => {
  const whole = new MemoryFileSystem();
  await makeStore(whole);
  const { size } = await reopened(whole.copy());
  for (const [name, page, lostMax] of [
    [filesOf(whole, "table")[0]!, 0, 250],
    [filesOf(whole, "manifest")[0]!, 0, 0],
    ["CURRENT", 0, 0],
    [filesOf(whole, "wal")[0]!, 5, 100],
  ] as const) {
    const fs = whole.copy();
    const heal = failReads(fs, `${DIRECTORY}/${name}`, page * 4096);
    expect(await run(fs, "verify", DIRECTORY)).toMatchObject({
      code: 1,
      out: expect.stringContaining(`${name}: offset ${page * 4096}: cannot read`),
    });
    // The repair replaces `CURRENT` by a new file of the same name.
    fs.onOperation = (operation) => void (operation === "rename" && heal());
    await repaired(fs);
    expect([name, (await reopened(fs)).size >= size - lostMax]).toEqual([name, true]);
  }
});

test("a repair stops if a further page becomes unreadable, whose keys the plan has not named", async () => {
  const fs = new MemoryFileSystem();
  await makeStore(fs);
  const table = filesOf(fs, "table")[0]!;
  damage(fs, table, 100);
  const before = imageOf(fs);
  fs.onOperation = (operation) => void (operation === "create" && failReads(fs, `${DIRECTORY}/${table}`, 0));
  expect(await run(fs, "repair", DIRECTORY, "--yes")).toMatchObject({
    code: 2,
    err: expect.stringContaining("run the repair again"),
  });
  expect(imageOf(fs)).toEqual(before);
});

test("a repair that a disk error stops leaves no files behind", async () => {
  const damaged = new MemoryFileSystem();
  await makeStore(damaged);
  damage(damaged, filesOf(damaged, "wal")[0]!, 23_300);
  damage(damaged, filesOf(damaged, "table")[1]!, 100);
  const before = imageOf(damaged);
  for (const failing of ["link", "syncDirectory", "makeDirectory"]) {
    const fs = damaged.copy();
    fs.onOperation = (operation, path) => {
      if (operation === failing) throw new FileError("EIO", `${operation} ${path}: no`);
    };
    const { code, err } = await run(fs, "repair", DIRECTORY, "--yes");
    expect([failing, code, err]).toEqual([failing, 2, expect.stringContaining("no")]);
    expect([failing, imageOf(fs)]).toEqual([failing, before]);
    fs.onOperation = undefined;
    await repaired(fs);
  }
});

test("tables that an edit removed do not reappear", async () => {
  const fs = new MemoryFileSystem();
  const engine = await openStore(fs, DIRECTORY, { ...SMALL, manifestBytes: 1_000_000 });
  await fill(engine, 0, 200, "old");
  await engine.flush();
  // A reader keeps the files of tables that a compaction replaces.
  const reader = engine.iterate({});
  const batch = engine.newBatch();
  batch.deleteRange(utf8(keyOf(0)), utf8(keyOf(150)));
  await engine.write(batch);
  await engine.compact();
  const before = contentsOf(engine);
  expect(before.size).toBe(50);
  // The process ends before it removes them.
  const disk = fs.copy();
  reader.close();
  await engine.close();
  expect(filesOf(disk, "table").length).toBeGreaterThan(1);
  disk.remove(`${DIRECTORY}/CURRENT`);
  // The last record of the manifest is damaged: there may have been more.
  const manifest = filesOf(disk, "manifest").at(-1)!;
  const size = disk.readFile(`${DIRECTORY}/${manifest}`).length;
  const bytes = new Uint8Array(size + 60);
  bytes.set(disk.readFile(`${DIRECTORY}/${manifest}`));
  disk.writeFile(`${DIRECTORY}/${manifest}`, bytes);
  const out = await repaired(disk);
  expect(out).toMatch(/that an earlier manifest edit had removed/);
  expect(await reopened(disk)).toEqual(before);
});

test("a repair can be repeated after a power loss at any operation, and loses nothing more", async () => {
  for (const kind of ["table and log", "manifest"]) {
    const damaged = new MemoryFileSystem();
    await makeStore(damaged);
    if (kind === "manifest") damaged.remove(`${DIRECTORY}/CURRENT`);
    else damage(damaged, filesOf(damaged, "wal")[0]!, 23_300);
    damage(damaged, filesOf(damaged, "table")[1]!, 100);
    const before = imageOf(damaged);
    const done = damaged.copy();
    expect((await run(done, "repair", DIRECTORY, "--yes")).code).toBe(0);
    const expected = await reopened(done);
    let crashes = 0;
    for (let at = 1; ; at++) {
      const random = seededRandom(at);
      const fs = damaged.copy();
      let count = 0;
      let survivor: MemoryFileSystem | undefined;
      fs.onOperation = (_operation, path) => {
        if (++count !== at) return;
        survivor = fs.crash(random);
        throw new FileError("EIO", `${path}: the power failed`);
      };
      await run(fs, "repair", DIRECTORY, "--yes");
      if (survivor === undefined) break;
      crashes++;
      const disk: MemoryFileSystem = survivor;
      expectKept(disk, before);
      const again = await run(disk, "repair", DIRECTORY, "--yes");
      expect([kind, at, again.code, again.err]).toEqual([kind, at, 0, ""]);
      expect([kind, at, await reopened(disk)]).toEqual([kind, at, expected]);
    }
    expect(crashes).toBeGreaterThan(15);
  }
});

test("a repair on a full disk does not change the store", async () => {
  const fs = new MemoryFileSystem();
  await makeStore(fs);
  damage(fs, filesOf(fs, "table")[1]!, 100);
  const before = imageOf(fs);
  fs.capacityBytes = fs.usedBytes + 1000;
  const { code, err } = await run(fs, "repair", DIRECTORY, "--yes");
  expect([code, err]).toEqual([2, expect.stringContaining("no space left")]);
  expect(imageOf(fs)).toEqual(before);
  fs.capacityBytes = Number.POSITIVE_INFINITY;
  await repaired(fs);
});

test("a command that can't run exits with code 2", async () => {
  const fs = new MemoryFileSystem();
  await makeStore(fs);
  const failure = async (...args: string[]): Promise<string> => {
    const { code, out, err } = await run(fs, ...args);
    expect([code, out]).toEqual([2, ""]);
    return err;
  };
  expect(await failure("verify", "/d/nothing")).toBe(
    "error: there is no store in /d/nothing: it has no CURRENT, tables or logs\n",
  );
  expect(await failure("dump", "/d/nothing")).toContain("there is no file /d/nothing");
  fs.writeFile("/d/letter", utf8("dear reader"));
  expect(await failure("dump", "/d/letter")).toContain("does not have the name of a store file");
  expect(await failure("dump", `${DIRECTORY}/CURRENT`, "--limit", "few")).toContain(
    '--limit must be a number, found "few"',
  );
  expect(await failure("verfy", DIRECTORY)).toContain("(Did you mean verify?)");
  expect(await failure("verify")).toContain("missing required argument 'directory'");
  expect(await failure("repair", DIRECTORY, "--yess")).toContain("(Did you mean --yes?)");
  expect(await failure()).toContain("Usage: bun run engine");
  expect(await run(fs, "--help")).toMatchObject({ code: 0, out: expect.stringContaining("repair") });

  fs.writeFile(`${DIRECTORY}/LOCK`, new Uint8Array(0));
  const engine = await openStore(fs);
  expect(await failure("verify", DIRECTORY)).toBe("error: the store in /d/store is open already\n");
  expect(await failure("repair", DIRECTORY, "--yes")).toBe("error: the store in /d/store is open already\n");
  await engine.close();
  // Each command has released the lock.
  expect((await run(fs, "verify", DIRECTORY)).code).toBe(0);
  expect((await run(fs, "verify", DIRECTORY)).code).toBe(0);
});

test("verify --json prints one object, also with problems", async () => {
  const fs = new MemoryFileSystem();
  await makeStore(fs);
  damage(fs, filesOf(fs, "table")[1]!, 100);
  const { code, out } = await run(fs, "verify", DIRECTORY, "--json");
  expect(code).toBe(1);
  const report = JSON.parse(out);
  expect(report.problems).toHaveLength(1);
  expect(report.problems[0]).toMatchObject({ path: `${DIRECTORY}/${filesOf(fs, "table")[1]}`, offset: 0 });
});

test("leftover files are reported as notes, not as problems", async () => {
  const fs = new MemoryFileSystem();
  await makeStore(fs);
  fs.writeFile(`${DIRECTORY}/000777.table`, new Uint8Array(10));
  fs.writeFile(`${DIRECTORY}/CURRENT.tmp`, new Uint8Array(10));
  fs.writeFile(`${DIRECTORY}/letter`, new Uint8Array(10));
  const { code, out } = await run(fs, "verify", DIRECTORY);
  expect(code).toBe(0);
  expect(out).toContain("000777.table: not part of the store; removed when the store is opened");
  expect(out).toContain("CURRENT.tmp: left over");
  expect(out).toContain("letter: not a file of the store; it stays");
});

test("bytes after the last record are reported only for the newest log file, since older ones are reused", async () => {
  const fs = new MemoryFileSystem();
  const engine = await openStore(fs, DIRECTORY, { ...SMALL, memtableBytes: 1 << 20, walFileBytes: 2000 });
  await fill(engine, 0, 300, "value");
  const killed = fs.copy();
  const logs = filesOf(killed, "wal").map((name) => `${DIRECTORY}/${name}`);
  expect(logs.length).toBeGreaterThan(4);
  for (const path of logs)
    killed.writeFile(path, Buffer.concat([killed.readFile(path), new Uint8Array(100)]));
  const { code, out } = await run(killed, "verify", DIRECTORY);
  expect(code).toBe(0);
  expect(out.match(/\S+ offset \d+: the log ends here/g)?.length).toBe(1);
});
