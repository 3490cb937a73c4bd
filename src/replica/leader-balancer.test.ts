import { expect, test } from "bun:test";
import { type NodeId, nodeId } from "../../protocol/ids.ts";
import { HELD_MS, LeaderBalancer, type LeaderPreference } from "./leader-balancer.ts";
import type { Replica } from "./replica.ts";
import { Succession } from "./succession.ts";

const [n1, n2, n3] = [nodeId("n1"), nodeId("n2"), nodeId("n3")];
const MEMBERS = [n1, n2, n3];
const SETTLE_MS = 200;
/** Longer than a member must be connected before leadership moves back to it. */
const LONG_MS = 10_000;

/** The part of a replica that the balancer reads. Group g prefers member g mod 3: n1, n2, n3, n1, ... */
function replica(
  group: number,
  state: { leads?: boolean; leader?: NodeId; caughtUp?: readonly NodeId[]; voters?: readonly NodeId[] } = {},
) {
  const { leads = false, leader = leads ? n1 : undefined, caughtUp = [n2, n3], voters = MEMBERS } = state;
  const members = { voters, outgoing: [], learners: [] };
  return {
    group,
    leader,
    members,
    isLeader: leads,
    membership: { logOf: (node: NodeId) => (caughtUp.includes(node) ? "committed" : "behind") },
  } as unknown as Replica;
}

/** A balancer on n1, whose transfers succeed at once. */
class Balancer {
  readonly succession: Succession;
  readonly #balancer: LeaderBalancer;
  #nowMs = 0;

  constructor(preference: LeaderPreference = () => [], priorityOf = (_node: NodeId) => 0) {
    const clock = { nowMs: () => this.#nowMs };
    this.succession = new Succession({
      self: n1,
      clock,
      electionTimeoutMs: 1000,
      priorityOf,
      elections: { transfers() {} },
      isOverdue: () => false,
    });
    this.#balancer = new LeaderBalancer(n1, SETTLE_MS, preference, priorityOf, this.succession);
  }

  readonly added = (replica: Replica, nowMs: number) => this.#balancer.added(replica, nowMs);
  readonly removed = (replica: Replica) => this.#balancer.removed(replica);
  readonly hold = (replica: Replica, nowMs: number) => this.#balancer.hold(replica, nowMs);
  readonly toCampaign = (nowMs: number) => this.#balancer.toCampaign(nowMs);

  connected(node: NodeId, nowMs: number): void {
    this.#nowMs = nowMs;
    this.succession.connected(node);
  }

  disconnected(node: NodeId): void {
    this.#balancer.disconnected(node);
    this.succession.disconnected(node);
  }

  toTransfer(replicas: readonly Replica[], nowMs: number) {
    const transfers: { replica: Replica; to: NodeId }[] = [];
    for (const replica of replicas) replica.transferLeadership = (to) => void transfers.push({ replica, to });
    this.#nowMs = nowMs;
    this.#balancer.balance(replicas, nowMs);
    for (const replica of replicas) this.succession.removed(replica);
    return transfers;
  }
}

/** A balancer on n1, with replicas that were added at time 0. */
function planOf(...replicas: readonly Replica[]): Balancer {
  const plan = new Balancer();
  for (const each of replicas) plan.added(each, 0);
  return plan;
}

const groups = (replicas: readonly Replica[]) => replicas.map(({ group }) => Number(group));

test("a node campaigns once for groups that prefer it, after a majority has settled", () => {
  const plan = planOf(...[0, 1, 2, 3].map((group) => replica(group)));
  expect(plan.toCampaign(1000)).toEqual([]);
  plan.connected(n2, 1000);
  expect(plan.toCampaign(1000 + SETTLE_MS - 1)).toEqual([]);
  expect(groups(plan.toCampaign(1000 + SETTLE_MS))).toEqual([0, 3]);
  expect(plan.toCampaign(5000)).toEqual([]);
  // A replica that is added later has its own time limit.
  plan.added(replica(6), 6000);
  expect(plan.toCampaign(6000 + SETTLE_MS - 1)).toEqual([]);
  expect(groups(plan.toCampaign(6000 + SETTLE_MS))).toEqual([6]);
});

test("each group has its own majority, and prefers one of its voters", () => {
  const n4 = nodeId("n4");
  const plan = planOf(
    replica(0, { voters: [n1, n4] }),
    replica(2, { voters: [n1, n2] }),
    replica(1, { voters: [n2, n4] }),
  );
  plan.connected(n2, 0);
  expect(groups(plan.toCampaign(1000))).toEqual([2]);
  plan.connected(n4, 2000);
  expect(groups(plan.toCampaign(3000))).toEqual([0]);
});

test("a group with a leader gets no campaign", () => {
  const plan = planOf(replica(0, { leader: n2 }), replica(3));
  plan.connected(n2, 0);
  expect(groups(plan.toCampaign(1000))).toEqual([3]);
});

test("a single node campaigns for all groups at once, and for none without voters", () => {
  const plan = planOf(replica(0, { voters: [n1] }), replica(1, { voters: [n1] }), replica(2, { voters: [] }));
  expect(groups(plan.toCampaign(0))).toEqual([0, 1]);
});

test("a removed replica neither campaigns nor is handed over", () => {
  const gone = replica(0, { voters: [n1] });
  const plan = planOf(gone);
  plan.removed(gone);
  expect(plan.toCampaign(0)).toEqual([]);
});

test("leadership moves to the preferred member once it is steady and caught up", () => {
  const plan = new Balancer();
  const replicas = [
    replica(0, { leads: true }),
    replica(1, { leads: true }),
    replica(2, { leads: true, caughtUp: [n2] }),
    replica(4, { leader: n3 }),
  ];
  expect(plan.toTransfer(replicas, LONG_MS)).toEqual([]);
  plan.connected(n2, LONG_MS);
  plan.connected(n3, LONG_MS);
  expect(plan.toTransfer(replicas, LONG_MS + 1)).toEqual([]);
  expect(
    plan.toTransfer(replicas, 2 * LONG_MS).map(({ replica, to }) => [Number(replica.group), to]),
  ).toEqual([[1, n2]]);
});

test("a member that reconnects must be steady again first", () => {
  const plan = new Balancer();
  const replicas = [replica(1, { leads: true })];
  plan.connected(n2, 0);
  plan.disconnected(n2);
  expect(plan.toTransfer(replicas, LONG_MS)).toEqual([]);
  plan.connected(n2, LONG_MS);
  expect(plan.toTransfer(replicas, LONG_MS + 100)).toEqual([]);
  expect(plan.toTransfer(replicas, 2 * LONG_MS)).toHaveLength(1);
});

test("at most four leaderships move in a round", () => {
  const plan = new Balancer();
  plan.connected(n2, 0);
  const replicas = Array.from({ length: 20 }, (_, i) => replica(1 + 3 * i, { leads: true }));
  expect(plan.toTransfer(replicas, LONG_MS)).toHaveLength(4);
});

test("a leadership moved on demand stays for a while, unless the preferred member disconnects", () => {
  const plan = new Balancer();
  plan.connected(n2, 0);
  const given = [replica(1, { leads: true })];
  plan.hold(given[0]!, LONG_MS);
  expect(plan.toTransfer(given, LONG_MS + HELD_MS - 1)).toEqual([]);
  expect(plan.toTransfer(given, LONG_MS + HELD_MS)).toHaveLength(1);
  plan.hold(given[0]!, LONG_MS);
  plan.disconnected(n2);
  plan.connected(n2, LONG_MS);
  expect(plan.toTransfer(given, 2 * LONG_MS)).toHaveLength(1);
});

test("the cluster's preference comes first, among the group's voters", () => {
  const n4 = nodeId("n4");
  const orders: Readonly<Record<number, readonly NodeId[]>> = { 1: [n3, n2], 2: [n4, n2], 4: [n1, n3] };
  const plan = new Balancer(
    (group) => orders[group] ?? [],
    () => 0,
  );
  const replicas = [1, 2, 4, 5].map((group) => replica(group, { leads: true }));
  for (const node of [n2, n3, n4]) plan.connected(node, 0);
  const transfers = plan.toTransfer(replicas, LONG_MS);
  expect(transfers.map(({ replica, to }) => [Number(replica.group), to])).toEqual([
    [1, n3],
    [2, n2],
    [5, n3],
  ]);
  const young = [4, 1, 3].map((group) => replica(group));
  for (const each of young) plan.added(each, LONG_MS);
  expect(groups(plan.toCampaign(2 * LONG_MS))).toEqual([4, 3]);
});

test("leadership stays while a member depends on a snapshot of this leader", () => {
  const led = Object.assign(replica(1, { leads: true }), { hasLaggingReceiver: true });
  const plan = planOf(led);
  plan.connected(n2, 0);
  expect(plan.toTransfer([led], LONG_MS)).toEqual([]);
  Object.assign(led, { hasLaggingReceiver: false });
  expect(plan.toTransfer([led], LONG_MS)).toEqual([{ replica: led, to: n2 }]);
});

/** A balancer on n1 that is connected to n2 and n3. The priorities are those of n1, n2 and n3. */
function prioritized(order: readonly NodeId[], ...priorities: number[]): Balancer {
  const plan = new Balancer(
    () => order,
    (node) => priorities[MEMBERS.indexOf(node)]!,
  );
  for (const node of [n2, n3]) plan.connected(node, 0);
  return plan;
}

test("leadership goes to the highest priority that can take it, and never to a lower one", () => {
  const target = (plan: Balancer, ...caughtUp: NodeId[]) =>
    plan.toTransfer([replica(0, { leads: true, caughtUp })], LONG_MS)[0]?.to;
  expect(target(prioritized(MEMBERS, 0, 1, 2), n2, n3)).toBe(n3);
  expect(target(prioritized(MEMBERS, 0, 1, 2), n2)).toBe(n2);
  expect(target(prioritized([n2, n1, n3], 1, 1, 2), n2)).toBeUndefined();
  expect(target(prioritized([n2, n1, n3], 1, 0, 0), n2, n3)).toBeUndefined();
  const plan = prioritized(MEMBERS, 0, 1, 2);
  plan.succession.heard(n3, { reason: "pausing", reaches: [n1, n2] });
  expect(target(plan, n2, n3)).toBe(n2);
});

test("while the preferred voter lags, leadership goes to the next priority", () => {
  const voters = [...MEMBERS, nodeId("n4")];
  const plan = new Balancer(
    () => voters,
    (node) => voters.indexOf(node),
  );
  for (const node of voters.slice(1)) plan.connected(node, 0);
  expect(plan.toTransfer([replica(0, { leads: true, voters })], LONG_MS)[0]?.to).toBe(n3);
});

test("the successor has the highest priority among the willing followers", () => {
  const plan = prioritized(MEMBERS, 2, 0, 1);
  const successors = () =>
    [0, 1].map((group) => plan.succession.choose(replica(group, { leads: true }), "stopping"));
  expect(successors()).toEqual([n3, n3]);
  plan.succession.heard(n3, { reason: "pausing", reaches: [n1, n2] });
  expect(successors()).toEqual([n2, n2]);
});
