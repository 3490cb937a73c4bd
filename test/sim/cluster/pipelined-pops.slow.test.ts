/** Blocking commands share the requests of a pipeline, but nothing passes one that has to wait. */
import { describe, expect, spyOn, test } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import { DEFAULT_SERVER_LIMITS } from "../../../src/net/limits.ts";
import { ClusterMap } from "../../../src/server/redis/cluster/cluster-map.ts";
import type { Server } from "../../../src/server/server.ts";
import { testSeed } from "../../support/seed.ts";
import { keyIn, SeveralGroups, type Words } from "../world/several-groups.ts";

const SEED = testSeed("pipelined pops");
/** The clients use `n3`, which does not lead the group of this shard. */
const SHARD = 1;
const QUEUE = keyIn(SHARD, "queue");
const NEAR = keyIn(SHARD, "near");
const FAR = keyIn(3, "far");
const NO_TIMEOUT_MS = 100_000;

const commandsOf = (lines: readonly string[]): Words[] => lines.map((line) => line.split(" "));
const times = (count: number, ...lines: string[]): string[] => Array(count).fill(lines).flat();
const ask = (cluster: SeveralGroups, ...lines: string[]) =>
  cluster.ask(cluster.machines[0], ...commandsOf(lines));
const lastIndex = (cluster: SeveralGroups) => cluster.leaderOf(SHARD)!.describe(shardId(SHARD), 0)!.lastIndex;
const openReceipts = (cluster: SeveralGroups) =>
  cluster.replicaOn(cluster.leaderOf(SHARD)!, SHARD)!.machine!.data.receipts.count;

/** Sends a pipeline through `n3`, and lets it run as far as it can. */
async function begin(cluster: SeveralGroups, ...lines: string[]) {
  const connection = await cluster.run(cluster.connect(cluster.machines[2]));
  const replies = connection.send(commandsOf(lines), NO_TIMEOUT_MS);
  await cluster.wait(50);
  return { connection, replies: () => cluster.run(replies) };
}

/**
 * Sends commands as one batch, whose entry cannot commit yet. The network divides a pipeline, so a pop that
 * times out holds them back behind a PING until all have arrived.
 */
async function holdBatch(cluster: SeveralGroups, ...lines: string[]) {
  const sent = await begin(cluster, `BLPOP ${keyIn(SHARD, "empty")} 0.1`, "PING", ...lines);
  const leader = cluster.leaderOf(SHARD)!;
  const before = lastIndex(cluster);
  await cluster.wait(40);
  const release = cluster.stall(SHARD, (_from, to) => to === leader.name);
  await cluster.wait(50);
  expect(lastIndex(cluster)).toBe(before + 1);
  return { ...sent, leader, release };
}

const PUSH = `RPUSH ${QUEUE} x`;
const ADD = `XADD ${QUEUE} * f x`;
/** Each command, and one that gives it one element. */
const POPS = [
  [`BLPOP ${QUEUE} 0`, PUSH],
  [`BRPOP ${keyIn(2, "empty")} ${QUEUE} 0`, PUSH],
  [`BLMPOP 0 1 ${QUEUE} LEFT COUNT 2`, PUSH],
  [`BLMOVE ${QUEUE} ${keyIn(SHARD, "moved")} LEFT LEFT 0`, PUSH],
  [`BZPOPMIN ${QUEUE} 0`, `ZADD ${QUEUE} 1 x`],
  [`XREAD BLOCK 0 STREAMS ${QUEUE} $`, ADD],
  [`XREADGROUP GROUP g c BLOCK 0 STREAMS ${QUEUE} >`, ADD],
] as const;

describe.each([
  [1, "connection"],
  [4, "connection"],
  [4, "group"],
] as const)("with %i groups and the order %s", (groups, pipelineOrder) => {
  const start = () => SeveralGroups.start(SEED, groups, { pipelineOrder });

  test("no command takes effect before a pop that has to wait", async () => {
    const cluster = await start();
    for (const [pop, fill] of POPS) {
      const readied = pop.includes("$") ? [`INCR ${keyIn(SHARD, "earlier")}`] : [fill, pop];
      for (const earlier of [[], readied]) {
        for (const later of [
          [NEAR, FAR],
          [FAR, NEAR],
        ]) {
          await ask(cluster, `DEL ${QUEUE} ${NEAR} ${FAR}`);
          if (fill === ADD) await ask(cluster, `XGROUP CREATE ${QUEUE} g $ MKSTREAM`);
          const lines = [...earlier, pop, `GET ${NEAR}`, ...later.map((key) => `INCR ${key}`)];
          const { replies } = await begin(cluster, ...lines);
          expect(await ask(cluster, `EXISTS ${NEAR} ${FAR}`), lines.join()).toBe("0");
          await ask(cluster, `SET ${NEAR} 7`, fill);
          const [popped, ...rest] = (await replies()).slice(earlier.length);
          expect(JSON.stringify(popped), lines.join()).toContain('"x"');
          expect(rest).toEqual(["7", ...later.map((key) => (key === NEAR ? "8" : "1"))]);
        }
      }
    }
  });

  test("pops that find their elements share the log entries of their pipeline", async () => {
    const cluster = await start();
    const before = lastIndex(cluster);
    const lines = times(30, PUSH, `BLPOP ${QUEUE} 0`, PUSH, `LMPOP 1 ${QUEUE} LEFT`);
    const { replies } = await begin(cluster, ...lines);
    expect(await replies()).toEqual(
      Array(30)
        .fill(["1", [QUEUE, "x"], "1", [QUEUE, ["x"]]])
        .flat(),
    );
    expect(lastIndex(cluster) - before).toBeLessThan(15);
    await cluster.wait(100);
    expect(openReceipts(cluster)).toBe(0);
  });

  test("a client that was already blocked is served before a pop of the pipeline", async () => {
    const cluster = await start();
    const first = await begin(cluster, `BLPOP ${QUEUE} 0`, `INCR ${NEAR}`);
    const second = await begin(cluster, `RPUSH ${QUEUE} a`, `BLPOP ${QUEUE} 0`, `INCR ${NEAR}`);
    expect(await first.replies()).toEqual([[QUEUE, "a"], "1"]);
    await ask(cluster, `RPUSH ${QUEUE} b`);
    expect(await second.replies()).toEqual(["1", [QUEUE, "b"], "2"]);
  });

  test("the commands behind a blocked pop run after its timeout, but not after its client has left", async () => {
    const cluster = await start();
    const { connection } = await begin(cluster, `INCR ${NEAR}`, `BLPOP ${QUEUE} 0`, `INCR ${NEAR}`);
    connection.close();
    const { replies } = await begin(cluster, `INCR ${FAR}`, `BLPOP ${QUEUE} 0.5`, PUSH, `GET ${NEAR}`);
    expect(await replies()).toEqual(["1", undefined, "1", "1"]);
    await cluster.wait(1000);
    expect(await ask(cluster, `LLEN ${QUEUE}`)).toBe("1");
  });

  test("all pops of a batch return in their order if the client has left", async () => {
    const cluster = await start();
    await ask(cluster, `RPUSH ${QUEUE} a b c d`);
    const { connection, release } = await holdBatch(cluster, `INCR ${NEAR}`, ...times(3, `BLPOP ${QUEUE} 0`));
    connection.close();
    await cluster.wait(30);
    release();
    await cluster.until(() => cluster.leaderOf(SHARD) && openReceipts(cluster) === 3);
    await cluster.wait(1000);
    expect(await ask(cluster, `LRANGE ${QUEUE} 0 -1`)).toEqual([..."abcd"]);
  });

  test("a batch with pops runs once if its leader dies before it replies", async () => {
    const cluster = await start();
    await ask(cluster, `RPUSH ${QUEUE} a b c d`);
    const lines = times(3, `BLPOP ${QUEUE} 0`, `INCR ${NEAR}`);
    const { replies, leader, release } = await holdBatch(cluster, ...lines);
    leader.end("killed");
    release();
    expect(await replies()).toEqual([
      undefined,
      "PONG",
      [QUEUE, "a"],
      "1",
      [QUEUE, "b"],
      "2",
      [QUEUE, "c"],
      "3",
    ]);
    await cluster.wait(1000);
    expect(openReceipts(cluster)).toBe(0);
    expect(await cluster.ask(cluster.machines[2], ["LRANGE", QUEUE, "0", "-1"])).toEqual(["d"]);
  });
});

test("a node notices that a client has left, although the queue behind its pop is full", async () => {
  const cluster = await SeveralGroups.start(SEED, 1);
  await ask(cluster, PUSH);
  const reads = times(DEFAULT_SERVER_LIMITS.requestsInFlightMax, `GET ${NEAR}`);
  const { connection, release } = await holdBatch(cluster, `INCR ${NEAR}`, `BLPOP ${QUEUE} 0`, ...reads);
  connection.close();
  await cluster.wait(30);
  release();
  await cluster.wait(1000);
  expect(await ask(cluster, `LLEN ${QUEUE}`)).toBe("1");
});

test("the writes behind a blocked pop do not count as in flight", async () => {
  const cluster = await SeveralGroups.start(SEED, 1);
  await begin(cluster, `BLPOP ${QUEUE} 0`, ...times(10, `INCR ${NEAR}`));
  const { gates } = cluster.network.listenerAt("n3:7001") as unknown as Server;
  expect(gates.writeBytes).toBe(0);
});

test("during a rolling upgrade, each pop has its own request", async () => {
  const cluster = await SeveralGroups.start(SEED, 1);
  const { topology } = ClusterMap.prototype;
  using _ = spyOn(ClusterMap.prototype, "topology").mockImplementation(function (this: ClusterMap) {
    return { ...topology.call(this)!, featureLevel: 9 };
  });
  const before = lastIndex(cluster);
  await (await begin(cluster, ...times(10, PUSH, `BLPOP ${QUEUE} 0`))).replies();
  expect(lastIndex(cluster) - before).toBeGreaterThanOrEqual(20);
});
