/**
 * Processes that crash, freeze and are partitioned, while clients write and read all the time. The tests
 * print how long a failover takes. `test/sim/cluster/partition.slow.test.ts` limits that time on a virtual
 * clock.
 */
import { expect, test } from "bun:test";
import type { Client } from "../../src/client/client.ts";
import { fromUtf8, utf8 } from "../../src/lib/bytes.ts";
import { type TestCluster, withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { keyOfEachShard } from "../support/keys.ts";
import { assertLinearizable } from "../support/linearizability.ts";
import type { NodeProcess } from "../support/node-process.ts";
import { RawConnection, requestBytes } from "../support/raw-connection.ts";
import { rounds } from "../support/rounds.ts";
import { testSeed } from "../support/seed.ts";
import { startWorkload, type Workload } from "../support/workload.ts";

const SEED = testSeed("faults");
const CLIENTS = 8;
const SHARDS = 4;
/** `RUNS=20 bun test test/e2e/faults.slow.test.ts -t "killed repeatedly"` shows a distribution. */
const KILLS = rounds(2, 5);
const FREEZES = rounds(2, 3);
/** The longest pause of a client between two operations. */
const pauseMsMax = 30;
/** Longest time for the acknowledged writes that a test waits for. */
const PROGRESS_MS_MAX = 15_000;

/** Half of the clients have sessions and retry lost writes. The others accept unknown outcomes. */
async function startClients(cluster: TestCluster): Promise<Client[]> {
  return await Promise.all(
    Array.from({ length: CLIENTS }, (_, number) => cluster.connect({ sessions: number % 2 === 0 })),
  );
}

async function untilWritten(workload: Workload, count: number): Promise<void> {
  const goal = workload.acknowledged + count;
  await eventually(`${count} more acknowledged writes`, () => workload.acknowledged >= goal);
}

/** Stops the workload, reads all keys once more, and checks the whole history. */
async function judge(workload: Workload, reader: Client): Promise<void> {
  await workload.stop();
  await workload.readAll(reader);
  const { done, failed, unknown } = workload.counts;
  console.log(`history: ${done} operations done, ${failed} failed for certain, ${unknown} unknown`);
  assertLinearizable(workload.history);
}

/** The time from `sinceMs` until a write to each of `keys` was acknowledged. */
async function untilAllWritable(client: Client, keys: readonly string[], sinceMs: number): Promise<number> {
  await Promise.all(keys.map((key) => client.put(key, `since ${sinceMs}`)));
  return performance.now() - sinceMs;
}

test("the leader of most shards is killed repeatedly: nothing is lost, and every shard accepts writes again", async () => {
  await withCluster({ shards: SHARDS }, async (cluster) => {
    const workload = startWorkload(await startClients(cluster), { seed: SEED, pauseMsMax });
    const prober = await cluster.connect({ requestTimeoutMs: PROGRESS_MS_MAX });
    const probes = keyOfEachShard(SHARDS, "probe");
    const failovers: number[] = [];
    const gaps: number[] = [];
    for (let round = 0; round < KILLS; round++) {
      await untilWritten(workload, 100);
      const victim = await cluster.busiestLeader();
      const killedAt = performance.now();
      await victim.kill("SIGKILL");
      failovers.push(await untilAllWritable(prober, probes, killedAt));
      await untilWritten(workload, 100);
      gaps.push(workload.longestGapMs(killedAt, performance.now()));
      await victim.start();
      await cluster.untilCaughtUp(victim);
    }
    console.log(`from kill to a write in every shard, ms: ${list(failovers)}`);
    console.log(`longest time without any acknowledged write after each kill, ms: ${list(gaps)}`);
    await judge(workload, prober);
  });
});

test("after a crash of all nodes at once, all acknowledged data are there", async () => {
  await withCluster({ shards: SHARDS }, async (cluster) => {
    const workload = startWorkload(await startClients(cluster), { seed: SEED + 1, pauseMsMax });
    await untilWritten(workload, 400);
    for (let round = 0; round < 2; round++) {
      await Promise.all(cluster.nodes.map((node) => node.kill("SIGKILL")));
      const killedAt = performance.now();
      await Promise.all(cluster.nodes.map((node) => node.start()));
      await cluster.untilServing();
      await untilWritten(workload, 100);
      const gap = workload.longestGapMs(killedAt, performance.now());
      console.log(`longest time without an acknowledged write after all were killed: ${gap.toFixed(0)} ms`);
    }
    await judge(workload, await cluster.connect());
  });
});

test.each([
  ["linearizable", []],
  ["lease", ["--lease-drift-percent", "10"]],
] as const)("a leader that freezes and resumes serves no stale reads: %s", async (consistency, flags) => {
  await withCluster({ shards: SHARDS, flags }, async (cluster) => {
    const workload = startWorkload(await startClients(cluster), { seed: SEED + 2, pauseMsMax });
    const client = await cluster.connect();
    const keys = keyOfEachShard(SHARDS, "frozen");
    for (let round = 0; round < FREEZES; round++) {
      await Promise.all(keys.map((key) => client.put(key, `old ${round}`)));
      const frozen = await cluster.busiestLeader();
      const connections = await Promise.all(keys.map(() => RawConnection.open(frozen.port)));
      for (const connection of connections) await connection.handshake();
      // With leases, the leader has some now.
      for (const key of keys) await client.get(key, { consistency });
      frozen.pause();
      const frozenAt = performance.now();
      await Promise.all(keys.map((key) => client.put(key, `new ${round}`)));
      console.log(`from a freeze to a write in every shard: ${(performance.now() - frozenAt).toFixed(0)} ms`);
      // These requests wait in the sockets. The resumed node reads them first, while it still believes that
      // it leads.
      for (const [index, key] of keys.entries()) {
        connections[index]!.send(requestBytes({ kind: "get", key: utf8(key), consistency }));
      }
      frozen.resume();
      const answers = await Promise.all(connections.map((connection) => connection.response()));
      for (const answer of answers) {
        if (answer.kind !== "error") {
          expect(answer.kind === "value" && fromUtf8(answer.value!)).toBe(`new ${round}`);
        }
      }
      for (const connection of connections) connection.close();
      await cluster.untilCaughtUp(frozen);
      await untilWritten(workload, 100);
    }
    await judge(workload, client);
  });
});

test("a partitioned leader serves no stale reads, with lost packets or broken connections", async () => {
  // Given more time, the node would bypass the proxies through the advertised addresses of its peers.
  const flags = ["--redis-outage", "errors"];
  await withCluster({ shards: SHARDS, proxies: "links", flags }, async (cluster) => {
    const workload = startWorkload(await startClients(cluster), { seed: SEED + 3, pauseMsMax });
    const client = await cluster.connect();
    for (const how of ["stall", "cut"] as const) {
      await untilWritten(workload, 100);
      const parted = await cluster.busiestLeader();
      cluster.isolate(parted, how);
      const others = await connectPast(cluster, parted);
      const isolatedAt = performance.now();
      const keys = keyOfEachShard(SHARDS, `parted-${how}`);
      const failoverMs = await untilAllWritable(others, keys, isolatedAt);
      console.log(`from a partition (${how}) to a write in every shard: ${failoverMs.toFixed(0)} ms`);
      // The node finds no way around the partition, and says so to clients that ask no other node.
      const redis = await RawConnection.open(parted.port);
      redis.send(utf8(`SET parted ${how}\r\n`));
      expect(await redis.line()).toStartWith("-");
      redis.close();
      cluster.rejoin(parted);
      await cluster.untilCaughtUp(parted);
    }
    await judge(workload, client);
  });
});

/** A client that asks the other nodes before `node`. */
async function connectPast(cluster: TestCluster, node: NodeProcess): Promise<Client> {
  return await cluster.connect({
    addresses: cluster.addresses(cluster.others(node)),
    requestTimeoutMs: PROGRESS_MS_MAX,
  });
}

function list(milliseconds: readonly number[]): string {
  return milliseconds.map((ms) => ms.toFixed(0)).join(", ");
}
