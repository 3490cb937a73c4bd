/** With the default settings, an outage looks like a stalled Redis. */
import { expect, test } from "bun:test";
import { type GroupId, shardId } from "../../../protocol/ids.ts";
import { utf8 } from "../../../src/lib/bytes.ts";
import { fenceOf } from "../../../src/server/redis/connection/write-fence.ts";
import { keyPerShard } from "../../support/server/groups.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { OUTAGE_MS, OutageCluster, RECOVERY_MS, type Sent, WAITING } from "./outage-cluster.ts";

/** All commands have given up after this time. */
const LONG_MS = 25_000;
const [A, B] = keyPerShard(2) as [string, string];
const LIBRARY = "#!lua name=l\nredis.register_function('f', function(k) return redis.call('incr', k[1]) end)";
const INCR_BOTH = "redis.call('incr', KEYS[1]) return redis.call('incr', KEYS[2])";

const repliesOf = (pipelines: readonly Sent[]): unknown[] => pipelines.map(({ replies }) => replies);

/** Pipelines of each kind, with their replies. They use the keys of both groups, and each has its own. */
function pipelines(name: string): [lines: (string | string[])[], replies: unknown[]][] {
  const [a, b] = [`{${A}}${name}`, `{${B}}${name}`];
  return [
    [[`INCR ${a}1`], ["1"]],
    [[`GET ${A}`], ["a"]],
    [[`MGET ${A} ${B}`], [["a", "b"]]],
    [
      [`INCR ${a}2`, `INCR ${b}2`, `GET ${a}2`, "SELECT 1", `INCR ${a}2`],
      ["1", "1", "1", "OK", "1"],
    ],
    [
      ["MULTI", `INCR ${a}3`, `INCR ${b}3`, "EXEC"],
      ["OK", "QUEUED", "QUEUED", ["1", "1"]],
    ],
    [[["EVAL", INCR_BOTH, "2", `${a}4`, `${b}4`]], ["1"]],
    [[`FCALL f 1 ${b}5`], ["1"]],
    [
      [`RPUSH ${b}6 x y`, `BLPOP ${a}6 ${b}6 0`, `LLEN ${b}6`],
      ["2", [`${b}6`, "x"], "1"],
    ],
    [[`WATCH ${A} ${B}`], ["OK"]],
    [[`KEYS ${A}`], [[A]]],
    [["SCAN 0 MATCH none COUNT 1000"], [["0", []]]],
    [["DBSIZE"], [expect.stringMatching(/^\d+$/)]],
    [["SELECT 2"], ["OK"]],
    [["FT._LIST"], [[]]],
  ];
}

/** Lets the group of a shard commit nothing, although all nodes stay connected. Returns the way back. */
function stallGroup(cluster: OutageCluster, shard: number): () => void {
  const { group } = cluster.voters(shard)[0].components!.host.replicaOf(shardId(shard))!;
  const filter = (found: GroupId): boolean => found === group;
  cluster.network.filters.add(filter);
  return () => cluster.network.filters.delete(filter);
}

test.each([
  ["the leader", 1, "frozen"],
  ["a follower", 1, "frozen"],
  ["the leader", 2, "frozen"],
  ["a follower", 2, "frozen"],
  ["the leader", 2, "killed"],
  ["a follower", 1, "killed"],
])("a client of %s gets no error for 15 s, with %d groups and %s nodes", async (role, groups, fault) => {
  const cluster = await OutageCluster.start(3, groups);
  const voters = cluster.voters();
  const node = voters[role === "the leader" ? 0 : 1]!;
  const others = voters.filter((machine) => machine !== node);
  await cluster.call(node, `MSET ${A} a ${B} b`, ["FUNCTION", "LOAD", LIBRARY], "SELECT 1");
  const sendAll = (name: string) => pipelines(name).map(([lines]) => cluster.send(node, ...lines));
  const inFlight = sendAll("inFlight");
  await cluster.pass(4);
  for (const machine of others) fault === "frozen" ? machine.pause() : machine.end("killed");
  const early = sendAll("early");
  await cluster.pass(OUTAGE_MS);
  const late = sendAll("late");
  await cluster.pass(14_500 - OUTAGE_MS);
  expect(early[0]!.replies).toBe(WAITING);
  for (const machine of others) fault === "frozen" ? machine.resume() : machine.boot();
  await cluster.pass(2 * RECOVERY_MS);
  for (const [name, sent] of Object.entries({ inFlight, early, late })) {
    expect(repliesOf(sent)).toEqual(pipelines(name).map(([, replies]) => replies));
    const counters = [`{${A}}${name}1`, `{${B}}${name}3`, `{${B}}${name}4`, `{${B}}${name}5`];
    expect(await cluster.call(sent[0]!, ["MGET", ...counters])).toEqual(["1", "1", "1", "1"]);
  }
});

test.each([1, 2])("a single node outwaits its disk (%d groups)", async (groups) => {
  const cluster = await OutageCluster.start(1, groups);
  const [node] = cluster.voters();
  await cluster.call(node, `MSET ${A} a ${B} b`, ["FUNCTION", "LOAD", LIBRARY], "SELECT 1");
  node.holdLog(14_500);
  const sent = pipelines("").map(([lines]) => cluster.send(node, ...lines));
  await cluster.pass(14_500 + RECOVERY_MS);
  expect(repliesOf(sent)).toEqual(pipelines("").map(([, replies]) => replies));
});

test("in a longer outage, only a pipeline without an effect gets LOADING", async () => {
  const cluster = await OutageCluster.start(3, 2);
  const [node] = cluster.voters(1);
  await cluster.call(node, `INCR ${B}`);
  const resume = stallGroup(cluster, 1);
  const unknown = cluster.send(node, `INCR ${B}`, "SELECT 0", `GET ${B}`, `INCR ${A}`);
  await cluster.pass(4000);
  const unsent = cluster.send(node, `INCR ${B}`, "SELECT 0", `GET ${B}`, `INCR ${A}`);
  const behindWrite = cluster.send(node, `INCR {${A}}n`, "SELECT 0", `INCR ${B}`);
  await cluster.pass(LONG_MS);
  expect(repliesOf([unknown, unsent, behindWrite])).toEqual([
    ["TIMEOUT", "OK", "TIMEOUT", "TIMEOUT"],
    ["LOADING", "OK", "LOADING", "LOADING"],
    ["1", "OK", "TIMEOUT"],
  ]);
  resume();
  const [a, b] = (await cluster.call(unsent, `MGET ${A} ${B}`)) as unknown[];
  expect(a).toBeUndefined();
  expect(b).toBeOneOf(["1", "2"]);
});

test("a node that is cut off also answers the commands that a pause holds", async () => {
  const cluster = await OutageCluster.start();
  const [leader, node] = cluster.voters() as [SimulatedMachine, SimulatedMachine];
  const blocked = cluster.send(node, "BLPOP q 0");
  await cluster.pass(100);
  expect(await cluster.call(leader, "CLIENT PAUSE 1000000")).toBe("OK");
  const held = [cluster.send(node, "SET k v"), cluster.send(node, "GET k"), blocked];
  await cluster.pass(100);
  cluster.network.setLinks(node.name, cluster.machines, "stalled");
  await cluster.pass(LONG_MS);
  expect(held.map(({ reply, connection }) => [reply, connection.isOpen])).toEqual(
    held.map(() => ["LOADING", false]),
  );
});

test.each([
  ["its group", `SET ${B} 1`, 1],
  ["the coordinator", `MSET ${A} 1 ${B} 1`, 0],
])("after TIMEOUT at %s, later writes wait until that write can no longer apply", async (_, write, shard) => {
  const cluster = await OutageCluster.start(3, 2);
  const [leader, node] = cluster.voters(shard) as [SimulatedMachine, SimulatedMachine];
  const other = `{${[B, A][shard]}}other`;
  const client = await cluster.exchange(
    node,
    `SET ${A} 0`,
    "SELECT 0",
    `SET ${B} 0`,
    "SELECT 0",
    `MSET ${A} 0 ${B} 0`,
  );
  await cluster.pass(100);
  const resume = stallGroup(cluster, shard);
  leader.pause();
  const timedOut = cluster.send(client, write);
  await cluster.pass(LONG_MS);
  expect(timedOut.reply).toBe("TIMEOUT");
  const later = cluster.send(client, `INCR ${other}`, "SELECT 0", `SET ${B} 2`);
  await cluster.pass(OUTAGE_MS);
  expect(await cluster.call(node, `GET ${other}`)).toBeUndefined();
  resume();
  leader.resume();
  await cluster.pass(RECOVERY_MS);
  expect(later.replies).toEqual(["1", "OK", "OK"]);
  expect(await cluster.call(node, `GET ${B}`)).toBe("2");
});

test("a write that arrives after its fence does not run", async () => {
  const cluster = await OutageCluster.start(3, 2);
  const [leader] = cluster.voters(1);
  const execute = async (request: Parameters<SimulatedMachine["execute"]>[0]) => {
    const answer = leader.execute(request, "redirect");
    await cluster.pass(100);
    return await answer;
  };
  const opened = (await execute({ kind: "openSession", shard: shardId(1) })) as { value: bigint };
  const stamp = { session: Number(opened.value), sequence: 1, acknowledgedBelow: 1 };
  const { request } = fenceOf(shardId(1), 2, Boolean, Boolean);
  await execute({ ...request, stamp });
  await execute({ kind: "increment", key: utf8(B), delta: 1n, stamp });
  await execute({ kind: "increment", key: utf8(B), delta: 10n, stamp: { ...stamp, sequence: 2 } });
  expect(await cluster.call(leader, `GET ${B}`)).toBe("10");
});

test("a node that is cut off answers everything after 15 s, and then closes its connections", async () => {
  const cluster = await OutageCluster.start();
  const node = cluster.voters()[1]!;
  const idle = await cluster.exchange(node, "SET k v");
  const subscriber = await cluster.exchange(node, "SUBSCRIBE c");
  const blocked = cluster.send(node, "BLPOP q 0", "GET k");
  await cluster.pass(100);
  cluster.network.setLinks(node.name, cluster.machines, "stalled");
  const unknown = cluster.send(node, "INCR n", "SELECT 0", "GET k");
  await cluster.pass(5000);
  const sentinel = cluster.send(node, "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster");
  await cluster.pass(100);
  expect(sentinel.replies).not.toBe(WAITING);
  expect(node.status()!.readiness.isReady).toBe(false);
  await cluster.pass(8000);
  const unsent = cluster.send(node, "INCR m", "SELECT 0", "GET k");
  const all = [idle, subscriber, blocked, unknown, unsent];
  await cluster.pass(1900);
  expect(repliesOf([blocked, unknown, unsent])).toEqual([WAITING, WAITING, WAITING]);
  expect(all.filter(({ connection }) => !connection.isOpen)).toEqual([]);
  await cluster.pass(3500);
  expect(repliesOf([blocked, unknown, unsent])).toEqual([
    ["LOADING", "LOADING"],
    ["TIMEOUT", "OK", "TIMEOUT"],
    ["LOADING", "OK", "LOADING"],
  ]);
  expect(all.map(({ connection }) => connection.isOpen)).toEqual(all.map(() => false));
  const [operator, client] = [cluster.send(node, "PING"), cluster.send(node, "GET k")];
  await cluster.pass(500);
  expect([operator.reply, operator.connection.isOpen]).toEqual(["PONG", true]);
  expect([client.reply, client.connection.isOpen]).toEqual(["LOADING", false]);
});

test("waiting commands are charged to the memory account, and not resent once their client has left", async () => {
  const cluster = await OutageCluster.start();
  const [leader, node, follower] = cluster.voters() as [SimulatedMachine, SimulatedMachine, SimulatedMachine];
  await cluster.call(node, "SET k v");
  const charged = () => node.status()!.queues.find(({ name }) => name === "unfinishedRequests")!.used;
  cluster.network.setLinks(node.name, [leader, follower], "stalled");
  const value = "x".repeat(100_000);
  const inFlight = cluster.send(node, `SET a ${value}`);
  await cluster.pass(4000);
  for (const machine of [leader, follower]) machine.end("killed");
  const unsent = [cluster.send(node, `SET b ${value}`), cluster.send(node, `RPUSH c ${value}`, "FLUSHALL")];
  await cluster.pass(4000);
  expect(charged()).toBeGreaterThan(3 * value.length);
  inFlight.close();
  unsent[0]!.connection.close("finish");
  unsent[1]!.close();
  cluster.network.healAll();
  for (const machine of [leader, follower]) machine.boot();
  await cluster.pass(RECOVERY_MS);
  expect(await cluster.call(node, "KEYS *")).toEqual(["k"]);
  expect(charged()).toBe(0);
});

test("a node that has restarted alone serves no READONLY read", async () => {
  const cluster = await OutageCluster.start();
  const [leader, node, follower] = cluster.voters() as [SimulatedMachine, SimulatedMachine, SimulatedMachine];
  await cluster.call(leader, "SET k v");
  for (const machine of cluster.machines) machine.end("killed");
  node.boot();
  await cluster.pass(12_000);
  expect(await cluster.call(node, "READONLY", "GET k")).toBe("LOADING");
  for (const machine of [leader, follower]) machine.boot();
  await cluster.pass(RECOVERY_MS);
  expect(await cluster.call(node, "READONLY", "GET k")).toBe("v");
});

test.each([0, 1])(
  "READONLY reads of voter %d wait once it has not heard of a majority for 5 s",
  async (at) => {
    const cluster = await OutageCluster.start();
    const voters = cluster.voters();
    const node = voters[at]!;
    await cluster.call(voters[0], "SET k old");
    // The group becomes quiescent, which does not age its data.
    await cluster.pass(10_000);
    cluster.network.setLinks(node.name, voters, "stalled");
    expect(await cluster.call(node, "READONLY", "GET k")).toBe("old");
    await cluster.call(voters[2]!, "SET k new");
    await cluster.pass(5000);
    const read = cluster.send(node, "READONLY", "GET k");
    await cluster.pass(1000);
    cluster.network.healAll();
    await cluster.pass(RECOVERY_MS);
    expect(read.reply).toBe("new");
  },
);
