import { describe, expect, test } from "bun:test";
import type { ReplySink } from "../../protocol/client/request-handler.ts";
import { groupId, logIndex, type NodeId, nodeId, shardId, shardOfGroup, term } from "../../protocol/ids.ts";
import { type ClientResponse, type Get, NO_SESSION, type Scan } from "../../protocol/messages.ts";
import { shardRange } from "../../protocol/shard-range.ts";
import { GROUPS, Hosts, type Member, TIMINGS } from "../../test/support/replica/hosts.ts";
import { FileError } from "../env/env.ts";
import { utf8 } from "../lib/bytes.ts";
import { type CommittedMembers, initialConfiguration, NO_MEMBERS } from "../raft/configuration.ts";
import { emptyMeta, encodeMeta } from "./group-meta.ts";
import { metaKey, spanOfShards } from "./state/engine-keys.ts";

/** Why an answer is an error, or its kind. */
const outcome = ({ answer }: { answer?: ClientResponse }) =>
  answer?.kind === "error" ? answer.error : answer?.kind;

const fillDisk = (member: Member) => {
  member.disk.onOperation = (operation) => {
    if (operation === "write") throw new FileError("ENOSPC", "no space left on device");
  };
};

test("every member leads the groups that prefer it, and an acknowledged write is on all of them", async () => {
  const hosts = new Hosts(3);
  for (let group = 0; group < GROUPS; group++) {
    const leader = await hosts.leaderOf(group);
    expect(leader.id).toBe(nodeId(`n${(group % 3) + 1}`));
  }
  const written = hosts.of("n2").put(1, "k", "v");
  await hosts.clock.until(() => written.answer !== undefined);
  expect(outcome(written)).toBe("boolean");
  await hosts.pass(200);
  for (const member of hosts.members.values()) {
    expect(member.readStale(1, "k")).toMatchObject({ kind: "value", value: utf8("v") });
  }
});

test("a group that every node creates just before a flush of its log elects a leader", async () => {
  const hosts = new Hosts(3);
  await hosts.pass(5000);
  const members = initialConfiguration([...hosts.members.keys()]);
  const base = { index: logIndex(1), term: term(1) };
  for (const member of hosts.members.values()) {
    member.onMaintenance = () => {
      member.onMaintenance = () => {};
      member.host.add(member.build(GROUPS, members, { ...emptyMeta(members), applied: base.index, base }));
    };
  }
  await hosts.pass(5000);
  expect(hosts.of("n1").host.group(groupId(GROUPS))!.leader).toBeDefined();
});

test("a stopped host lists no led shards, so that timers do not read its closed engine", async () => {
  const hosts = new Hosts(1);
  const { host } = await hosts.leaderOf(1);
  expect([...host.ledShards()]).toContain(shardId(0));
  await Promise.all([host.stop(), hosts.pass(100)]);
  expect([...host.ledShards()]).toEqual([]);
});

test("a get does not wait for scans, and the scans of several shards take turns", async () => {
  const hosts = new Hosts(1);
  const member = await hosts.leaderOf(1);
  await hosts.leaderOf(2);
  const order: number[] = [];
  const sink: ReplySink = { reply: (id) => void order.push(id) };
  const nowMs = hosts.clock.nowMs();
  const scan: Scan = {
    kind: "scan",
    start: utf8(""),
    end: undefined,
    limit: 10,
    keysOnly: true,
    consistency: "linearizable",
    shard: undefined,
  };
  for (const id of [11, 12, 13]) member.host.group(groupId(1))!.reads.add(shardId(0), scan, sink, id, nowMs);
  for (const id of [21, 22]) member.host.group(groupId(2))!.reads.add(shardId(1), scan, sink, id, nowMs);
  const get: Get = { kind: "get", key: utf8("k"), consistency: "linearizable" };
  member.host.group(groupId(2))!.reads.add(shardId(1), get, sink, 1, nowMs);
  await hosts.clock.until(() => order.length === 6);
  expect(order).toEqual([1, 11, 21, 12, 22, 13]);
});

test("long values wait in line, and a short one does not wait behind them", async () => {
  const hosts = new Hosts(1);
  const member = await hosts.leaderOf(1);
  const written = [member.put(1, "long", "v".repeat(400 * 1024)), member.put(1, "short", "v")];
  await hosts.clock.until(() => written.every(({ answer }) => answer !== undefined));
  /** The answers of each turn. */
  const turns: number[][] = [[]];
  const sink: ReplySink = {
    reply: (id, response) => {
      expect(response).toMatchObject({ kind: "value", value: expect.anything() });
      if (turns.at(-1)!.length === 0) hosts.clock.endOfTurn(() => turns.push([]));
      turns.at(-1)!.push(id);
    },
  };
  const shard = member.host.group(groupId(1))!;
  const get = (id: number, key: string, consistency: "linearizable" | "stale" = "linearizable") => {
    const request: Get = { kind: "get", key: utf8(key), consistency };
    if (consistency === "stale")
      shard.reads.readStale(shard.shards.first, request, sink, id, hosts.clock.nowMs());
    else shard.reads.add(shard.shards.first, request, sink, id, hosts.clock.nowMs());
  };
  for (let id = 1; id <= 6; id++) get(id, "long", id === 2 ? "stale" : "linearizable");
  get(9, "short");
  await hosts.clock.until(() => turns.flat().length === 7);
  expect(turns[0]).toContain(9);
  // Two values exceed the bytes of a turn.
  expect(turns.every((ids) => ids.length <= 3)).toBe(true);
  expect(turns.flat().toSorted()).toEqual([1, 2, 3, 4, 5, 6, 9]);
});

describe("a get that is answered at once", () => {
  const get: Get = { kind: "get", key: utf8("k"), consistency: "linearizable" };

  test("sees every acknowledged write, and no client hears of one before the engine has it", async () => {
    const hosts = new Hosts(1);
    const { host, clock } = await hosts.leaderOf(1);
    const shard = host.group(groupId(1))!;
    let seen: ClientResponse | "applying" | undefined;
    const sink: ReplySink = {
      reply: () => {
        seen = host.turns.isApplying ? "applying" : shard.reads.answerAtOnce(shard.shards.first, get);
      },
    };
    const put = {
      kind: "put",
      stamp: NO_SESSION,
      condition: "always",
      key: utf8("k"),
      value: utf8("v"),
    } as const;
    shard.write(shard.shards.first, put, sink, 1, clock.nowMs());
    // A new leader first has to commit an entry of its own term.
    expect(shard.reads.answerAtOnce(shard.shards.first, get)).toBeUndefined();
    await clock.until(() => seen !== undefined);
    expect(seen).toBe("applying");
    expect(host.turns.isApplying).toBe(false);
    expect(shard.reads.answerAtOnce(shard.shards.first, get)).toMatchObject({
      kind: "value",
      value: utf8("v"),
    });
  });

  test("needs a confirmation in a group with other voters", async () => {
    const hosts = new Hosts(3);
    const leader = await hosts.leaderOf(1);
    expect(leader.host.group(groupId(1))!.reads.answerAtOnce(shardId(0), get)).toBeUndefined();
  });
});

const used = (member: Member, queue: string) => member.host.queues.find(({ name }) => name === queue)?.used;

test("a write is not acknowledged while no other member has it", async () => {
  const hosts = new Hosts(3);
  const leader = await hosts.leaderOf(1);
  hosts.passes = (message) => message.kind !== "appendReply";
  const written = leader.put(1, "k", "v");
  await hosts.pass(400);
  expect(written.answer).toBeUndefined();
  expect(used(leader, "waitingWrites")).toBe(1);
  hosts.passes = () => true;
  await hosts.clock.until(() => written.answer !== undefined);
  expect(outcome(written)).toBe("boolean");
  expect(used(leader, "waitingWrites")).toBe(0);
});

test("a leader without a majority steps down, and every waiting request is answered", async () => {
  const hosts = new Hosts(3);
  const leader = await hosts.leaderOf(1);
  hosts.passes = () => false;
  const written = leader.put(1, "k", "v");
  await hosts.pass(1200);
  expect(leader.host.replicas[1]!.isLeader).toBe(false);
  await hosts.pass(TIMINGS.requestTimeoutMs);
  expect(outcome(written)).toBe("TIMEOUT");
  expect(outcome(leader.put(1, "k", "v"))).toBeUndefined();
});

test("handing over moves all leaderships of a node to others", async () => {
  const hosts = new Hosts(3);
  for (let group = 0; group < GROUPS; group++) await hosts.leaderOf(group);
  const n1 = hosts.of("n1");
  let done = false;
  void n1.host.handover.beforeShutdown().then(() => {
    done = true;
  });
  await hosts.clock.until(() => done);
  expect(n1.leads()).toEqual([]);
  for (let group = 0; group < GROUPS; group++) expect((await hosts.leaderOf(group)).id).not.toBe(n1.id);
});

test("a node that hands over waits for replies to its proposals, and gets no leadership back", async () => {
  const hosts = new Hosts(3);
  const n1 = hosts.of("n1");
  for (let group = 0; group < GROUPS; group++) {
    (await hosts.leaderOf(group)).host.group(groupId(group))!.transferLeadership(n1.id);
    await hosts.clock.until(() => n1.host.group(groupId(group))!.isLeader);
    await hosts.leaderOf(group);
  }
  // Its disk is so slow that others have the write, and lead, before it can reply.
  n1.syncMs = 300;
  const written = n1.put(1, "k", "v");
  await hosts.pass(1);
  let answers: number | undefined;
  void n1.host.handover.beforeShutdown().then(() => {
    answers = written.answer === undefined ? 0 : 1;
  });
  await hosts.clock.until(() => answers !== undefined);
  expect(answers).toBe(1);
  expect(outcome(written)).toBe("boolean");
  // All groups prefer it, but it gets no leadership while it is stopping.
  hosts.prefers = [n1.id];
  for (let i = 0; i < 10; i++) {
    await hosts.pass(1_000);
    expect(n1.leads()).toEqual([]);
  }
});

describe("a slow disk", () => {
  async function settled(): Promise<Hosts> {
    const hosts = new Hosts(3);
    for (let group = 0; group < GROUPS; group++) await hosts.leaderOf(group);
    return hosts;
  }

  /** The latency of a write, in virtual milliseconds. */
  async function writeMs(hosts: Hosts, member: Member): Promise<number> {
    const fromMs = hosts.clock.nowMs();
    const written = member.put(3, "k", "v");
    await hosts.clock.until(() => written.answer !== undefined);
    expect(outcome(written)).toBe("boolean");
    return hosts.clock.nowMs() - fromMs;
  }

  test("makes a leader hand over until the disk has been fast for a while", async () => {
    const hosts = await settled();
    const n1 = hosts.of("n1");
    // The sync ends after the transfer, while the former leader still waits for the outcome of its write.
    n1.syncMs = 900;
    const first = n1.put(3, "k", "v");
    await hosts.pass(20);
    const second = n1.put(3, "k", "v");
    await hosts.clock.until(() => n1.leads().length === 0, 700);
    expect(n1.host.disk.syncs).toMatchObject({ isSlow: true, spells: 1 });
    // Writes that arrived during the sync need not wait for it.
    await hosts.clock.until(() => second.answer !== undefined, 100);
    expect(outcome(second)).toBe("NOT_LEADER");
    const leader = await hosts.leaderOf(3);
    expect(await writeMs(hosts, leader)).toBeLessThan(200);
    await hosts.clock.until(() => first.answer !== undefined);
    expect(outcome(first)).toBe("boolean");
    // Its disk stays slow, and others lead: no leadership comes back.
    for (let i = 0; i < 10; i++) {
      await hosts.pass(1_000);
      await writeMs(hosts, leader);
      expect(n1.leads()).toEqual([]);
    }
    n1.syncMs = 1;
    await hosts.clock.until(() => n1.leads().join() === "0,3");
    expect(n1.host.disk.syncs).toMatchObject({ isSlow: false, spells: 1 });
  });

  test("of a minority does not delay writes", async () => {
    const hosts = await settled();
    const leader = await hosts.leaderOf(3);
    hosts.of("n2").syncMs = 3_000;
    for (let i = 0; i < 200; i++) expect(await writeMs(hosts, leader)).toBeLessThan(200);
  });

  test("of every node changes no leader", async () => {
    const hosts = await settled();
    for (const member of hosts.members.values()) member.syncMs = 300;
    const leader = await hosts.leaderOf(3);
    const others = [...hosts.members.values()].filter((member) => member !== leader);
    for (let i = 0; i < 3; i++) {
      const written = leader.put(3, "k", "v");
      await hosts.clock.until(() => written.answer !== undefined);
    }
    await hosts.clock.until(() => others.every((member) => member.host.disk.syncs.isSlow));
    await hosts.pass(3_000);
    const now = await hosts.leaderOf(3);
    const before = now.leads().length;
    await hosts.pass(500);
    expect(now.leads().length).toBe(before);
  });
});

test("a node with a full disk hands over all leaderships, as soon as others can take them", async () => {
  const hosts = new Hosts(3);
  for (let group = 0; group < GROUPS; group++) await hosts.leaderOf(group);
  const n1 = hosts.of("n1");
  expect(n1.leads()).toEqual([0, 3]);
  // Only a node with the whole log can take over, and none is known to have it yet.
  hosts.passes = ({ kind }) => kind !== "appendReply" && kind !== "timeoutNow";
  fillDisk(n1);
  n1.put(3, "k", "v");
  await hosts.pass(300);
  expect(n1.host.disk.readOnlyReason).toContain("full");
  hosts.passes = () => true;
  await hosts.clock.until(() => n1.leads().length === 0);
  const leader = await hosts.leaderOf(3);
  const written = leader.put(3, "k2", "v2");
  await hosts.clock.until(() => written.answer !== undefined);
  expect(outcome(written)).toBe("boolean");
  // It takes no new entries, and its stale reads report their age.
  await hosts.pass(1000);
  const stale = n1.readStale(3, "k2");
  expect(stale.kind === "value" && stale.value).toBeUndefined();
  expect(stale.kind === "value" && stale.ageMs).toBeGreaterThan(900);
  // With space it catches up, and leads the groups that prefer it again.
  n1.disk.onOperation = undefined;
  await hosts.clock.until(() => n1.leads().length === 2);
  expect(n1.host.disk.readOnlyReason).toBeUndefined();
  expect(n1.readStale(3, "k2")).toMatchObject({ value: utf8("v2") });
  expect(n1.fatal).toEqual([]);
});

test("a replica refuses entries while its engine is behind", async () => {
  const hosts = new Hosts(3);
  const leader = await hosts.leaderOf(1);
  const slow = hosts.of("n3");
  slow.engine.pressure = "stop";
  for (let i = 0; i < 20; i++) {
    const written = leader.put(1, `k${i}`, "v");
    await hosts.clock.until(() => written.answer !== undefined);
    expect(outcome(written)).toBe("boolean");
  }
  const behind = leader.host.replicas[1]!.appliedIndex - slow.host.replicas[1]!.appliedIndex;
  expect(behind).toBeGreaterThan(10);
  slow.engine.pressure = "none";
  await hosts.clock.until(
    () => slow.host.replicas[1]!.appliedIndex === leader.host.replicas[1]!.appliedIndex,
    2000,
  );
});

test("the log in memory is bounded", async () => {
  const hosts = new Hosts(1);
  const n1 = await hosts.leaderOf(1);
  const data = new Uint8Array(32 * 1024 * 1024);
  const entryAt = (index: number) =>
    ({ index: logIndex(index), term: term(1), kind: "commands", data }) as const;
  n1.logStore.append(groupId(9), undefined, [entryAt(1)]);
  n1.host.pacer.update();
  expect(n1.host.pacer.isHolding).toBe(false);
  n1.logStore.append(groupId(9), undefined, [entryAt(2)]);
  n1.host.pacer.update();
  expect(n1.host.pacer.isHolding).toBe(true);
  expect(used(n1, "unsyncedLog")).toBeGreaterThanOrEqual(2 * data.length);
  // A write waits for the flush, and is not refused.
  const written = n1.put(1, "k", "v");
  await hosts.clock.until(() => written.answer !== undefined);
  expect(n1.host.pacer.isHolding).toBe(false);
});

test("a failed sync stops the node, which acknowledges nothing after it", async () => {
  const hosts = new Hosts(1);
  const n1 = await hosts.leaderOf(1);
  n1.disk.onOperation = (operation) => {
    if (operation === "sync") throw new FileError("ENOSPC", "no space left on device");
  };
  const written = n1.put(1, "k", "v");
  await hosts.clock.until(() => n1.fatal.length > 0);
  n1.disk.onOperation = undefined;
  await hosts.pass(2000);
  expect(written.answer).toBeUndefined();
  expect(n1.fatal.map(({ name }) => name)).toEqual(["LogSyncError"]);
});

test("a stopping node waits for the flush under way", async () => {
  const hosts = new Hosts(1);
  const n1 = await hosts.leaderOf(1);
  const written = n1.put(1, "k", "v");
  await hosts.clock.until(() => written.answer !== undefined);
  let done = false;
  void n1.host.stop().then(() => {
    done = true;
  });
  await hosts.clock.until(() => done);
  n1.put(1, "k2", "v");
  await hosts.pass(500);
  expect(n1.host.replicas[1]!.hasQueuedWrites).toBe(true);
});

describe("a replica that its group does not need", () => {
  /** Removes n3 from group 1. `knows`: whether n3 has heard of it. */
  async function left(hosts: Hosts, knows: boolean): Promise<{ n3: Member; current: CommittedMembers }> {
    const leader = await hosts.leaderOf(1);
    const written = leader.put(1, "k", "v");
    await hosts.clock.until(() => written.answer !== undefined);
    await hosts.pass(300);
    const n3 = hosts.of("n3");
    if (!knows) hosts.passes = ({ from, to }) => from !== n3.id && to !== n3.id;
    hosts.desired = { voters: [nodeId("n1"), nodeId("n2")], learners: [] };
    const members = () =>
      [...hosts.members.values()]
        .map(({ host }) => host.group(groupId(1))?.membership.committed)
        .find(Boolean);
    await hosts.clock.until(() => members()?.voters.join() === "n1,n2", 20_000);
    await hosts.pass(300);
    return { n3, current: members()! };
  }

  test.each([true, false])(
    "is deleted with its data, while its vote and term stay; it knows of its removal: %p",
    async (knows) => {
      const hosts = new Hosts(3);
      const { n3, current } = await left(hosts, knows);
      const replica = n3.host.group(groupId(1))!;
      const { lastIndex, term } = replica.status();
      expect(replica.canBeRemoved({ ...current, index: 0 })).toBe(!knows);
      expect(replica.canBeRemoved(current)).toBe(true);
      const waiting = n3.put(1, "late", "v");
      n3.host.remove(replica);
      expect(outcome(waiting)).toBe("NOT_LEADER");
      expect(n3.host.group(groupId(1))).toBeUndefined();
      expect(n3.host.canTake(shardRange(0))).toBe(false);
      await hosts.clock.until(() => n3.host.canTake(shardRange(0)), 10_000);
      const [gte, lt] = spanOfShards(shardRange(shardOfGroup(groupId(1))));
      expect(n3.engine.iterate({ gte, lt }).next()).toBe(false);
      expect(n3.engine.getSync(metaKey(groupId(1)))).toBeUndefined();
      const kept = n3.logStore.group(groupId(1));
      expect(Number(kept.floor.index)).toBe(lastIndex);
      expect([Number(kept.lastIndex), Number(kept.hardState.term) >= term]).toEqual([0, true]);
      expect(n3.fatal).toEqual([]);
    },
  );

  test("is deleted at the next start if the node died before its data was", async () => {
    const gone = groupId(GROUPS);
    const hosts = new Hosts(1, undefined, ({ engine, logStore }) => {
      const batch = engine.newBatch();
      batch.put(metaKey(gone), encodeMeta({ ...emptyMeta(NO_MEMBERS), dump: [null, 0, null] }));
      engine.writeUnlogged(batch);
      logStore.drop(gone);
    });
    const n1 = hosts.of("n1");
    expect(n1.host.canTake(shardRange(shardOfGroup(gone)))).toBe(false);
    await hosts.clock.until(() => n1.host.canTake(shardRange(shardOfGroup(gone))), 10_000);
    expect(n1.engine.getSync(metaKey(gone))).toBeUndefined();
    expect(n1.logStore.group(gone).mustClear).toBe(false);
  });

  test("can be replaced by a new one, which gets all data again", async () => {
    const hosts = new Hosts(3);
    const { n3 } = await left(hosts, true);
    n3.host.remove(n3.host.group(groupId(1))!);
    await hosts.clock.until(() => n3.host.canTake(shardRange(0)), 10_000);
    n3.host.add(n3.build(1, NO_MEMBERS));
    hosts.desired = { voters: ["n1", "n2", "n3"].map(nodeId), learners: [] };
    const votes = () => n3.host.group(groupId(1))!.members.voters.includes(n3.id);
    await hosts.clock.until(votes, 20_000);
    expect(n3.readStale(1, "k")).toMatchObject({ value: utf8("v") });
  });

  test("stays while a change in its log may have made it a member again", async () => {
    const hosts = new Hosts(3);
    const { n3, current } = await left(hosts, true);
    hosts.desired = { voters: ["n1", "n2", "n3"].map(nodeId), learners: [] };
    const replica = n3.host.group(groupId(1))!;
    await hosts.clock.until(() => replica.members.voters.includes(n3.id), 20_000);
    expect(replica.canBeRemoved(current)).toBe(false);
  });
});

test("a group moves towards its desired members", async () => {
  const hosts = new Hosts(3);
  for (let group = 0; group < GROUPS; group++) await hosts.leaderOf(group);
  const [n1, n2, n3] = [...hosts.members.keys()] as [NodeId, NodeId, NodeId];
  const led = (group: number) =>
    [...hosts.members.values()].find(({ host }) => host.replicas[group]!.isLeader)?.host.replicas[group];
  const untilMembers = async (voters: readonly NodeId[], learners: readonly NodeId[]): Promise<void> => {
    hosts.desired = { voters, learners };
    const isSo = (group: number) =>
      String(led(group)?.members.voters) === String(voters) &&
      String(led(group)?.members.learners) === String(learners);
    await hosts.clock.until(() => [0, 1, 2, 3].every(isSo), 20_000);
  };
  await untilMembers([n2, n3], [n1]);
  await untilMembers([n2], [n3]);
  await untilMembers([n3], []);
});

test("members are reported once they are committed", async () => {
  const hosts = new Hosts(3);
  await hosts.leaderOf(1);
  const [n1, n2, n3] = [...hosts.members.keys()] as [NodeId, NodeId, NodeId];
  const led = () =>
    [...hosts.members.values()].map(({ host }) => host.group(groupId(1))).find((shard) => shard?.isLeader);
  hosts.desired = { voters: [n1, n2], learners: [] };
  await hosts.clock.until(() => led()?.membership.committed?.voters.join() === `${n1},${n2}`, 20_000);
  // No follower acknowledges. The entry that adds n3 as a learner counts once it is in the leader's log.
  hosts.passes = ({ kind }) => kind !== "appendReply";
  hosts.desired = { voters: [n1, n2], learners: [n3] };
  await hosts.clock.until(() => led()?.members.learners.join() === n3, 20_000);
  expect(led()!.membership.committed).toBeUndefined();
  hosts.passes = () => true;
  await hosts.clock.until(() => led()?.membership.committed?.learners.join() === n3, 20_000);
});

test("a dead newcomer does not delay other changes of members", async () => {
  const hosts = new Hosts(3);
  for (let group = 0; group < GROUPS; group++) await hosts.leaderOf(group);
  const [n1, n2, n3] = [...hosts.members.keys()] as [NodeId, NodeId, NodeId];
  const members = () =>
    [...hosts.members.values()].map(({ host }) => host.group(groupId(1))?.membership.committed).find(Boolean);
  const until = (voters: readonly NodeId[], learners: readonly NodeId[]): Promise<void> =>
    hosts.clock.until(
      () => String(members()?.voters) === String(voters) && String(members()?.learners) === String(learners),
      20_000,
    );
  hosts.desired = { voters: [n1], learners: [] };
  await until([n1], []);
  // n3 is dead.
  hosts.passes = ({ from, to }) => from !== n3 && to !== n3;
  hosts.desired = { voters: [n1, n2, n3], learners: [] };
  await until([n1, n2], [n3]);
  // n1 stays until another node has taken its place.
  hosts.desired = { voters: [n2, n3], learners: [n1] };
  await hosts.pass(5_000);
  expect(members()).toMatchObject({ voters: [n1, n2], learners: [n3] });
  hosts.desired = { voters: [n2], learners: [n1] };
  await until([n2], [n1]);
});

describe("a member that lacks compacted entries", () => {
  /** n3 was away while the others compacted entries that it lacks. */
  async function away(
    values: number,
    valueBytes = 10,
  ): Promise<{ hosts: Hosts; leader: Member; n3: Member }> {
    const hosts = new Hosts(3, 0);
    const leader = await hosts.leaderOf(1);
    const before = leader.put(1, "old", "value");
    await hosts.clock.until(() => before.answer !== undefined);
    await hosts.pass(300);
    const n3 = hosts.of("n3");
    expect(n3.readStale(1, "old")).toMatchObject({ value: utf8("value") });
    hosts.passes = ({ from, to }) => from !== n3.id && to !== n3.id;
    for (let i = 0; i < values; i++) {
      const written = leader.put(1, `k${i}`, `${i}`.padEnd(valueBytes, "."));
      await hosts.clock.until(() => written.answer !== undefined);
    }
    const sink: ReplySink = { reply: () => {} };
    const deleted = { kind: "delete", stamp: NO_SESSION, key: utf8("old") } as const;
    leader.host.replicas[1]!.write(shardId(0), deleted, sink, 1, leader.clock.nowMs());
    await hosts.pass(200);
    for (const member of hosts.members.values()) if (member !== n3) await member.engine.flush();
    await hosts.pass(TIMINGS.maintenanceMs * 2);
    expect(leader.logStore.group(groupId(1)).firstIndex).toBeGreaterThan(values);
    return { hosts, leader, n3 };
  }

  const valueIn = (member: Member, key: string): Buffer | undefined => {
    const answer = member.readStale(1, key);
    return answer.kind === "value" && answer.value !== undefined ? Buffer.from(answer.value) : undefined;
  };

  const isEqual = (a: Member, b: Member, keys: number): boolean => {
    for (let i = keys - 1; i >= 0; i--) {
      const [one, other] = [valueIn(a, `k${i}`), valueIn(b, `k${i}`)];
      if (one === undefined || other === undefined || !one.equals(other)) return false;
    }
    return true;
  };

  test("gets a snapshot that replaces its data, and continues from there", async () => {
    const { hosts, leader, n3 } = await away(40);
    hosts.passes = () => true;
    await hosts.clock.until(() => isEqual(n3, leader, 40), 10_000);
    expect(hosts.told).toContain("n3 installed a snapshot");
    expect(n3.readStale(1, "old")).toMatchObject({ value: undefined });
    const written = leader.put(1, "more", "value");
    await hosts.clock.until(() => written.answer !== undefined);
    await hosts.clock.until(() => valueIn(n3, "more") !== undefined, 5000);
    expect(n3.logStore.group(groupId(1)).firstIndex).toBeGreaterThan(40);
    expect(n3.fatal).toEqual([]);
  });

  test("gets a snapshot of many parts over an unreliable connection, one window at a time", async () => {
    const { hosts, leader, n3 } = await away(60, 50_000);
    let parts = 0;
    let inFlight = 0;
    let inFlightMax = 0;
    hosts.passes = (message) => {
      if (message.kind === "snapshotPart") {
        parts++;
        inFlight += message.data.length;
        inFlightMax = Math.max(inFlightMax, inFlight);
        // Two parts, and everything behind them, are lost once.
        if (parts === 5 || parts === 17) {
          inFlight = 0;
          return false;
        }
      }
      if (message.kind === "snapshotAck") inFlight = 0;
      return true;
    };
    await hosts.clock.until(() => isEqual(n3, leader, 60), 60_000);
    expect(parts).toBeGreaterThan(24);
    expect(inFlightMax).toBeLessThan(3 * 1024 * 1024);
  });

  test("keeps its data until the snapshot is complete", async () => {
    const { hosts, leader, n3 } = await away(60, 50_000);
    let parts = 0;
    hosts.passes = ({ kind }) => kind !== "snapshotPart" || ++parts < 10;
    await hosts.pass(5000);
    expect(parts).toBeGreaterThan(10);
    expect(n3.readStale(1, "old")).toMatchObject({ value: utf8("value") });
    expect(n3.readStale(1, "k0")).toMatchObject({ value: undefined });
    // The leader that sent it is gone, and the next one begins anew.
    leader.host.replicas[1]!.transferLeadership(nodeId(leader.id === "n2" ? "n1" : "n2"));
    await hosts.clock.until(() => !leader.host.replicas[1]!.isLeader);
    hosts.passes = () => true;
    await hosts.clock.until(() => isEqual(n3, leader, 60), 60_000);
    expect(n3.readStale(1, "old")).toMatchObject({ value: undefined });
  });

  test("takes no parts while its engine is behind", async () => {
    const { hosts, leader, n3 } = await away(10);
    n3.engine.pressure = "stop";
    hosts.passes = () => true;
    await hosts.pass(5000);
    expect(hosts.told).toContain(`${leader.id} sends a snapshot`);
    expect(hosts.told).not.toContain("n3 installed a snapshot");
    n3.engine.pressure = "none";
    await hosts.clock.until(() => isEqual(n3, leader, 10), 10_000);
  });
});

test("a leader removes itself if all remaining voters decline to lead and would hand the group back", async () => {
  const hosts = new Hosts(3);
  const leader = await hosts.leaderOf(1);
  const others = [...hosts.members.values()].filter((member) => member !== leader);
  for (const { host } of others) void host.handover.beforeShutdown();
  await hosts.pass(300);
  const replica = leader.host.group(groupId(1))!;
  const { term } = replica;
  hosts.desired = { voters: others.map(({ id }) => id), learners: [] };
  await hosts.clock.until(() => !replica.members.voters.includes(leader.id), 20_000);
  expect(replica.term).toBe(term);
});

describe("while an entry waits for its commit, later writes", () => {
  /** Sends three writes in separate turns, while the followers take `syncMs` to store the first. */
  async function writeThree(spacingMs: number, syncMs: number) {
    const hosts = new Hosts(3);
    const leader = await hosts.leaderOf(1);
    await hosts.pass(200);
    leader.entrySpacingMs = spacingMs;
    for (const member of hosts.members.values()) if (member !== leader) member.syncMs = syncMs;
    const lastIndex = () => leader.host.replicas[1]!.status().lastIndex;
    const before = lastIndex();
    const startMs = hosts.clock.nowMs();
    const writes: { answer?: ClientResponse }[] = [];
    for (const key of ["a", "b", "c"]) {
      writes.push(leader.put(1, key, "v"));
      await hosts.pass(0.2);
    }
    return { hosts, writes, startMs, entries: () => lastIndex() - before };
  }

  test.each([
    ["get entries of their own", 0, 3],
    ["share one entry on a saturated node", 2, 2],
  ])("%s", async (_name, spacingMs, expected) => {
    const { hosts, writes, startMs, entries } = await writeThree(spacingMs, 1);
    await hosts.clock.until(() => writes.every(({ answer }) => answer !== undefined));
    expect(writes.map(outcome)).toEqual(["boolean", "boolean", "boolean"]);
    expect(entries()).toBe(expected);
    expect(hosts.clock.nowMs() - startMs).toBeLessThan(3);
  });

  test("wait for at most a tick if the commit is slow", async () => {
    const { hosts, entries } = await writeThree(2, 200);
    expect(entries()).toBe(1);
    await hosts.pass(TIMINGS.tickMs + 2);
    expect(entries()).toBe(2);
  });
});
