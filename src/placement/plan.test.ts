import { describe, expect, test } from "bun:test";
import fc from "fast-check";
import { nodeId } from "../../protocol/ids.ts";
import { type ClusterEvent, SimulatedPlacement } from "../../test/support/placement/simulated-placement.ts";
import { testSeed } from "../../test/support/seed.ts";
import {
  afterMove,
  estimateOf,
  isMoving,
  MOVE_LIMITS,
  neededMoves,
  nextMoves,
  type PlacementView,
  type PlanNode,
  reportOf,
} from "./plan.ts";

const seed = testSeed("plan.test.ts");
const numRuns = Number(process.env.RUNS ?? 40);

const LIMITS = { movesPerNode: 2, bytesPerNode: 300, moves: 6, bytesPerSecond: 400, moveSeconds: 1 };

function setUp(nodes: number, groups = 24) {
  const cluster = new SimulatedPlacement({ groups, replicas: 3, limits: LIMITS, chance: () => 0 });
  for (let i = 1; i <= nodes; i++) cluster.apply({ kind: "join", zone: 0, host: i });
  cluster.placeAll();
  return cluster;
}

/** One group with three replicas, on nodes with the given health. */
function viewOf(
  health: Readonly<Record<string, PlanNode["health"]>>,
  desiredVoters: readonly string[],
  voters: readonly string[],
  outgoing: readonly string[] = [],
  leaving: readonly string[] = [],
  desiredLearners: readonly string[] = [],
): PlacementView {
  const nodes = Object.keys(health).map((id) => {
    const isLeaving = leaving.includes(id);
    return { id: nodeId(id), host: id, zone: "", weight: 1, isLeaving, health: health[id]! };
  });
  const current = {
    voters: voters.map(nodeId),
    outgoing: outgoing.map(nodeId),
    learners: desiredLearners.map(nodeId),
  };
  return {
    nodes,
    groups: [
      {
        desiredVoters: desiredVoters.map(nodeId),
        desiredLearners: desiredLearners.map(nodeId),
        current,
        bytes: 1,
      },
    ],
    ring: { virtualNodes: 10, replicas: 3 },
  };
}

const zones = fc.record({ kind: fc.constant("join" as const), zone: fc.nat(2), host: fc.nat(3) });
const event: fc.Arbitrary<ClusterEvent> = fc.oneof(
  { weight: 3, arbitrary: zones },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant("drain" as const), node: fc.nat(30) }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant("remove" as const), node: fc.nat(30) }) },
  {
    weight: 1,
    arbitrary: fc.record({ kind: fc.constant("replace" as const), node: fc.nat(30), by: fc.nat(30) }),
  },
  { weight: 4, arbitrary: fc.record({ kind: fc.constant("kill" as const), node: fc.nat(30) }) },
  { weight: 4, arbitrary: fc.record({ kind: fc.constant("restart" as const), node: fc.nat(30) }) },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant("request" as const),
      action: fc.constantFrom("add" as const, "promote" as const, "demote" as const, "remove" as const),
      node: fc.nat(30),
      groupIndex: fc.nat(30),
    }),
  },
  { weight: 6, arbitrary: fc.record({ kind: fc.constant("pass" as const), seconds: fc.nat(30) }) },
);

describe("the plan, carried out move by move", () => {
  test("completes after any events, and keeps limits and majorities on the way", () => {
    const scenario = fc.record({
      groups: fc.integer({ min: 1, max: 24 }),
      replicas: fc.integer({ min: 1, max: 5 }),
      founders: fc.array(zones, { minLength: 1, maxLength: 8 }),
      events: fc.array(event, { maxLength: 30 }),
      chances: fc.infiniteStream(fc.nat(99)),
      comeBack: fc.boolean(),
    });
    fc.assert(
      fc.property(scenario, ({ groups, replicas, founders, events, chances, comeBack }) => {
        const chance = () => chances.next().value;
        const cluster = new SimulatedPlacement({ groups, replicas, limits: LIMITS, chance });
        for (const founder of founders) cluster.apply(founder);
        cluster.placeAll();
        for (const next of events) cluster.apply(next);
        cluster.heal(comeBack);
        const seconds = cluster.settle(20_000);
        expect(seconds).toBeLessThan(20_000);
        cluster.checkRest();
      }),
      { seed, numRuns },
    );
  });

  test("moves about the ideal number of replicas for a join, a leave and a crash", () => {
    const cluster = setUp(6);
    const ideal = (24 * 3) / 7;
    cluster.apply({ kind: "join", zone: 0, host: 7 });
    cluster.settle(1000);
    expect(cluster.copiesStarted).toBeLessThanOrEqual(Math.ceil(ideal));
    const before = cluster.copiesStarted;
    cluster.apply({ kind: "drain", node: 0 });
    cluster.settle(1000);
    expect(cluster.copiesStarted - before).toBeLessThanOrEqual(Math.ceil(ideal) + 1);
    const afterDrain = cluster.copiesStarted;
    cluster.apply({ kind: "kill", node: 3 });
    cluster.setLost(3);
    cluster.settle(1000);
    expect(cluster.copiesStarted - afterDrain).toBeLessThanOrEqual(12 + 1);
    cluster.checkRest();
  });

  test("moves one share of 1024 groups, in seconds, when one of a hundred nodes joins, crashes or leaves", () => {
    const limits = { ...MOVE_LIMITS, bytesPerNode: 1e9, bytesPerSecond: 1e9 };
    const cluster = new SimulatedPlacement({ groups: 1024, replicas: 3, limits, chance: () => 0 });
    for (let i = 0; i < 100; i++) cluster.apply({ kind: "join", zone: i % 3, host: i });
    cluster.placeAll();
    const changes: ClusterEvent[] = [
      { kind: "join", zone: 0, host: 100 },
      { kind: "kill", node: 5 },
      { kind: "drain", node: 7 },
    ];
    for (const change of changes) {
      const before = cluster.copiesStarted;
      cluster.apply(change);
      if (change.kind === "kill") cluster.setLost(change.node);
      // A move takes a few steps, and eight run at a time.
      expect(cluster.settle(1000)).toBeLessThan(40);
      // The zone has one replica of each of the 1024 groups on 33 to 35 nodes: 29 to 32 each.
      expect(cluster.copiesStarted - before).toBeWithin(29, 34);
    }
    cluster.checkRest();
  });

  test("moves nothing after a short absence", () => {
    const cluster = setUp(5);
    cluster.apply({ kind: "kill", node: 1 });
    cluster.apply({ kind: "pass", seconds: 20 });
    cluster.apply({ kind: "restart", node: 1 });
    cluster.settle(1000);
    expect(cluster.copiesStarted).toBe(0);
  });
});

describe("the next moves", () => {
  test("leaving nodes come before lost ones, and both before balance", () => {
    const cluster = setUp(6);
    cluster.apply({ kind: "join", zone: 0, host: 7 });
    cluster.apply({ kind: "kill", node: 1 });
    cluster.setLost(1);
    cluster.apply({ kind: "drain", node: 2 });
    const reasons = neededMoves(cluster.view).map(({ reason }) => reason);
    expect([...new Set<string>(reasons)].join()).toMatch(/^drain,repair(,balance)?$/);
    const moves = nextMoves(cluster.view, LIMITS);
    expect(moves.length).toBeGreaterThan(0);
    expect(moves.every(({ add }) => add !== undefined)).toBe(true);
  });

  test("a replacement gets the replicas of the leaving node, and no other node gets any", () => {
    const cluster = setUp(5);
    cluster.apply({ kind: "join", zone: 0, host: 9 });
    cluster.apply({ kind: "replace", node: 1, by: 5 });
    const had = cluster.view.groups.filter(({ desiredVoters }) =>
      desiredVoters.includes(nodeId("n2")),
    ).length;
    const moves = neededMoves(cluster.view);
    expect(moves).toHaveLength(had);
    for (const { add, remove, reason } of moves)
      expect([add, remove, reason]).toEqual([nodeId("n6"), nodeId("n2"), "drain"]);
  });

  test("a move to a node that falls silent is taken back, and no other replica moves there", () => {
    const cluster = setUp(4);
    cluster.apply({ kind: "join", zone: 0, host: 5 });
    cluster.apply({ kind: "pass", seconds: 1 });
    const moving = cluster.view.groups.filter(({ desiredVoters }) =>
      desiredVoters.includes(nodeId("n5")),
    ).length;
    expect(moving).toBe(LIMITS.movesPerNode);
    cluster.apply({ kind: "kill", node: 4 });
    const moves = nextMoves(cluster.view, LIMITS);
    expect(moves.map(({ reason, remove }) => [reason, remove])).toEqual(
      Array.from({ length: moving }, () => ["stop", nodeId("n5")]),
    );
  });

  test("a set does not shrink if the rest could not decide, or if no node can take the place", () => {
    const cluster = setUp(3, 4);
    cluster.apply({ kind: "kill", node: 1 });
    cluster.apply({ kind: "drain", node: 2 });
    expect(nextMoves(cluster.view, LIMITS)).toEqual([]);
    cluster.apply({ kind: "restart", node: 1 });
    expect(nextMoves(cluster.view, LIMITS).map(({ add, remove }) => [add, remove])).toEqual(
      Array.from({ length: 4 }, () => [undefined, nodeId("n3")]),
    );
    // A lost member stays while no node can replace it.
    const other = setUp(3, 4);
    other.apply({ kind: "kill", node: 1 });
    other.setLost(1);
    expect(neededMoves(other.view)).toEqual([]);
  });

  test("a group that needs two moves gets them one after the other", () => {
    const cluster = setUp(1, 2);
    for (let i = 0; i < 2; i++) cluster.apply({ kind: "join", zone: 0, host: 10 + i });
    expect(neededMoves(cluster.view).map(({ groupIndex }) => groupIndex)).toEqual([0, 0, 1, 1]);
    expect(nextMoves(cluster.view, LIMITS).map(({ groupIndex }) => groupIndex)).toEqual([0, 1]);
  });

  test("replicas of a lost node go to live nodes at once", () => {
    const cluster = setUp(5);
    cluster.apply({ kind: "join", zone: 0, host: 6 });
    cluster.apply({ kind: "kill", node: 5 });
    cluster.apply({ kind: "kill", node: 0 });
    cluster.setLost(0);
    const moves = neededMoves(cluster.view);
    const held = cluster.view.groups.filter(({ desiredVoters }) =>
      desiredVoters.includes(nodeId("n1")),
    ).length;
    expect(moves.filter(({ remove }) => remove === nodeId("n1"))).toHaveLength(held);
    expect(moves.map(({ add }) => add)).not.toContain(nodeId("n6"));
  });

  test("a replacement that is not up yet is waited for", () => {
    const cluster = setUp(5);
    cluster.apply({ kind: "join", zone: 0, host: 9 });
    cluster.apply({ kind: "replace", node: 1, by: 5 });
    cluster.apply({ kind: "kill", node: 5 });
    expect(neededMoves(cluster.view).length).toBeGreaterThan(0);
    expect(nextMoves(cluster.view, LIMITS)).toEqual([]);
  });

  test("no move starts that the voters can't decide", () => {
    const view = viewOf({ a: "up", b: "lost", c: "down", d: "up" }, ["a", "b", "c"], ["a", "b", "c"]);
    expect(neededMoves(view)).toMatchObject([{ add: "d", remove: "b", reason: "repair" }]);
    expect(nextMoves(view, LIMITS)).toEqual([]);
    const alive = viewOf({ a: "up", b: "lost", c: "up", d: "up" }, ["a", "b", "c"], ["a", "b", "c"]);
    expect(nextMoves(alive, LIMITS)).toHaveLength(1);
  });

  test("no replica is removed while a new one waits for its turn, and silent nodes are removed first", () => {
    const set = ["a", "b", "c"];
    const view = viewOf({ a: "up", b: "down", c: "up", d: "up" }, set, set, [], ["a", "b"]);
    expect(nextMoves(view, LIMITS)).toMatchObject([{ add: "d", remove: "b" }]);
    // The driver's first turn has no budget yet. Without d, the set would depend on both remaining nodes.
    expect(nextMoves(view, LIMITS, 0)).toEqual([]);
    expect(nextMoves(view, { ...LIMITS, moves: 0 })).toEqual([]);
  });

  test("a removed node that may hold the only replica of a group is waited for", () => {
    const moved = (health: PlanNode["health"]) =>
      nextMoves(viewOf({ a: "up", b: health, c: "up" }, ["b"], ["a"], [], ["b"]), LIMITS);
    expect([moved("up"), moved("down")]).toEqual([[], []]);
    expect(moved("lost")).toMatchObject([{ add: "a", remove: "b", reason: "stop" }]);
    // With several replicas, the others hold all data without it.
    const set = viewOf({ a: "up", b: "up", c: "up", d: "up" }, ["a", "b", "d"], ["a", "b", "c"], [], ["d"]);
    expect(nextMoves(set, LIMITS)).toMatchObject([{ add: "c", remove: "d", reason: "stop" }]);
  });

  test("a change to a smaller set is taken back if its members fall silent, but no node that already votes is removed", () => {
    const smaller = viewOf({ a: "up", b: "down", c: "up" }, ["a", "b"], ["a", "b", "c"]);
    expect(nextMoves(smaller, LIMITS)).toMatchObject([{ add: "c", remove: undefined, reason: "stop" }]);
    const joint = viewOf({ a: "up", b: "up", c: "down" }, ["a", "b", "c"], ["a", "b"], ["a"]);
    expect(nextMoves(joint, LIMITS)).toEqual([]);
    // Neither set has a majority: the first node that comes back may complete the change.
    const none = viewOf({ a: "up", b: "down", c: "down" }, ["a", "b"], ["a", "b", "c"]);
    expect(nextMoves(none, LIMITS)).toEqual([]);
  });

  test("a requested learner is in place, and gets a vote only if no other node can", () => {
    const set = ["a", "b", "c"];
    const kept = viewOf({ a: "up", b: "up", c: "up", d: "up", e: "up" }, set, set, [], [], ["d"]);
    expect(isMoving(kept.groups[0]!)).toBe(false);
    expect(reportOf(kept, LIMITS)).toMatchObject({ underWay: [], toCome: [] });
    // Any other learner is on its way to a vote, or about to be removed.
    expect(isMoving({ ...kept.groups[0]!, desiredLearners: [] })).toBe(true);
    expect(isMoving({ ...kept.groups[0]!, desiredLearners: [nodeId("e")] })).toBe(true);
    const drained = viewOf({ a: "up", b: "up", c: "up", d: "up", e: "up" }, set, set, [], ["b"], ["d"]);
    expect(nextMoves(drained, LIMITS)).toMatchObject([{ add: "e", remove: "b" }]);
    const nobodyElse = viewOf({ a: "up", b: "up", c: "up", d: "up", e: "down" }, set, set, [], ["b"], ["d"]);
    expect(nextMoves(nobodyElse, LIMITS)).toMatchObject([{ add: "d", remove: "b" }]);
  });

  test("a vote that a requested learner holds for lack of others goes to the first other node that can take it", () => {
    const UP = { a: "up", b: "up", c: "up", d: "up" } as const;
    const voting = (health: Readonly<Record<string, PlanNode["health"]>>) =>
      viewOf(health, ["a", "d", "c"], ["a", "d", "c"], [], [], ["d"]);
    expect(nextMoves(voting({ ...UP, b: "lost" }), LIMITS)).toEqual([]);
    expect(nextMoves(voting({ ...UP, b: "down" }), LIMITS)).toEqual([]);
    expect(nextMoves(voting(UP), LIMITS)).toMatchObject([{ add: "b", remove: "d" }]);
    // Of two requested learners one votes. That does not change in favour of the other.
    const both = viewOf(UP, ["a", "d", "c"], ["a", "d", "c"], [], [], ["b", "d"]);
    expect(nextMoves(both, LIMITS)).toEqual([]);
  });

  test("a replacement that is a requested learner gets no vote if another node can", () => {
    const replaced = (e: PlanNode["health"]) => {
      const view = viewOf(
        { a: "up", b: "up", c: "up", d: "up", e },
        ["a", "b", "c"],
        ["a", "b", "c"],
        [],
        [],
        ["d"],
      );
      const nodes = view.nodes.map((node) => {
        return node.id === "a" ? { ...node, isLeaving: true, replacement: nodeId("d") } : node;
      });
      return nextMoves({ ...view, nodes }, LIMITS);
    };
    expect(replaced("up")).toMatchObject([{ add: "e", remove: "a" }]);
    expect(replaced("down")).toMatchObject([{ add: "d", remove: "a" }]);
  });

  test("votes are balanced around the requested learners", () => {
    const cluster = setUp(3);
    cluster.apply({ kind: "join", zone: 0, host: 9 });
    const newNode = nodeId("n4");
    const desiredLearners = (groupIndex: number) => (groupIndex < 12 ? [newNode] : []);
    const { view } = cluster;
    const groups = view.groups.map((row, groupIndex) => ({
      ...row,
      desiredLearners: desiredLearners(groupIndex),
    }));
    const gets = neededMoves({ ...view, groups }).filter(({ add }) => add === newNode);
    expect(gets.map(({ groupIndex }) => groupIndex)).toEqual(Array.from({ length: 12 }, (_, i) => 12 + i));
  });

  test("the budget ends the list of moves, but a single replica may exceed it", () => {
    const cluster = setUp(3);
    for (let i = 0; i < 3; i++) cluster.apply({ kind: "join", zone: 0, host: 10 + i });
    expect(nextMoves(cluster.view, LIMITS, 0)).toEqual([]);
    expect(nextMoves(cluster.view, LIMITS, 1)).toHaveLength(1);
    expect(nextMoves(cluster.view, LIMITS).length).toBeLessThanOrEqual(LIMITS.moves);
  });

  test("the estimate covers the copying at the byte limit and the rounds that moves have to wait for", () => {
    const to = (id: string, bytes: number) => ({ add: nodeId(id), bytes });
    expect(estimateOf([], MOVE_LIMITS)).toEqual({ moves: 0, bytes: 0, seconds: 0 });
    const four = [to("a", 100), to("a", 100), to("a", 100), to("b", 100)];
    expect(estimateOf(four, LIMITS)).toEqual({ moves: 4, bytes: 400, seconds: 1 + 2 });
    expect(estimateOf([to("a", 4000)], LIMITS)).toEqual({ moves: 1, bytes: 4000, seconds: 11 });
  });

  test("a new member takes the place of the removed one in the order", () => {
    const [a, b, c, d] = ["a", "b", "c", "d"].map(nodeId);
    const set = [a!, b!, c!];
    expect(afterMove(set, { add: d, remove: b })).toEqual([a!, d!, c!]);
    expect(afterMove(set, { add: d, remove: undefined })).toEqual([a!, b!, c!, d!]);
    expect(afterMove(set, { add: undefined, remove: b })).toEqual([a!, c!]);
  });
});

test.each(["n1", "n2", "n3", "n4", "n5"])(
  "fewer replicas: the voter on %s, which is down, goes first",
  (down) => {
    const five = ["n1", "n2", "n3", "n4", "n5"];
    const view = viewOf({ n1: "up", n2: "up", n3: "up", n4: "up", n5: "up", [down]: "down" }, five, five);
    expect(neededMoves(view).map(({ add }) => add)).toEqual([undefined, undefined]);
    expect(nextMoves(view, LIMITS)).toMatchObject([{ remove: down }]);
  },
);
