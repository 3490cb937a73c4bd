/** Large jobs in one step, and runaway scripts, on real nodes with the default timings and limits. */
import { expect, test } from "bun:test";
import { Queue, QueueEvents, Worker } from "bullmq";
import { cli } from "../support/cli.ts";
import { withCluster } from "../support/cluster.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { costOf } from "../support/watched-command.ts";

const MIB = 1024 * 1024;
const BATCH = 10_000;
const numbers = (count: number, from = 0): string[] => Array.from({ length: count }, (_, i) => `${from + i}`);

/** Sends the commands that `commandsOf` builds for each batch of the numbers below `count`. */
async function fill(client: RespClient, count: number, commandsOf: (batch: string[]) => string[][]) {
  for (let from = 0; from < count; from += BATCH) {
    const replies = await client.pipeline(commandsOf(numbers(BATCH, from)));
    expect(replies.filter((reply) => reply.startsWith("-"))).toEqual([]);
  }
}

/** Runs `job` at a follower, and expects no election and no error for a writer on each node. */
function undisturbing(job: (client: RespClient, port: number) => Promise<void>) {
  return () =>
    withCluster({ shards: "default", flags: ["--memory-mib", "2048"] }, async (cluster) => {
      const { port } = cluster.others(await cluster.busiestLeader())[0]!;
      const terms = async () => (await cluster.status()).shards.map(({ term }) => term);
      const before = await terms();
      let isDone = false;
      const neighbours = cluster.nodes.map(async (node) => {
        using client = await RespClient.connect(node.port);
        const wrong: string[] = [];
        for (let count = 1; !isDone; count++) {
          const [counted, waited] = await client.pipeline([
            ["INCR", node.id],
            ["BLPOP", "empty", "0.2"],
          ]);
          if (counted !== `:${count}` || waited!.startsWith("-")) wrong.push(`${counted} ${waited}`);
        }
        return wrong;
      });
      using client = await RespClient.connect(port);
      await job(client, port).finally(() => {
        isDone = true;
      });
      expect((await Promise.all(neighbours)).flat()).toEqual([]);
      expect(await terms()).toEqual(before);
    });
}

test(
  "BullMQ completes a job, and removes 100,000 old ones in the same script",
  undisturbing(async (client, port) => {
    await fill(client, 100_000, (ids) => [
      ...ids.map((id) => ["HSET", `bull:mail:old${id}`, "name", "job", "data", "{}"]),
      ["ZADD", "bull:mail:completed", ...ids.flatMap((id) => [id, `old${id}`])],
    ]);
    const connection = { host: "127.0.0.1", port };
    const queue = new Queue("mail", { connection });
    const events = new QueueEvents("mail", { connection });
    const worker = new Worker("mail", async () => "sent", { connection });
    try {
      await events.waitUntilReady();
      const job = await queue.add("job", {}, { removeOnComplete: 1000 });
      expect(await job.waitUntilFinished(events)).toBe("sent");
      expect(await queue.getJobCounts("completed", "failed")).toEqual({ completed: 1000, failed: 0 });
    } finally {
      await Promise.all([worker.close(), events.close(), queue.close()]);
    }
    expect(await client.call("EXISTS", "bull:mail:old0", "bull:mail:old99000", "bull:mail:old99001")).toBe(
      ":1",
    );
  }),
);

test(
  "a script deletes 200,000 keys by pattern",
  undisturbing(async (client) => {
    await fill(client, 200_000, (ids) => [["MSET", ...ids.flatMap((id) => [`cache:${id}`, "v"])]]);
    const script = `local keys = redis.call('keys', ARGV[1])
      for _, key in ipairs(keys) do redis.call('del', key) end
      return #keys`;
    expect(await client.call("EVAL", script, "0", "cache:*")).toBe(":200000");
    expect(await client.call("KEYS", "cache:*")).toBe("*0");
  }),
);

test(
  "ZUNIONSTORE stores 300,000 members",
  undisturbing(async (client) => {
    await fill(client, 300_000, (ids) => [
      ["ZADD", `z${+ids[0]! % 20_000}`, ...ids.flatMap((id) => [id, id])],
    ]);
    expect(await client.call("ZUNIONSTORE", "union", "2", "z0", "z10000")).toBe(":300000");
  }),
);

test.each([
  [
    "writes",
    "redis.call('set', KEYS[1] .. i, 1)",
    /at most \d+ changes/,
    /stopped early.* at most \d+ changes/,
  ],
  [
    "reads",
    "redis.call('get', KEYS[1] .. i)",
    /more than (30000 ms of CPU|45000 ms of real) time/,
    /2000 ms/,
  ],
])(
  "a script that %s forever is undone within the node's memory, and doctor names it",
  (_, body, error, again) =>
    withCluster({ nodes: 1, shards: 4, flags: ["--memory-mib", "512"] }, async (cluster) => {
      const script = `for i = 1, 1e12 do ${body} end`;
      const { reply, growthBytes } = await costOf(cluster.nodes, ["EVAL", script, "1", "{k}"], "untilReply");
      expect(reply).toMatch(error);
      expect(growthBytes).toBeLessThan(400 * MIB);
      using client = await RespClient.connect(cluster.nodes[0]!.port);
      for (const _ of [1, 2]) expect(await client.call("EVAL", script, "1", "{k}")).toMatch(again);
      expect(await client.call("DBSIZE")).toBe(":0");
      const { output } = await cli(cluster.addresses(), "doctor");
      expect(output).toMatch(/the script [0-9a-f]{40} has reached a limit 3 times/);
      expect(cluster.nodes[0]!.lines.join()).toContain("a step keeps reaching a limit");
      expect(cluster.nodes[0]!.lines.join()).toMatch(
        /a long step was undone step="script \w+" \S+ error=[A-Z_]+/,
      );
    }),
);
