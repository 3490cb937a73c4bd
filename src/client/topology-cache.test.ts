import { expect, test } from "bun:test";
import { nodeId } from "../../protocol/ids.ts";
import type { Topology } from "../../protocol/messages.ts";
import { topologyNode } from "../../test/support/topology-node.ts";
import { TopologyCache } from "./topology-cache.ts";

const topology = (leaders: (string | null)[], clusterId = "c1", term = 1): Topology => ({
  version: 1,
  view: 1,
  clusterId,
  nodes: [1, 2, 3].map((i) => topologyNode(nodeId(`n${i}`), `10.0.0.${i}:1`)),
  shards: leaders.map((leader) => ({
    leader: leader === null ? null : nodeId(leader),
    term,
    replicas: [nodeId("n1"), nodeId("n2")],
    copies: [],
  })),
});
const all = () => true;

test("the cache knows each shard's leader, and all nodes besides the seeds", () => {
  const cache = new TopologyCache(["seed:1", "10.0.0.2:1"], 0);
  expect(cache.shards).toBe(0);
  cache.replace(topology(["n3", "n1"]));
  expect(cache.shards).toBe(2);
  expect(cache.leaderOf(0)).toBe("10.0.0.3:1");
  expect(cache.addresses).toEqual(["10.0.0.1:1", "10.0.0.2:1", "10.0.0.3:1", "seed:1"]);
});

test("a redirect or a failure applies to the whole group", () => {
  const cache = new TopologyCache(["seed:1"], 0);
  const leaders = () => [0, 1, 2].map((shard) => cache.leaderOf(shard));
  cache.replace({ ...topology(["n1", "n1", "n1"]), groups: [0, 2] });
  cache.learnLeader(1, "10.0.0.2:1");
  expect(leaders()).toEqual(["10.0.0.2:1", "10.0.0.2:1", "10.0.0.1:1"]);
  cache.forgetLeader(0, "10.0.0.2:1");
  expect(leaders()).toEqual([undefined, undefined, "10.0.0.1:1"]);
});

test("a split overrides the redirects of the old group, and an outdated topology does not undo it", () => {
  const cache = new TopologyCache(["seed:1"], 0);
  const unsplit = { ...topology(["n1", "n1"]), groups: [0] };
  cache.replace(unsplit);
  cache.learnLeader(1, "10.0.0.2:1");
  cache.replace(topology(["n1", "n2"]));
  expect(cache.leaderOf(0)).toBe("10.0.0.1:1");
  cache.replace(unsplit);
  expect(cache.groups).toHaveLength(2);
});

test("a leader that the node does not know is kept, unless its connection was lost", () => {
  const cache = new TopologyCache(["seed:1"], 0);
  cache.replace(topology(["n1", "n1"]));
  cache.learnLeader(1, "10.0.0.2:1");
  cache.replace(topology([null, null]));
  expect([cache.leaderOf(0), cache.leaderOf(1)]).toEqual(["10.0.0.1:1", "10.0.0.2:1"]);
  cache.forgetLeader(0, "10.0.0.2:1");
  expect(cache.leaderOf(0)).toBe("10.0.0.1:1");
  cache.forgetNode("10.0.0.1:1");
  cache.replace(topology([null, null]));
  expect([cache.leaderOf(0), cache.leaderOf(1)]).toEqual([undefined, "10.0.0.2:1"]);
});

test("the leader with the higher term wins, in any order", () => {
  const cache = new TopologyCache(["seed:1"], 0);
  cache.replace(topology(["n1"], "c1", 5));
  cache.replace(topology(["n2"], "c1", 4));
  expect(cache.leaderOf(0)).toBe("10.0.0.1:1");
  // A redirect is newer than the term of the leader that it replaces.
  cache.learnLeader(0, "10.0.0.3:1");
  cache.replace(topology(["n1"], "c1", 5));
  expect(cache.leaderOf(0)).toBe("10.0.0.3:1");
  cache.replace(topology(["n2"], "c1", 6));
  expect(cache.leaderOf(0)).toBe("10.0.0.2:1");
});

test("a forgotten leader counts again in a later term, or after a redirect", () => {
  const cache = new TopologyCache(["seed:1"], 0);
  cache.replace(topology(["n1"], "c1", 5));
  cache.forgetLeader(0, "10.0.0.1:1");
  cache.replace(topology(["n1"], "c1", 5));
  expect(cache.leaderOf(0)).toBeUndefined();
  cache.replace(topology(["n1"], "c1", 6));
  expect(cache.leaderOf(0)).toBe("10.0.0.1:1");
  cache.forgetLeader(0, "10.0.0.1:1");
  cache.learnLeader(0, "10.0.0.1:1");
  cache.replace(topology(["n1"], "c1", 6));
  expect(cache.leaderOf(0)).toBe("10.0.0.1:1");
});

test("the cache knows each shard's replicas", () => {
  const cache = new TopologyCache(["seed:1"], 0);
  expect(cache.replicasOf(0)).toEqual([]);
  cache.replace(topology(["n1", null]));
  expect(cache.replicasOf(1)).toEqual(["10.0.0.1:1", "10.0.0.2:1"]);
  expect(cache.view).toBe(1);
});

test("the topology of another cluster replaces everything", () => {
  const cache = new TopologyCache(["seed:1"], 0);
  expect(cache.replace(topology(["n1"]))).toBe(false);
  expect(cache.replace(topology(["n1"]))).toBe(false);
  expect(cache.replace(topology([null], "c2"))).toBe(true);
  expect(cache.leaderOf(0)).toBeUndefined();
});

test("a topology without shards, from a node that has just started, is ignored", () => {
  const cache = new TopologyCache(["seed:1"], 0);
  expect(cache.replace(topology([]))).toBe(false);
  expect(cache.replace(topology(["n1", "n2"]))).toBe(true);
  expect(cache.replace(topology([]))).toBe(false);
  expect([cache.shards, cache.leaderOf(1)]).toEqual([2, "10.0.0.2:1"]);
});

test("nextAddress skips unusable nodes, unless all are unusable", () => {
  const cache = new TopologyCache(["a:1", "b:1", "c:1"], 0);
  const round = (usable: (address: string) => boolean) => [0, 1, 2].map(() => cache.nextAddress(usable));
  expect(round(all)).toEqual(["a:1", "b:1", "c:1"]);
  expect(round((address) => address !== "b:1")).toEqual(["a:1", "c:1", "a:1"]);
  expect(new Set(round(() => false)).size).toBe(3);
});

test("a leader that is not among the nodes of the topology is ignored", () => {
  const cache = new TopologyCache(["seed:1"], 0);
  cache.replace(topology(["n1", null]));
  cache.replace(topology(["n9", "n9"], "c1", 2));
  expect([cache.leaderOf(0), cache.leaderOf(1)]).toEqual(["10.0.0.1:1", undefined]);
});
