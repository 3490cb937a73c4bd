import { expect, test } from "bun:test";
import { type NodeId, nodeId } from "../../protocol/ids.ts";
import type { ShardPlace, Topology } from "../../protocol/messages.ts";
import { shardRange } from "../../protocol/shard-range.ts";
import { topologyNode } from "../../test/support/topology-node.ts";
import type { LeaderHints } from "./leader-hints.ts";
import type { Membership } from "./membership/membership.ts";
import { TopologySource, topologyOf } from "./topology.ts";

const [n1, n2] = [nodeId("n1"), nodeId("n2")];
const NODES = [topologyNode(n1, "127.0.0.1:7001"), topologyNode(n2, "127.0.0.1:7002")];

/** A cluster of two shards that a test may change. */
function cluster() {
  const metadata = { version: 3, clusterId: "aa", nodes: NODES };
  const shards: ShardPlace[] = [
    { leader: n1, term: 4, replicas: [n1, n2], copies: [] },
    { leader: null, term: 5, replicas: [n1, n2], copies: [] },
  ];
  let built = 0;
  const source = new TopologySource({
    shards: () => shards.length,
    groups: () => [...shards.keys()],
    metadata: () => metadata,
    keyspaces: () => ({}),
    place: (shard) => {
      built++;
      return shards[shard]!;
    },
    marksOf: (shard) => [shards[shard]!.leader, shards[shard]!.replicas],
  });
  return { metadata, shards, source, built: () => built };
}

const current = (source: TopologySource): Topology => source.current();

test("a topology has nodes, leaders, terms and replicas", () => {
  const { source } = cluster();
  expect(current(source)).toEqual({
    version: 3,
    view: expect.any(Number),
    clusterId: "aa",
    nodes: NODES,
    shards: [
      { leader: n1, term: 4, replicas: [n1, n2], copies: [] },
      { leader: null, term: 5, replicas: [n1, n2], copies: [] },
    ],
  });
});

test("an answer has the time, which is no part of the view", () => {
  const { source } = cluster();
  const { view } = current(source);
  expect(source.answer({ known: undefined }, 7)).toMatchObject({ topology: { view, timeMs: 7 } });
});

test("a client with the current topology gets `unchanged`", () => {
  const { source, built } = cluster();
  const { view } = current(source);
  const before = built();
  expect(source.answer({ known: view })).toEqual({ kind: "unchanged" });
  expect(source.answer({ known: view + 1 })).toMatchObject({ kind: "topology" });
  expect(source.answer({ known: undefined })).toMatchObject({ kind: "topology" });
  expect(built()).toBe(before);
});

test("a new leader, new replicas and a new node each change the view", () => {
  const { source, shards, metadata } = cluster();
  const views = [current(source).view];
  shards[1] = { leader: n2, term: 5, replicas: [n1, n2], copies: [] };
  views.push(current(source).view);
  shards[0] = { leader: n1, term: 4, replicas: [n1], copies: [] };
  views.push(current(source).view);
  for (const other of [
    { address: "127.0.0.1:9999" },
    { labels: { zone: "x" } },
    { standing: "draining" as const },
    { isUp: false },
  ]) {
    metadata.nodes = [{ ...NODES[0]!, ...other }, NODES[1]!];
    views.push(current(source).view);
  }
  expect(new Set(views).size).toBe(7);
  expect(views.every(Number.isSafeInteger)).toBe(true);
});

test("two nodes with the same metadata has the same view", () => {
  expect(current(cluster().source).view).toBe(current(cluster().source).view);
});

test("nodes have their state and their health", () => {
  const n3 = nodeId("n3");
  const fact = { labels: { zone: "x" } };
  const membership = {
    metadata: {
      version: 3,
      clusterId: "aa",
      featureLevel: { level: 10 },
      nodes: { n1: fact, n2: fact },
      shards: [],
    },
    replicaSets: [],
    connected: [
      { id: n1, address: "a:1", state: "member" },
      { id: n2, address: "b:1", state: "draining" },
      { id: n3, address: "c:1", state: "member" },
    ],
    smallest: { stepMib: 17 },
  } as unknown as Membership;
  const states = { n1: "suspect", n2: "dead", n3: undefined } as const;
  const heard = { stateOf: (node: NodeId) => states[node as "n1" | "n2" | "n3"] };
  const { nodes } = topologyOf(
    { replicaOf: () => undefined },
    membership,
    {} as LeaderHints,
    heard,
  ).current();
  expect(nodes).toEqual([
    { id: n1, address: "a:1", ...fact, standing: "member", isUp: true },
    { id: n2, address: "b:1", ...fact, standing: "draining", isUp: false },
    // Only other nodes know it yet.
    { id: n3, address: "c:1", labels: {}, standing: "member", isUp: true },
  ]);
});

test("desired learners are listed before they have a replica", () => {
  const n3 = nodeId("n3");
  const set = {
    initialVoters: [n1],
    desiredVoters: [n2, n1],
    desiredLearners: [n3, n2],
    promoted: [],
    version: 1,
    current: { term: 1, index: 1, voters: [n1], outgoing: [], learners: [n2] },
  };
  const membership = {
    metadata: {
      version: 3,
      clusterId: "aa",
      featureLevel: { level: 10 },
      nodes: {},
      shards: [{ ...set, shards: shardRange(0) }],
    },
    replicaSets: [{ ...set, shards: shardRange(0) }],
    connected: [],
    smallest: { stepMib: 17 },
  } as unknown as Membership;
  const leaders = { claimOf: () => undefined } as unknown as LeaderHints;
  const heard = { stateOf: () => undefined };
  const { shards } = topologyOf({ replicaOf: () => undefined }, membership, leaders, heard).current();
  // n2 is a learner that becomes a voter.
  expect(shards).toEqual([{ leader: null, term: 0, replicas: [n1, n2], copies: [n3] }]);
});

test("the topology has the new term of a leader that is elected again", () => {
  const set = {
    shards: shardRange(0),
    desiredVoters: [n1],
    desiredLearners: [],
    promoted: [],
    current: { voters: [n1], learners: [] },
  };
  const membership = {
    metadata: { version: 3, clusterId: "aa", featureLevel: { level: 10 }, nodes: {} },
    replicaSets: [set],
    connected: [],
    smallest: { stepMib: 17 },
  } as unknown as Membership;
  let term = 4;
  const leaders = { claimOf: () => ({ leader: n1, term }) } as unknown as LeaderHints;
  const source = topologyOf({ replicaOf: () => undefined }, membership, leaders, {
    stateOf: () => undefined,
  });
  expect(source.current().shards[0]!.term).toBe(4);
  term = 5;
  expect(source.current().shards[0]!.term).toBe(5);
});
