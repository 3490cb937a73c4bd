/** How evenly automatic groups spread data and leaders over equal nodes, each on its own host. */
import { type NodeId, nodeId } from "../../../protocol/ids.ts";
import { groupCountFor } from "../../../src/placement/group-count.ts";
import { ledBy, preferredLeaders } from "../../../src/placement/leaders.ts";
import { placeGroups } from "../../../src/placement/place-groups.ts";
import { afterMove, neededMoves, type PlacementView, type PlanNode } from "../../../src/placement/plan.ts";
import { DEFAULT_VIRTUAL_NODES } from "../../../src/settings/cluster-settings.ts";

/** By group: its voters, the leader first. */
export type Sets = readonly (readonly NodeId[])[];

export interface Layout {
  readonly shards: number;
  readonly replicas: number;
  readonly zones: number;
}

/** The groups have equal numbers of shards, so a count of groups is a share of the data. */
export interface Spread {
  readonly groups: number;
  /** By node: the number of groups that it stores. */
  readonly stored: readonly number[];
  /** By node: the number of groups that it leads. */
  readonly led: readonly number[];
}

/** The spread in a cluster that is created with `size` nodes. */
export function createdSpread(size: number, layout: Layout): Spread {
  const nodes = nodesOf(size, layout);
  const ring = { virtualNodes: DEFAULT_VIRTUAL_NODES, replicas: layout.replicas };
  return spreadOf(placeGroups(groupCountFor(size, layout), nodes, ring), nodes);
}

/** By number of nodes: the spread in a cluster that grows node by node, from one node to `sizeMax`. */
export function grownSpreads(sizeMax: number, layout: Layout): ReadonlyMap<number, Spread> {
  const spreads = new Map<number, Spread>();
  let sets: (readonly NodeId[])[] = [nodesOf(1, layout).map(({ id }) => id)];
  for (let size = 1; size <= sizeMax; size++) {
    const nodes = nodesOf(size, layout);
    // Both halves of a split group have its voters and its leader.
    while (sets.length < groupCountFor(size, layout)) sets = sets.flatMap((set) => [set, set]);
    for (const move of neededMoves(viewOf(sets, nodes, layout)))
      sets[move.groupIndex] = afterMove(sets[move.groupIndex]!, move);
    const leaders = preferredLeaders(
      sets.map((voters) => ({ voters, preferred: voters[0] })),
      nodes.map((node) => ({ ...node, mayLead: true })),
    );
    sets = sets.map((set, group) => ledBy(set, leaders[group]));
    spreads.set(size, spreadOf(sets, nodes));
  }
  return spreads;
}

export function nodesOf(size: number, { zones }: Layout): PlanNode[] {
  return Array.from({ length: size }, (_, i) => {
    const id = `node-${i + 1}`;
    return { id: nodeId(id), host: id, zone: `z${i % zones}`, weight: 1, isLeaving: false, health: "up" };
  });
}

/** A cluster in which no replica is moving. */
export function viewOf(sets: Sets, nodes: readonly PlanNode[], { replicas }: Layout): PlacementView {
  return {
    nodes,
    groups: sets.map((voters) => ({
      desiredVoters: voters,
      desiredLearners: [],
      current: { voters, outgoing: [], learners: [] },
      bytes: 0,
    })),
    ring: { virtualNodes: DEFAULT_VIRTUAL_NODES, replicas },
  };
}

export function spreadOf(sets: Sets, nodes: readonly PlanNode[]): Spread {
  return {
    groups: sets.length,
    stored: nodes.map(({ id }) => sets.filter((set) => set.includes(id)).length),
    led: nodes.map(({ id }) => sets.filter((set) => set[0] === id).length),
  };
}
