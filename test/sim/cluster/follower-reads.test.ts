/** Reads after READONLY, which wait briefly for the entries that their replica has received. */
import { expect, spyOn, test } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import { utf8 } from "../../../src/lib/bytes.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { visitMessages } from "../world/message-frames.ts";
import { freeze, ReadCluster, replicaOn } from "./read-cluster.ts";

/** Long enough for a read that gives up waiting, and shorter than the election timeout. */
const GIVE_UP_MS = 200;

async function start(choices?: Parameters<typeof ReadCluster.start>[1], nodes = 3): Promise<ReadCluster> {
  const cluster = await ReadCluster.start(nodes, choices);
  setLatency(cluster, 0.1);
  return cluster;
}

function setLatency({ network }: ReadCluster, latencyMs: number): void {
  spyOn(network, "latencyMs").mockReturnValue(latencyMs);
}

async function reader(cluster: ReadCluster, machine: SimulatedMachine) {
  const send = await cluster.connect(machine);
  await cluster.run(send("READONLY"));
  return send;
}

/** Resolves to the replies, or to `waits` if they take longer than `limitMs` on the virtual clock. */
function within({ clock }: ReadCluster, limitMs: number, replies: Promise<unknown>): Promise<unknown> {
  return Promise.race([replies, new Promise((resolve) => clock.timer(limitMs, () => resolve("waits")))]);
}

/** Sets `a` to `new`. The first follower gets the entry, and then no further Raft message. */
async function writeAndCutOff(cluster: ReadCluster): Promise<void> {
  const [follower] = cluster.followers;
  // A heartbeat during the write could report its commit.
  using _tick = spyOn(replicaOn(cluster.leader)!, "tick").mockImplementation(() => {});
  await cluster.pass(5);
  await cluster.send(cluster.leader, "SET a new");
  cluster.network.filters.add((_group, _from, to) => to === follower.name);
  const { lastIndex, commitIndex } = follower.describe(shardId(1), 0)!;
  expect(commitIndex).toBeLessThan(lastIndex);
}

/** Counts the Raft messages of the data group from now on. */
function countMessages({ network, leader }: ReadCluster): Record<string, number> {
  const counts: Record<string, number> = {};
  network.onSend = (from, to, bytes) =>
    visitMessages(from, to, bytes, (group, { kind }) => {
      if (group === replicaOn(leader)!.group) counts[kind] = (counts[kind] ?? 0) + 1;
    });
  return counts;
}

test.each<[string, string, string[], number, number]>([
  ["GET", "SET a", ["GET a"], 1, 3],
  ["a pipeline", "SET a", ["GET b", "GET a"], 1, 3],
  ["HGET", "HSET h f", ["HGET h f"], 1, 3],
  ["a transaction", "SET a", ["MULTI", "GET a", "EXEC"], 1, 3],
  ["a script", "SET a", ["EVAL_RO return(redis.call('get',KEYS[1])) 1 a"], 1, 3],
  ["MGET with two groups", "SET a", ["MGET b a"], 2, 3],
  ["GET after a write across groups", "MSET b 0 a", ["GET a"], 2, 3],
  ["GET through a node without the replica", "MSET b 0 a", ["GET a"], 2, 5],
])("%s finds each acknowledged write on every node", async (_name, write, reads, groups, nodes) => {
  const cluster = await start({ groups }, nodes);
  const send = await cluster.connect(cluster.leader);
  for (const machine of cluster.machines) {
    const read = await reader(cluster, machine);
    const alternate = async (): Promise<void> => {
      for (let round = 0; round < 10; round++) {
        const value = `${machine.name}-${round}`;
        await send(`${write} ${value}`);
        expect((await read(...reads)).flat().at(-1)).toBe(value);
      }
    };
    await cluster.run(alternate());
  }
});

test("a single node answers with the writes of a transaction across groups", async () => {
  const cluster = await start({ groups: 2 }, 1);
  const read = await reader(cluster, cluster.leader);
  cluster.leader.syncMsMax = 20;
  for (const value of ["1", "2", "3"])
    expect(await cluster.run(read(`MSET b 0 a ${value}`).then(() => read("GET a")))).toEqual([value]);
});

test("a pipeline on a follower keeps the order of its reads and writes", async () => {
  const cluster = await start();
  const read = await reader(cluster, cluster.followers[0]);
  const replies = read("SET a 1").then(() => read("GET a", "SET a 2", "GET a", "INCR a", "GET a"));
  expect(await cluster.run(replies)).toEqual(["1", "OK", "2", "3", "3"]);
});

test("a read finds an entry that arrives later in the same turn", async () => {
  const cluster = await start();
  const [follower] = cluster.followers;
  const read = await reader(cluster, follower);
  const replica = replicaOn(follower)!;
  const receive = spyOn(replica, "receive").mockImplementation(() => {});
  await cluster.send(cluster.leader, "SET a new");
  const unread = [...receive.mock.calls];
  receive.mockRestore();
  const readStale = replica.reads.readStale.bind(replica.reads);
  spyOn(replica.reads, "readStale").mockImplementation((...args) => {
    readStale(...args);
    for (const message of unread) replica.receive(...message);
  });
  expect(await cluster.run(read("GET a"))).toEqual(["new"]);
});

test("a follower asks again if the leader reports the commit of an earlier entry", async () => {
  const cluster = await start();
  const { leader, followers } = cluster;
  const [send, other] = [await cluster.connect(leader), await cluster.connect(leader)];
  const read = await reader(cluster, followers[0]);
  // No heartbeat reports a commit, and the leader gets the requests for both entries before it commits one.
  freeze(leader);
  await cluster.run(read("GET a"));
  const replica = replicaOn(leader)!;
  const receive = spyOn(replica, "receive").mockImplementation(() => {});
  void other("SET b new");
  await cluster.pass(20);
  const flushEnded = spyOn(replica, "flushEnded").mockImplementation(() => {});
  const written = send("SET a new");
  await cluster.pass(20);
  const unread = receive.mock.calls.filter(([{ from }]) => from === followers[0].name);
  receive.mockRestore();
  cluster.network.filters.add((_group, from) => from === followers[1].name);
  for (const message of unread) replica.receive(...message);
  await cluster.pass(5);
  flushEnded.mockRestore();
  replica.flushEnded(cluster.clock.nowMs());
  expect(await cluster.run(written.then(() => read("GET a")))).toEqual(["new"]);
});

test.each([
  [40, "new"],
  [200, "old"],
])("a follower at a round trip of %d ms answers with the %s value", async (roundTripMs, value) => {
  const cluster = await start();
  setLatency(cluster, roundTripMs / 2);
  await cluster.pass(30_000);
  const read = await reader(cluster, cluster.followers[0]);
  // The distant follower could not finish a wait.
  if (value === "old") cluster.followers[0].holdLog(5000);
  await cluster.send(cluster.leader, "SET a new");
  setLatency(cluster, 0.1);
  expect(await cluster.run(within(cluster, 60, read("GET a")))).toEqual([value]);
});

test("only the first read waits while the leader is silent, and reads wait again afterwards", async () => {
  const cluster = await start();
  const read = await reader(cluster, cluster.followers[0]);
  await writeAndCutOff(cluster);
  const first = read("GET a");
  expect(await cluster.run(within(cluster, 50, first))).toBe("waits");
  expect(await cluster.run(within(cluster, GIVE_UP_MS, first))).toEqual(["old"]);
  expect(await cluster.run(within(cluster, 1, read("GET a")))).toEqual(["old"]);
  cluster.network.healAll();
  await cluster.pass(GIVE_UP_MS);
  const send = await cluster.connect(cluster.leader);
  expect(await cluster.run(send("SET a newer").then(() => read("GET a")))).toEqual(["newer"]);
});

test("a follower without a leader does not wait", async () => {
  const cluster = await start();
  const [follower, other] = cluster.followers;
  const read = await reader(cluster, follower);
  await writeAndCutOff(cluster);
  for (const machine of [cluster.leader, other]) machine.end("killed");
  await cluster.until(() => replicaOn(follower)!.leader === undefined);
  expect(await cluster.run(within(cluster, 1, read("GET a")))).toEqual(["old"]);
});

test("a follower with a stalled disk answers", async () => {
  const cluster = await start();
  const [follower] = cluster.followers;
  const read = await reader(cluster, follower);
  follower.holdLog(5000);
  await cluster.send(cluster.leader, "SET a new");
  expect(await cluster.run(within(cluster, GIVE_UP_MS, read("GET a")))).toEqual(["old"]);
});

test("the stale reads of the client library do not wait", async () => {
  const cluster = await start();
  await writeAndCutOff(cluster);
  const get = cluster.followers[0].execute({ kind: "get", key: utf8("a"), consistency: "stale" }, "redirect");
  expect(await cluster.run(within(cluster, 1, get))).toMatchObject({ value: utf8("old") });
});

test.each(["GET a", "GETRANGE a 0 -1"])("%s succeeds if the group splits while it waits", async (command) => {
  // By default, the connection would hide a failure by repeating the read.
  const cluster = await start({ redisOutage: "errors" });
  const { leader, followers } = cluster;
  const read = await reader(cluster, followers[0]);
  const replica = replicaOn(followers[0])!;
  const applyCommitted = spyOn(replica, "applyCommitted").mockImplementation(() => {});
  replicaOn(leader)!.splits.request(shardId(1));
  await cluster.until(() => replicaOn(leader)?.shards.first === 1);
  const replies = read(command);
  await cluster.until(() => replica.reads.waiting === 1);
  applyCommitted.mockRestore();
  expect(await cluster.run(replies)).toEqual(["old"]);
});

test("a read goes to the leader if its replica is closed while it waits", async () => {
  const cluster = await start();
  const [follower] = cluster.followers;
  const read = await reader(cluster, follower);
  await writeAndCutOff(cluster);
  const replies = read("GET a");
  await cluster.until(() => replicaOn(follower)!.reads.waiting === 1);
  replicaOn(follower)!.close();
  expect(await cluster.run(replies)).toEqual(["new"]);
});

test("the read of a client that has gone does not stay in the queue", async () => {
  const cluster = await start();
  const [follower] = cluster.followers;
  const read = await reader(cluster, follower);
  await writeAndCutOff(cluster);
  void read("GET a");
  await cluster.until(() => replicaOn(follower)!.reads.waiting === 1);
  cluster.network.breakConnections("client", follower.name, "both");
  await cluster.pass(GIVE_UP_MS);
  expect(replicaOn(follower)!.reads.waiting).toBe(0);
});

test("reads cause no message while nothing is written", async () => {
  const cluster = await start();
  await cluster.until(() => cluster.machines.every((machine) => replicaOn(machine)!.isQuiescent));
  const counts = countMessages(cluster);
  for (const machine of cluster.machines) {
    const read = await reader(cluster, machine);
    expect(await cluster.run(read("GET a"))).toEqual(["old"]);
    await cluster.pass(1000);
  }
  expect(counts).toEqual({});
});

test.each([
  ["without reads", false, { append: 200, appendReply: 200 }],
  ["with a read on a follower after each", true, { append: 300, appendReply: 300, heartbeatReply: 100 }],
])("the messages of 100 writes %s", async (_name, reads, expected) => {
  const cluster = await start();
  const send = await cluster.connect(cluster.leader);
  const read = await reader(cluster, cluster.followers[0]);
  // Without heartbeats, the counts are exact.
  cluster.machines.forEach(freeze);
  for (const machine of cluster.machines) machine.syncMsMax = 0.01;
  if (reads) await cluster.run(read("GET a"));
  await cluster.pass(10);
  const counts = countMessages(cluster);
  for (let i = 0; i < 100; i++) {
    await cluster.run(send("SET a 1").then(() => (reads ? read("GET a") : [])));
    await cluster.pass(1);
  }
  expect(counts).toEqual(expected);
});
