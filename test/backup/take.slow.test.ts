import { afterAll, describe, expect, test } from "bun:test";
import { readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { RowWriter, type SnapshotRow } from "../../protocol/client/backup-rows.ts";
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../../protocol/limits.ts";
import { findBackup } from "../../src/backup/format/backups.ts";
import { leaderlessRecords, snapshotRows } from "../../src/backup/format/reader.ts";
import { verifyBackup } from "../../src/backup/format/verify.ts";
import { verifyAll } from "../../src/backup/verify-all.ts";
import { connect } from "../../src/client/client.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { totalOf } from "../../src/leaderless/core/counter.ts";
import { decodeRecord } from "../../src/leaderless/core/record-format.ts";
import { fromUtf8 } from "../../src/lib/bytes.ts";
import { backupJob, openTarget, savedStrings, TestStore, takeBackup } from "../support/backups.ts";
import { laneTimeouts } from "../support/lanes.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";

async function startNode() {
  const [only] = await startMemoryNodes(1, { shards: 8, groups: 2 });
  const client = await connect(`127.0.0.1:${only!.port}`, laneTimeouts().client);
  const stop = async (): Promise<void> => {
    client.close();
    await only!.node.stop();
  };
  return { client, [Symbol.asyncDispose]: stop };
}

const node = await startNode();
const { client } = node;
afterAll(() => node[Symbol.asyncDispose]());
await client.putMany(Array.from({ length: 100 }, (_, n) => [`k${n}`, `v${n}`]));

test("a backup has values at their limits, deadlines, pages, keyspaces and functions", async () => {
  await using own = await startNode();
  using store = new TestStore();
  const { client } = own;
  const [longKey, longValue] = ["k".repeat(KEY_BYTES_MAX), "v".repeat(VALUE_BYTES_MAX)];
  await client.put(longKey, longValue);
  await client.put("", "");
  await client.put("expiring", "x", { ttlMs: 3_600_000 });
  await client.put("deleted", "x");
  await client.delete("deleted");
  const { id } = await client.createKeyspace("orders", { colocated: true });
  await client.createKeyspace("dropped");
  await client.dropKeyspace("dropped");
  const fields = Array.from({ length: 4000 }, (_, n) => `field ${n}`);
  await (await client.keyspace("orders")).command(["HSET", "hash", ...fields]);
  await client.command([
    "FUNCTION",
    "LOAD",
    "#!lua name=lib\nredis.register_function('f', function() return 1 end)",
  ]);
  const beforeMs = Date.now();
  await takeBackup(client, store);

  const backup = await findBackup(store);
  expect(await savedStrings(backup)).toEqual(
    new Map([
      [longKey, longValue],
      ["", ""],
      ["expiring", "x"],
    ]),
  );
  const { catalog, groups } = backup.manifest;
  const rows = (await Promise.all(groups.map((group) => Array.fromAsync(snapshotRows(backup, group))))).flat(
    2,
  );
  expect(rows.filter((row) => row.kind === "value" && row.deadline !== 0)).toMatchObject([
    { deadline: await client.expiresAt("expiring") },
  ]);
  const ofHash = rows.filter(({ keyspace }) => keyspace === id);
  expect(ofHash[0]).toMatchObject({ kind: "value", isCollection: true });
  expect(
    ofHash
      .slice(1)
      .map(({ value }) => fromUtf8(value))
      .join(),
  ).toContain("field 3999");
  expect(catalog).toMatchObject({
    keyspaces: { next: id + 2, drops: 1, live: [{ id, name: "orders", colocated: true }] },
    functions: [{ name: "lib" }],
  });
  expect((await verifyBackup(backup)).keys).toBe(4);
  expect(backup.fromMs).toBeWithin(beforeMs, Date.now() + 1);
  expect((await client.status()).backupMs).toBe(backup.untilMs);
  const { location } = backup.files.store;
  for (const name of [".", ...readdirSync(location)])
    expect(statSync(join(location, name)).mode & 0o077).toBe(0);
});

test("leaderless keyspaces are saved with siblings and counters, and without deleted keys", async () => {
  await using own = await startNode();
  using store = new TestStore();
  const open = async (conflicts: "lww" | "siblings" | "counter") => {
    await own.client.createKeyspace(conflicts, { mode: "quorum", conflicts });
    return own.client.keyspace(conflicts);
  };
  const [plain, siblings, counters] = [await open("lww"), await open("siblings"), await open("counter")];
  await plain.putMany(Array.from({ length: 1200 }, (_, n) => [`{one shard}${n}`, "v"]));
  await plain.delete("{one shard}7");
  for (const key of ["{a}1", "{a}2"])
    for (const fill of ["a", "b"])
      await siblings.put(key, fill.repeat(key === "{a}1" ? 2 ** 20 : 7.5 * 2 ** 20));
  await counters.increment("visits", 41);
  const backup = await takeBackup(own.client, store);
  const [registers, withSiblings, [counter]] = (await Promise.all(
    backup.manifest.leaderless.map(async (saved) =>
      (
        await Array.fromAsync(leaderlessRecords(backup, saved))
      ).flatMap(({ records }) => records.map(({ value }) => decodeRecord(value))),
    ),
  )) as [unknown[], { values: unknown[] }[], Parameters<typeof totalOf>];
  expect(registers).toHaveLength(1199);
  expect(withSiblings.map(({ values }) => values.length)).toEqual([2, 2]);
  expect(totalOf(counter)).toBe(41n);
});

test("a keyspace that is dropped during the backup is saved whole or not at all", async () => {
  using store = new TestStore();
  await client.createKeyspace("early");
  await client.createKeyspace("late");
  await client.createKeyspace("leaderless", { mode: "quorum" });
  store.beforeWrite(async (name, writes) => {
    if (writes > 0) return;
    if (name === "group-0000") await client.dropKeyspace("early");
    if (name === "group-0004")
      await Promise.all(["late", "leaderless"].map((each) => client.dropKeyspace(each)));
  });
  const job = backupJob();
  const { manifest } = await takeBackup(client, store, job);
  expect(manifest.catalog.keyspaces.live.map(({ name }) => name)).toEqual(["early", "late"]);
  expect(job.warnings).toEqual(["left out keyspace leaderless: it was dropped during the backup"]);
});

describe("a target that is used again", () => {
  test.each(["group-0004", "manifest.json"])("keeps its backup if the disk is full at %s", async (full) => {
    using store = new TestStore();
    const { manifest } = await takeBackup(client, store);
    store.beforeWrite((name) => {
      if (name === full) throw new Error("ENOSPC");
    });
    await expect(takeBackup(client, store)).rejects.toThrow("ENOSPC");
    expect(await store.list()).toEqual([manifest.id]);
  });

  test("has nothing of interrupted backups, which release their snapshots", async () => {
    using store = new TestStore();
    for (let run = 0; run < 10; run++) {
      const job = backupJob();
      store.beforeWrite(job.stop);
      await expect(takeBackup(client, store, job)).rejects.toThrow("interrupted");
    }
    expect(await store.list()).toEqual([]);
  });

  test("offers the newest complete backup, and deletes only older ones", async () => {
    using store = new TestStore();
    const ids: string[] = [];
    for (let run = 0; run < 5; run++) ids.push((await takeBackup(client, store)).manifest.id);
    for (const killed of [ids[0]!, ids[4]!]) rmSync(join(store.location, killed, "manifest.json"));
    writeFileSync(join(store.location, "notes.txt"), "");
    expect((await findBackup(store)).manifest.id).toBe(ids[3]!);
    await expect(findBackup(store, 1)).rejects.toThrow(`covers 1970-01-01T00:00:00.001Z; it has`);
    await (await openTarget(client, store)).prune(2);
    expect((await store.list()).toSorted()).toEqual([ids[0]!, ...ids.slice(2), "notes.txt"]);
  });

  test("spares an overlapping backup, and deletes an incomplete one a day later", async () => {
    using store = new TestStore();
    const target = await openTarget(client, store);
    let overlapping: Promise<unknown> | undefined;
    const slow = new TestStore(store.location);
    slow.beforeWrite(async (name) => {
      if (name !== "group-0004") return;
      overlapping ??= target.take().then(() => target.prune(1));
      expect(await overlapping).toEqual([]);
    });
    await (await takeBackup(client, slow)).files.store.remove("manifest.json");
    const job = backupJob();
    const clock = Object.assign(systemClock(), { wallMs: () => Date.now() + 86_400_000 });
    const { manifest } = await takeBackup(client, store, { ...job, env: { ...job.env, clock } });
    await target.prune(1);
    expect(await store.list()).toEqual([manifest.id]);
  });

  test("deletes nothing if the content of the newest backup is damaged", async () => {
    using store = new TestStore();
    const target = await openTarget(client, store);
    await target.take();
    writeFileSync(join((await target.take()).files.store.location, "group-0004"), "garbage");
    await expect(target.prune(1)).rejects.toThrow(/group-0004.*no older backup was deleted/);
    expect(await store.list()).toHaveLength(2);
  });

  test("keeps the latest backup after the clock was set back", async () => {
    using store = new TestStore();
    const job = backupJob();
    const clock = Object.assign(systemClock(), { wallMs: () => Date.now() + 86_400_000 });
    await takeBackup(client, store, { ...job, env: { ...job.env, clock } });
    const target = await openTarget(client, store);
    const { manifest } = await target.take();
    await target.prune(1);
    expect(await store.list()).toEqual([manifest.id]);
  });

  test("fails a backup whose first files an overlapping run has deleted", async () => {
    using store = new TestStore();
    store.beforeWrite(async (name) => {
      if (name !== "group-0004") return;
      rmSync(join(store.location, (await store.list())[0]!, "group-0000"), { force: true });
    });
    await expect(takeBackup(client, store)).rejects.toThrow("group-0000");
    expect(await store.list()).toEqual([]);
  });

  test("does not count a backup with a missing file among those to keep", async () => {
    using store = new TestStore();
    const target = await openTarget(client, store);
    await target.take();
    await (await target.take()).files.store.remove("group-0004");
    await target.take();
    expect(await target.prune(2)).toEqual([]);
  });

  test("is refused for another cluster", async () => {
    await using other = await startNode();
    using store = new TestStore();
    await takeBackup(client, store);
    await expect(takeBackup(other.client, store)).rejects.toMatchObject({ code: "OTHER_CLUSTER" });
  });
});

test("verification finds any missing page of a collection, although the checksums are right", async () => {
  await using own = await startNode();
  using store = new TestStore();
  const { client } = own;
  const elements = Array.from({ length: 200 }, (_, n) => `${n}`.padEnd(n % 50 === 0 ? 3000 : 100));
  await client.command(["RPUSH", "{a}list", ...elements]);
  await client.command([
    "ZADD",
    "{a}zset",
    ...elements.slice(0, 20).flatMap((text) => [1, text.padEnd(300)]),
  ]);
  await client.command(["HSET", "{a}hash", "field", "v".repeat(100_000)]);
  const backup = await takeBackup(client, store);
  const { files, manifest } = backup;
  const group = manifest.groups.reduce((a, b) => (a.file.bytes > b.file.bytes ? a : b));
  const rows = (await Array.fromAsync(snapshotRows(backup, group))).flat();
  const verifyWithout = async (lost: SnapshotRow | undefined) => {
    const writer = new RowWriter();
    for (const row of rows) if (row !== lost) writer.add(row);
    const file = await files.write(group.file.name, [writer.take()]);
    return verifyBackup({ ...backup, manifest: { ...manifest, groups: [{ ...group, file }] } });
  };
  expect((await verifyWithout(undefined)).keys).toBe(3);
  const pages = rows.filter(({ kind }) => kind === "page");
  expect(pages.length).toBeGreaterThan(40);
  for (const page of pages)
    await expect(verifyWithout(page)).rejects.toThrow("lacks a valid page of the collection");
});

test("verification finds changed bytes, and cut, missing or swapped files", async () => {
  using store = new TestStore();
  const { location } = (await takeBackup(client, store)).files.store;
  const state = async (): Promise<string> => (await verifyAll(backupJob(), store))[0]!.state;
  const [first, second] = [join(location, "group-0000"), join(location, "group-0004")];
  for (const path of [first, join(location, "manifest.json")]) {
    const sound = readFileSync(path);
    const variants = [sound.subarray(0, -2), sound.subarray(0, 0), Buffer.concat([sound, Buffer.of(0)])];
    for (let at = 0; at < sound.length; at += path === first ? 3 : 17)
      variants.push(Buffer.from(sound.with(at, sound[at]! ^ 0x40)));
    for (const variant of variants) {
      writeFileSync(path, variant);
      expect(await state()).toBe("damaged");
    }
    writeFileSync(path, sound);
  }
  expect(await state()).toBe("ok");
  renameSync(second, first);
  expect(await state()).toBe("damaged");
});
