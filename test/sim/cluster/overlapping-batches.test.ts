/** The coordinator sends the locks of a batch right behind the finish of the previous one. */
import { expect, test } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import { utf8 } from "../../../src/lib/bytes.ts";
import { testSeed } from "../../support/seed.ts";
import { keyIn, multi, SeveralGroups, type Words } from "../world/several-groups.ts";

const SEED = testSeed("overlapping-batches");
const [A, B] = [1, 2].map((shard) => keyIn(shard, "key")) as [string, string];
const CLIENTS = 8;

/** Clients increment both keys until `stop`, which resolves to the number of their transactions. */
function load(cluster: SeveralGroups): { stop(): Promise<number> } {
  let isStopped = false;
  let count = 0;
  const clients = Array.from({ length: CLIENTS }, async (_, client) => {
    const connection = await cluster.connect(cluster.machines[client % 3]!);
    // The pauses keep the clients from meeting in one batch.
    for (; !isStopped; count++) {
      await connection.pause((count % 5) * 4);
      await connection.send(multi(["INCR", A], ["INCR", B]), 10_000);
    }
  });
  return {
    stop: async () => {
      isStopped = true;
      await cluster.run(Promise.all(clients));
      return count;
    },
  };
}

/** Sends a step at fixed intervals, and delays each commit, so that requests wait at every one. */
function loadSlowCommits(cluster: SeveralGroups, delayMs: number, commands: Words[]): void {
  const { clock, machines } = cluster;
  const { locks } = cluster.replicaOn(machines[0], 0)!;
  const write = locks.write.bind(locks);
  locks.write = (...args) => {
    if (args[0].kind === "coordinatorWrite") clock.timer(delayMs, () => write(...args));
    else write(...args);
  };
  for (let at = 0; at < 300; at++) clock.timer(at * 10, () => void cluster.send(machines[0], ...commands));
}

test("under load, a participant logs fewer than two entries per batch", async () => {
  const cluster = await SeveralGroups.start(SEED);
  const [n1, n2] = cluster.machines;
  const counts = () => [n2.describe(shardId(1), 0)!.lastIndex, n1.components!.coordinator.stats.batches];
  const [entries, batches] = counts();
  const clients = load(cluster);
  await cluster.wait(500);
  const count = String(await clients.stop());
  await cluster.settle();
  expect((counts()[0]! - entries!) / (counts()[1]! - batches!)).toBeLessThan(1.6);
  expect(await cluster.ask(n2, ["MGET", A, B])).toEqual([count, count]);
});

test("reads and writes of a key get their turn although every batch locks it", async () => {
  const cluster = await SeveralGroups.start(SEED);
  const { stats } = cluster.machines[0].components!.coordinator;
  const clients = load(cluster);
  for (const words of Array.from({ length: 12 }, (_, at) => (at % 3 === 0 ? ["INCR", A] : ["GET", A]))) {
    await cluster.wait(30);
    const before = stats.batches;
    expect(await cluster.ask(cluster.machines[1], words)).toMatch(/^\d+$/);
    expect(stats.batches - before).toBeLessThanOrEqual(4);
  }
  await clients.stop();
});

test("a lock request that overtakes the finish of a committed batch locks nothing", async () => {
  const cluster = await SeveralGroups.start(SEED);
  const [n1, n2] = cluster.machines;
  const { host } = n1.components!;
  const { generation } = host.replicaOf(shardId(0))!.machine!.commits;
  const { release } = await cluster.holdCommit(n1, ["MSET", A, "a", B, "b"]);
  const need = { kind: "key", shard: shardId(1), keyspace: undefined, key: utf8(A), tokens: [] } as const;
  await cluster.execute(n2, {
    kind: "lockKeys",
    shard: shardId(1),
    id: { generation, number: 1000 },
    needs: [need],
  });
  release();
  await cluster.settle();
  expect(await cluster.ask(n2, ["MGET", A, B])).toEqual(["a", "b"]);
});

test("reads that wait for a lock are answered soon after their leader has handed over", async () => {
  const cluster = await SeveralGroups.start(SEED);
  const [, n2, n3] = cluster.machines;
  const { clock } = cluster;
  loadSlowCommits(cluster, 15, multi(["INCR", A], ["INCR", B]));
  await cluster.wait(100);
  const startedMs = clock.nowMs();
  const reads = Array.from({ length: 30 }, async (_, at) => {
    await new Promise<void>((resolve) => clock.timer(at, resolve));
    return await cluster.send(n2, ["GET", A]);
  });
  await cluster.wait(5);
  await cluster.until(() => cluster.replicaOn(n2, 1)!.locks.held?.waiting);
  await cluster.lead(1, n3);
  for (const reply of await cluster.run(Promise.all(reads))) expect(reply).toMatch(/^\d+$/);
  expect(clock.nowMs() - startedMs).toBeLessThan(1000);
});

test("a blocking pop gets an element although every batch holds its key for long", async () => {
  const cluster = await SeveralGroups.start(SEED);
  loadSlowCommits(cluster, 130, multi(["RPUSH", A, "job"], ["INCR", B]));
  await cluster.wait(500);
  // The reply comes at the end of a batch, so the next command waits for most of the following one.
  await cluster.ask(cluster.machines[1], ["LPOP", A]);
  await cluster.wait(10);
  const startedMs = cluster.clock.nowMs();
  expect(await cluster.ask(cluster.machines[1], ["BLPOP", A, "5"])).toEqual([A, "job"]);
  expect(cluster.clock.nowMs() - startedMs).toBeLessThan(1000);
});
