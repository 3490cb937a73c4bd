/** Reads that a leader confirms with a probe, and answers on the fast path. */
import { expect, spyOn, test } from "bun:test";
import { nodeId, shardId } from "../../../protocol/ids.ts";
import { RequestStats } from "../../../src/replica/request-stats.ts";
import { RaftMode } from "../../../src/routing/raft-mode.ts";
import { FastPath } from "../../../src/server/redis/connection/fast-path.ts";
import { CommandTimes } from "../../../src/server/redis/diagnostics/command-times.ts";
import { WORK } from "../../../src/time/kinds.ts";
import { visitProbes } from "../world/message-frames.ts";
import { ReadCluster, replicaOn } from "./read-cluster.ts";

/** Sends a pipeline to the leader, and counts the probes and the requests that take the ordinary path. */
async function count(cluster: ReadCluster, ...commands: string[]) {
  const send = await cluster.connect(cluster.leader);
  using add = spyOn(replicaOn(cluster.leader)!.reads, "add");
  let probes = 0;
  cluster.network.onSend = (_from, _to, bytes) => visitProbes(bytes, () => probes++);
  const replies = await cluster.run(send(...commands));
  return { replies, probes, ordinary: add.mock.calls.length };
}

/** Sends a pipeline whose probe succeeds, but whose connection learns that only after `resume`. */
async function delayConfirmation(cluster: ReadCluster, ...commands: string[]) {
  const send = await cluster.connect(cluster.leader);
  const probed = spyOn(FastPath.prototype, "probed").mockImplementation(() => {});
  const replies = send(...commands);
  await cluster.until(() => probed.mock.calls.length > 0);
  const [[connection], [args]] = [probed.mock.contexts as FastPath[], probed.mock.calls];
  probed.mockRestore();
  expect(args![0]).toBeDefined();
  return { send, replies, resume: () => connection!.probed(...args!) };
}

test.each([
  [3, 1],
  [5, 2],
])(
  "with %d voters, a pipeline of different reads takes %d probes and no other work",
  async (nodes, probes) => {
    const cluster = await ReadCluster.start(nodes, { replicas: nodes });
    await cluster.send(cluster.leader, "HSET h f 1", "ZADD z 2 m");
    const reads = ["GET a", "HGET h f", "EXISTS a", "ZSCORE z m", "HGETALL h", `GET ${"k".repeat(100)}`];
    expect(await count(cluster, ...Array(100).fill(reads).flat())).toEqual({
      replies: Array(100)
        .fill(["old", "1", "1", "2", ["f", "1"], undefined])
        .flat(),
      probes,
      ordinary: 0,
    });
  },
);

test.each([
  ["a long value", ["GET long"]],
  ["a long range", ["LRANGE list 0 -1"]],
  ["an error", ["HGET a f"]],
  ["reads behind a long value", ["GET a", "GET long", "GET a", "STRLEN long", "GETRANGE a 0 1"]],
])("%s leaves the fast path without a second probe", async (_what, commands) => {
  const cluster = await ReadCluster.start(3);
  await cluster.send(
    cluster.leader,
    `SET long ${"v".repeat(100_000)}`,
    `RPUSH list ${"element ".repeat(5000)}x`,
  );
  const { replies, probes, ordinary } = await count(cluster, ...commands);
  expect({ probes, ordinary }).toEqual({ probes: 1, ordinary: 1 });
  expect(replies).toEqual(await cluster.send(cluster.followers[0], ...commands));
});

test("local commands between reads do not make each read wait for a probe", async () => {
  const cluster = await ReadCluster.start(3);
  expect((await count(cluster, ...Array(50).fill(["GET a", "PING"]).flat())).probes).toBe(2);
});

test("with several groups, only a lone read waits on the fast path", async () => {
  const cluster = await ReadCluster.start(3);
  replicaOn(cluster.leader)!.splits.request(shardId(1));
  await cluster.until(() => replicaOn(cluster.leader)?.shards.first === 1);
  await cluster.pass(300);
  expect(await count(cluster, "GET a")).toMatchObject({ replies: ["old"], ordinary: 0 });
  expect(await count(cluster, "GET a", "GET a")).toMatchObject({ replies: ["old", "old"], ordinary: 1 });
});

test.each(["GET a", "STRLEN a", "GETRANGE a 0 9"])(
  "a deposed leader does not answer %s after a probe",
  async (read) => {
    const cluster = await ReadCluster.start(3);
    await cluster.depose();
    const { replies, probes } = await count(cluster, read);
    expect(probes).toBe(1);
    expect(replies[0]).not.toBeString();
  },
);

test("a connection's confirmation does not cover a read that arrives later", async () => {
  const cluster = await ReadCluster.start(3);
  const { send, replies, resume } = await delayConfirmation(cluster, "GET a");
  await cluster.depose();
  const later = send("GET a");
  await cluster.pass(50);
  resume();
  expect(await cluster.run(replies)).toEqual(["old"]);
  expect((await cluster.run(later))[0]).not.toBeString();
});

test("a read that arrives later does not join the reads that leave the fast path", async () => {
  const cluster = await ReadCluster.start(3);
  const { send, replies, resume } = await delayConfirmation(cluster, "GET a", "GETRANGE a 0 9");
  await cluster.depose();
  const later = send("GETRANGE a 0 9");
  await cluster.pass(50);
  resume();
  expect(await cluster.run(replies)).toEqual(["old", "old"]);
  expect((await cluster.run(later))[0]).not.toBeString();
});

test("a command on the ordinary path ends the connection's confirmation", async () => {
  const cluster = await ReadCluster.start(3);
  const { replies, resume } = await delayConfirmation(
    cluster,
    "GET a",
    "GETRANGE a 0 9",
    "READWRITE",
    "GET a",
  );
  const next = await cluster.depose();
  using _route = spyOn(RaftMode.prototype, "nodeFor").mockReturnValue(nodeId(next.name));
  resume();
  expect(await cluster.run(replies)).toEqual(["old", "new", "OK", "new"]);
});

test("a confirmed read waits for an entry that is committed but not applied", async () => {
  const cluster = await ReadCluster.start(3);
  const replica = replicaOn(cluster.leader)!;
  const [write, read] = [await cluster.connect(cluster.leader), await cluster.connect(cluster.leader)];
  const apply = spyOn(replica, "applyCommitted").mockImplementation(() => {});
  void write("SET a new");
  await cluster.until(() => replica.status().commitIndex > replica.appliedIndex);
  const replies = read("GET a");
  await cluster.pass(50);
  apply.mockRestore();
  expect(await cluster.run(replies)).toEqual(["new"]);
});

test("a silent voter delays one read, and by little", async () => {
  const cluster = await ReadCluster.start(3);
  const { leader, network, clock } = cluster;
  const send = await cluster.connect(leader);
  using _latency = spyOn(network, "latencyMs").mockReturnValue(0.25);
  const timed = async (): Promise<number> => {
    const startMs = clock.nowMs();
    return (await cluster.run(send("GET a").then(() => clock.nowMs()))) - startMs;
  };
  let asked = "";
  network.onSend = (_from, to, bytes) =>
    visitProbes(bytes, () => {
      asked = to;
    });
  await timed();
  network.setLinks(asked, [leader], "stalled");
  expect(await timed()).toBeWithin(10, 25);
  expect(await timed()).toBeLessThan(2);
});

test("a read with a lease takes the fast path without a probe, and only while the lease holds", async () => {
  const cluster = await ReadCluster.start(3, { leaseDriftPercent: 10, redisReads: "lease" });
  await count(cluster, "GET a");
  expect(await count(cluster, "GET a", "STRLEN a")).toEqual({
    replies: ["old", "3"],
    probes: 0,
    ordinary: 0,
  });
  await cluster.depose();
  expect((await count(cluster, "GET a")).replies[0]).not.toBeString();
});

test("a confirmed read waits for the time budget", async () => {
  const cluster = await ReadCluster.start(3);
  const { replies, resume } = await delayConfirmation(cluster, "STRLEN a");
  using reads = spyOn(replicaOn(cluster.leader)!.reads, "answerAtOnce");
  cluster.leader.components!.host.time.exhaust(WORK.requests);
  resume();
  expect(reads).not.toHaveBeenCalled();
  expect(await cluster.run(replies)).toEqual(["3"]);
  expect(reads).toHaveBeenCalledTimes(1);
});

test.each(["GET a", "GETRANGE a 0 9"])(
  "%s stops waiting for a probe when its leader steps down",
  async (read) => {
    const cluster = await ReadCluster.start(3);
    const { leader, network, clock } = cluster;
    const send = await cluster.connect(leader);
    const next = await cluster.depose();
    using _lost = spyOn(leader.components!.host.probes, "answered").mockImplementation(() => {});
    const startMs = clock.nowMs();
    const reply = send(read).then(([value]) => ({ value, ms: clock.nowMs() - startMs }));
    await cluster.pass(15);
    network.filters.clear();
    await cluster.send(next, "SET b 1");
    const { value, ms } = await cluster.run(reply);
    expect(value).toBe("new");
    expect(ms).toBeLessThan(300);
  },
);

test("a read that leaves the fast path is counted once", async () => {
  const cluster = await ReadCluster.start(3);
  const { leader } = cluster;
  using _cleanup = spyOn(replicaOn(leader)!.cleanup, "tick").mockImplementation(() => {});
  await cluster.send(leader, "HSET h f 1", "PEXPIRE a 20");
  await cluster.pass(40);
  using reads = spyOn(RequestStats.prototype, "read");
  using lookups = spyOn(CommandTimes.prototype, "lookedUp");
  expect(await cluster.send(leader, "STRLEN a")).toEqual(["0"]);
  await cluster.send(leader, "GET h");
  expect([reads.mock.calls.length, lookups.mock.calls.length]).toEqual([2, 1]);
});
