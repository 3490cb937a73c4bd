import { expect, test } from "bun:test";
import fc from "fast-check";
import { type NodeId, nodeId, shardId, term } from "../../protocol/ids.ts";
import {
  type LeaderHint,
  type LoadFact,
  MEMBER_STATES,
  type MemberFact,
} from "../../protocol/peer/gossip-messages.ts";
import { ANY_LOAD } from "../../test/support/gossip/simulated-gossip.ts";
import { seededRandom } from "../lib/prng.ts";
import { KnownFacts } from "./known-facts.ts";

const NODES = ["n1", "n2", "n3"].map(nodeId);
const someNode = fc.constantFrom(...NODES);
const anyMember: fc.Arbitrary<MemberFact> = fc
  .record({
    node: someNode,
    state: fc.constantFrom(...MEMBER_STATES),
    incarnation: fc.nat(3),
    suspectedBy: fc.uniqueArray(someNode, { maxLength: 2 }),
  })
  .map((fact) => (fact.state === "suspect" ? fact : { ...fact, suspectedBy: [] }));
const anyLoad: fc.Arbitrary<LoadFact> = fc
  .record({ node: someNode, incarnation: fc.nat(2), version: fc.nat(3) })
  // An incarnation and version have only one load.
  .map((fact) => ({ ...fact, load: { ...ANY_LOAD, shards: fact.incarnation * 10 + fact.version } }));
const anyHint: fc.Arbitrary<LeaderHint> = fc
  .record({ shard: fc.nat(2).map(shardId), term: fc.nat(4).map(term) })
  // A term has only one leader.
  .map((hint) => ({ ...hint, leader: NODES[(hint.shard + hint.term) % 3]! }));

function fresh(): KnownFacts {
  const facts = new KnownFacts(4);
  for (const node of NODES) facts.add(node);
  return facts;
}

function learn(facts: KnownFacts, members: MemberFact[], loads: LoadFact[], hints: LeaderHint[]): void {
  for (const fact of members) facts.mergeMember(fact, 0);
  for (const fact of loads) facts.mergeLoad(fact);
  for (const hint of hints) facts.mergeHint(hint);
}

/** All facts, in an order that does not depend on how they arrived. */
function contentOf(facts: KnownFacts): unknown {
  return {
    present: facts.present,
    nodes: NODES.map((node) => {
      const { state, incarnation, suspectedBy } = facts.fact(node)!;
      return { state, incarnation, by: [...suspectedBy].sort(), load: facts.load(node) };
    }),
    hints: [0, 1, 2].map((shard) => facts.hint(shardId(shard))),
  };
}

test("facts converge, in whatever order and however often they arrive", () => {
  const many = <T>(of: fc.Arbitrary<T>) => fc.array(of, { maxLength: 12 });
  fc.assert(
    fc.property(
      many(anyMember),
      many(anyLoad),
      many(anyHint),
      fc.integer(),
      (members, loads, hints, seed) => {
        const once = fresh();
        learn(once, members, loads, hints);
        const again = fresh();
        const random = seededRandom(seed);
        const mixed = <T>(facts: T[]) =>
          [...facts, ...facts]
            .map((fact) => ({ fact, place: random.float() }))
            .sort((a, b) => a.place - b.place)
            .map(({ fact }) => fact);
        learn(again, mixed(members), mixed(loads), mixed(hints));
        expect(contentOf(again)).toEqual(contentOf(once));
      },
    ),
  );
});

const fact = (state: MemberFact["state"], incarnation: number, suspectedBy: NodeId[] = []): MemberFact => ({
  node: NODES[1]!,
  state,
  incarnation,
  suspectedBy,
});

test("a higher incarnation overrides a lower one, and within one the state decides", () => {
  const facts = fresh();
  const merge = (news: MemberFact) => facts.mergeMember(news, 10);
  expect(merge(fact("alive", 0))).toBe(false);
  expect(merge(fact("suspect", 0))).toBe(true);
  expect(merge(fact("alive", 0))).toBe(false);
  expect(merge(fact("dead", 0))).toBe(true);
  expect(merge(fact("suspect", 0))).toBe(false);
  expect(merge(fact("left", 0))).toBe(true);
  expect(merge(fact("alive", 1))).toBe(true);
  expect(merge(fact("left", 0))).toBe(false);
  expect(facts.state(NODES[1]!)).toBe("alive");
});

test("the time since when a node is dead is kept until it is back", () => {
  const facts = fresh();
  facts.mergeMember(fact("dead", 0), 100);
  facts.mergeMember(fact("left", 3), 200);
  expect(facts.deadSinceMs(NODES[1]!)).toBe(100);
  expect(facts.present).toBe(2);
  facts.mergeMember(fact("suspect", 4), 300);
  expect(facts.deadSinceMs(NODES[1]!)).toBeUndefined();
  expect(facts.present).toBe(3);
});

test("facts about non-members are ignored", () => {
  const facts = fresh();
  const nonMember = nodeId("n9");
  expect(facts.mergeMember({ ...fact("dead", 5), node: nonMember }, 0)).toBe(false);
  expect(facts.mergeLoad({ node: nonMember, incarnation: 1, version: 1, load: ANY_LOAD })).toBe(false);
  expect(facts.state(nonMember)).toBeUndefined();
  expect(facts.load(nonMember)).toBeUndefined();
});

test("a node is told of its state and its last incarnation until it shows that it knows them", () => {
  const facts = fresh();
  const node = NODES[1]!;
  expect(facts.neededBy(node)).toBeUndefined();
  facts.mergeMember(fact("alive", 5), 0);
  facts.heard(node, 0, 1);
  expect(facts.neededBy(node)).toEqual(fact("alive", 5));
  facts.heard(node, 6, 2);
  expect(facts.neededBy(node)).toBeUndefined();
  facts.mergeMember(fact("suspect", 6, [NODES[0]!]), 3);
  expect(facts.neededBy(node)).toEqual(fact("suspect", 6, [NODES[0]!]));
});
