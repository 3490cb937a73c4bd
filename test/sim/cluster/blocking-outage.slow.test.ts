/** A blocked client keeps waiting through an outage, and learns the outcome of its pop. */
import { expect, test } from "bun:test";
import { keyPerShard } from "../../support/server/groups.ts";
import { NO_REPLY } from "../clients/redis-connection.ts";
import { OUTAGE_MS, OutageCluster, RECOVERY_MS, WAITING } from "./outage-cluster.ts";

/** Blocking commands wait in both modes. In this one, they are the only commands that do. */
const start = (nodes = 3, groups = 1) => OutageCluster.start(nodes, groups, { redisOutage: "errors" });
const repliesOf = (results: readonly { reply: unknown }[]): unknown[] => results.map(({ reply }) => reply);

test.each([1, 2])(
  "pops that commit after a stall of the followers reach their clients (%d groups)",
  async (groups) => {
    const cluster = await start(3, groups);
    const [leader, ...followers] = cluster.voters();
    const [first, second] = keyPerShard(2);
    await cluster.call(leader, "SELECT 1", "RPUSH q a b");
    await cluster.call(
      leader,
      "ZADD z 1 m",
      "RPUSH from c d",
      "XGROUP CREATE s g 0 MKSTREAM",
      "XADD s 1-1 f v",
    );
    // With two groups, a pop of both keys goes through the coordinator.
    await cluster.call(leader, `RPUSH ${second} e f g`, `BRPOP ${first} ${second} 0`);
    for (const machine of followers) machine.pause();
    const pops = [
      cluster.send(leader, "SELECT 1", "BLPOP q 1"),
      cluster.send(leader, "BZPOPMIN z 0"),
      cluster.send(leader, "BLMOVE from to LEFT LEFT 1"),
      cluster.send(leader, "XREADGROUP GROUP g c BLOCK 1000 STREAMS s >"),
      cluster.send(leader, "XREAD BLOCK 1000 STREAMS s 0"),
      cluster.send(leader, `BLPOP ${first} ${second} 1`),
    ];
    const other = cluster.send(leader, "SELECT 1", "SET k v");
    await cluster.pass(OUTAGE_MS);
    expect(other.reply).toMatch(/^(TIMEOUT|CLUSTERDOWN)$/);
    for (const machine of followers) machine.resume();
    await cluster.pass(RECOVERY_MS);
    const entries = [["s", [["1-1", ["f", "v"]]]]];
    expect(repliesOf(pops)).toEqual([["q", "a"], ["z", "m", "1"], "c", entries, entries, [second, "e"]]);
    expect(await cluster.call(leader, "SELECT 1", "LRANGE q 0 -1")).toEqual(["b"]);
    expect(await cluster.call(leader, "LRANGE to 0 -1")).toEqual(["c"]);
    expect(await cluster.call(leader, `LRANGE ${second} 0 -1`)).toEqual(["f"]);
  },
);

test("idle clients outlast the loss of a majority, and get nil only after a leader has found nothing", async () => {
  const cluster = await start();
  const [leader, follower, survivor] = cluster.voters();
  const patient = cluster.send(survivor!, "BLPOP q 0");
  const short = cluster.send(survivor!, "BLPOP empty 3");
  await cluster.pass(100);
  for (const machine of [leader, follower!]) machine.end("killed");
  await cluster.pass(3000);
  const late = cluster.send(survivor!, "BLPOP empty 1");
  await cluster.pass(OUTAGE_MS - 3000);
  expect(repliesOf([patient, short, late])).toEqual([WAITING, undefined, WAITING]);
  for (const machine of [leader, follower!]) machine.boot();
  await cluster.pass(RECOVERY_MS);
  await cluster.call(survivor!, "RPUSH q a");
  await cluster.pass(100);
  expect(repliesOf([patient, late])).toEqual([["q", "a"], undefined]);
});

test("15 s later than others, a client gets TIMEOUT if its pop may have happened, and CLUSTERDOWN otherwise", async () => {
  const cluster = await start();
  const [leader, ...followers] = cluster.voters();
  await cluster.call(leader, "RPUSH q a");
  for (const machine of followers) machine.pause();
  const proposed = cluster.send(leader, "BLPOP q 0");
  await cluster.pass(3000);
  const unsent = cluster.send(leader, "BLPOP q 0");
  await cluster.pass(14_000);
  expect(repliesOf([proposed, unsent])).toEqual([WAITING, WAITING]);
  await cluster.pass(1500);
  expect(repliesOf([proposed, unsent])).toEqual(["TIMEOUT", WAITING]);
  await cluster.pass(5500);
  expect(unsent.reply).toBe("CLUSTERDOWN");
});

test("a client that leaves during an outage takes nothing, and CLIENT UNBLOCK ends a wait", async () => {
  const cluster = await start();
  const [leader, ...followers] = cluster.voters();
  await cluster.call(leader, "RPUSH q a");
  const blocked = cluster.send(leader, "CLIENT SETNAME blocked", "BLPOP empty 0");
  await cluster.pass(100);
  const [, id] = /id=(\d+) \S+ name=blocked/.exec(String(await cluster.call(leader, "CLIENT LIST")))!;
  for (const machine of followers) machine.end("killed");
  await cluster.pass(4000);
  const leaving = cluster.send(leader, "BLPOP q 0");
  expect(await cluster.call(leader, `CLIENT UNBLOCK ${id} ERROR`)).toBe("1");
  await cluster.pass(3000);
  expect(repliesOf([blocked, leaving])).toEqual(["UNBLOCKED", WAITING]);
  leaving.close();
  for (const machine of followers) machine.boot();
  await cluster.pass(RECOVERY_MS);
  expect(await cluster.call(leader, "LRANGE q 0 -1")).toEqual(["a"]);
});

test("a stopping node does not wait for the end of an outage", async () => {
  const cluster = await start();
  const [leader, ...followers] = cluster.voters();
  await cluster.call(leader, "RPUSH q a");
  for (const machine of followers) machine.pause();
  const proposed = cluster.send(leader, "BLPOP q 0");
  await cluster.pass(4000);
  const unsent = cluster.send(leader, "BLPOP q 0");
  await cluster.pass(3000);
  leader.stop();
  await cluster.pass(500);
  expect(proposed.reply).toBe("TIMEOUT");
  expect(unsent.reply).toBeOneOf(["CLUSTERDOWN", NO_REPLY]);
});

test("a pop across groups waits for a group that has lost its majority", async () => {
  const cluster = await start(7, 8);
  const own = cluster.voters();
  let shard = 1;
  while (cluster.voters(shard).some((machine) => own.includes(machine))) shard++;
  const keys = keyPerShard(8);
  await cluster.call(own[0], `RPUSH ${keys[shard]} a`);
  const lost = cluster.voters(shard).slice(0, 2);
  for (const machine of lost) machine.pause();
  const pop = cluster.send(own[0], `BLPOP ${keys[0]} ${keys[shard]} 1`);
  await cluster.pass(OUTAGE_MS);
  for (const machine of lost) machine.resume();
  await cluster.pass(RECOVERY_MS);
  expect(pop.reply).toEqual([keys[shard], "a"]);
});

test("on a single node, a pop outlasts a stall of the disk, and other writes time out", async () => {
  const cluster = await start(1);
  const [node] = cluster.voters();
  await cluster.call(node, "RPUSH q a");
  const woken = cluster.send(node, "BLPOP empty 0");
  await cluster.pass(100);
  node.holdLog(OUTAGE_MS);
  // This push and the pop that it wakes share a log entry. The later pop waits behind that entry.
  const push = cluster.send(node, "RPUSH empty b");
  await cluster.pass(100);
  const results = [push, woken, cluster.send(node, "BLPOP q 0")];
  await cluster.pass(OUTAGE_MS - 1000);
  expect(repliesOf(results)).toEqual(["TIMEOUT", WAITING, WAITING]);
  await cluster.pass(RECOVERY_MS);
  expect(repliesOf(results)).toEqual(["TIMEOUT", ["empty", "b"], ["q", "a"]]);
});
