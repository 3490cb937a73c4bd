import { describe, expect, test } from "bun:test";
import fc from "fast-check";
import { type NodeId, nodeId } from "../../protocol/ids.ts";
import { testSeed } from "../../test/support/seed.ts";
import { FailureDomains, type RingNode } from "./failure-domains.ts";
import { HashRing } from "./hash-ring.ts";
import { preferredLeaders } from "./leaders.ts";
import { placeGroups, ringOwnership } from "./place-groups.ts";
import { replicaShares, shareOf } from "./shares.ts";

const seed = testSeed("ring.test.ts");
const numRuns = Number(process.env.RUNS ?? 40);

const OPTIONS = { virtualNodes: 150, replicas: 3 };
type Sets = readonly (readonly NodeId[])[];

const node = (id: string, labels: Partial<RingNode> = {}): RingNode => ({
  id: nodeId(id),
  host: id,
  zone: "",
  weight: 1,
  ...labels,
});
const alike = (count: number, from = 1) => Array.from({ length: count }, (_, i) => node(`n${i + from}`));

/** Clusters whose nodes share hosts and zones at random. */
const labelled = fc
  .array(fc.record({ zone: fc.nat(3), host: fc.nat(4), weight: fc.constantFrom(1, 1, 1, 2, 0.5) }), {
    minLength: 1,
    maxLength: 14,
  })
  .map((rows) =>
    rows.map(({ zone, host, weight }, i) =>
      node(`n${i}`, { zone: `z${zone}`, host: `z${zone}h${host}`, weight }),
    ),
  );

function loadsOf(sets: Sets, nodes: readonly RingNode[]): number[] {
  const loads = new Map(nodes.map(({ id }) => [id, 0]));
  for (const set of sets) for (const id of set) loads.set(id, loads.get(id)! + 1);
  return [...loads.values()];
}

/** The new members of each set. */
function arrivals(before: Sets, after: Sets): NodeId[] {
  return after.flatMap((set, group) => set.filter((id) => !before[group]!.includes(id)));
}

describe("equal nodes", () => {
  test("from 3 to 100 of them hold their share, rounded up or down, for any number of groups", () => {
    const cluster = fc.record({
      nodes: fc.integer({ min: 3, max: 100 }),
      groups: fc.integer({ min: 256, max: 1024 }),
    });
    fc.assert(
      fc.property(cluster, ({ nodes, groups }) => {
        const all = alike(nodes);
        const sets = placeGroups(groups, all, OPTIONS);
        const loads = loadsOf(sets, all);
        expect(Math.max(...loads)).toBe(Math.ceil((3 * groups) / nodes));
        expect(Math.min(...loads)).toBe(Math.floor((3 * groups) / nodes));
        for (const set of sets) expect(new Set(set).size).toBe(3);
        const firsts = loadsOf(
          sets.map((set) => set.slice(0, 1)),
          all,
        );
        expect(Math.max(...firsts)).toBe(Math.ceil(groups / nodes));
      }),
      { seed, numRuns },
    );
  });

  test("a join moves only the new node's share, and a leave little more than the node held", () => {
    const cluster = fc.record({
      nodes: fc.integer({ min: 4, max: 60 }),
      groups: fc.integer({ min: 64, max: 512 }),
      // Several steps in a row, so that the sets are not always fresh from the ring.
      steps: fc.array(fc.tuple(fc.boolean(), fc.nat(1000)), { minLength: 1, maxLength: 8 }),
    });
    fc.assert(
      fc.property(cluster, ({ nodes, groups, steps }) => {
        let all = alike(nodes);
        let sets = placeGroups(groups, all, OPTIONS);
        for (const [step, [joins, chosen]] of steps.entries()) {
          const leaver = joins || all.length <= 4 ? undefined : all[chosen % all.length]!.id;
          all = leaver === undefined ? [...all, node(`new${step}`)] : all.filter(({ id }) => id !== leaver);
          const after = placeGroups(groups, all, OPTIONS, sets);
          const moved = arrivals(sets, after);
          const held = sets.flat().filter((id) => id === leaver).length;
          const ideal = leaver === undefined ? (3 * groups) / all.length : held;
          const most = leaver === undefined ? Math.ceil(ideal) : Math.max(ideal + 2, 1.05 * ideal);
          expect(moved.length).toBeLessThanOrEqual(most);
          if (leaver === undefined) expect(moved.filter((id) => id !== `new${step}`)).toEqual([]);
          expect(Math.max(...loadsOf(after, all))).toBe(Math.ceil((3 * groups) / all.length));
          sets = after;
        }
      }),
      { seed, numRuns },
    );
  });

  test("all hold everything while there are fewer nodes than replicas", () => {
    expect(placeGroups(2, alike(0), OPTIONS)).toEqual([[], []]);
    for (const count of [1, 2, 3]) {
      for (const set of placeGroups(8, alike(count), OPTIONS))
        expect([...set].sort()).toEqual(alike(count).map(({ id }) => id));
    }
    // A second and a third node join the sets and replace no member.
    const one = placeGroups(8, alike(1), OPTIONS);
    expect(placeGroups(8, alike(3), OPTIONS, one).map((set) => set[0])).toEqual(one.map((set) => set[0]!));
  });
});

describe("labelled nodes", () => {
  test("every set is spread over hosts and zones as well as possible", () => {
    fc.assert(
      fc.property(
        labelled,
        fc.integer({ min: 1, max: 5 }),
        fc.integer({ min: 1, max: 64 }),
        (nodes, replicas, groups) => {
          const sets = placeGroups(groups, nodes, { ...OPTIONS, replicas });
          for (const set of sets)
            expect(spreadOf(set, nodes)).toEqual(bestSpread(nodes, Math.min(replicas, nodes.length)));
        },
      ),
      { seed, numRuns },
    );
  });

  test("shares add up, follow weights where the spread allows it, and are kept, rounded", () => {
    fc.assert(
      fc.property(
        labelled,
        fc.integer({ min: 1, max: 4 }),
        fc.integer({ min: 8, max: 256 }),
        (nodes, replicas, groups) => {
          const size = Math.min(replicas, nodes.length);
          const shares = replicaShares(new FailureDomains(nodes), groups, size);
          expect(shares.reduce((sum, share) => sum + share, 0)).toBeCloseTo(size * groups, 4);
          expect(Math.max(...shares)).toBeLessThanOrEqual(groups + 1e-6);
          const sorted = [...nodes].sort((a, b) => (a.id < b.id ? -1 : 1));
          const sharesOfSorted = replicaShares(new FailureDomains(sorted), groups, size);
          const loads = loadsOf(placeGroups(groups, nodes, { ...OPTIONS, replicas }), sorted);
          for (const [at, load] of loads.entries()) {
            const { low, high } = shareOf(sharesOfSorted[at]!);
            expect(load).toBeGreaterThanOrEqual(low);
            expect(load).toBeLessThanOrEqual(high);
          }
        },
      ),
      { seed, numRuns },
    );
  });

  test("the result is as good from any previous sets, and running it again changes nothing", () => {
    fc.assert(
      fc.property(labelled, labelled, fc.integer({ min: 1, max: 4 }), (before, after, replicas) => {
        const options = { ...OPTIONS, replicas };
        const previous = placeGroups(48, before, options);
        const sets = placeGroups(48, after, options, previous);
        for (const set of sets)
          expect(spreadOf(set, after)).toEqual(bestSpread(after, Math.min(replicas, after.length)));
        expect(placeGroups(48, after, options, sets)).toEqual(sets);
        expect(placeGroups(48, [...after].reverse(), options, sets)).toEqual(sets);
      }),
      { seed, numRuns },
    );
  });

  test("each of three zones of different sizes has one replica of everything", () => {
    const nodes = [
      node("a1", { zone: "a" }),
      ...["b1", "b2"].map((id) => node(id, { zone: "b" })),
      ...["c1", "c2", "c3"].map((id) => node(id, { zone: "c" })),
    ];
    const loads = loadsOf(placeGroups(60, nodes, OPTIONS), nodes);
    expect(loads[0]).toBe(60);
    for (const load of loads.slice(1, 3)) expect(Math.abs(load - 30)).toBeLessThanOrEqual(0);
    for (const load of loads.slice(3)) expect(Math.abs(load - 20)).toBeLessThanOrEqual(0);
  });

  test("a node with twice the weight holds twice as much", () => {
    const nodes = [...alike(9), node("big", { weight: 2 })];
    const loads = loadsOf(placeGroups(512, nodes, OPTIONS), nodes);
    expect(loads[9]! / (1536 / 11)).toBeWithin(2 / 1.1 - 0.02, 2 * 1.1 + 0.02);
  });
});

/** Pairs on one host, then pairs in one zone: fewer are better. */
function spreadOf(set: readonly NodeId[], nodes: readonly RingNode[]): [number, number] {
  const members = set.map((id) => nodes.find((other) => other.id === id)!);
  let hosts = 0;
  let zones = 0;
  for (const [at, a] of members.entries()) {
    for (const b of members.slice(0, at)) {
      if (a.zone === b.zone) zones++;
      if (a.zone === b.zone && a.host === b.host) hosts++;
    }
  }
  return [hosts, zones];
}

/** The same for the best possible set, found by trying them all. */
function bestSpread(nodes: readonly RingNode[], size: number): [number, number] {
  let best: [number, number] = [1e9, 1e9];
  const choose = (set: readonly NodeId[], from: number): void => {
    if (set.length === size) {
      const spread = spreadOf(set, nodes);
      if (spread[0] < best[0] || (spread[0] === best[0] && spread[1] < best[1])) best = spread;
      return;
    }
    for (let at = from; at < nodes.length; at++) choose([...set, nodes[at]!.id], at + 1);
  };
  choose([], 0);
  return best;
}

describe("a closed node", () => {
  test("keeps its replicas and gets none, and the others are balanced without it", () => {
    const a = Array.from({ length: 6 }, (_, i) => node(`a${i}`, { zone: "a" }));
    const b = [node("b1", { zone: "b", isClosed: true }), node("b2", { zone: "b", isClosed: true })];
    const before = placeGroups(
      60,
      [...a, ...b.slice(0, 1).map((each) => ({ ...each, isClosed: false }))],
      OPTIONS,
    );
    const sets = placeGroups(60, [...a, ...b], OPTIONS, before);
    expect(sets).toEqual(before);
    // Every set could be spread better if that zone were up.
    const onlyA = placeGroups(60, a.slice(0, 5), OPTIONS);
    const joined = placeGroups(60, [...a, ...b], OPTIONS, onlyA);
    expect(loadsOf(joined, [...a, ...b])).toEqual([30, 30, 30, 30, 30, 30, 0, 0]);
    expect(placeGroups(2, [...a.slice(0, 1), ...b], OPTIONS)).toEqual(
      [["a0"], ["a0"]].map((set) => set.map(nodeId)),
    );
  });
});

describe("the hash ring", () => {
  test("belongs entirely to the nodes, to each about by its weight", () => {
    const nodes = [...alike(9), node("big", { weight: 3 })];
    const owned = ringOwnership(nodes, 150);
    expect([...owned.values()].reduce((sum, part) => sum + part, 0)).toBeCloseTo(1, 9);
    expect(owned.get(nodeId("big"))).toBeWithin(0.2, 0.3);
    expect(owned.get(nodeId("n1"))).toBeWithin(0.06, 0.11);
    expect(ringOwnership([], 150).size).toBe(0);
    expect(ringOwnership(alike(1), 1).get(nodeId("n1"))).toBeCloseTo(1, 9);
  });

  test("decides the place of most replicas", () => {
    const nodes = alike(12);
    const points = new HashRing(nodes, 150);
    const sets = placeGroups(512, nodes, OPTIONS);
    let first = 0;
    for (const [group, set] of sets.entries()) {
      const ranks = points.ranks(group);
      for (const id of set) if (ranks[nodes.findIndex((other) => other.id === id)]! < 3) first++;
    }
    // By chance alone it would be a quarter.
    expect(first / (3 * 512)).toBeGreaterThan(0.7);
  });
});

describe("leader priorities", () => {
  test("give each set a preferred node, cost no failure domain, and lead to a stable placement", () => {
    const priorities = fc.array(fc.constantFrom<number>(0, 0, 0, 1, 2), { minLength: 14, maxLength: 14 });
    const widths = fc.oneof(
      fc.constant([]),
      fc.constant(Array.from({ length: 24 }, (_, at) => 1 + (at % 2))),
    );
    fc.assert(
      fc.property(
        labelled,
        priorities,
        widths,
        fc.constantFrom(1, 3, 5),
        fc.boolean(),
        (plain, priorities, widths, replicas, isNew) => {
          const options = { ...OPTIONS, replicas, widths };
          const nodes = plain.map((each, at) => ({ ...each, priority: priorities[at]! }));
          const sets = placeGroups(24, nodes, options, isNew ? [] : placeGroups(24, plain, options));
          const domains = new FailureDomains(nodes);
          for (const set of sets) {
            const places = set.map((id) => nodes.findIndex((each) => each.id === id));
            expect(places.map((at) => priorities[at])).toContain(
              Math.max(...nodes.map(({ priority }) => priority)),
            );
            expect(domains.costOf(places)).toBe(domains.costOf(domains.bestSet(set.length)));
          }
          expect(placeGroups(24, nodes, options, sets)).toEqual(sets);
        },
      ),
      { seed, numRuns },
    );
  });

  test.each([
    [9, 18],
    [60, 256],
  ])("two preferred nodes among %d each lead half of %d groups", (count, groups) => {
    const nodes = alike(count).map((each, at) => ({ ...each, priority: Number(at < 2) }));
    const sets = placeGroups(groups, nodes, OPTIONS, placeGroups(groups, alike(count), OPTIONS));
    const leaders = preferredLeaders(
      sets.map((voters) => ({ voters, preferred: voters[0] })),
      nodes.map((each) => ({ ...each, mayLead: true })),
    ).map((leader) => [leader!]);
    expect(loadsOf(leaders, nodes).slice(0, 2)).toEqual([groups / 2, groups / 2]);
    // Balancing would search for a long time for shares that it cannot reach.
    expect(replicaShares(new FailureDomains(nodes), groups, 3)[0]).toBeCloseTo(groups / 2);
    const others = loadsOf(sets, nodes).slice(2);
    expect(Math.max(...others) - Math.min(...others)).toBeLessThanOrEqual(1);
  });

  test("move no replica if one of three zones is preferred", () => {
    const plain = alike(9).map((each, at) => ({ ...each, zone: `z${at % 3}` }));
    const before = placeGroups(32, plain, OPTIONS);
    const nodes = plain.map((each) => ({ ...each, priority: Number(each.zone === "z1") }));
    expect(placeGroups(32, nodes, OPTIONS, before)).toEqual(before);
  });
});
