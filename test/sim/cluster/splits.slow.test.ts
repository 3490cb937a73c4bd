/**
 * Steps of a split that random runs reach too rarely. The tests hold each step open by dropping the messages
 * of single groups.
 */
import { expect, spyOn, test } from "bun:test";
import { type GroupId, groupId, logIndex, nodeId, SYSTEM_GROUP, shardId } from "../../../protocol/ids.ts";
import { type ClientRequest, NO_SESSION } from "../../../protocol/messages.ts";
import type { SnapshotPart } from "../../../protocol/peer/peer-messages.ts";
import { Gossip } from "../../../src/gossip/gossip.ts";
import { utf8 } from "../../../src/lib/bytes.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { readMeta } from "../../../src/replica/group-meta.ts";
import type { Replica } from "../../../src/replica/replica.ts";
import { splitIn } from "../../../src/replica/state/entry-codec.ts";
import { testSeed } from "../../support/seed.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { bootFounders } from "../world/boot-founders.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { visitMessages } from "../world/message-frames.ts";
import { MemoryNetwork, type MessageFilter } from "../world/network.ts";

const SEED = testSeed("splits");
const [PARENT, CHILD] = [groupId(1), groupId(2)];
const UPPER = shardId(1);
const PUT_UPPER = {
  kind: "put",
  stamp: NO_SESSION,
  key: utf8("a"),
  value: utf8("v"),
  condition: "always",
} as const;

const parentOn = (machine: SimulatedMachine): Replica | undefined => machine.components?.host.group(PARENT);
const childOn = (machine: SimulatedMachine): Replica | undefined => machine.components?.host.group(CHILD);
const idsOf = (...machines: SimulatedMachine[]) => machines.map(({ name }) => nodeId(name)).sort();

/** Keeps a node from applying entries, as a long backlog does. Returns a function that lets it continue. */
function holdTurns({ process }: SimulatedMachine): () => void {
  const held: (() => void)[] = [];
  const spy = spyOn(process!, "endOfTurn").mockImplementation((turn) => void held.push(turn));
  return () => {
    spy.mockRestore();
    for (const turn of held) process!.endOfTurn(turn);
  };
}

/**
 * Starts three nodes with one group of two shards. Their logs are compacted after each flush of the engine.
 */
async function start() {
  const clock = new VirtualClock();
  const random = seededRandom(SEED);
  const network = new MemoryNetwork(clock, random);
  const machines = bootFounders(["n1", "n2", "n3"], {
    network,
    random,
    shards: 2,
    groups: 1,
    sizes: { logBytesMax: 0 },
  });
  const until = async (condition: () => unknown): Promise<void> => {
    await clock.until(
      () => Boolean(condition()) || machines.some(({ failures }) => failures.length > 0),
      10_000,
    );
    expect(machines.flatMap(({ failures }) => failures)).toEqual([]);
  };
  const wait = (delayMs: number): Promise<void> => {
    const endMs = clock.nowMs() + delayMs;
    return until(() => clock.nowMs() >= endMs);
  };
  await until(() => machines.every((machine) => (parentOn(machine)?.appliedIndex ?? 0) > 1));
  const leader = machines.find((machine) => parentOn(machine)!.isLeader)!;
  const [follower, other] = machines.filter((machine) => machine !== leader) as [
    SimulatedMachine,
    SimulatedMachine,
  ];
  /** Resolves to the index of the split when its entry is sent. `filter` applies from that message on. */
  const propose = async (filter: MessageFilter = () => false): Promise<number> => {
    let index: number | undefined;
    network.onSend = (from, to, bytes) =>
      visitMessages(from, to, bytes, (group, message) => {
        if (group !== PARENT || message.kind !== "append" || index !== undefined) return;
        index = message.entries.find((entry) => splitIn(entry) !== undefined)?.index;
        if (index !== undefined) network.filters.add(filter);
      });
    parentOn(leader)!.splits.request(UPPER);
    await until(() => index);
    return index!;
  };
  const compactPast = async (index: number): Promise<void> => {
    parentOn(leader)!.proposeRaw(undefined);
    await wait(200);
    for (const machine of [leader, other]) void machine.components!.engine.flush();
    await until(() =>
      [leader, other].every((machine) => machine.describeGroup(PARENT, 0)!.firstIndex > index + 1),
    );
  };
  return { network, leader, follower, other, until, wait, propose, compactPast };
}

test("a leader changes no members between the proposal of a split and its commit", async () => {
  const { leader, other, propose } = await start();
  await propose((group, _from, to) => group === PARENT && to === leader.name);
  const parent = parentOn(leader)!;
  parent.membership.follow({ voters: idsOf(leader, other), learners: [] });
  expect(parent.membership.index).toBe(logIndex(0));
});

test("a leader changes no members until the metadata has the split", async () => {
  const { leader, other, until, propose } = await start();
  await propose((group) => group === SYSTEM_GROUP);
  await until(() => childOn(leader));
  const parent = parentOn(leader)!;
  parent.membership.follow({ voters: idsOf(leader, other), learners: [] });
  expect(parent.membership.index).toBe(logIndex(0));
});

test("the parent keeps the entry of an unrecorded split for a member that lacks it", async () => {
  const { leader, follower, until, wait, propose } = await start();
  const index = await propose((group, _from, to) => group === SYSTEM_GROUP || to === follower.name);
  await until(() => childOn(leader));
  void leader.components!.engine.flush();
  await wait(2500);
  expect(leader.describeGroup(PARENT, 0)!.firstIndex).toBeLessThanOrEqual(index);
});

test("a write that arrives behind the entry of a split goes to the child", async () => {
  const { network, leader, until, wait, propose } = await start();
  const index = await propose((group, _from, to) => group === PARENT && to === leader.name);
  const answer = leader.execute(PUT_UPPER, "redirect");
  await wait(50);
  expect(leader.describeGroup(PARENT, 0)!.lastIndex).toBe(logIndex(index));
  network.filters.clear();
  await until(() => leader.oldestCall === undefined);
  expect(await answer).toMatchObject({ kind: "boolean", value: true });
});

test("a node creates no child from the metadata while its parent still has the upper shards", async () => {
  const { follower, until, wait, propose } = await start();
  await propose((group, _from, to) => group === PARENT && to === follower.name);
  await until(() => !parentOn(follower)!.splits.isRecorded);
  await wait(1500);
  expect(childOn(follower)).toBeUndefined();
});

test("the child of a parent that was installed from a snapshot finds its data after a restart", async () => {
  const { network, leader, follower, until, wait, propose, compactPast } = await start();
  network.filters.add((group, _from, to) => group === PARENT && to === follower.name);
  void leader.execute(PUT_UPPER, "redirect");
  await until(() => leader.oldestCall === undefined);
  await compactPast(parentOn(leader)!.appliedIndex);
  network.filters.clear();
  await until(() => parentOn(follower)!.appliedIndex === parentOn(leader)!.appliedIndex);
  await wait(200);
  await propose();
  await until(() => childOn(follower)?.splits.isRecorded);
  void follower.components!.engine.flush();
  await wait(200);
  follower.end("killed");
  follower.boot();
  await until(() => childOn(follower)?.appliedIndex === childOn(leader)!.appliedIndex);
  expect(follower.digest(UPPER)).toEqual(leader.digest(UPPER)!);
});

test("the removal of a parent leaves the data of its child", async () => {
  const { leader, follower, until, wait, propose } = await start();
  void leader.execute(PUT_UPPER, "redirect");
  await until(() => leader.oldestCall === undefined);
  await propose();
  await until(() => childOn(follower)?.splits.isRecorded);
  follower.components!.host.remove(parentOn(follower)!);
  await wait(500);
  expect(follower.digest(UPPER)).toEqual(leader.digest(UPPER)!);
});

test("the child deletes the keys that got their deadline in the parent", async () => {
  const { leader, until, wait, propose } = await start();
  const expiring = { kind: "putWith", expiry: "after", expiryMs: 1000, answersOld: false } as const;
  void leader.execute({ ...PUT_UPPER, ...expiring }, "redirect");
  await until(() => leader.oldestCall === undefined);
  await propose();
  await until(() => childOn(leader)?.splits.isRecorded);
  const { data } = leader.components!.host.group(CHILD)!.machine!;
  const { revision } = data;
  await wait(2000);
  expect(data.revision).toBe(revision + 1);
});

test("a leader with an unapplied split does not announce its term for the upper shards", async () => {
  const { leader, until, wait, propose } = await start();
  using announce = spyOn(Gossip.prototype, "noteLeader");
  const announcesUpper = () => announce.mock.calls.some(([shard]) => shard === UPPER);
  await until(announcesUpper);
  await propose();
  holdTurns(leader);
  announce.mockClear();
  await wait(300);
  expect(announcesUpper()).toBe(false);
});

test("a voter that skipped the split elects a leader of the child, and then gets its data", async () => {
  const { network, leader, follower, other, until, propose, compactPast } = await start();
  await compactPast(await propose((group, _from, to) => group !== SYSTEM_GROUP && to === follower.name));
  [leader, other].find((machine) => childOn(machine)!.isLeader)!.end("killed");
  network.filters.clear();
  await until(() => childOn(follower)?.membership.hasJoined);
});

test("a voter that skipped the split does not campaign in the child", async () => {
  const { network, follower, until, propose, compactPast } = await start();
  await compactPast(await propose((group, _from, to) => group !== SYSTEM_GROUP && to === follower.name));
  network.filters.clear();
  network.filters.add((group, _from, to) => group === CHILD && to === follower.name);
  await until(() => childOn(follower));
  childOn(follower)!.campaign();
  expect(childOn(follower)!.status().role).toBe("follower");
});

test("a parent that replays a split accepts neither its removal nor a snapshot", async () => {
  const { network, leader, follower, other, until, wait, propose, compactPast } = await start();
  await propose();
  await wait(200);
  const deafness: MessageFilter = (group, _from, to) => group === PARENT && to === follower.name;
  network.filters.add(deafness);
  await compactPast(parentOn(leader)!.appliedIndex);
  const parts: SnapshotPart[] = [];
  network.filters.clear();
  network.onSend = (from, to, bytes) =>
    visitMessages(from, to, bytes.slice(), (group, message) => {
      if (group !== PARENT || message.kind !== "snapshotPart") return;
      parts.push(message);
      network.filters.add(deafness);
    });
  await until(() => parts.length > 0);
  follower.end("killed");
  follower.boot();
  const release = holdTurns(follower);
  await until(() => parentOn(follower));
  const parent = parentOn(follower)!;
  expect(childOn(follower)).toBeUndefined();
  const members = {
    term: parent.term,
    index: logIndex(100),
    voters: idsOf(leader, other),
    outgoing: [],
    learners: [],
  };
  expect(parent.canBeRemoved(members)).toBe(false);
  for (const part of parts) parent.receive(part);
  release();
  await until(() => childOn(follower)?.membership.hasJoined);
});

test("a configuration that follows an unapplied split does not count for the upper shards", async () => {
  const { leader, follower, other, until, propose } = await start();
  const index = logIndex(await propose((_group, _from, to) => to === follower.name));
  const parent = parentOn(leader)!;
  await until(() => parent.appliedIndex > index && parent.splits.isRecorded);
  parent.membership.follow({ voters: idsOf(leader, other), learners: [] });
  const log = leader.components!.logStore.group(PARENT);
  await until(() => parent.membership.index > index && log.lastIndex >= parent.membership.index);
  const { term } = parent;
  parentOn(follower)!.receive({
    kind: "append",
    from: nodeId(leader.name),
    to: nodeId(follower.name),
    term,
    prevIndex: logIndex(index - 1),
    prevTerm: term,
    commit: index,
    entries: log.entries(index, logIndex(log.lastIndex + 1), Number.MAX_SAFE_INTEGER),
  });
  expect([...follower.components!.host.heldShards()]).toEqual([shardId(0)]);
});

test("a group does not split while leaderless keyspaces keep it in a joint configuration", async () => {
  const { leader, other, wait } = await start();
  spyOn(leader.components!.leaderless, "hasMerged").mockReturnValue(false);
  const parent = parentOn(leader)!;
  parent.membership.follow({ voters: idsOf(leader, other), learners: [] });
  await wait(100);
  parent.splits.request(UPPER);
  await wait(100);
  expect(parent.members.outgoing).toHaveLength(3);
  expect(childOn(leader)).toBeUndefined();
});

test("a leader of a later term commits the split, but does not inherit the child", async () => {
  const { leader, follower, other, until, wait, propose } = await start();
  const { term } = parentOn(leader)!;
  await propose((group, _from, to) => group === PARENT && to === leader.name);
  await wait(50);
  leader.end("killed");
  const childLeader = () => [follower, other].map(childOn).find((child) => child?.isLeader);
  await until(childLeader);
  expect(childLeader()!.term).toBeGreaterThan(term);
});

test("the parent refuses a read of an upper shard that has waited across the split", async () => {
  const { leader, until, propose } = await start();
  await propose();
  // The parent answers nothing until the acknowledgements of the split have arrived.
  const release = holdTurns(leader);
  const answer = leader.execute({ kind: "get", key: utf8("a"), consistency: "linearizable" }, "redirect");
  await until(() =>
    parentOn(leader)!
      .status()
      .replicas.every(({ matchIndex }) => matchIndex > parentOn(leader)!.appliedIndex),
  );
  release();
  await until(() => leader.oldestCall === undefined);
  expect(await answer).toMatchObject({ error: "UNAVAILABLE" });
});

test("a node removes neither replica before its engine has the split", async () => {
  const { leader, follower, other, until, propose } = await start();
  await propose();
  await until(() => childOn(follower)?.splits.isRecorded);
  const drain = {
    kind: "changeMember",
    action: "drain",
    node: nodeId(follower.name),
    successor: "",
    forwarded: false,
  } as const;
  for (const machine of [leader, other]) void machine.execute(drain, "redirect");
  await until(() => !parentOn(follower) || !childOn(follower));
  expect(readMeta(follower.components!.engine, CHILD)).toBeDefined();
});

test("the members of a narrower snapshot do not count for the upper shards before its installation", async () => {
  const { network, follower, until, propose, compactPast } = await start();
  await compactPast(await propose((_group, _from, to) => to === follower.name));
  const parent = parentOn(follower)!;
  const receive = parent.receive.bind(parent);
  let held: number[] | undefined;
  spyOn(parent, "receive").mockImplementation((message, sentMs) => {
    receive(message, sentMs);
    if (message.kind === "snapshotPart" && message.last) held ??= [...follower.components!.host.heldShards()];
  });
  network.filters.clear();
  network.filters.add((group, _from, to) => group === SYSTEM_GROUP && to === follower.name);
  await until(() => held);
  expect(held).toEqual([0]);
});

test("a member that accepts no entries delays writes for one attempt to split, not for each", async () => {
  const { leader, follower, until, wait } = await start();
  const parent = parentOn(leader)!;
  const { host } = follower.components!;
  Object.defineProperty(host.disk, "isOverwhelmed", { value: true, configurable: true });
  parent.proposeRaw(undefined);
  parent.splits.request(UPPER);
  await wait(300);
  parent.splits.request(UPPER);
  void leader.execute(PUT_UPPER, "redirect");
  await wait(50);
  expect(parent.hasQueuedWrites).toBe(false);
  Reflect.deleteProperty(host.disk, "isOverwhelmed");
  await wait(1000);
  parent.splits.request(UPPER);
  await until(() => childOn(leader));
});

test("a recovered leader that has missed a split executes nothing until it has repeated the split", async () => {
  const { leader, follower, other, until, wait, propose } = await start();
  await propose((group, _from, to) => group !== SYSTEM_GROUP && to === follower.name);
  const parent = parentOn(follower)!;
  await until(() => !parent.splits.isRecorded);
  for (const machine of [leader, other]) machine.end("killed");
  parent.continueAlone(logIndex(0));
  const entries = ["b", "a"].map((key) => ({ key: utf8(key), value: utf8(key) }));
  const scan = {
    start: utf8(""),
    end: undefined,
    limit: 9,
    keysOnly: true,
    shard: shardId(0),
    shardEnd: shardId(2),
  };
  const answers: unknown[] = [];
  const sink = { reply: (_id: number, response: unknown) => void answers.push(response) };
  parent.write(shardId(0), { kind: "batch", stamp: NO_SESSION, entries }, sink, 1, Number.MAX_SAFE_INTEGER);
  parent.reads.add(
    shardId(0),
    { kind: "scan", consistency: "linearizable", ...scan },
    sink,
    2,
    Number.MAX_SAFE_INTEGER,
  );
  await wait(200);
  parent.proposeRaw({ kind: "split", at: UPPER, discardsChild: true });
  await until(() => answers.length === 2);
  expect(answers).toMatchObject([{ error: "CROSS_SHARD" }, { error: "CROSS_SHARD" }]);
});

/**
 * Leaves one node, which has skipped the split and has no data of the child. Its system group is recovered.
 */
async function loseChild({ isRecorded }: { isRecorded: boolean }) {
  const cluster = await start();
  const { network, leader, follower, other, until, wait, propose, compactPast } = cluster;
  await compactPast(await propose((_group, _from, to) => to === follower.name));
  network.filters.clear();
  network.filters.add(
    (group, _from, to) =>
      to === follower.name && (group === CHILD || (group === SYSTEM_GROUP && !isRecorded)),
  );
  await until(() => (isRecorded ? childOn(follower) : parentOn(follower)!.shards.end === UPPER));
  for (const machine of [leader, other]) machine.end("killed");
  await wait(500);
  const execute = async (request: ClientRequest) => {
    const answer = follower.execute(request, "redirect");
    await until(() => follower.oldestCall === undefined);
    expect(await answer).toMatchObject({ kind: "boolean" });
  };
  const recover = (group: GroupId) =>
    execute({ kind: "recover", lost: idsOf(leader, other), groups: [group] });
  await recover(SYSTEM_GROUP);
  return { ...cluster, execute, recover };
}

test("a recovery records a lost child that the metadata lacks, and restarts it", async () => {
  const { follower, until, execute, recover } = await loseChild({ isRecorded: false });
  await recover(CHILD);
  await until(() => childOn(follower));
  await recover(CHILD);
  await execute(PUT_UPPER);
});

test("a group that restarts empty stores its range before its first entry", async () => {
  const { follower, recover } = await loseChild({ isRecorded: true });
  const child = childOn(follower)!;
  const continueAlone = child.continueAlone.bind(child);
  const hasMeta: boolean[] = [];
  spyOn(child, "continueAlone").mockImplementation((index) => {
    hasMeta.push(readMeta(follower.components!.engine, CHILD) !== undefined);
    return continueAlone(index);
  });
  await recover(CHILD);
  expect(hasMeta).toEqual([true]);
});

test("a group that restarts empty adds no member that could replay its log from the start", async () => {
  const { follower, until, recover } = await loseChild({ isRecorded: true });
  const compact = spyOn(follower.components!.logStore, "compact").mockImplementation(() => {});
  await recover(CHILD);
  const addsLearner = () =>
    childOn(follower)!.membership.follow({ voters: idsOf(follower), learners: [nodeId("n4")] });
  expect(addsLearner()).toBe(false);
  compact.mockRestore();
  await until(addsLearner);
});
