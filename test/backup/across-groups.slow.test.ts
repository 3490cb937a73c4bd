/** Backups, restores and watches of a cluster with transactions across groups. */
import { expect, test } from "bun:test";
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { LOWEST_LEVEL } from "../../protocol/feature-level.ts";
import { type Backup, findBackup } from "../../src/backup/format/backups.ts";
import { writeJson } from "../../src/backup/format/json-file.ts";
import { ARCHIVE_FILE, segmentName } from "../../src/backup/format/manifest.ts";
import { restore } from "../../src/backup/restore/restore.ts";
import { ClusterSource } from "../../src/backup/take/cluster-source.ts";
import { follow } from "../../src/backup/take/follow.ts";
import { verifyAll } from "../../src/backup/verify-all.ts";
import { connect } from "../../src/client/client.ts";
import { Client } from "../../src/client/cluster-client.ts";
import { backupJob, openTarget, savedStrings, TestStore, takeBackup } from "../support/backups.ts";
import { untilCurrent } from "../support/followed-backup.ts";
import { laneTimeouts } from "../support/lanes.ts";
import { keyPerShard } from "../support/server/groups.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";

const SHARDS = 4;
const [A, B, C, D] = keyPerShard(SHARDS) as [string, string, string, string];
const ITEMS = Array.from({ length: 300 }, (_, n) => `item ${n}`.padEnd(60, "."));

async function startNode(groups = SHARDS) {
  const { handler, node, port } = (await startMemoryNodes(1, { shards: SHARDS, groups }))[0]!;
  const client = await connect(`127.0.0.1:${port}`, laneTimeouts().client);
  const redis = await RespClient.connect(port);
  const multi = async (...commands: string[][]): Promise<void> =>
    expect((await redis.pipeline([["MULTI"], ...commands, ["EXEC"]])).at(-1)).toStartWith(
      `*${commands.length}`,
    );
  return {
    client,
    handler,
    redis,
    multi,
    transfer: () => multi(["DECR", A], ["INCR", D]),
    balances: () => Promise.all([A, D].map((key) => client.getText(key))),
    async [Symbol.asyncDispose]() {
      redis[Symbol.dispose]();
      await client.close();
      await node.stop();
    },
  };
}

test.each([
  ["the first one of the cluster", 0],
  ["not the first one", 1],
])(
  "below level 10, a backup completes a transaction between its snapshots that is %s",
  async (_, earlier) => {
    await using original = await startNode();
    using store = new TestStore();
    if (earlier > 0) await original.transfer();
    let transfers = earlier;
    store.beforeWrite(async (name, writes) => {
      if (name !== "group-0001" || writes > 0) return;
      await original.transfer();
      transfers++;
    });
    const { handler } = original;
    handler.topology = { ...(await handler.ownTopology()), featureLevel: LOWEST_LEVEL.level };
    const backup = await takeBackup(original.client, store);
    const saved = await savedStrings(backup);
    expect([saved.get(A) ?? "0", saved.get(D)]).toEqual([`${1 - transfers}`, `${transfers}`]);
    expect(backup.untilMs).toBe(backup.fromMs);
    expect(backup.archive!.untilMs).toBeGreaterThanOrEqual(backup.fromMs);
    const { location } = backup.files.store;
    expect(JSON.parse(readFileSync(join(location, "manifest.json"), "utf8")).format).toBe(4);

    await using restored = await startNode(2);
    await restore(store, restored.client, backupJob());
    expect(await restored.balances()).toEqual([`${-transfers}`, `${transfers}`]);

    // The snapshots alone are not intact.
    rmSync(join(location, segmentName(1)));
    expect(await verifyAll(backupJob(), store)).toMatchObject([{ state: "damaged", intact: undefined }]);
  },
);

test("collections of the coordinator survive two restores, and new ones get other ids", async () => {
  const lists = [A, B, C].map((key) => ITEMS.map((item) => key + item));
  await using first = await startNode();
  await using second = await startNode();
  await using third = await startNode(1);
  for (const [at, [from, to]] of [[first, second] as const, [second, third] as const].entries()) {
    using store = new TestStore();
    await from.multi(["RPUSH", `{${A}}${at}`, ...lists[at]!], ["INCR", D]);
    await takeBackup(from.client, store);
    await restore(store, to.client, backupJob());
  }
  await third.multi(["RPUSH", `{${A}}2`, ...lists[2]!], ["INCR", D]);
  for (const [at, list] of lists.entries())
    expect(await third.client.command(["LRANGE", `{${A}}${at}`, "0", "-1"])).toEqual(list);
});

/** Resolves when the backup covers the present. The result stops it. */
async function startFollowing(client: Client, store: TestStore): Promise<() => Promise<Backup>> {
  const job = backupJob();
  const source = await ClusterSource.open(job, Client.runnerOf(client));
  const options = { intervalMs: 100, snapshotEveryMs: 3_600_000, keep: undefined };
  const following = follow(job, source, await openTarget(client, store, job), options);
  await untilCurrent(store);
  return () => {
    job.stop();
    return following;
  };
}

test("a restore without a time leaves out a transaction that is later than the end of the slowest group", async () => {
  await using original = await startNode();
  using store = new TestStore();
  const stop = await startFollowing(original.client, store);
  await original.transfer();
  await untilCurrent(store);
  await original.transfer();
  const { archive, files } = await stop();
  await writeJson(files.store, ARCHIVE_FILE, { ...archive!, untilMs: archive!.commitMs! - 1 });
  await using restored = await startNode();
  await restore(store, restored.client, backupJob());
  expect(await restored.balances()).toEqual(["-1", "1"]);
});

test("a restore into a cluster that has used the coordinator undoes a flush across groups", async () => {
  await using original = await startNode();
  using store = new TestStore();
  const stop = await startFollowing(original.client, store);
  await original.transfer();
  await untilCurrent(store);
  // A backup of one moment in the same target is not continued, and does not displace the archive.
  const target = await openTarget(original.client, store);
  await target.take();
  expect(await target.prune(1)).toEqual([]);
  await original.multi(["FLUSHDB"], ["SET", A, "after"], ["SET", D, "after"]);
  const { files } = await stop();
  expect((await findBackup(store)).files.backupId).toBe(files.backupId);
  const [flush, ...others] = (await verifyAll(backupJob(), files.store))[0]!.intact!.report.events;
  expect([flush!.endMs, others]).toEqual([flush!.timeMs, []]);

  await using restored = await startNode(2);
  await restored.transfer();
  await restored.redis.call("DEL", A, D);
  await restore(store, restored.client, backupJob(), { untilMs: flush!.timeMs });
  expect(await restored.balances()).toEqual(["-1", "1"]);
  await restored.transfer();
  expect(await restored.balances()).toEqual(["-2", "2"]);
});

test("a watcher gets each group's part as one transaction, with the deadlines of its keys", async () => {
  await using node = await startNode(2);
  using watcher = node.client.watch();
  await watcher.ready;
  await node.multi(["SET", A, "a"], ["SET", D, "d", "EX", "1000"], ["SET", B, "b"]);
  const events = [];
  for await (const event of watcher) if (events.push(event) === 3) break;
  const byKey = new Map(events.map((event) => [event.keyText, event]));
  expect([A, B, D].map((key) => byKey.get(key))).toMatchObject([
    { kind: "put", more: true },
    { kind: "put", more: false },
    { kind: "put", more: false, expiresAtMs: await node.client.expiresAt(D) },
  ]);
});
