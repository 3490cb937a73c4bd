/** The scripts of real libraries run compiled, on three nodes, and none of them bails out. */
import { expect, test } from "bun:test";
import { FlowProducer, Queue, Worker } from "bullmq";
import { Redis } from "ioredis";
import { RedisStore } from "rate-limit-redis";
import { RateLimiterRedis } from "rate-limiter-flexible";
// @ts-expect-error: it has no types.
import Redlock from "redlock";
import { type TestCluster, withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";

async function countsOf(cluster: TestCluster): Promise<{ runs: number; bailOuts: number }> {
  const texts = await Promise.all(
    cluster.nodes.map(async ({ httpPort }) => (await fetch(`http://127.0.0.1:${httpPort}/metrics`)).text()),
  );
  const sum = (name: string): number =>
    [
      ...texts.join("\n").matchAll(new RegExp(`^flotilla_compiled_script_${name}_total\\S* (\\d+)`, "gm")),
    ].reduce((total, [, count]) => total + Number(count), 0);
  return { runs: sum("runs"), bailOuts: sum("bailouts") };
}

async function useBullMq(port: number): Promise<void> {
  const options = { connection: { host: "127.0.0.1", port } };
  const [queue, flows] = [new Queue("q", options), new FlowProducer(options)];
  const completed = new Set<string>();
  const worker = new Worker(
    "q",
    async (job) => {
      await job.updateProgress({ done: 0.5 });
      await job.log("started");
      if (job.name === "retried" && job.attemptsMade === 0) throw new Error("the first attempt fails");
      return { name: job.name };
    },
    { ...options, concurrency: 4, limiter: { max: 1000, duration: 1000 }, metrics: { maxDataPoints: 10 } },
  ).on("completed", ({ name }) => completed.add(name));
  try {
    const jobs = {
      plain: { removeOnComplete: true },
      kept: { removeOnComplete: { count: 2, age: 3600 } },
      delayed: { delay: 20 },
      urgent: { priority: 3 },
      retried: { attempts: 2, backoff: { type: "exponential", delay: 10 } },
      unique: { deduplication: { id: "once", ttl: 1000 } },
    };
    for (const [name, jobOptions] of Object.entries(jobs))
      await queue.add(name, { text: "é".repeat(600) }, jobOptions);
    await flows.add({ name: "parent", queueName: "q", children: [{ name: "child", queueName: "q" }] });
    await queue.upsertJobScheduler("regular", { every: 50, limit: 3 });
    await eventually("all jobs are completed", () => completed.size === Object.keys(jobs).length + 3);
    await Promise.all([
      queue.getJobCounts(),
      queue.getJobs(),
      queue.clean(0, 100),
      queue.pause(),
      queue.resume(),
    ]);
  } finally {
    await worker.close();
    await Promise.all([queue.close(), flows.close()]);
  }
}

async function useLimitersAndLocks(redis: Redis): Promise<void> {
  const limiter = new RateLimiterRedis({ storeClient: redis, points: 10, duration: 60 });
  const hits = new RedisStore({ sendCommand: (name, ...args) => redis.call(name!, ...args) as never });
  await hits.init({ windowMs: 60_000 } as never);
  for (const count of [1, 2]) {
    expect((await limiter.consume("client")).consumedPoints).toBe(count);
    expect((await hits.increment("client")).totalHits).toBe(count);
    expect((await hits.get("client"))?.totalHits).toBe(count);
    const lock = await new Redlock([redis]).lock(["lock"], 60_000);
    await (await lock.extend(60_000)).unlock();
  }
}

test("the scripts of BullMQ, rate limiters and locks do not bail out", async () => {
  await withCluster(
    { shards: "default", http: true, flags: ["--compile-scripts", "always"] },
    async (cluster) => {
      const { port } = cluster.nodes[0]!;
      const redis = new Redis(port, "127.0.0.1");
      try {
        await useLimitersAndLocks(redis);
      } finally {
        redis.disconnect();
      }
      expect(await countsOf(cluster)).toEqual({ runs: 12, bailOuts: 0 });
      await useBullMq(port);
      const { runs, bailOuts } = await countsOf(cluster);
      expect([runs > 50, bailOuts]).toEqual([true, 0]);
    },
  );
});
