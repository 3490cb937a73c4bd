/**
 * Transactions across groups while the coordinator or a participant fails. The tests hold a batch at one of
 * its steps.
 */
import { expect, spyOn, test } from "bun:test";
import { errorResponse } from "../../../protocol/errors.ts";
import { groupId, nodeId, shardId } from "../../../protocol/ids.ts";
import { testSeed } from "../../support/seed.ts";
import { keyIn, multi, SeveralGroups } from "../world/several-groups.ts";

const SEED = testSeed("coordinator-failures");
const [A, B, C] = [1, 2, 3].map((shard) => keyIn(shard, "key")) as [string, string, string];
/** Its reply shows whether it has run once. */
const APPEND_BOTH = multi(["APPEND", A, "a"], ["APPEND", B, "b"]);
const LOCKED = expect.stringMatching(/^CLUSTERDOWN .*locked by a transaction across groups/);
/** A few round trips and syncs. No timeout is that short. */
const PROMPT_MS = 100;

test("while the coordinator's group has no majority, other groups serve unlocked keys at once, and locked keys fail", async () => {
  const cluster = await SeveralGroups.start(SEED, 4, { redisOutage: "errors" });
  const { clock, machines } = cluster;
  const { release } = await cluster.holdCommit(machines[1], ...APPEND_BOTH);
  // More than a session's window, and than a group admits to its queue.
  const waiting = machines.flatMap((machine) =>
    Array.from({ length: 30 }, (_, at) => cluster.send(machine, at % 2 === 0 ? ["GET", A] : ["SET", B, "x"])),
  );
  const stuck = machines.map((machine) => cluster.send(machine, ["DEL", keyIn(1, "x"), keyIn(2, "x")]));
  const free = [keyIn(1, "free"), keyIn(2, "free")] as const;
  for (const pauseMs of [50, 1000, 2000, 4000]) {
    await cluster.wait(pauseMs);
    for (const machine of machines) {
      const [startMs, value] = [clock.nowMs(), `${machine.name} ${pauseMs}`];
      const commands = [...free.map((key) => ["SET", key, value]), ["MGET", ...free]];
      expect(await cluster.ask(machine, ...commands)).toEqual([value, value]);
      expect(clock.nowMs() - startMs).toBeLessThan(PROMPT_MS);
    }
  }
  expect(await cluster.run(Promise.all(waiting))).toEqual(waiting.map(() => LOCKED));
  for (const reply of await cluster.run(Promise.all(stuck))) expect(reply).toMatch(/^(CLUSTERDOWN|TIMEOUT) /);
  // The commit has timed out at the first coordinator, which must not abort it.
  release();
  await cluster.settle();
  expect(await cluster.ask(machines[0], ["MGET", A, B])).toEqual(["a", "b"]);
});

test("while a participant has no majority, steps across the other groups go on", async () => {
  const cluster = await SeveralGroups.start(SEED, 4, { redisOutage: "errors" });
  const { clock, machines } = cluster;
  const release = cluster.stall(3);
  const needsIt = cluster.send(machines[1], ["MSET", A, "lost", C, "lost"]);
  await cluster.wait(50);
  expect(await cluster.ask(machines[2], ...APPEND_BOTH)).toEqual(["1", "1"]);
  for (const machine of machines) {
    const startMs = clock.nowMs();
    const refused = cluster.send(machine, ["MSET", A, "lost", C, "lost"]);
    expect(await cluster.ask(machine, ["DEL", keyIn(0, "x"), keyIn(1, "x"), keyIn(2, "x")])).toBe("0");
    expect(clock.nowMs() - startMs).toBeLessThan(PROMPT_MS);
    expect(await cluster.run(refused)).toMatch(/^CLUSTERDOWN .*shard 3/);
  }
  expect(await cluster.run(needsIt)).toMatch(/^CLUSTERDOWN .*shard 3/);
  release();
  await cluster.settle();
  expect(await cluster.ask(machines[0], ["MGET", A, B, C])).toEqual(["a", "b", undefined]);
});

test("a step of one group whose outcome is unknown is not repeated by the coordinator", async () => {
  const cluster = await SeveralGroups.start(SEED, 2, { redisOutage: "errors" });
  const [n1, n2, n3] = cluster.machines;
  const lastIndexOn = (machine: typeof n1) => machine.describe(shardId(2), 0)!.lastIndex;
  // This opens the sessions, so that the next entry is that of the step.
  await cluster.ask(n3, ...multi(["DEL", B], ["DEL", C]));
  await cluster.wait(100);
  const before = lastIndexOn(n2);
  // All replicas get the entry, but their leader cannot commit it.
  cluster.stall(2, (_from, to) => to === n2.name);
  const reply = cluster.send(n3, ...multi(["APPEND", B, "b"], ["APPEND", C, "c"]));
  await cluster.until(() => cluster.machines.every((machine) => lastIndexOn(machine) > before));
  cluster.stall(2);
  await cluster.until(
    () => Bun.peek.status(reply) !== "pending" || n1.components!.coordinator.status()!.waiting > 0,
  );
  cluster.network.filters.clear();
  expect(await cluster.run(reply)).toStartWith("TIMEOUT");
  expect(await cluster.ask(n1, ["MGET", B, C])).toEqual(["b", "c"]);
});

test("a request that reaches the coordinator twice runs once", async () => {
  const cluster = await SeveralGroups.start(SEED);
  const [n1, n2, n3] = cluster.machines;
  // This batch keeps the coordinator busy, so both attempts wait for the next one.
  cluster.stall(3);
  void cluster.send(n3, ["DEL", keyIn(0, "x"), C]);
  await cluster.wait(20);
  const reply = cluster.send(n2, ...APPEND_BOTH);
  await cluster.wait(20);
  cluster.network.breakConnections(n2.name, n1.name, "one");
  expect(await cluster.run(reply)).toEqual(["1", "1"]);
  expect(await cluster.ask(n2, ["MGET", A, B])).toEqual(["a", "b"]);
});

test.each(["killed", "powerLost"] as const)(
  "steps across groups resume with the election after the coordinator is %s",
  async (how) => {
    const cluster = await SeveralGroups.start(SEED);
    const { clock, machines } = cluster;
    await cluster.lead(3, machines[1]);
    machines[0].end(how);
    const reply = cluster.send(machines[1], ...APPEND_BOTH);
    await cluster.until(() => cluster.leaderOf(0));
    const electedMs = clock.nowMs();
    expect(await cluster.run(reply)).toEqual(["1", "1"]);
    expect(clock.nowMs() - electedMs).toBeLessThan(2 * PROMPT_MS);
  },
);

test("a new coordinator finishes a committed batch, and answers its retry from the session", async () => {
  const cluster = await SeveralGroups.start(SEED);
  const [n1, n2] = cluster.machines;
  const { reply, release } = await cluster.holdCommit(n2, ...APPEND_BOTH);
  n1.end("killed");
  release();
  expect(await cluster.run(reply)).toEqual(["1", "1"]);
  await cluster.settle();
  expect(await cluster.ask(n2, ["MGET", A, B])).toEqual(["a", "b"]);
});

test("a new coordinator releases the locks of a batch without a commit, although no client needs it", async () => {
  const cluster = await SeveralGroups.start(SEED);
  const [n1, n2, n3] = cluster.machines;
  const release = cluster.stall(0);
  void cluster.send(n1, ...APPEND_BOTH);
  await cluster.until(() => cluster.hasLocks(n2, 1) && cluster.hasLocks(n3, 2));
  n1.end("killed");
  release();
  await cluster.settle();
  expect(await cluster.ask(n2, ["MGET", A, B])).toEqual([undefined, undefined]);
});

test("a coordinator that pauses between its locks and its commit does not overwrite what its successor has written", async () => {
  const cluster = await SeveralGroups.start(SEED);
  const [n1, n2, n3] = cluster.machines;
  const reply = cluster.send(n1, ...APPEND_BOTH);
  await cluster.until(() => cluster.hasLocks(n2, 1) || cluster.hasLocks(n3, 2));
  n1.pause();
  await cluster.until(() => cluster.leaderOf(0));
  expect(await cluster.ask(n2, ["MSET", A, "new", B, "new"])).toBe("OK");
  n1.resume();
  expect(await cluster.run(reply)).toEqual(["4", "4"]);
  await cluster.settle();
  expect(await cluster.ask(n3, ["MGET", A, B])).toEqual(["newa", "newb"]);
});

test("a commit record outlasts its coordinator until the last participant has finished", async () => {
  const cluster = await SeveralGroups.start(SEED);
  const { reply, release } = await cluster.holdFinish(2, ...APPEND_BOTH);
  expect(reply).toEqual(["1", "1"]);
  await cluster.wait(300);
  await cluster.lead(0, cluster.machines[1]);
  // Until it times out, the old coordinator's finish could still reach the participant's next leader.
  await cluster.wait(3000);
  release();
  await cluster.settle();
  expect(await cluster.ask(cluster.machines[0], ["MGET", A, B])).toEqual(["a", "b"]);
});

test("locks and commit records survive a restart from flushed engines", async () => {
  const cluster = await SeveralGroups.start(SEED);
  const { machines } = cluster;
  const { release } = await cluster.holdFinish(1, ...APPEND_BOTH);
  await cluster.wait(100);
  for (const machine of machines) await cluster.run(machine.components!.engine.flush());
  for (const machine of machines) machine.end("powerLost");
  for (const machine of machines) machine.boot();
  await cluster.until(() => machines.every(({ components }) => components));
  release();
  await cluster.settle();
  expect(await cluster.ask(machines[0], ["MGET", A, B])).toEqual(["a", "b"]);
});

test("the child of a split takes the locks of its shards, and gets their finish", async () => {
  const cluster = await SeveralGroups.start(SEED, 2);
  const [n1, n2] = cluster.machines;
  const script = "redis.call('APPEND', ARGV[1], 'b') redis.call('APPEND', ARGV[2], 'c')";
  // A script without keys goes to the coordinator.
  const { release } = await cluster.holdCommit(n1, ["EVAL", script, "0", B, C]);
  await cluster.execute(n2, { kind: "splitGroup", at: shardId(3), isForced: true, forwarded: false });
  await cluster.until(() => cluster.replicaOn(n2, 3)?.shards.first === 3);
  release();
  await cluster.settle();
  expect(await cluster.ask(n1, ["MGET", B, C])).toEqual(["b", "c"]);
});

test("after a recovery from one node, no key stays locked, and steps across groups work again", async () => {
  const cluster = await SeveralGroups.start(SEED);
  const [n1, n2, n3] = cluster.machines;
  const { release } = await cluster.holdCommit(n1, ...APPEND_BOTH);
  for (const machine of [n1, n3]) machine.end("killed");
  release();
  await cluster.wait(1500);
  const lost = [n1, n3].map(({ name }) => nodeId(name));
  for (const groups of [[0], [1, 2, 3, 4]]) {
    const answer = await cluster.execute(n2, { kind: "recover", lost, groups: groups.map(groupId) });
    expect(answer).toMatchObject({ kind: "boolean" });
  }
  // The survivor has the commit and both locks, so nothing is lost.
  await cluster.settle();
  expect(await cluster.ask(n2, ...APPEND_BOTH)).toEqual(["2", "2"]);
});

test("a blocked client is woken although the coordinator has restarted within its term before the finish", async () => {
  const cluster = await SeveralGroups.start(SEED);
  const [n1, n2, n3] = cluster.machines;
  for (const shard of [1, 2]) await cluster.lead(shard, n1);
  const { group } = cluster.replicaOn(n1, 0)!;
  const { commits } = n1.components!.host.group(group)!.machine!;
  const { generation } = commits;
  const reply = cluster.send(n1, ["BLPOP", A, B, "0"]);
  await cluster.until(() => cluster.hasLocks(n1, 2));
  const refusal = spyOn(cluster.replicaOn(n1, 2)!.locks, "write").mockImplementation((_write, sink, id) =>
    sink.reply(id, errorResponse("READ_ONLY", "the disk is full")),
  );
  await cluster.wait(1500);
  // The next commit times out, but the followers still answer heartbeats.
  for (const follower of [n2, n3]) follower.holdLog(6000);
  void cluster.send(n1, ["EVAL", "return 1", "0"]);
  await cluster.until(() => commits.generation > generation);
  refusal.mockRestore();
  await cluster.settle();
  await cluster.ask(n1, ["RPUSH", B, "element"]);
  const pushedMs = cluster.clock.nowMs();
  expect(await cluster.run(reply)).toEqual([B, "element"]);
  expect(cluster.clock.nowMs() - pushedMs).toBeLessThan(PROMPT_MS);
});

test("a participant whose disk is full hands over, and the next leader releases the locks", async () => {
  const cluster = await SeveralGroups.start(SEED);
  const [n1, n2] = cluster.machines;
  const { release } = await cluster.holdCommit(n1, ...APPEND_BOTH);
  n2.limitDisk(0);
  release();
  await cluster.until(() => !cluster.hasLocks(n1, 1));
  expect(await cluster.ask(n1, ["GET", A])).toBe("a");
});
