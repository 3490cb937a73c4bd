import { expect, test } from "bun:test";
import { type NodeId, nodeId } from "../../../protocol/ids.ts";
import type { MemberState, NodeLoad } from "../../../protocol/peer/gossip-messages.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import { MOVE_LIMITS, reportOf } from "../../placement/plan.ts";
import type { Replica } from "../../replica/replica.ts";
import { faultOfLabels } from "../../settings/cluster-settings.ts";
import {
  type ClusterMetadata,
  NO_METADATA,
  type NodeFact,
  type NodeState,
} from "../system/cluster-metadata.ts";
import {
  createPlacement,
  type FactSources,
  initialReplicaSets,
  moveOutlook,
  placementInput,
  placementStatus,
} from "./placement.ts";

const [n1, n2, n3, n4] = ["n1", "n2", "n3", "n4"].map(nodeId) as [NodeId, NodeId, NodeId, NodeId];
const NOW_MS = 100_000;
const SETTINGS = { shards: 4, replicas: 3, virtualNodes: 20 };
const SYSTEM = { voters: [n1, n2, n3], outgoing: [], learners: [n4] };

const fact = (host: string, state: NodeState = "member", labels = {}): NodeFact => {
  return { address: `${host}:7001`, labels, state, successor: "" };
};

function metadataOf(nodes: Readonly<Record<string, NodeFact>>): ClusterMetadata {
  const initialMembers = ["n1", "n2", "n3"].map((id) => ({ id: nodeId(id), ...nodes[id]! }));
  const sets = initialReplicaSets(initialMembers, SETTINGS);
  const shards = sets.map((desiredVoters, shard) => {
    const current = { term: 1, index: 1, voters: desiredVoters.toSorted(), outgoing: [], learners: [] };
    return {
      shards: shardRange(shard),
      initialVoters: desiredVoters,
      desiredVoters,
      desiredLearners: [],
      promoted: [],
      version: 1,
      current,
    };
  });
  return { ...NO_METADATA, clusterId: "aa", settings: SETTINGS, nodes, shards, systemVoters: [n1, n2, n3] };
}

const NODES = { n1: fact("a"), n2: fact("b"), n3: fact("c"), n4: fact("d") };

function sources(
  states: Readonly<Record<string, MemberState>> = {},
  deadSinceMs: number | undefined = undefined,
  loads: Readonly<Record<string, Pick<NodeLoad, "shards" | "dataBytes">>> = {},
): FactSources {
  const heard: FactSources["heard"] = {
    stateOf: (id) => states[id] ?? "alive",
    deadSinceMs: () => deadSinceMs,
    loadOf: (id) => loads[id] as NodeLoad | undefined,
  };
  return { heard, nowMs: NOW_MS, lostAfterMs: 5000 };
}

const healthOf = (metadata: ClusterMetadata, given: FactSources) =>
  Object.fromEntries(placementInput(metadata, SYSTEM, given).nodes.map(({ id, health }) => [id, health]));

test("the labels of a node say where it is, or else its address", () => {
  const labelled = { ...NODES, n2: fact("b", "member", { host: "rack1", zone: "z" }) };
  const nodes = placementInput(metadataOf(labelled), SYSTEM, sources()).nodes;
  expect(nodes.map(({ host, zone }) => [host, zone])).toEqual([
    ["a", ""],
    ["rack1", "z"],
    ["c", ""],
    ["d", ""],
  ]);
});

test("the label weight sets the capacity of a node", () => {
  const heavy = { ...NODES, n2: fact("b", "member", { weight: "2.5" }) };
  expect(placementInput(metadataOf(heavy), SYSTEM, sources()).nodes.map(({ weight }) => weight)).toEqual([
    1, 2.5, 1, 1,
  ]);
  for (const weight of ["0", "-1", "101", "heavy", "1e1", ""]) {
    expect(faultOfLabels({ weight })).toContain("weight");
  }
  expect(faultOfLabels({ weight: "0.1" })).toBeUndefined();
});

test("a suspected node is up, and a dead one is down and later lost", () => {
  const states = { n2: "suspect", n3: "dead", n4: "left" } as const;
  expect(healthOf(metadataOf(NODES), sources(states, NOW_MS - 4999))).toEqual({
    n1: "up",
    n2: "up",
    n3: "down",
    n4: "down",
  });
  expect(healthOf(metadataOf(NODES), sources(states, NOW_MS - 5000))).toMatchObject({
    n3: "lost",
    n4: "lost",
  });
});

test("a removed node matters to placement while it holds replicas or votes", () => {
  const nodes = { ...NODES, n3: fact("c", "removed"), n4: fact("d", "removed"), n5: fact("e", "draining") };
  const driven = placementInput(metadataOf(nodes), SYSTEM, sources());
  expect(driven.nodes.map(({ id, isLeaving }) => [id, isLeaving])).toEqual([
    [n1, false],
    [n2, false],
    [n3, true],
    [nodeId("n5"), true],
  ]);
});

test("the status of the moves says whether groups are due to split", () => {
  const isSplitting = (metadata: ClusterMetadata) =>
    placementStatus(metadata, sources(), MOVE_LIMITS).isSplitting;
  const split = { ...metadataOf(NODES), featureLevel: { ...NO_METADATA.featureLevel, level: 9 } };
  const whole = { ...split.shards[0]!, shards: shardRange(0, 4) };
  const settings = { ...SETTINGS, groups: "auto" as const };
  expect(isSplitting(split)).toBeUndefined();
  expect(isSplitting({ ...split, settings, autoSplit: true, shards: split.shards.map(() => whole) })).toBe(
    true,
  );
});

test("the size of a replica is the average of its nodes, or 0 if unknown", () => {
  const loads = { n1: { shards: 4, dataBytes: 400 }, n2: { shards: 4, dataBytes: 4000 } };
  const metadata = metadataOf(NODES);
  expect(placementInput(metadata, SYSTEM, sources({}, undefined, loads)).groups[0]!.bytes).toBe(1000);
  expect(placementInput(metadata, SYSTEM, sources()).groups[0]!.bytes).toBe(0);
});

test("the successor of a node is its replacement", () => {
  const nodes = { ...NODES, n2: { ...fact("b", "removed"), successor: n4 } };
  const driven = placementInput(metadataOf(nodes), SYSTEM, sources());
  const { toCome } = reportOf(driven, {
    movesPerNode: 1,
    bytesPerNode: 1,
    moves: 1,
    bytesPerSecond: 1,
    moveSeconds: 1,
  });
  expect(toCome.map(({ add, remove }) => [add, remove])).toEqual([0, 1, 2, 3].map(() => [n4, n2]));
});

test("the moves are listed with their totals", () => {
  const metadata = metadataOf({ ...NODES, n3: fact("c", "draining") });
  const given = sources({}, undefined, { n1: { shards: 4, dataBytes: 400 } });
  expect(moveOutlook(metadata, given, MOVE_LIMITS)).toMatchObject({ underWay: 0, toCome: 4, bytes: 400 });
  const { underWay, toCome, bytes, seconds } = placementStatus(metadata, given, MOVE_LIMITS);
  expect(moveOutlook(metadata, given, MOVE_LIMITS)).toEqual({
    underWay: underWay.length,
    toCome: toCome.length,
    bytes,
    seconds,
  });
  expect(seconds).toBeGreaterThan(MOVE_LIMITS.moveSeconds);
  const { outlook } = createPlacement({
    ...given,
    host: { systemReplica: {} as Replica },
    membership: { metadata, lost: new Set() },
    clock: { nowMs: () => NOW_MS, wallMs: () => NOW_MS },
    isConnected: () => true,
    log: { info: () => {} },
    limits: MOVE_LIMITS,
  });
  expect(outlook(() => undefined)).toMatchObject({ toCome: 4, bytes: 400 });
  expect(outlook((node) => (node === n2 ? { shards: 2, dataBytes: 600 } : undefined)).bytes).toBe(1200);
  expect(moveOutlook(NO_METADATA, sources(), MOVE_LIMITS)).toMatchObject({
    underWay: 0,
    toCome: 0,
    seconds: 0,
  });
});
