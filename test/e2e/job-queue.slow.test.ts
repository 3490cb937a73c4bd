/** The BullMQ programs of `examples/job-queue`, on nodes that are killed. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { Redis } from "ioredis";
import { type TestCluster, withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";

const JOBS = 10_000;
const ROUND = JOBS / 4;
const ROUND_MS_MAX = 120_000;
const PREFIX = "bull:numbers";
/** BullMQ needs up to 90 seconds to find a job whose assignment never reached a worker. */
const STALLED_MS_MAX = 150_000;

function run(cluster: TestCluster, name: string) {
  const path = join(import.meta.dir, "../../examples/job-queue", name);
  const child = Bun.spawn([process.execPath, path, ...cluster.addresses()], { stdin: "pipe" });
  let output = "";
  child.stdout.pipeTo(
    new WritableStream({
      write(bytes) {
        output += Buffer.from(bytes);
      },
    }),
  );
  return { child, lines: () => output.split("\n").slice(0, -1), [Symbol.dispose]: () => child.kill() };
}

const numbers = (from: number, count: number) => Array.from({ length: count }, (_, i) => from + i);

/** The ids of the jobs for a number, with their results. */
function jobsOf(n: number): string[] {
  if (n % 100 !== 0) return [`job-${n} ${n ** 2}`];
  return [`left-${n} ${n ** 2}`, `right-${n} ${(n + 1) ** 2}`, `job-${n} ${n ** 2 + (n + 1) ** 2}`];
}

test("every acknowledged job completes while each node is killed in turn", async () => {
  await withCluster({ shards: "default" }, async (cluster) => {
    using results = run(cluster, "results.ts");
    using producer = run(cluster, "producer.ts");
    using _first = run(cluster, "worker.ts");
    using _second = run(cluster, "worker.ts");
    const alive = new Set(cluster.nodes);
    let sent = 0;
    const sendRound = () => {
      producer.child.stdin.write(`${numbers(sent + 1, ROUND).join("\n")}\n`);
      producer.child.stdin.flush();
      sent += ROUND;
    };
    while (alive.size > 0) {
      // The clients use the leader, so its death interrupts their commands.
      const leader = await cluster.busiestLeader();
      const node = alive.has(leader) ? leader : [...alive][0]!;
      alive.delete(node);
      sendRound();
      await eventually(
        "the round has begun",
        ROUND_MS_MAX,
        () => results.lines().length > sent - ROUND + 200,
      );
      await node.kill();
      await eventually("two nodes accept the rest", ROUND_MS_MAX, () => producer.lines().length === sent);
      await node.start();
      await cluster.untilCaughtUp(node);
    }
    sendRound();
    producer.child.stdin.end();
    expect(await producer.child.exited).toBe(0);
    expect(producer.lines().length).toBe(JOBS);

    const expected = numbers(1, JOBS).flatMap(jobsOf).sort();
    const redis = new Redis(cluster.nodes[0]!.port);
    try {
      const isDone = async () => (await redis.zcard(`${PREFIX}:completed`)) === expected.length;
      await eventually("all jobs have completed", STALLED_MS_MAX, isDone, 200);
      const ids = await redis.zrange(`${PREFIX}:completed`, "0", "-1");
      const stored = ids.map(async (id) => `${id} ${await redis.hget(`${PREFIX}:${id}`, "returnvalue")}`);
      expect((await Promise.all(stored)).sort()).toEqual(expected);
      expect(
        await redis.exists(["wait", "active", "delayed", "failed"].map((key) => `${PREFIX}:${key}`)),
      ).toBe(0);
      expect(await redis.hget(`${PREFIX}:job-7`, "failedReason")).toContain("fail once");
      await eventually("the last job is reported", 10_000, () => results.lines().includes(jobsOf(JOBS)[2]!));
    } finally {
      redis.disconnect();
    }
  });
}, 600_000);
