/** Two commands that write to one target, in a directory and in S3. */
import { describe, expect, test } from "bun:test";
import { type Backup, findBackup, openBackup } from "../../src/backup/format/backups.ts";
import { archivedChanges } from "../../src/backup/format/reader.ts";
import { verifyBackup } from "../../src/backup/format/verify.ts";
import { openStore } from "../../src/backup/store/open-store.ts";
import type { BackupStore } from "../../src/backup/store/store.ts";
import { ClusterSource } from "../../src/backup/take/cluster-source.ts";
import { type FollowOptions, follow } from "../../src/backup/take/follow.ts";
import { connect } from "../../src/client/client.ts";
import { Client } from "../../src/client/cluster-client.ts";
import { fromUtf8 } from "../../src/lib/bytes.ts";
import { backupJob, openTarget, savedStrings, TestStore, takeBackup } from "../support/backups.ts";
import { eventually } from "../support/eventually.ts";
import { untilCurrent } from "../support/followed-backup.ts";
import { MockS3 } from "../support/mock-s3.ts";
import { BUCKET } from "../support/s3-server.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";

async function setUp(kind: string) {
  const [only] = await startMemoryNodes(1, { shards: 2, groups: 1 });
  const client = await connect(`127.0.0.1:${only!.port}`);
  const s3 = new MockS3();
  const directory = new TestStore();
  let beforeWrite: (name: string) => Promise<void> | undefined = () => undefined;
  directory.beforeWrite((name) => beforeWrite(name));
  s3.fault = async ({ method, key }) => void (method === "PUT" && (await beforeWrite(key)));
  const store = kind === "S3" ? openStore(`s3://${BUCKET}/target`, s3.variables, backupJob()) : directory;
  const started: { stop(): Promise<unknown> }[] = [];

  /** Holds the next write of this file, after the command has checked that it may write it. */
  const pauseAt = (file: string) => {
    const [reached, resumed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    beforeWrite = (name) => {
      if (!name.includes(file)) return undefined;
      beforeWrite = () => undefined;
      reached.resolve();
      return resumed.promise;
    };
    return { reached: reached.promise, resume: resumed.resolve };
  };
  const start = async (options: Partial<FollowOptions> = {}) => {
    const job = backupJob();
    const source = await ClusterSource.open(job, Client.runnerOf(client));
    const settings = { intervalMs: 20, snapshotEveryMs: 1e9, keep: undefined, ...options };
    const ended = follow(job, source, await openTarget(client, store, job), settings);
    ended.catch(() => {});
    const command = {
      ended,
      following: () => eventually("it follows", () => job.warnings.join().includes("following into")),
      stop: (): Promise<Backup> => {
        job.stop();
        return ended;
      },
    };
    started.push(command);
    return command;
  };
  const tearDown = async (): Promise<void> => {
    await Promise.allSettled(started.map((command) => command.stop()));
    client.close();
    await only!.node.stop();
    s3[Symbol.dispose]();
    directory[Symbol.dispose]();
  };
  return { client, store, pauseAt, start, [Symbol.asyncDispose]: tearDown };
}

/** The keys that a restore without a time would write. */
async function restoredKeys(store: BackupStore): Promise<string[]> {
  const backup = await findBackup(store);
  await verifyBackup(backup);
  const keys = [...(await savedStrings(backup)).keys()];
  for (const change of (await Array.fromAsync(archivedChanges(backup))).flat())
    if (change.kind === "effects")
      for (const each of change.mutations) if (each.kind === "put") keys.push(fromUtf8(each.key));
  return keys;
}

describe.each(["a directory", "S3"])("in %s", (kind) => {
  test.each(["changes-", "archive.json"])(
    "a replaced --follow that was writing %s changes nothing",
    async (file) => {
      await using target = await setUp(kind);
      const { client, store } = target;
      const first = await target.start();
      await first.following();
      await untilCurrent(store);
      const pause = target.pauseAt(file);
      await client.put("a", "1");
      await pause.reached;
      await client.put("b", "1");
      const second = await target.start();
      await second.following();
      await untilCurrent(store);
      pause.resume();
      await expect(first.ended).rejects.toMatchObject({ code: "REPLACED" });
      await client.put("c", "1");
      await second.stop();
      expect(await restoredKeys(store)).toEqual(["a", "b", "c"]);
    },
  );

  test("only one --follow remains if the second begins during the first's next snapshot", async () => {
    await using target = await setUp(kind);
    const first = await target.start({ snapshotEveryMs: 500 });
    await first.following();
    const pause = target.pauseAt("group-");
    await pause.reached;
    const second = await target.start();
    await second.following();
    await untilCurrent(target.store);
    await target.client.put("late", "1");
    await untilCurrent(target.store);
    pause.resume();
    await expect(Promise.race([first.ended, second.ended])).rejects.toMatchObject({ code: "REPLACED" });
    await Promise.allSettled([first.stop(), second.stop()]);
    expect(await restoredKeys(target.store)).toEqual(["late"]);
  });

  test("of two --follow that begin on an empty target, the first exits", async () => {
    await using target = await setUp(kind);
    const pause = target.pauseAt("group-");
    const first = await target.start();
    await pause.reached;
    const second = await target.start();
    await second.following();
    pause.resume();
    await expect(first.ended).rejects.toMatchObject({ code: "REPLACED" });
    await target.client.put("late", "1");
    await second.stop();
    expect(await restoredKeys(target.store)).toEqual(["late"]);
  });

  test("an older archive that has outlived a newer one is restored, kept and continued", async () => {
    await using target = await setUp(kind);
    const { client, store } = target;
    const pause = target.pauseAt("group-");
    const first = await target.start({ keep: 1 });
    await pause.reached;
    const second = await target.start();
    await second.following();
    await second.stop();
    pause.resume();
    await first.following();
    await client.put("late", "1");
    const { manifest } = await first.stop();
    expect(await restoredKeys(store)).toEqual(["late"]);
    expect(await (await openTarget(client, store)).prune(1)).toEqual([]);
    const third = await target.start();
    await third.following();
    expect((await third.stop()).manifest.id).toBe(manifest.id);
  });

  test("--keep spares the snapshot that a --follow is saving", async () => {
    await using target = await setUp(kind);
    const { client, store } = target;
    const pause = target.pauseAt("group-");
    const following = await target.start();
    await pause.reached;
    await takeBackup(client, store);
    const deleted = await (await openTarget(client, store)).prune(1);
    pause.resume();
    expect(deleted).toEqual([]);
    await following.following();
    await client.put("late", "1");
    await following.stop();
    expect(await restoredKeys(store)).toEqual(["late"]);
  });

  test("a --follow whose backup was deleted exits, and leaves nothing of it", async () => {
    await using target = await setUp(kind);
    const following = await target.start({ intervalMs: 1e6 });
    await following.following();
    const { files } = await findBackup(target.store);
    await files.store.removeAll();
    await expect(following.stop()).rejects.toMatchObject({ code: "REPLACED" });
    expect([await openBackup(files.store), await target.store.list()]).toEqual([undefined, []]);
  });
});
