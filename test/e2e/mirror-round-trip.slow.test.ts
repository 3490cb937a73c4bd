/**
 * Moves a store that takes jobs and random writes from a managed Redis to three nodes, and back. The command
 * and a leader are killed on the way. `PEERS` names another server, or `all`.
 */
import { describe, expect, test } from "bun:test";
import { dirname } from "node:path";
import { Queue, Worker } from "bullmq";
import { type Random, seededRandom } from "../../src/lib/prng.ts";
import { cli } from "../support/cli.ts";
import { type TestCluster, withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import {
  ExportProcess,
  endExpiry,
  expectCopyOf,
  FollowProcess,
  MANAGED_OPTIONS,
  randomWrites,
} from "../support/followed-redis.ts";
import { rounds } from "../support/rounds.ts";
import { testSeed } from "../support/seed.ts";
import {
  everyEncoding,
  furtherPeers,
  LIBRARY,
  type Peer,
  type PeerProgram,
  run,
  startPeer,
  usualPeer,
} from "../support/server/redis-peers.ts";
import { RespClient } from "../support/server/resp-client.ts";

const SEED = testSeed(import.meta.file);
const PIPELINES = rounds(40, 200);
const { PEERS } = process.env;
const chosen = furtherPeers().filter(({ name }) => PEERS === "all" || name === (PEERS ?? usualPeer?.name));

/** Jobs and random writes on one server. Disposing of it stops them. */
async function startLoad(port: number, program: PeerProgram, random: Random) {
  const connection = { host: "127.0.0.1", port, db: 3 };
  const queue = new Queue("jobs", { connection }).on("error", () => undefined);
  const worker = new Worker("jobs", async ({ id }) => id, { connection, concurrency: 4 }).on(
    "error",
    () => undefined,
  );
  const client = await RespClient.connect(port);
  const next = randomWrites(program);
  let [pipelines, isStopped] = [0, false];
  const writing = (async () => {
    for (; !isStopped; pipelines++) {
      await client.pipeline(next(random));
      const options = { removeOnComplete: 50, ...(pipelines % 7 === 0 && { delay: 3_600_000 }) };
      // A failover may interrupt the request.
      await queue.add("job", { pipelines }, options).catch(() => undefined);
    }
  })();
  return {
    write: (count: number) => {
      const goal = pipelines + count;
      return Promise.race([writing, eventually("further writes", () => pipelines >= goal)]);
    },
    async [Symbol.asyncDispose]() {
      if (isStopped) return;
      isStopped = true;
      await writing;
      await Promise.all([worker.close(), queue.close()]);
      // This key of BullMQ would expire within 30 seconds, perhaps during the comparison.
      await client.pipeline([
        ["SELECT", "3"],
        ["PERSIST", "bull:jobs:stalled-check"],
      ]);
      await endExpiry({ client } as Peer);
      client[Symbol.dispose]();
    },
  };
}

/** Kills the command before and after it has caught up, and a leader. `spared` serves the load. */
async function move(
  cluster: TestCluster,
  start: () => FollowProcess,
  loading: ReturnType<typeof startLoad>,
  spared?: number,
): Promise<void> {
  await using load = await loading;
  {
    await using early = start();
    await load.write(PIPELINES);
    expect(early.process.exitCode, early.err).toBeNull();
  }
  {
    await using late = start();
    await late.caughtUp();
    await load.write(PIPELINES);
    expect(late.process.exitCode, late.err).toBeNull();
  }
  await using last = start();
  await last.caughtUp();
  const leaders = (await cluster.status()).shards.map(({ leader }) => leader);
  const node = cluster.nodes.find(
    ({ id, port }) => port !== spared && leaders.some((leader) => leader === id),
  )!;
  await Promise.all([load.write(PIPELINES), node.kill()]);
  await load.write(PIPELINES);
  await node.start();
  await load[Symbol.asyncDispose]();
  await last.complete();
  expect(last.err).toContain("continuing the");
  expect(last.err).not.toContain("skipped");
}

/** PFCOUNT stores its result in a HyperLogLog without a notification, so a copy may lack that cache. */
async function cacheCounts({ client }: Peer): Promise<void> {
  for (const database of ["0", "1", "7"]) {
    await client.call("SELECT", database);
    const keys = (await client.call("KEYS", "k*")).split("\r\n").filter((line) => line.startsWith("k"));
    await client.pipeline(keys.map((key) => ["PFCOUNT", Buffer.from(key, "latin1")]));
  }
}

async function expectEqual(cluster: TestCluster, program: PeerProgram, redis: Peer): Promise<void> {
  expect(await cli(cluster.addresses(), "compare", redis.url)).toMatchObject({
    code: 0,
    output: expect.stringMatching(/: no differences$/m),
  });
  if (program.version >= 7) return expectCopyOf(program, [redis], cluster, 0, cacheCounts);
  // Redis 6.2 cannot load an export, and its digest formats scores in another way.
  await using newer = await startPeer(usualPeer!, "--dir", dirname(await redis.save()));
  await expectCopyOf(usualPeer!, [newer], cluster, 1000, cacheCounts);
}

describe.skipIf(usualPeer === undefined)("a store under load", () => {
  test.each(chosen.map((program) => [program.name, program] as const))(
    "moves from %s to three nodes, and back",
    async (_, program) => {
      const random = seededRandom(SEED);
      await using redis = await startPeer(program, ...MANAGED_OPTIONS);
      await run(redis.client, everyEncoding(SEED, 600));
      if (program.version >= 7) await run(redis.client, [["FUNCTION", "LOAD", LIBRARY]]);
      await withCluster({ nodes: 3, shards: 8, groups: 4 }, async (cluster) => {
        await move(
          cluster,
          () => new FollowProcess(cluster, redis.url),
          startLoad(redis.port, program, random),
        );
        await expectEqual(cluster, program, redis);

        // The random writes give fields expiry times, which a server before Redis 7.4 cannot store.
        const later =
          program.version >= 8 ? program : furtherPeers().find(({ name }) => name.startsWith("Redis 8"))!;
        await using back = await startPeer(later, ...MANAGED_OPTIONS);
        const { port } = cluster.nodes[0]!;
        await move(cluster, () => new ExportProcess(cluster, back.url), startLoad(port, later, random), port);
        await expectEqual(cluster, later, back);
      });
    },
  );
});
