/** In a keyspace with redelivery, a blocking pop whose reply does not reach its client is undone. */
import { expect, spyOn, test } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import { Settlements } from "../../../src/server/redis/blocking/settlements.ts";
import { testSeed } from "../../support/seed.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { keyIn, multi, SeveralGroups, type Words } from "../world/several-groups.ts";

/** The group of this shard is led by `n2`, and is not the coordinator's. */
const SHARD = 1;
const QUEUE = keyIn(SHARD, "queue");
/** An empty queue in another group. A pop of both goes through the coordinator. */
const OTHER = keyIn(2, "other");
const SOON_MS = 1000;

async function start(groups?: number): Promise<SeveralGroups> {
  const cluster = await SeveralGroups.start(testSeed("redelivery"), groups);
  await setRedelivery(cluster, true);
  return cluster;
}

async function setRedelivery(cluster: SeveralGroups, isOn: boolean): Promise<void> {
  const request = { kind: "setRedelivery", id: undefined, isOn, forwarded: false } as const;
  expect(await cluster.execute(cluster.machines[0], request)).toMatchObject({ kind: "boolean" });
  await cluster.wait(500);
}

const words = (line: string): Words => line.split(" ");
const ask = (cluster: SeveralGroups, line: string) => cluster.ask(cluster.machines[0], words(line));
const receiptsOn = (cluster: SeveralGroups, machine: SimulatedMachine, shard = SHARD) =>
  cluster.replicaOn(machine, shard)!.machine!.data.receipts.count;

async function waitLong(cluster: SeveralGroups, ms: number): Promise<void> {
  for (let left = ms; left > 0; left -= 10_000) await cluster.wait(Math.min(left, 10_000));
}

/**
 * Sends pops through `n3`, and resolves once the leader has proposed them. Their entries cannot commit yet.
 */
async function holdPops(cluster: SeveralGroups, ...lines: string[]) {
  // This opens the node's session.
  await cluster.ask(cluster.machines[2], ["DEL", keyIn(SHARD, "missing")]);
  const lastIndex = () => cluster.leaderOf(SHARD)!.describe(shardId(SHARD), 0)!.lastIndex;
  const before = lastIndex();
  const release = cluster.stall(SHARD);
  const connections = [];
  const replies = [];
  for (const line of lines) {
    const connection = await cluster.run(cluster.connect(cluster.machines[2]));
    connections.push(connection);
    replies.push(connection.send([words(line)], 100_000));
    await cluster.wait(30);
  }
  expect(lastIndex()).toBeGreaterThan(before);
  return { connections, replies, release };
}

/** Lets pops commit after their node has died. */
async function losePops(cluster: SeveralGroups, ...lines: string[]): Promise<void> {
  const { release } = await holdPops(cluster, ...lines);
  cluster.machines[2].end("killed");
  release();
  await cluster.until(() => receiptsOn(cluster, cluster.machines[0]) >= lines.length);
}

const LIST = { fill: `RPUSH ${QUEUE} a b c`, read: `LRANGE ${QUEUE} 0 -1`, all: ["a", "b", "c"] };
const SORTED = {
  fill: `ZADD ${QUEUE} -inf a 0.1 b 3 c`,
  read: `ZRANGE ${QUEUE} 0 -1 WITHSCORES`,
  all: ["a", "-inf", "b", "0.1", "c", "3"],
};
const POPS = [
  [`BLPOP ${QUEUE} 0`, LIST],
  [`BRPOP ${OTHER} ${QUEUE} 0`, LIST],
  [`BLMPOP 0 1 ${QUEUE} LEFT COUNT 2`, LIST],
  [`BLMPOP 0 2 ${OTHER} ${QUEUE} RIGHT COUNT 9`, LIST],
  [`BZPOPMIN ${QUEUE} 0`, SORTED],
  [`BZPOPMAX ${OTHER} ${QUEUE} 0`, SORTED],
  [`BZMPOP 0 1 ${QUEUE} MAX COUNT 2`, SORTED],
  [`BZMPOP 0 2 ${OTHER} ${QUEUE} MIN COUNT 9`, SORTED],
] as const;

test("a pop is undone soon if its client has left, and is final if the client has the reply", async () => {
  const cluster = await start();
  for (const [pop, { fill, read, all }] of POPS) {
    await ask(cluster, `DEL ${QUEUE}`);
    await ask(cluster, fill);
    const { connections, release } = await holdPops(cluster, pop);
    connections[0]!.close();
    await cluster.wait(30);
    release();
    await cluster.until(() => receiptsOn(cluster, cluster.leaderOf(SHARD)!) > 0);
    await cluster.wait(SOON_MS);
    expect(await ask(cluster, read), pop).toEqual([...all]);

    expect(await ask(cluster, pop), pop).toContain(QUEUE);
    await cluster.wait(100);
    expect(await ask(cluster, read), pop).not.toEqual([...all]);
    expect(cluster.machines.map((machine) => receiptsOn(cluster, machine))).toEqual([0, 0, 0]);
  }
});

test("the pops of a dead node return within 45 s in their order, and wake a waiting client", async () => {
  const cluster = await start();
  await ask(cluster, `RPUSH ${QUEUE} a b c`);
  await losePops(cluster, `BLPOP ${QUEUE} 0`, `BLMPOP 0 1 ${QUEUE} LEFT COUNT 2`);
  await waitLong(cluster, 15_000);
  expect(await ask(cluster, `EXISTS ${QUEUE}`)).toBe("0");
  const moved = cluster.send(
    cluster.machines[0],
    words(`BLMOVE ${QUEUE} ${keyIn(SHARD, "done")} LEFT LEFT 0`),
  );
  expect(await cluster.run(moved)).toBeString();
  expect(await ask(cluster, `LLEN ${QUEUE}`)).toBe("2");
  expect([await moved, ...((await ask(cluster, `LRANGE ${QUEUE} 0 -1`)) as string[])]).toEqual([
    "a",
    "b",
    "c",
  ]);
});

test("receipts outlast a restart of all nodes, a split, and the end of redelivery", async () => {
  const cluster = await start(2);
  await ask(cluster, `RPUSH ${QUEUE} a b`);
  await losePops(cluster, `BRPOP ${QUEUE} 0`);
  cluster.machines[2].boot();
  await setRedelivery(cluster, false);
  await cluster.execute(cluster.machines[0], {
    kind: "splitGroup",
    at: shardId(SHARD),
    isForced: true,
    forwarded: false,
  });
  await cluster.until(() =>
    cluster.machines.every((it) => cluster.replicaOn(it, SHARD)?.machine?.data.shards.first === SHARD),
  );
  expect(receiptsOn(cluster, cluster.machines[0], 0)).toBe(0);
  for (const machine of cluster.machines) machine.stop();
  await cluster.until(() => cluster.machines.every(({ isRunning }) => !isRunning));
  for (const machine of cluster.machines) machine.boot();
  await cluster.wait(3000);
  expect(await ask(cluster, `LRANGE ${QUEUE} 0 -1`)).toEqual(["a"]);
  await waitLong(cluster, 35_000);
  expect(await ask(cluster, `LRANGE ${QUEUE} 0 -1`)).toEqual(["a", "b"]);
});

test("a return respects what has happened to the key meanwhile", async () => {
  const cluster = await start();
  const [expiring, lasting, retyped, rescored] = ["e", "l", "t", "s"].map((name) => keyIn(SHARD, name));
  for (const key of [expiring, lasting, retyped]) await ask(cluster, `RPUSH ${key} x`);
  await ask(cluster, `EXPIRE ${expiring} 10`);
  await ask(cluster, `EXPIRE ${lasting} 100`);
  await ask(cluster, `ZADD ${rescored} 1 x`);
  await losePops(
    cluster,
    ...[expiring, lasting, retyped].map((key) => `BLPOP ${key} 0`),
    `BZPOPMIN ${rescored} 0`,
  );
  await ask(cluster, `SET ${retyped} text`);
  await ask(cluster, `ZADD ${rescored} 2 x`);
  await waitLong(cluster, 35_000);
  expect(await ask(cluster, `EXISTS ${expiring}`)).toBe("0");
  expect(Number(await ask(cluster, `TTL ${lasting}`))).toBeWithin(55, 66);
  expect(await ask(cluster, `GET ${retyped}`)).toBe("text");
  expect(await ask(cluster, `ZSCORE ${rescored} x`)).toBe("2");
  expect(receiptsOn(cluster, cluster.machines[0])).toBe(0);
});

test("a flush deletes receipts", async () => {
  const cluster = await start();
  await ask(cluster, `RPUSH ${QUEUE} a`);
  await losePops(cluster, `BLPOP ${QUEUE} 0`);
  await cluster.lead(2, cluster.machines[0]);
  expect(await ask(cluster, "FLUSHDB")).toBe("OK");
  await cluster.wait(100);
  expect(receiptsOn(cluster, cluster.machines[0])).toBe(0);
  await waitLong(cluster, 35_000);
  expect(await ask(cluster, `EXISTS ${QUEUE}`)).toBe("0");
});

test("a confirmation waits until the key's group has stored the receipt of a pop across groups", async () => {
  const cluster = await start();
  await ask(cluster, `RPUSH ${QUEUE} a`);
  const { reply, release } = await cluster.holdFinish(SHARD, words(`BLPOP ${OTHER} ${QUEUE} 0`));
  expect(reply).toEqual([QUEUE, "a"]);
  // Without a coordinator, the confirmation arrives before the finish.
  cluster.stall(0);
  await cluster.wait(2000);
  release();
  await waitLong(cluster, 45_000);
  expect(await ask(cluster, `EXISTS ${QUEUE}`)).toBe("0");
});

test("an element returns to a key that the coordinator locks all the time", async () => {
  const cluster = await start();
  await ask(cluster, `RPUSH ${QUEUE} a`);
  await losePops(cluster, `BLPOP ${QUEUE} 0`);
  await cluster.lead(2, cluster.machines[0]);
  const { dueMs } = cluster.replicaOn(cluster.machines[0], SHARD)!.machine!.data.receipts.oldest!;
  await cluster.until(() => cluster.clock.wallMs() > dueMs - 100);
  let isOver = false;
  // A request always waits for the next batch, whose lock then directly follows the last finish.
  const lockers = Array.from({ length: 16 }, async () => {
    const connection = await cluster.connect(cluster.machines[0]);
    while (!isOver)
      await connection.send([["EVAL", "return redis.call('INCR', KEYS[2])", "2", QUEUE, OTHER]], 10_000);
  });
  await cluster.wait(400);
  expect(receiptsOn(cluster, cluster.machines[0])).toBe(0);
  isOver = true;
  await cluster.run(Promise.all(lockers));
  expect(await ask(cluster, `LRANGE ${QUEUE} 0 -1`)).toEqual(["a"]);
});

test("a return waits for the transaction that has locked its key", async () => {
  const cluster = await start();
  await ask(cluster, `RPUSH ${QUEUE} a`);
  await losePops(cluster, `BLPOP ${QUEUE} 0`);
  cluster.machines[2].boot();
  const { dueMs } = cluster.replicaOn(cluster.machines[0], SHARD)!.machine!.data.receipts.oldest!;
  await cluster.until(() => cluster.clock.wallMs() > dueMs - 500);
  await cluster.lead(0, cluster.machines[0]);
  const pushes = multi(["RPUSH", QUEUE, "b"], ["RPUSH", OTHER, "c"]);
  const { reply, release } = await cluster.holdCommit(cluster.machines[0], ...pushes);
  await cluster.wait(SOON_MS);
  release();
  await cluster.run(reply);
  await cluster.settle();
  expect(await ask(cluster, `LRANGE ${QUEUE} 0 -1`)).toEqual(["a", "b"]);
});

test("a pop that reaches the coordinator after its abandonment is undone soon", async () => {
  const cluster = await start();
  const [coordinator, , node] = cluster.machines;
  await ask(cluster, `RPUSH ${QUEUE} a`);
  const connection = await cluster.run(cluster.connect(node));
  using abandon = spyOn(Settlements.prototype, "abandonUnknown");
  cluster.network.setLinks(node.name, [coordinator], "stalled");
  void connection.send([words(`BLPOP ${OTHER} ${QUEUE} 0`)], 100_000);
  await cluster.wait(30);
  connection.close();
  await cluster.until(() => abandon.mock.calls.length > 0);
  await cluster.wait(100);
  cluster.network.healAll();
  await cluster.until(() => receiptsOn(cluster, cluster.leaderOf(SHARD)!) > 0);
  await cluster.wait(2 * SOON_MS);
  expect(await ask(cluster, `LRANGE ${QUEUE} 0 -1`)).toEqual(["a"]);
});
