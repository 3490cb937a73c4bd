/** What the locks of a transaction across groups mean for reads, writes, expiry and blocked clients. */
import { expect, test } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import { type ClientRequest, NO_SESSION } from "../../../protocol/messages.ts";
import { utf8 } from "../../../src/lib/bytes.ts";
import { testSeed } from "../../support/seed.ts";
import { checkStoredKeys } from "../checks/stored-keys.ts";
import { keyIn, multi, SeveralGroups } from "../world/several-groups.ts";

const SEED = testSeed("locks");
const [A, B] = [1, 2].map((shard) => keyIn(shard, "key")) as [string, string];
/** An unlocked key beside `A`. */
const FREE = keyIn(1, "free");
/** Less than the difference at which a node distrusts its clock. */
const SKEW_MS = 400;

/** A request for the lock on `A`, from the current coordinator. */
function lockOfA({ machines: [n1] }: SeveralGroups, number: number): ClientRequest & { kind: "lockKeys" } {
  const { host } = n1.components!;
  const { generation } = host.replicaOf(shardId(0))!.machine!.commits;
  const need = { kind: "key", shard: shardId(1), keyspace: undefined, key: utf8(A), tokens: [] } as const;
  return { kind: "lockKeys", shard: shardId(1), id: { generation, number }, needs: [need] };
}

test("reads and scans wait for a batch that may be committed, and then see its writes", async () => {
  const cluster = await SeveralGroups.start(SEED);
  const [n1, n2] = cluster.machines;
  const { release } = await cluster.holdCommit(n1, ["MSET", A, "a", B, "b"]);
  const range = { start: utf8(""), end: undefined, limit: 9, keysOnly: true };
  const scan = n2.execute(
    { kind: "scan", consistency: "linearizable", shard: shardId(1), ...range },
    "forward",
  );
  const reads = [
    ["GET", A],
    ["MGET", A, FREE],
    ["MGET", A, B],
    ["EVAL_RO", "return redis.pcall('GET', ARGV[1])", "1", FREE, A],
  ].map((words) => cluster.send(n2, words));
  await cluster.wait(100);
  release();
  expect(await cluster.run(Promise.all(reads))).toEqual(["a", ["a", undefined], ["a", "b"], "a"]);
  expect(await cluster.run(scan)).toMatchObject({ entries: [{ key: utf8(A) }] });
});

test("a script waits for the lock of a collection that the leader keeps in memory", async () => {
  const cluster = await SeveralGroups.start(SEED);
  const [n1, n2] = cluster.machines;
  const fields = Array.from({ length: 600 }, (_, at) => [`f${at}`, "0"]).flat();
  await cluster.ask(n2, ["HSET", A, ...fields], ["HINCRBY", A, "f0", "1"]);
  const { release } = await cluster.holdCommit(n1, ...multi(["HINCRBY", A, "f0", "10"], ["DEL", B]));
  const reply = cluster.send(n2, ["EVAL", "return redis.call('HINCRBY', ARGV[1], 'f0', 100)", "1", FREE, A]);
  await cluster.wait(100);
  release();
  expect(await cluster.run(reply)).toBe("111");
  await cluster.settle();
});

test("a write does not overtake an earlier write of its key that waits for the lock of another key", async () => {
  const cluster = await SeveralGroups.start(SEED);
  const [n1, n2] = cluster.machines;
  const { release } = await cluster.holdCommit(n1, ["MSET", A, "a", B, "b"]);
  const entries = [A, FREE].map((key) => ({ key: utf8(key), value: utf8("first") }));
  const put = { key: utf8(FREE), value: utf8("second"), condition: "always" } as const;
  const writes = [
    n2.execute({ kind: "batch", stamp: NO_SESSION, entries }, "redirect"),
    n2.execute({ kind: "put", stamp: NO_SESSION, ...put }, "redirect"),
  ];
  await cluster.wait(100);
  release();
  await cluster.run(Promise.all(writes));
  expect(await cluster.ask(n1, ["MGET", A, FREE])).toEqual(["first", "second"]);
});

test("expiry skips locked keys, and deletes them after the finish", async () => {
  const cluster = await SeveralGroups.start(SEED);
  const [n1, n2] = cluster.machines;
  await cluster.ask(n1, ["SET", A, "old", "PX", "400"], ["SET", B, "old", "PX", "400"]);
  const { reply, release } = await cluster.holdCommit(n1, ...multi(["GET", A], ["PERSIST", B]));
  await cluster.wait(700);
  release();
  expect(await cluster.run(reply)).toEqual(["old", "1"]);
  await cluster.settle();
  await cluster.until(() => !checkStoredKeys(n2.components!, shardId(1))!.hasOverdueKeys);
  expect(await cluster.ask(n1, ["MGET", A, B])).toEqual([undefined, "old"]);
});

test("a late copy of a lock request does not delete a key that has expired under the lock", async () => {
  const cluster = await SeveralGroups.start(SEED);
  const [n1, n2] = cluster.machines;
  await cluster.ask(n1, ["SET", A, "old", "PX", "400"]);
  const { release } = await cluster.holdCommit(n1, ...multi(["PERSIST", A], ["DEL", B]));
  await cluster.wait(500);
  const { locks } = cluster.replicaOn(n2, 1)!.machine!;
  const requests = Array.from({ length: 100 }, (_, number) => lockOfA(cluster, number));
  await cluster.execute(n2, requests.find(({ shard, id }) => locks.isHeldBy(shard, id))!);
  release();
  await cluster.settle();
  expect(await cluster.ask(n1, ["GET", A])).toBe("old");
});

test("a lock request that arrives after its finish locks nothing", async () => {
  const cluster = await SeveralGroups.start(SEED);
  const [n1, n2] = cluster.machines;
  expect(await cluster.execute(n2, lockOfA(cluster, 1))).toMatchObject({ kind: "value" });
  expect(await cluster.ask(n1, ["SET", A, "a"])).toBe("OK");
});

test("a commit is dated after its locks and before its finishes, whatever the clocks say", async () => {
  const cluster = await SeveralGroups.start(SEED);
  const [n1, n2] = cluster.machines;
  n2.setWallClock(SKEW_MS);
  expect(await cluster.ask(n1, ["MSET", A, "a", B, "b"])).toBe("OK");
  await cluster.settle();
});

test("a batch runs again if a key has expired by the time of a later lock", async () => {
  const cluster = await SeveralGroups.start(SEED);
  const [n1, n2] = cluster.machines;
  await cluster.ask(n1, ["SET", B, "b", "PX", String(SKEW_MS / 2)]);
  n2.setWallClock(SKEW_MS);
  const script = "return { redis.call('EXISTS', KEYS[1]), redis.call('EXISTS', ARGV[1]) }";
  expect(await cluster.ask(n1, ["EVAL", script, "2", B, keyIn(3, "key"), A])).toEqual(["0", "0"]);
});

test("a script locks the undeclared keys that it reads or overwrites, and pcall does not hide a miss", async () => {
  const cluster = await SeveralGroups.start(SEED);
  const [n1] = cluster.machines;
  const elements = Array.from({ length: 400 }, (_, at) => `${at}`.padEnd(100, "."));
  await cluster.ask(n1, ["RPUSH", B, ...elements]);
  const script = `local element = redis.pcall('LINDEX', ARGV[1], 200)
    redis.pcall('SET', ARGV[2], type(element) == 'string' and element or 'missed')`;
  await cluster.ask(n1, ["EVAL", script, "1", keyIn(3, "key"), B, A]);
  await cluster.settle();
  expect(await cluster.ask(n1, ["GET", A])).toBe(elements[200]);
});

test("EXEC across groups fails if a watched key has changed", async () => {
  const cluster = await SeveralGroups.start(SEED);
  const [n1, n2] = cluster.machines;
  const connection = await cluster.run(cluster.connect(n1));
  for (const changes of [false, true]) {
    await cluster.run(connection.send([["WATCH", A]], 1000));
    if (changes) await cluster.ask(n2, ["SET", A, "a"]);
    const replies = await cluster.run(connection.send(multi(["INCR", B]), 1000));
    expect(replies.at(-1)).toEqual(changes ? undefined : ["1"]);
  }
});

test("a client that waits for keys of several groups is woken, also after their leaders have changed", async () => {
  const cluster = await SeveralGroups.start(SEED);
  const [n1, n2, n3] = cluster.machines;
  for (const moved of [undefined, 2, 0]) {
    const reply = cluster.send(n3, ["BLPOP", A, B, "0"]);
    await cluster.wait(100);
    if (moved !== undefined) await cluster.lead(moved, n2);
    await cluster.ask(n1, ["RPUSH", B, "element"]);
    expect(await cluster.run(reply)).toEqual([B, "element"]);
  }
});

test("MGET finds a value that moves away from each key before that is read, in both rounds", async () => {
  const cluster = await SeveralGroups.start(SEED);
  const [n1, n2, n3] = cluster.machines;
  for (const shard of [0, 3]) await cluster.lead(shard, n2);
  await cluster.ask(n2, ["SET", B, "token"]);
  const move = async (from: string, to: string): Promise<void> => {
    expect(await cluster.ask(n2, ["RENAME", from, to])).toBe("OK");
    await cluster.wait(100);
  };
  // The first round uses the replicas of `n1`. Each falls behind while it lacks the value.
  cluster.stall(1, (_from, to) => to === n1.name);
  await move(B, A);
  cluster.stall(2, (_from, to) => to === n1.name);
  await move(A, B);
  // The second round reads `A` at once, and `B` late.
  cluster.network.setLink(n1.name, n3.name, "stalled");
  const reply = cluster.send(n1, ["MGET", A, B]);
  await cluster.wait(30);
  await move(B, A);
  cluster.network.healAll();
  expect(await cluster.run(reply)).toEqual(["token", undefined]);
});

test.each([
  ["MGET", [["MGET", A, B]]],
  ["MULTI", multi(["GET", A], ["GET", B])],
])("a pipelined GET returns no older value than the %s across groups before it", async (_name, commands) => {
  const cluster = await SeveralGroups.start(SEED);
  const [n1, n2, n3] = cluster.machines;
  // The read across groups must wait for `n3`, or for a batch that does. A GET that did not wait would miss
  // the SET.
  cluster.network.setLink(n1.name, n3.name, "stalled");
  void cluster.send(n1, ["DEL", keyIn(0, "x"), keyIn(2, "x")]);
  await cluster.wait(20);
  const replies = cluster.pipeline(n1, ...commands, ["GET", A]);
  await cluster.wait(30);
  for (const key of [A, B]) await cluster.ask(n2, ["SET", key, "new"]);
  cluster.network.healAll();
  expect((await cluster.run(replies)).slice(-2)).toEqual([["new", "new"], "new"]);
});

test("pipelined commands keep their order on the undeclared key of a script", async () => {
  const cluster = await SeveralGroups.start(SEED, 4, { pipelineOrder: "group" });
  const append = ["EVAL", "return redis.call('APPEND', ARGV[1], 'b')", "1", A, B];
  const replies = cluster.pipeline(
    cluster.machines[1],
    ["SET", B, "a"],
    append,
    ["APPEND", B, "c"],
    ["GET", B],
  );
  expect(await cluster.run(replies)).toEqual(["OK", "2", "3", "abc"]);
});

test("a pipelined GET returns no older value than an MGET that a split sends on to the coordinator", async () => {
  const cluster = await SeveralGroups.start(SEED, 2);
  const [n1, n2, n3] = cluster.machines;
  const other = keyIn(3, "key");
  const { release } = await cluster.holdCommit(n1, ["EVAL", "redis.call('SET', ARGV[1], 'b')", "0", B]);
  const replies = cluster.pipeline(n3, ["MGET", B, other], ["GET", other]);
  await cluster.wait(10);
  await cluster.execute(n2, { kind: "splitGroup", at: shardId(3), isForced: true, forwarded: false });
  await cluster.until(() => cluster.replicaOn(n2, 3)?.shards.first === 3);
  await cluster.ask(n2, ["SET", other, "new"]);
  release();
  expect(await cluster.run(replies)).toEqual([["b", "new"], "new"]);
});
