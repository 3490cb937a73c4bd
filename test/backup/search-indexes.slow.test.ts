/** The definitions of search indexes in backups. */
import { expect, test } from "bun:test";
import { restore } from "../../src/backup/restore/restore.ts";
import { ClusterSource } from "../../src/backup/take/cluster-source.ts";
import { follow } from "../../src/backup/take/follow.ts";
import { Client } from "../../src/client/cluster-client.ts";
import { backupJob, openTarget, TestStore, takeBackup } from "../support/backups.ts";
import { eventually } from "../support/eventually.ts";
import { untilCurrent } from "../support/followed-backup.ts";
import { startNode } from "../support/module-keys.ts";
import { definitionsOf, runLines, totalOf } from "../support/search/definitions.ts";
import { testJob } from "../support/test-job.ts";

const BOOKS = ["FT.CREATE books PREFIX 1 book: SCHEMA title TEXT", "HSET book:1 title roses weight 3"];
const CHANGES = ["FT.ALTER books SCHEMA ADD weight NUMERIC", "FT.ALIASADD library books"];

test("a restore keeps the indexes and aliases of each keyspace", async () => {
  using store = new TestStore();
  await using source = await startNode();
  await runLines(source.client, ...BOOKS, ...CHANGES);
  await source.client.createKeyspace("shop");
  const shop = await source.client.keyspace("shop");
  await runLines(shop, "FT.CREATE carts SCHEMA owner TAG");
  await takeBackup(source.client, store);

  await using copy = await startNode();
  await restore(store, copy.client, testJob());
  expect(await definitionsOf(copy.client)).toEqual(await definitionsOf(source.client));
  expect(await definitionsOf(await copy.client.keyspace("shop"))).toEqual(await definitionsOf(shop));
  expect(await totalOf(copy.client, "library", "rose @weight:[3 3]")).toBe(1);
});

test("a restore to a point in time has the definitions of that time", async () => {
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
  await runLines(client, ...BOOKS, ...CHANGES);
  const definitions = await definitionsOf(client);
  await untilCurrent(store);
  const untilMs = Date.now() + 2;
  await eventually("the moment has passed", () => Date.now() > untilMs + 2, { intervalMs: 1 });
  await runLines(client, "FT.DROPINDEX books", "FT.CREATE later SCHEMA owner TAG");
  await untilCurrent(store);

  await using earlier = await startNode();
  await restore(store, earlier.client, testJob(), { untilMs });
  expect(await definitionsOf(earlier.client)).toEqual(definitions);
  expect(await totalOf(earlier.client, "library", "rose @weight:[3 3]")).toBe(1);
  await using latest = await startNode();
  await restore(store, latest.client, testJob());
  expect(Object.keys(await definitionsOf(latest.client))).toEqual(["later"]);
});
