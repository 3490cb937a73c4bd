/** Reads that a follower forwards with a mark, and the cases in which the leader must ignore the mark. */
import { expect, spyOn, test } from "bun:test";
import { nodeId, shardId } from "../../../protocol/ids.ts";
import { LeaderHints } from "../../../src/cluster/leader-hints.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { freeze, ReadCluster, replicaOn } from "./read-cluster.ts";

const UPPER = shardId(1);

/** Expects that a read through `machine` reaches `leader`, and returns no value. */
async function expectNoRead(
  cluster: ReadCluster,
  machine: SimulatedMachine,
  leader = cluster.leader,
): Promise<void> {
  const reads = spyOn(replicaOn(leader)!.reads, "add");
  const [reply] = await cluster.send(machine, "GET a");
  expect(reply).not.toBeString();
  expect(reads.mock.calls.length).toBeGreaterThan(0);
}

/** Returns a voter that knows the next term but has lost its leader, and so asks the deposed one. */
async function strandFollower(cluster: ReadCluster): Promise<SimulatedMachine> {
  const next = await cluster.depose();
  const follower = cluster.followers.find((machine) => machine !== next)!;
  next.end("killed");
  return follower;
}

async function startWithLearner(): Promise<[ReadCluster, SimulatedMachine]> {
  const cluster = await ReadCluster.start(4, { groups: 2 });
  const learner = cluster.machines.find((machine) => replicaOn(machine) === undefined)!;
  const change = { action: "add", node: nodeId(learner.name), shard: shardId(1), forwarded: false } as const;
  await cluster.run(cluster.leader.execute({ kind: "changeReplica", ...change }, "forward"));
  await cluster.until(() => replicaOn(learner)?.membership.hasJoined);
  return [cluster, learner];
}

test("a read through a follower takes one round trip", async () => {
  const cluster = await ReadCluster.start(3);
  for (const pipeline of [["GET a"], ["GETRANGE a 0 2"], ["MULTI", "GET a", "EXEC"]]) {
    const result = await cluster.measure(cluster.followers[0], ...pipeline);
    expect(result).toMatchObject({ roundTrips: 1, rounds: 0 });
    expect(result.replies.flat().at(-1)).toBe("old");
  }
});

test("a marked read leaves its group quiescent, and returns no expired key", async () => {
  const cluster = await ReadCluster.start(3);
  const [follower] = cluster.followers;
  await cluster.until(() => replicaOn(follower)!.isQuiescent);
  expect(await cluster.measure(follower, "GET a")).toEqual({ replies: ["old"], rounds: 0, roundTrips: 1 });
  expect(replicaOn(cluster.leader)!.isQuiescent).toBe(true);
  await cluster.send(follower, "PEXPIRE a 10");
  await cluster.pass(11);
  expect(await cluster.send(follower, "EXISTS a")).toEqual(["0"]);
});

test("a deposed leader ignores the mark of a later term", async () => {
  const cluster = await ReadCluster.start(3);
  await expectNoRead(cluster, await strandFollower(cluster));
});

test("the mark of a learner does not count", async () => {
  const [cluster, learner] = await startWithLearner();
  await cluster.depose(learner);
  await expectNoRead(cluster, learner);
});

test("a relay does not pass on the mark of a learner", async () => {
  const [cluster, learner] = await startWithLearner();
  const next = await cluster.depose(learner);
  const relay = cluster.followers.find((machine) => machine !== next)!;
  // The learner's leader falls silent. Its relay knows the next term, but turns to the deposed leader.
  cluster.network.setLinks(learner.name, [cluster.leader], "stalled");
  using _relay = spyOn(LeaderHints.prototype, "relayFor").mockReturnValue(nodeId(relay.name));
  Object.defineProperty(replicaOn(relay), "leader", { value: cluster.leader.name });
  await expectNoRead(cluster, learner);
});

test("a leader and one follower are no majority of five voters", async () => {
  const cluster = await ReadCluster.start(5, { groups: 2, replicas: 5 });
  await cluster.depose(cluster.followers[0]);
  await expectNoRead(cluster, cluster.followers[0]);
});

test("a mark does not count during a change of members", async () => {
  const [cluster, learner] = await startWithLearner();
  const { leader, followers } = cluster;
  const replica = replicaOn(leader)!;
  const voters = [leader, learner, followers[0]].map(({ name }) => nodeId(name)).sort();
  await cluster.until(
    () => replica.membership.follow({ voters, learners: [] }) && replica.members.outgoing.length,
  );
  await cluster.depose(learner);
  expect(replica.members.voters).toEqual(voters);
  await expectNoRead(cluster, learner);
});

test("after a split, a mark has the term of the child", async () => {
  const cluster = await ReadCluster.start(3);
  replicaOn(cluster.leader)!.splits.request(UPPER);
  await cluster.until(() => cluster.machines.every((machine) => replicaOn(machine)?.shards.first === UPPER));
  await expectNoRead(cluster, await strandFollower(cluster));
});

test("a child ignores the mark of a follower that has missed the split", async () => {
  const cluster = await ReadCluster.start(3);
  const { leader, followers, network } = cluster;
  freeze(followers[0]);
  network.filters.add((_group, _from, to) => to === followers[0].name);
  replicaOn(leader)!.splits.request(UPPER);
  await cluster.until(() => replicaOn(leader)?.shards.first === UPPER);
  expect(await cluster.measure(followers[0], "GET a")).toMatchObject({ replies: ["old"], rounds: 1 });
});

test("a new leader ignores marks until it has committed an entry", async () => {
  const cluster = await ReadCluster.start(3);
  const { leader, followers, network } = cluster;
  const { group, appliedIndex } = replicaOn(leader)!;
  // The followers get the next write, but do not learn that it is committed.
  const isCommitted = (): boolean => replicaOn(leader)!.status().commitIndex > appliedIndex;
  network.filters.add((_group, from) => from === leader.name && isCommitted());
  expect(await cluster.send(leader, "SET a new")).toEqual(["OK"]);
  leader.end("killed");
  const next = () => followers.find((machine) => replicaOn(machine)!.isLeader);
  await cluster.until(next);
  network.filters.add((each, _from, to) => each === group && to === next()?.name);
  followers.forEach(freeze);
  await expectNoRead(cluster, followers.find((machine) => machine !== next())!, next());
});
