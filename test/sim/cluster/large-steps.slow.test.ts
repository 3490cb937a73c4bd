/** Steps whose size makes the nodes pause, with the default timings and a low threshold. */
import { describe, expect, test } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import { keyIn, type Words } from "../world/several-groups.ts";
import { ask, type Busy, FOLLOWER, type Layout, LEADER, startBusy } from "./busy-cluster.ts";

const KIB = 1024;
const VALUE = "v".repeat(2048 * KIB);
const push = (shard = 0): Words => ["RPUSH", keyIn(shard, "list"), VALUE];
const NEIGHBOURS: Words[] = [
  ["GET", keyIn(0, "missing")],
  ["SET", keyIn(0, "a"), "1"],
];

/** The value takes about 17 s from one node to another, which is more than any timeout. */
function start(name: string, layout: Layout, megabitsPerSecond = 1): Promise<Busy> {
  // A simulated sync copies its whole file.
  const sizes = { server: { largeBytes: 256 * KIB }, log: { segmentBytes: 256 * KIB, cacheBytes: 64 * KIB } };
  const links = { megabitsPerSecond, roundTripMs: 10, bufferMs: 50 };
  return startBusy(name, { ...layout, costFactor: 0, sizes, links });
}

async function send(busy: Busy, command: Words, node = busy.entry): Promise<unknown> {
  return (await ask(await busy.cluster.connect(node), [command], 300_000))[0];
}

describe.each([
  ["on the leader", LEADER],
  ["through a follower", FOLLOWER],
])("%s", (where, layout) => {
  test("a large step on a slow link only delays the other clients", async () => {
    const busy = await start(`slow link ${where}`, layout);
    const stop = await busy.startNeighbours(NEIGHBOURS);
    const startMs = busy.clock.nowMs();
    expect(await busy.finish(send(busy, push()))).toBe("1");
    expect(busy.clock.nowMs() - startMs).toBeGreaterThan(16_000);
    expect((await busy.finish(send(busy, ["LINDEX", keyIn(0, "list"), "0"]))) === VALUE).toBe(true);
    expect((await busy.finish(send(busy, ["LPOP", keyIn(0, "list")]))) === VALUE).toBe(true);
    await stop(45_000);
    busy.expectNoElection();
  });
});

test.each([500, 2500, 3600])(
  "a large step takes effect once if its leader is killed after %d ms",
  async (ms) => {
    const busy = await start(`killed after ${ms}`, FOLLOWER, 10);
    const reply = send(busy, push());
    await busy.cluster.wait(ms);
    busy.cluster.machines[0].end("killed");
    expect(await busy.finish(reply)).toBe("1");
    expect(await busy.finish(send(busy, ["LLEN", keyIn(0, "list")]))).toBe("1");
  },
);

test("a node leads one large step at a time, also if scripts generate the data", async () => {
  const busy = await start("one at a time", { groups: 4 }, 20);
  const [n1] = busy.cluster.machines;
  const shards = [0, 1, 2, 3];
  for (const shard of shards) await busy.cluster.lead(shard, n1);
  const generate = `return redis.call('rpush', KEYS[1], ('v'):rep(${VALUE.length}))`;
  const commands = shards.flatMap((shard) => [push(shard), ["EVAL", generate, "1", keyIn(shard, "other")]]);
  const replies = Promise.all(commands.map((command) => send(busy, command)));
  let pendingMax = 0;
  while (Bun.peek.status(replies) === "pending") {
    await busy.cluster.wait(20);
    const pending = shards.map((shard) => n1.components!.host.replicaOf(shardId(shard))!.pendingBytes);
    pendingMax = Math.max(pendingMax, pending.reduce((sum, bytes) => sum + bytes) / VALUE.length);
  }
  expect([await replies, Math.round(pendingMax)]).toEqual([commands.map(() => "1"), 1]);
});

test("a leader that a large step blocks for 5 s stays the leader", async () => {
  const busy = await start("blocked", FOLLOWER, 10);
  const [leader] = busy.cluster.machines;
  const reply = send(busy, push());
  await busy.cluster.wait(1500);
  leader.process!.run(() => leader.pause());
  await busy.cluster.wait(5000);
  leader.resume();
  expect(await busy.finish(reply)).toBe("1");
  busy.expectNoElection();
});

test("a pop of a large element gets its turn between large writes", async () => {
  const busy = await start("turns", LEADER, 50);
  await busy.finish(send(busy, push()));
  let [writes, isDone] = [0, false];
  const writers = [1, 2, 3].map(async () => {
    for (; !isDone && writes < 30; writes++) await send(busy, ["SET", keyIn(0, "k"), VALUE]);
  });
  await busy.cluster.wait(200);
  expect((await busy.finish(send(busy, ["LPOP", keyIn(0, "list")]))) === VALUE).toBe(true);
  isDone = true;
  expect(writes).toBeLessThan(15);
  await busy.finish(Promise.all(writers));
});

test("soon after a large step, failover is as fast as usual, also after a large read", async () => {
  const busy = await start("later silence", FOLLOWER, 100);
  const [leader] = busy.cluster.machines;
  await busy.finish(send(busy, push()));
  await busy.cluster.wait(1500);
  await busy.finish(send(busy, ["LINDEX", keyIn(0, "list"), "0"]));
  leader.process!.run(() => leader.pause());
  const startMs = busy.clock.nowMs();
  expect(await busy.finish(send(busy, ["INCR", keyIn(0, "count")]))).toBe("1");
  expect(busy.clock.nowMs() - startMs).toBeLessThan(2000);
});
