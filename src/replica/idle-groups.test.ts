/** Quiescent groups, and what wakes them. */
import { describe, expect, test } from "bun:test";
import { type NodeId, shardId } from "../../protocol/ids.ts";
import type { ClientResponse } from "../../protocol/messages.ts";
import { GROUPS, Hosts, type Member, TIMINGS } from "../../test/support/replica/hosts.ts";

const membersOf = (hosts: Hosts) => [...hosts.members.values()];

async function atRest(hosts: Hosts): Promise<void> {
  const rests = () => membersOf(hosts).every(({ host }) => [...host.active].length === 0);
  await hosts.clock.until(rests, 60_000);
}

/** Cuts a node off: no message reaches or leaves it, and all nodes notice. */
function cutOff(hosts: Hosts, { id, host }: Member): void {
  hosts.passes = ({ from, to }) => from !== id && to !== id;
  for (const other of membersOf(hosts)) {
    if (other.id === id) continue;
    other.host.disconnected(id);
    host.disconnected(other.id);
  }
}

function letBack(hosts: Hosts, { id, host }: Member): void {
  hosts.passes = () => true;
  for (const other of membersOf(hosts)) {
    if (other.id === id) continue;
    other.host.connected(id);
    host.connected(other.id);
  }
}

describe("a group without work", () => {
  async function asleep(): Promise<Hosts> {
    const hosts = new Hosts(3);
    for (let group = 0; group < GROUPS; group++) await hosts.leaderOf(group);
    const members = [...hosts.members.values()];
    await hosts.clock.until(
      () => members.every(({ host }) => host.replicas.every((s) => s.isQuiescent)),
      10_000,
    );
    return hosts;
  }

  test("becomes quiescent and sends nothing until a client writes", async () => {
    const hosts = await asleep();
    let messages = 0;
    hosts.passes = () => {
      messages++;
      return true;
    };
    await hosts.pass(20_000);
    expect(messages).toBe(0);
    // Nor do quiescent replicas get ticks.
    for (const { host } of hosts.members.values()) expect([...host.active]).toEqual([]);
    const leader = await hosts.leaderOf(1);
    const written = leader.put(1, "k", "v");
    await hosts.clock.until(() => written.answer !== undefined, 500);
    expect(written.answer?.kind).toBe("boolean");
  });

  test("is listed among the active led shards only once it has elected another leader", async () => {
    const hosts = await asleep();
    await atRest(hosts);
    const old = await hosts.leaderOf(1);
    expect([...old.host.ledShards()]).toContain(shardId(0));
    expect([...old.host.ledShards(old.host.active)]).toEqual([]);
    cutOff(hosts, old);
    const leads = ({ id, host }: Member) => id !== old.id && [...host.ledShards()].includes(shardId(0));
    await hosts.clock.until(() => membersOf(hosts).some(leads), 10_000);
    const { host } = membersOf(hosts).find(leads)!;
    expect([...host.ledShards(host.active)]).toContain(shardId(0));
  });

  test("watches its leader's node only while it is quiescent", async () => {
    const hosts = await asleep();
    const members = [...hosts.members.values()];
    hosts.watched.clear();
    await hosts.pass(4 * TIMINGS.tickMs);
    expect(hosts.watched.size).toBe(new Set(members[0]!.host.replicas.map(({ leader }) => leader)).size);
    for (const { host } of members) for (const id of hosts.members.keys()) host.connected(id);
    await hosts.clock.until(
      () => members.every(({ host }) => host.replicas.every((s) => !s.isQuiescent)),
      1000,
    );
    await hosts.pass(TIMINGS.tickMs);
    hosts.watched.clear();
    await hosts.pass(4 * TIMINGS.tickMs);
    expect([...hosts.watched]).toEqual([]);
  });

  test("sends heartbeats again when a connection is made", async () => {
    const hosts = await asleep();
    await hosts.pass(1000);
    const leader = await hosts.leaderOf(1);
    const follower = [...hosts.members.values()].find((member) => member !== leader)!;
    let isTold = false;
    hosts.passes = ({ kind, to }) => {
      isTold ||= kind === "heartbeat" && to === follower.id;
      return true;
    };
    leader.host.connected(follower.id);
    await hosts.clock.until(() => isTold, 10 * TIMINGS.tickMs);
    // Then the groups become quiescent again.
    await hosts.clock.until(() => [...leader.host.active].length === 0, 10_000);
  });

  test("elects another leader within an election timeout when the leader's node is silent", async () => {
    const hosts = await asleep();
    const dead = await hosts.leaderOf(1);
    hosts.passes = ({ from, to }) => from !== dead.id && to !== dead.id;
    hosts.diedAtMs.set(dead.id, hosts.clock.nowMs());
    const others = [...hosts.members.values()].filter((member) => member !== dead);
    const leads = () => others.find(({ host }) => host.replicas[1]!.isLeader);
    await hosts.clock.until(() => leads() !== undefined, 20 * TIMINGS.tickMs);
    const written = leads()!.put(1, "k", "v");
    await hosts.clock.until(() => written.answer !== undefined, 500);
    expect(written.answer?.kind).toBe("boolean");
  });

  test("keeps its leader when followers lose the connection to each other", async () => {
    const hosts = await asleep();
    const ids = [...hosts.members.keys()];
    const terms = () => hosts.of(ids[0]!).host.replicas.map((shard) => shard.status().term);
    const before = terms();
    for (let round = 0; round < 5; round++) {
      for (const one of ids) {
        const [a, b] = ids.filter((id) => id !== one) as [NodeId, NodeId];
        hosts.of(a).host.disconnected(b);
        hosts.of(b).host.disconnected(a);
        await hosts.pass(2000);
      }
      await hosts.pass(5000);
    }
    expect(terms()).toEqual(before);
  });

  test("reports the true age of a stale read, and is more current at the next one", async () => {
    const hosts = await asleep();
    await hosts.pass(10_000);
    const leader = await hosts.leaderOf(1);
    const follower = [...hosts.members.values()].find((member) => member !== leader)!;
    const ageOf = (answer: ClientResponse) => (answer.kind === "value" ? answer.ageMs : -1);
    expect(ageOf(follower.readStale(1, "k"))).toBeGreaterThan(9000);
    await hosts.pass(300);
    expect(ageOf(follower.readStale(1, "k"))).toBeLessThan(250);
  });

  test("replaces a leader that is cut off, which soon steps down", async () => {
    const hosts = await asleep();
    const old = await hosts.leaderOf(1);
    cutOff(hosts, old);
    const leads = () => membersOf(hosts).find((m) => m !== old && m.host.replicas[1]!.isLeader);
    await hosts.clock.until(() => leads() !== undefined, 2_000);
    const written = leads()!.put(1, "k", "v");
    await hosts.clock.until(() => written.answer !== undefined, 2_000);
    await hosts.pass(11 * TIMINGS.tickMs);
    expect(old.leads()).toEqual([]);
    await hosts.pass(10_000);
    const ageOf = (answer: ClientResponse) => (answer.kind === "value" ? answer.ageMs : -1);
    expect(ageOf(old.readStale(1, "k"))).toBeGreaterThan(10_000);
  });

  test("does not become quiescent without a voter that died, at any moment", async () => {
    for (let moment = 0; moment < 10; moment++) {
      const hosts = await asleep();
      await hosts.pass(moment * 7);
      const leader = await hosts.leaderOf(1);
      const dead = membersOf(hosts).find((member) => member !== leader)!;
      cutOff(hosts, dead);
      await hosts.pass(3_000);
      const { isQuiescent, isLeader } = leader.host.replicas[1]!;
      expect({ isQuiescent, isLeader }).toEqual({ isQuiescent: false, isLeader: true });
      expect(leader.host.replicas[1]!.membership.logOf(dead.id)).toBe("behind");
      letBack(hosts, dead);
      await atRest(hosts);
    }
  });

  /** n4 is a learner of every group. */
  async function withCopy(): Promise<Hosts> {
    const hosts = new Hosts(4);
    const [n1, n2, n3, n4] = [...hosts.members.keys()] as [NodeId, NodeId, NodeId, NodeId];
    hosts.desired = { voters: [n1, n2, n3], learners: [n4] };
    const has = () =>
      membersOf(hosts).flatMap(({ host }) => host.replicas.map((s) => s.members.learners.length));
    await hosts.clock.until(() => has().every((learners) => learners === 1), 20_000);
    await atRest(hosts);
    return hosts;
  }

  test("becomes quiescent without a learner that is away, which catches up when it is back", async () => {
    const hosts = await withCopy();
    const copy = hosts.of("n4");
    cutOff(hosts, copy);
    const others = membersOf(hosts).filter((member) => member !== copy);
    const rest = () => others.every(({ host }) => [...host.active].length === 0);
    await hosts.pass(TIMINGS.tickMs);
    expect(rest()).toBe(false);
    await hosts.clock.until(rest, 10_000);
    const leader = others.find(({ host }) => host.replicas[1]!.isLeader)!;
    const written = leader.put(1, "k", "v");
    await hosts.clock.until(() => written.answer !== undefined, 2_000);
    await hosts.clock.until(rest, 10_000);
    letBack(hosts, copy);
    const hasValue = () => {
      const answer = copy.readStale(1, "k");
      return answer.kind === "value" && answer.value !== undefined;
    };
    await hosts.pass(1_000);
    expect(hasValue()).toBe(true);
    await atRest(hosts);
  });

  test("changes its members as fast as a busy group", async () => {
    const hosts = await withCopy();
    const [n1, n2, n3, n4] = [...hosts.members.keys()] as [NodeId, NodeId, NodeId, NodeId];
    hosts.desired = { voters: [n1, n2, n3, n4], learners: [] };
    await hosts.clock.until(
      () => membersOf(hosts).every(({ host }) => host.replicas.every((s) => s.members.voters.length === 4)),
      TIMINGS.maintenanceMs + 1_000,
    );
    await atRest(hosts);
  });
});
