/**
 * A cache with a size limit on real nodes: beside a job queue, and across restarts, snapshots, splits,
 * backups and imports.
 */
import { expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Queue, Worker } from "bullmq";
import type { Client } from "../../src/client/client.ts";
import { cli } from "../support/cli.ts";
import { withCluster } from "../support/cluster.ts";
import { entryTo } from "../support/entry-ports.ts";
import { eventually } from "../support/eventually.ts";
import { codeOf } from "../support/outcome.ts";
import { pythonWithDjango } from "../support/prerequisites.ts";

const LIMIT = 2 * 1024 * 1024;
const VALUE = "v".repeat(1000);
const JOBS = 150;

/** Writes entries without an expiry time until its input ends, and prints how many. */
const DJANGO = `
import select, sys, redis
from django.conf import settings
settings.configure(CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": sys.argv[1], "TIMEOUT": None}})
from django.core.cache import cache
written = 0
while not select.select([sys.stdin], [], [], 0.01)[0]:
    try:
        cache.set_many({f"page:{written + i}": "v" * 1000 for i in range(20)})
        written += 20
    except redis.ResponseError as error:
        if not str(error).startswith(("CLUSTERDOWN", "TIMEOUT", "TRYAGAIN")): raise
    except redis.exceptions.ClusterDownError: pass
print(written)`;

const usageOf = async (client: Client, name: string) =>
  (await client.keyspaceUsage()).find((usage) => usage.name === name);

async function sizeOf(client: Client): Promise<number> {
  let bytes = 0;
  for await (const { key, value } of client.scan()) bytes += key.length + value.length;
  return bytes;
}

async function fill(client: Client, first: number, count: number): Promise<void> {
  for (let at = first; at < first + count; at += 100)
    await Promise.all(Array.from({ length: 100 }, (_, i) => client.put(`key${at + i}`, VALUE)));
}

test.skipIf(pythonWithDjango() === undefined)(
  "Django's cache evicts beside BullMQ while the leader is killed, and no job is lost (needs Django)",
  async () => {
    await withCluster({ nodes: 3, shards: "default" }, async (cluster) => {
      const leader = cluster.node((await cluster.untilServing()).shards[0]!.leader!);
      await using entry = await entryTo(cluster.others(leader));
      const port = entry.ports[0]!;
      const client = await cluster.connect();
      await client.limitKeyspace("1", { bytes: LIMIT, whenFull: "evict" });
      const django = Bun.spawn([pythonWithDjango()!, "-c", DJANGO, `redis://127.0.0.1:${port}/1`], {
        stdin: "pipe",
      });
      const connection = { host: "127.0.0.1", port, db: 2 };
      const queue = new Queue("jobs", { connection });
      const worker = new Worker("jobs", async ({ data }) => data, {
        connection,
        concurrency: 8,
        lockDuration: 3000,
        stalledInterval: 1000,
        maxStalledCount: 100,
      });
      worker.on("error", () => {});
      const add = (n: number) =>
        eventually(`job ${n} is added`, () =>
          queue.add("echo", n, { jobId: `job-${n}` }).catch(() => undefined),
        );
      const evicts = async () => ((await usageOf(client, "1"))?.evictedKeys ?? 0) > 2000;
      try {
        await eventually("the cache evicts", evicts, { intervalMs: 100 });
        for (let n = 0; n < JOBS; n++) {
          if (n === JOBS / 3) await leader.kill();
          await add(n);
        }
        await eventually("the next leader evicts", evicts, { intervalMs: 100 });
        await eventually("all jobs have completed", async () => (await queue.getCompletedCount()) === JOBS, {
          intervalMs: 100,
        });
        django.stdin.end();
        expect(await django.exited).toBe(0);
        expect(await sizeOf(await client.keyspace("1"))).toBeWithin(0.75 * LIMIT, 1.1 * LIMIT);
      } finally {
        django.kill();
        await Promise.all([worker.close(true), queue.close()]);
      }
    });
  },
);

test("a limit holds across a restart, a snapshot and a split", async () => {
  await withCluster({ nodes: 1, shards: "default" }, async (cluster) => {
    const client = await cluster.connect();
    const expectBounds = async () => expect(await sizeOf(client)).toBeWithin(0.75 * LIMIT, 1.1 * LIMIT);
    await client.limitKeyspace("0", { bytes: LIMIT, whenFull: "evict" });
    await fill(client, 0, 4000);
    const [first] = cluster.nodes;
    await first!.kill();
    await first!.start();
    await fill(client, 4000, 1000);
    await expectBounds();

    await cluster.joiner("n2").start();
    const isVoter = async () =>
      (await cluster.untilServing()).shards.every(
        ({ lag, copies }) =>
          lag.some(({ node, entries }) => node === "n2" && entries === 0) && copies.length === 0,
      );
    await eventually("the new node has the data", isVoter, { intervalMs: 100 });
    expect((await cli(cluster.addresses(), "split", "--yes")).code).toBe(0);
    await eventually("the group has split", async () => (await client.topology()).groups!.length > 1, {
      intervalMs: 100,
    });
    await fill(client, 5000, 3000);
    await expectBounds();
    await eventually(
      "the reported size is exact",
      async () => (await usageOf(client, "default"))?.bytes === (await sizeOf(client)),
      { intervalMs: 100 },
    );
  });
});

test("a restore keeps the limits and every key, and it and an import report data above a limit", async () => {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-cache-"));
  const backup = join(directory, "backup");
  try {
    await withCluster({ nodes: 1, shards: "default" }, async (cluster) => {
      const client = await cluster.connect();
      await fill(client, 0, 500);
      await client.limitKeyspace("0", { bytes: LIMIT / 8 });
      await client.limitKeyspace("1", { bytes: LIMIT / 8, whenFull: "evict" });
      expect((await cli(cluster.addresses(), "backup", backup)).code).toBe(0);
    });
    await withCluster({ nodes: 1, shards: "default" }, async (cluster) => {
      const restored = await cli(cluster.addresses(), "restore", backup, "--yes");
      expect([restored.code, restored.errors]).toEqual([
        0,
        expect.stringContaining("keyspace default exceeds its limit of 256 KiB, so it refuses writes"),
      ]);
      const client = await cluster.connect();
      expect(await client.command(["DBSIZE"])).toBe(500);
      expect(await codeOf(client.put("more", "v"))).toBe("KEYSPACE_FULL notDone");
      const file = join(directory, "keys.json");
      writeFileSync(
        file,
        JSON.stringify(Object.fromEntries(Array.from({ length: 1000 }, (_, i) => [`key${i}`, VALUE]))),
      );
      const imported = await cli(cluster.addresses(), "--keyspace", "1", "import", file);
      expect([imported.code, imported.errors]).toEqual([
        1,
        expect.stringMatching(/keyspace 1: the data exceeds its limit of 256 KiB, so it evicts keys/),
      ]);
    });
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test("a restore removes a limit of database 0 that the backup lacks", async () => {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-cache-"));
  try {
    await withCluster({ nodes: 1, shards: "default" }, async (cluster) => {
      await fill(await cluster.connect(), 0, 500);
      expect((await cli(cluster.addresses(), "backup", directory)).code).toBe(0);
    });
    await withCluster({ nodes: 1, shards: "default" }, async (cluster) => {
      const client = await cluster.connect();
      await client.limitKeyspace("0", { bytes: LIMIT / 8, whenFull: "evict" });
      expect((await cli(cluster.addresses(), "restore", directory, "--yes")).code).toBe(0);
      expect((await client.keyspaceUsage())[0]!.limit).toBeUndefined();
      expect(await client.command(["DBSIZE"])).toBe(500);
    });
  } finally {
    rmSync(directory, { recursive: true });
  }
});
