import { expect, test } from "bun:test";
import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { logIndex } from "../../protocol/ids.ts";
import { type Backup, findBackup } from "../../src/backup/format/backups.ts";
import { writeJson } from "../../src/backup/format/json-file.ts";
import { archivedChanges } from "../../src/backup/format/reader.ts";
import { verifyBackup } from "../../src/backup/format/verify.ts";
import type { BackupStore } from "../../src/backup/store/store.ts";
import { ClusterSource } from "../../src/backup/take/cluster-source.ts";
import { type FollowOptions, follow } from "../../src/backup/take/follow.ts";
import { Target } from "../../src/backup/take/target.ts";
import { connect } from "../../src/client/client.ts";
import { Client } from "../../src/client/cluster-client.ts";
import { fromUtf8 } from "../../src/lib/bytes.ts";
import { backupJob, openTarget, savedStrings, TestStore, takeBackup } from "../support/backups.ts";
import { eventually } from "../support/eventually.ts";
import { keyPerShard } from "../support/server/groups.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";

const SHARDS = 4;
const KEYS = keyPerShard(SHARDS);

async function startCluster(count = 1) {
  const nodes = await startMemoryNodes(count, { shards: SHARDS, groups: 1 });
  const client = await connect(nodes.map(({ port }) => `127.0.0.1:${port}`).join());
  const store = new TestStore();
  const stop = async (): Promise<void> => {
    client.close();
    for (const { node } of nodes) await node.stop();
    store[Symbol.dispose]();
  };
  return { client, nodes, store, [Symbol.asyncDispose]: stop };
}

async function startFollowing(client: Client, store: BackupStore, options: Partial<FollowOptions> = {}) {
  const job = backupJob();
  const source = await ClusterSource.open(job, Client.runnerOf(client));
  const settings = { intervalMs: 20, snapshotEveryMs: 1e9, keep: undefined, ...options };
  const ended = follow(job, source, await Target.open(job, store, source), settings);
  ended.catch(() => {});
  const says = (text: string, times = 1) =>
    eventually(text, () => job.warnings.filter((line) => line.includes(text)).length >= times);
  await says("following into");
  const stop = (): Promise<Backup> => {
    job.stop();
    return ended;
  };
  return { ended, says, stop, warnings: job.warnings };
}

/** A time that is later than all writes so far, and earlier than all that follow. */
async function moment(): Promise<number> {
  const timeMs = Date.now() + 1;
  await eventually("the clock advances", () => Date.now() > timeMs);
  return timeMs;
}

/** The values that `key` had, from the snapshot on. */
async function valuesOf(backup: Backup, key: string, untilMs = backup.untilMs): Promise<string[]> {
  const values = [(await savedStrings(backup)).get(key)!];
  for (const change of (await Array.fromAsync(archivedChanges(backup))).flat()) {
    if (change.kind !== "effects" || change.timeMs > untilMs) continue;
    for (const each of change.mutations)
      if (each.kind === "put" && fromUtf8(each.key) === key) values.push(fromUtf8(each.value));
  }
  return values;
}

const numbers = (first: number, last: number): string[] =>
  Array.from({ length: last - first + 1 }, (_, n) => String(first + n));

test("the archive has each write after the snapshot once, across a split, a failover and a restart of the command", async () => {
  await using cluster = await startCluster(3);
  const { client, nodes, store } = cluster;
  let round = 0;
  const write = (): Promise<unknown> => {
    round++;
    return Promise.all(KEYS.map((key) => client.increment(key)));
  };
  await write();
  // These writes are both in the log that is being archived and, for the second group, in the snapshot.
  await client.splitGroup(2);
  store.beforeWrite(async (name, writes) => {
    if (name.startsWith("group") && writes === 0) await write();
  });
  const first = await startFollowing(client, store);
  await client.splitGroup(1);
  await write();
  const [roundThen, thenMs] = [round, await moment()];
  const leader = await eventually(
    "shard 0 has a leader",
    async () => (await client.topology()).shards[0]!.leader ?? undefined,
  );
  await nodes.splice(Number(leader.slice(1)) - 1, 1)[0]!.node.stop();
  await write();
  await first.stop();
  await write();
  const second = await startFollowing(client, store);
  await write();
  await second.stop();

  expect(await store.list()).toHaveLength(1);
  const backup = await findBackup(store, thenMs);
  for (const [shard, key] of KEYS.entries()) {
    const saved = shard < 2 ? 1 : 2;
    expect(await valuesOf(backup, key)).toEqual(numbers(saved, round));
    expect(await valuesOf(backup, key, thenMs)).toEqual(numbers(saved, roundThen));
  }
  rmSync(join(backup.files.store.location, "changes-000000001"));
  await expect(verifyBackup(backup)).rejects.toThrow("changes-000000001 is missing");
});

test("an idle cluster is covered, and flushes, drops and new keyspaces have their times", async () => {
  await using cluster = await startCluster();
  const { client, store } = cluster;
  await client.createKeyspace("orders");
  await client.putMany(KEYS.map((key) => [key, key]));
  const following = await startFollowing(client, store);
  const idleMs = await moment();
  await eventually("the idle time is covered", () => findBackup(store, idleMs));
  await client.command(["FLUSHDB"]);
  const flushedMs = await moment();
  await client.dropKeyspace("orders");
  await client.createKeyspace("carts");
  await (await client.keyspace("carts")).put("k", "v");
  const writtenMs = await moment();
  await client.createKeyspace("last");
  const { events, catalogAt } = await verifyBackup(await following.stop());
  expect(events).toMatchObject([
    { kind: "flush", keyspaces: ["default"] },
    { kind: "drop", keyspaces: ["orders"] },
  ]);
  expect(events[0]!.timeMs).toBeWithin(idleMs + 1, flushedMs);
  const namesAt = (timeMs?: number): string[] => catalogAt(timeMs).keyspaces.live.map(({ name }) => name);
  expect(namesAt(flushedMs)).toEqual(["orders"]);
  expect(namesAt(writtenMs)).toContain("carts");
  expect(namesAt(writtenMs)).not.toContain("last");
  expect(namesAt()).toEqual(["carts", "last"]);
});

test("a transaction that takes several pages is archived as one record", async () => {
  await using cluster = await startCluster();
  const following = await startFollowing(cluster.client, cluster.store);
  await cluster.client.batch(numbers(1, 14).map((n) => [`{tag}${n}`, new Uint8Array(1_000_000)]));
  const changes = (await Array.fromAsync(archivedChanges(await following.stop()))).flat();
  expect(changes.flatMap((change) => (change.kind === "effects" ? change.mutations.length : []))).toEqual([
    14,
  ]);
});

test("after a gap, a new snapshot is taken and the missing times are named", async () => {
  await using cluster = await startCluster();
  const { client, store } = cluster;
  await client.createKeyspace("orders");
  const old = await (await startFollowing(client, store)).stop();
  // The log of a new group begins after entry 1.
  const positions = old.archive!.positions.map((position) => ({ ...position, index: logIndex(1) }));
  await writeJson(old.files.store, "archive.json", { ...old.archive!, positions });
  const missedMs = await moment();
  await client.put("missed", "1");
  await client.dropKeyspace("orders");
  const following = await startFollowing(client, store);
  await following.says("no backup covers the times between");
  expect(await savedStrings(await following.stop())).toEqual(new Map([["missed", "1"]]));
  await expect(findBackup(store, missedMs)).rejects.toMatchObject({ code: "NO_BACKUP" });
  const { catalogAt } = await verifyBackup(await findBackup(old.files.store));
  expect(catalogAt().keyspaces.live).toMatchObject([{ name: "orders" }]);
});

test("regular snapshots leave no gap, and replace the oldest backups", async () => {
  await using cluster = await startCluster();
  const { client, store } = cluster;
  const following = await startFollowing(client, store, { snapshotEveryMs: 100, keep: 2 });
  await following.says("deleted");
  const newest = await following.stop();
  expect(following.warnings.join()).not.toContain("warning");
  const [older] = readdirSync(store.location).sort();
  expect(await store.list()).toHaveLength(2);
  expect((await findBackup(store.child(older!))).untilMs).toBeGreaterThanOrEqual(newest.fromMs);
});

test("a second process takes the archive over, and a full disk ends it without damage", async () => {
  await using cluster = await startCluster();
  const { client, store } = cluster;
  await client.put("k", "0");
  const first = await startFollowing(client, store, { intervalMs: 1e6 });
  const second = await startFollowing(client, store);
  await client.put("k", "1");
  await expect(first.stop()).rejects.toMatchObject({ code: "REPLACED" });
  store.beforeWrite((name) => {
    if (name === "archive.json") throw new Error("ENOSPC");
  });
  await client.put("k", "2");
  await expect(second.ended).rejects.toThrow("ENOSPC");
  store.beforeWrite(() => {});
  expect(await valuesOf(await (await startFollowing(client, store)).stop(), "k")).toEqual(["0", "1", "2"]);
});

test("a scheduled backup into the same target neither deletes nor hides the running archive", async () => {
  await using cluster = await startCluster();
  const { client, store } = cluster;
  const following = await startFollowing(client, store, { intervalMs: 1e6 });
  await moment();
  await takeBackup(client, store);
  expect(await (await openTarget(client, store)).prune(1)).toEqual([]);
  await client.put("k", "later");
  await moment();
  const { manifest } = await following.stop();
  expect((await findBackup(store)).manifest.id).toBe(manifest.id);
});

test("an archive that has lost a file is not continued", async () => {
  await using cluster = await startCluster();
  const { client, store } = cluster;
  const old = await (await startFollowing(client, store)).stop();
  await old.files.store.remove("changes-000000001");
  await verifyBackup(await (await startFollowing(client, store)).stop());
});

test("a restore without a time takes the archive, not a later snapshot that covers less", async () => {
  await using cluster = await startCluster();
  const { client, store } = cluster;
  const following = await startFollowing(client, store);
  await takeBackup(client, store);
  await moment();
  const { manifest } = await following.stop();
  expect((await findBackup(store)).manifest.id).toBe(manifest.id);
});

test("the time of a drop brings the keyspace back, although its name was used again before the drop was noticed", async () => {
  await using cluster = await startCluster();
  const { client, store } = cluster;
  await client.createKeyspace("orders");
  const { manifest } = await (await startFollowing(client, store)).stop();
  await client.dropKeyspace("orders");
  await client.createKeyspace("orders");
  await (await client.keyspace("orders")).put("k", "new");
  await moment();
  await client.createKeyspace("carts");
  const { events, catalogAt } = await verifyBackup(await (await startFollowing(client, store)).stop());
  expect(catalogAt(events[0]!.timeMs - 1).keyspaces.live).toEqual(manifest.catalog.keyspaces.live);
});
