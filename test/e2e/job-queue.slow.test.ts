/** The BullMQ programs of `examples/job-queue`, on nodes that are killed. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { Worker } from "bullmq";
import { Redis } from "ioredis";
import { errorResponse } from "../../protocol/errors.ts";
import { type TestCluster, withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { rounds } from "../support/rounds.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";

const LAG_MAX = 5;
const PREFIX = "bull:numbers";

function run(cluster: Pick<TestCluster, "addresses">, name: string, stderr: "inherit" | "pipe" = "inherit") {
  const path = join(import.meta.dir, "../../examples/job-queue", name);
  const child = Bun.spawn([process.execPath, path, ...cluster.addresses()], { stdin: "pipe", stderr });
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

/** Like `untilCaughtUp`, for a node that holds only some of the groups. */
async function untilFollowing(cluster: TestCluster, id: string): Promise<void> {
  const isBehind = ({ node, entries }: { node: string; entries: number | null }): boolean =>
    node === id && (entries === null || entries > LAG_MAX);
  const follows = async () => !(await cluster.untilServing()).shards.some(({ lag }) => lag.some(isBehind));
  await eventually(`${id} follows its leaders`, follows, { intervalMs: 500 });
}

// With 8 groups, the keys of the queue are spread over the groups, and every script of BullMQ needs the
// coordinator.
test.each([
  { nodes: 3, groups: 1, kills: 3, round: 200 },
  { nodes: 6, groups: 8, kills: Math.min(6, rounds(2, 6)), round: 100 },
])(
  "every acknowledged job completes while $kills of $nodes nodes are killed in turn",
  async ({ nodes, groups, kills, round }) => {
    const jobs = (kills + 1) * round;
    await withCluster({ nodes, shards: "default", groups }, async (cluster) => {
      expect((await (await cluster.connect()).topology()).groups).toHaveLength(groups);
      using results = run(cluster, "results.ts");
      using producer = run(cluster, "producer.ts");
      using _first = run(cluster, "worker.ts");
      using _second = run(cluster, "worker.ts");
      const alive = new Set(cluster.nodes);
      let sent = 0;
      const sendRound = () => {
        producer.child.stdin.write(`${numbers(sent + 1, round).join("\n")}\n`);
        producer.child.stdin.flush();
        sent += round;
      };
      for (let kill = 0; kill < kills; kill++) {
        // The clients use the leader of shard 0, which is also the coordinator, so its death interrupts their
        // commands.
        const leader = cluster.node((await cluster.untilServing()).shards[0]!.leader!);
        const node = alive.has(leader) ? leader : [...alive][0]!;
        alive.delete(node);
        sendRound();
        await eventually("the round has begun", () => results.lines().length > sent - round + round / 10);
        await node.kill();
        await eventually("the other nodes accept the rest", () => producer.lines().length === sent);
        await node.start();
        await (nodes === 3 ? cluster.untilCaughtUp(node) : untilFollowing(cluster, node.id));
      }
      sendRound();
      producer.child.stdin.end();
      expect(await producer.child.exited).toBe(0);
      expect(producer.lines().length).toBe(jobs);

      const expected = numbers(1, jobs).flatMap(jobsOf).sort();
      const redis = new Redis(cluster.nodes[0]!.port);
      // This worker takes no jobs. It runs BullMQ's search for stalled jobs, which the others run only every
      // 30 seconds.
      const connection = { port: cluster.nodes[0]!.port };
      const checker = new Worker("numbers", null, { connection, autorun: false, stalledInterval: 2000 });
      try {
        await redis.del(`${PREFIX}:stalled-check`);
        await checker.startStalledCheckTimer();
        const isDone = async () => (await redis.zcard(`${PREFIX}:completed`)) === expected.length;
        await eventually("all jobs have completed", isDone, { intervalMs: 500 });
        const ids = await redis.zrange(`${PREFIX}:completed`, "0", "-1");
        const stored = ids.map(async (id) => `${id} ${await redis.hget(`${PREFIX}:${id}`, "returnvalue")}`);
        expect((await Promise.all(stored)).sort()).toEqual(expected);
        expect(
          await redis.exists(["wait", "active", "delayed", "failed"].map((key) => `${PREFIX}:${key}`)),
        ).toBe(0);
        expect(await redis.hget(`${PREFIX}:job-7`, "failedReason")).toContain("fail once");
        await eventually("the last job is reported", () => results.lines().includes(jobsOf(jobs)[2]!));
      } finally {
        await checker.close();
        redis.disconnect();
      }
    });
  },
);

test("the producer adds a job again if the cluster replies that it has no majority", async () => {
  await withCluster({ nodes: 3, shards: "default" }, async (cluster) => {
    using producer = run(cluster, "producer.ts", "pipe");
    const { stdin, stderr } = producer.child;
    stdin.write("1\n");
    stdin.flush();
    await eventually("the first job", () => producer.lines().length === 1);
    const followers = cluster.others(await cluster.busiestLeader());
    await Promise.all(followers.map((node) => node.kill()));
    stdin.write("2\n100\n");
    stdin.end();
    // The producer prints the first error.
    await stderr!.getReader().read();
    await Promise.all(followers.map((node) => node.start()));
    expect(await producer.child.exited).toBe(0);
    await eventually("all jobs", () => producer.lines().length === 3);
  });
});

test.each([
  ["TRYAGAIN", "errors"],
  ["LOADING", "wait"],
] as const)("the producer adds a job again after %s", async (code, redisOutage) => {
  await using cleanup = new AsyncDisposableStack();
  const timings = { tickMs: 5, blockingOutageMs: 0 };
  const { node, handler, port } = (await startMemoryNodes(1, { redisOutage, timings }))[0]!;
  cleanup.defer(() => node.stop());
  using producer = run({ addresses: () => [`127.0.0.1:${port}`] }, "producer.ts", "pipe");
  const { stdin, stderr } = producer.child;
  stdin.write("1\n100\n");
  stdin.flush();
  await eventually("the first jobs", () => producer.lines().length === 2);
  handler.answer = errorResponse("OVERLOADED", "too many requests");
  stdin.write("2\n200\n");
  stdin.end();
  const { value } = await stderr!.getReader().read();
  handler.answer = undefined;
  expect(await producer.child.exited).toBe(0);
  expect(Buffer.from(value!).toString()).toContain(code);
  await eventually("all jobs", () => producer.lines().length === 4);
});
