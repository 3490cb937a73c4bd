/** JSON documents and Bloom filters in backups. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { DEFAULT_KEYSPACE } from "../../protocol/ids.ts";
import { findBackup } from "../../src/backup/format/backups.ts";
import { ARCHIVE_FILE, MANIFEST_FILE } from "../../src/backup/format/manifest.ts";
import { type PrefixOptions, restorePrefix } from "../../src/backup/prefix/restore-prefix.ts";
import { restore } from "../../src/backup/restore/restore.ts";
import { ClusterSource } from "../../src/backup/take/cluster-source.ts";
import { follow } from "../../src/backup/take/follow.ts";
import { Client } from "../../src/client/cluster-client.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { backupJob, openTarget, TestStore, takeBackup } from "../support/backups.ts";
import { eventually } from "../support/eventually.ts";
import { untilCurrent } from "../support/followed-backup.ts";
import { startNode, stateOf, writeModuleKeys } from "../support/module-keys.ts";
import { testJob } from "../support/test-job.ts";

async function formatOf(store: TestStore, file: string): Promise<number> {
  const { manifest } = await findBackup(store);
  return JSON.parse(readFileSync(join(store.location, manifest.id, file), "utf8")).format;
}

function restoreKeys(store: TestStore, client: Client, options: Partial<PrefixOptions> = {}) {
  const all = { keyspace: DEFAULT_KEYSPACE, prefix: utf8(""), untilMs: undefined, confirm: () => true };
  return restorePrefix(store, client, testJob(), { ...all, ...options });
}

/** A time after all earlier writes, and before all later ones. */
async function moment(): Promise<number> {
  const timeMs = Date.now() + 2;
  await eventually("the moment has passed", () => Date.now() > timeMs + 2, { intervalMs: 1 });
  return timeMs;
}

test("a snapshot is restored whole or by keys", async () => {
  using store = new TestStore();
  await using source = await startNode();
  await writeModuleKeys(source.client);
  const state = await stateOf(source.client);
  await takeBackup(source.client, store);

  await using copy = await startNode();
  await restore(store, copy.client, testJob());
  expect(await stateOf(copy.client)).toEqual(state);

  await copy.client.command(["JSON.SET", "document", "$.z", 2]);
  await copy.client.command(["BF.ADD", "filter:large", "new"]);
  await copy.client.command(["DEL", "document:large", "filter"]);
  expect(await restoreKeys(store, copy.client)).toMatchObject({ create: 2, replace: 2 });
  expect(await stateOf(copy.client)).toEqual(state);
});

test("an archive restores any moment and deleted keys", async () => {
  using store = new TestStore();
  await using source = await startNode();
  const { client } = source;
  const job = backupJob();
  const options = { intervalMs: 50, snapshotEveryMs: 3_600_000, keep: undefined };
  const cluster = await ClusterSource.open(job, Client.runnerOf(client));
  const following = follow(job, cluster, await openTarget(client, store, job), options);
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(async () => {
    job.stop();
    await following;
  });
  await untilCurrent(store);

  await writeModuleKeys(client);
  await client.command(["JSON.ARRAPPEND", "document:large", "$", 7]);
  const state = await stateOf(client);
  const timeMs = await moment();
  await client.command(["JSON.DEL", "document:large"]);
  await client.command(["DEL", "filter:large"]);
  // Like a list, a document that has lost its last element does not come back.
  await client.command(["JSON.SET", "emptied", "$", '{"job":1}']);
  await client.command(["JSON.DEL", "emptied", "$.job"]);
  await untilCurrent(store);
  expect([await formatOf(store, MANIFEST_FILE), await formatOf(store, ARCHIVE_FILE)]).toEqual([4, 4]);

  await using copy = await startNode();
  await restore(store, copy.client, testJob(), { untilMs: timeMs });
  expect(await stateOf(copy.client)).toEqual(state);
  await restoreKeys(store, client, { sinceMs: timeMs });
  expect(await stateOf(client)).toEqual(state);
});
