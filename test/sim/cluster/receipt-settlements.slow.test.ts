/** How a client's node settles receipts when the client reads slowly, or the node pauses or restarts. */
import { expect, test } from "bun:test";
import { RECEIPT_TIMEOUT_MS } from "../../../src/data/receipts.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { testSeed } from "../../support/seed.ts";
import { RedisConnection } from "../clients/redis-connection.ts";
import { SocketLog } from "../clients/socket-log.ts";
import { keyIn, SeveralGroups } from "../world/several-groups.ts";

/** `n1` leads the only group, and the workers use `n3`. */
const QUEUE = keyIn(0, "queue");
const POP = ["BLPOP", QUEUE, "0"];
/** Longer than the buffer of a small socket. */
const JOB = "j".repeat(100);

async function start(): Promise<SeveralGroups> {
  const cluster = await SeveralGroups.start(testSeed("receipt settlements"), 1);
  await cluster.wait(500);
  return cluster;
}

const ask = (cluster: SeveralGroups, ...words: string[]) => cluster.ask(cluster.machines[0], words);
const receipts = (cluster: SeveralGroups) =>
  cluster.replicaOn(cluster.leaderOf(0)!, 0)!.machine!.data.receipts;

/** Pops `JOB` on a small socket, and reads nothing for `stallMs`. */
async function popSlowly(cluster: SeveralGroups, stallMs: number) {
  const { network, clock } = cluster;
  await ask(cluster, "RPUSH", QUEUE, JOB);
  network.taps.set("worker", () => new SocketLog(clock, 16));
  const fail = (problem: string) => expect.unreachable(problem);
  const options = { network, random: seededRandom(1), host: "worker", nodes: ["n3"], port: 7001, fail };
  const connection = new RedisConnection(options);
  await cluster.run(connection.open());
  connection.stall(stallMs);
  const replies = connection.send([POP], 2 * stallMs);
  await cluster.wait(100);
  expect(receipts(cluster).count).toBe(1);
  return { replies };
}

test("the receipt of a client that reads slowly does not time out", async () => {
  const cluster = await start();
  const { replies } = await popSlowly(cluster, RECEIPT_TIMEOUT_MS + 3000);
  await cluster.wait(RECEIPT_TIMEOUT_MS / 2);
  expect(await cluster.run(replies)).toEqual([[QUEUE, JOB]]);
  await cluster.wait(100);
  expect([receipts(cluster).count, await ask(cluster, "LLEN", QUEUE)]).toEqual([0, "0"]);
});

test("a restarted node does not settle the receipts of its former process", async () => {
  const cluster = await start();
  const node = cluster.machines[2];
  await popSlowly(cluster, RECEIPT_TIMEOUT_MS);
  node.end("killed");
  node.boot();
  await cluster.wait(2000);
  await ask(cluster, "RPUSH", QUEUE, "next");
  expect(await cluster.ask(node, POP)).toEqual([QUEUE, "next"]);
  await cluster.wait(100);
  await cluster.until(() => receipts(cluster).count === 0);
  expect(await ask(cluster, "LRANGE", QUEUE, "0", "-1")).toEqual([JOB]);
});

test("a node that resumes from a pause waits for the close of a client before it confirms", async () => {
  const cluster = await start();
  const node = cluster.machines[2];
  await ask(cluster, "RPUSH", QUEUE, JOB);
  const connection = await cluster.run(cluster.connect(node));
  void connection.send([POP], 10_000);
  await cluster.until(() => receipts(cluster).count > 0);
  node.pause();
  await cluster.wait(1000);
  // The node finds the leader's response first, and the close a moment later.
  connection.close();
  node.resume();
  await cluster.wait(1000);
  expect(await ask(cluster, "LRANGE", QUEUE, "0", "-1")).toEqual([JOB]);
});

/** Delivers `JOB` while `n3` reaches no other node, so that its confirmation has to wait. */
async function deliverUnconfirmed(cluster: SeveralGroups): Promise<void> {
  const { replies } = await popSlowly(cluster, 200);
  cluster.network.setLinks("n3", cluster.machines, "refused");
  expect(await cluster.run(replies)).toEqual([[QUEUE, JOB]]);
}

test("a node that stops first confirms the replies that it has delivered", async () => {
  const cluster = await start();
  const node = cluster.machines[2];
  await deliverUnconfirmed(cluster);
  node.stop();
  await cluster.wait(200);
  cluster.network.healAll();
  await cluster.until(() => !node.isRunning);
  await cluster.wait(100);
  expect([receipts(cluster).count, await ask(cluster, "LLEN", QUEUE)]).toEqual([0, "0"]);
});

test("a new leader waits for the confirmations that a long outage has delayed", async () => {
  const cluster = await start();
  await deliverUnconfirmed(cluster);
  cluster.network.setLinks("n1", cluster.machines, "refused");
  for (let i = 0; i < 2; i++) await cluster.wait(0.6 * RECEIPT_TIMEOUT_MS);
  cluster.network.setLinks("n1", [cluster.machines[1]], "open");
  await cluster.until(() => cluster.leaderOf(0));
  await cluster.wait(1000);
  cluster.network.healAll();
  await cluster.until(() => cluster.leaderOf(0) && receipts(cluster).count === 0);
  expect(await ask(cluster, "LLEN", QUEUE)).toBe("0");
});
