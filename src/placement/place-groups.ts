/**
 * Chooses the nodes of every group. Each group prefers the nodes that follow it on the hash ring
 * (`hash-ring.ts`). Four rules come before that, in this order:
 *
 * 1. A set's members are on as many hosts, and then in as many zones, as possible (`failure-domains.ts`).
 * 2. A set has a member among the nodes with the highest leader priority.
 * 3. Every node holds its share (`shares.ts`), rounded up or down.
 * 4. Replicas stay where they are.
 *
 * The third rule is consistent hashing with bounded loads (Mirrokni, Thorup and Zadimoghaddam, 2016), with
 * the lowest possible bound. In the paper's form, the result depends on the order of placement, and one more
 * node moves replicas between others: about 1/e² for each one that has to move, if nodes may hold 1 + e times
 * their share. Here the current sets are an input, and only what breaks rules 1 to 3 moves. So a new
 * node gets its share, and no other replica moves.
 *
 * The price: two clusters with the same nodes may have different sets, depending on their history. All nodes
 * read them from the system group's facts anyway.
 */
import type { NodeId } from "../../protocol/ids.ts";
import { assert } from "../lib/assert.ts";
import type { RingNode } from "./failure-domains.ts";
import { HashRing } from "./hash-ring.ts";
import { ledBy, preferredLeaders } from "./leaders.ts";
import { ReplicaSets } from "./replica-sets.ts";

export interface RingOptions {
  /** The number of ring points of a node with weight 1. */
  readonly virtualNodes: number;
  /** The number of members of each set, or all nodes if there are fewer. */
  readonly replicas: number;
  /** By set: the number of shards in its group. Default: all are equal. */
  readonly widths?: readonly number[];
}

/**
 * The replica sets of `groupCount` groups, by group index. `previous` are the current sets, which may name
 * former nodes. The result differs from them as little as possible, and using the result as `previous`
 * changes nothing. The same input gives the same result on every node, in any order of `nodes`.
 *
 * The first member of a set should lead the group. In new sets these leaders are balanced like the replicas.
 * A node that replaces another takes its place in the order. A node that is `avoided` for a group is used
 * only if the set would have too few members otherwise.
 */
export function placeGroups(
  groupCount: number,
  nodes: readonly RingNode[],
  options: RingOptions,
  previous: readonly (readonly NodeId[])[] = [],
  avoided: readonly (readonly NodeId[])[] = [],
): readonly (readonly NodeId[])[] {
  const { virtualNodes, replicas, widths = [] } = options;
  assert(replicas >= 1 && virtualNodes >= 1, "there is at least one replica and one virtual node");
  const sorted = [...nodes].sort((a, b) => (a.id < b.id ? -1 : 1));
  const placeOf = new Map(sorted.map(({ id }, at) => [id, at]));
  assert(placeOf.size === nodes.length, "no node is named twice");
  assert(
    nodes.every(({ weight }) => weight > 0),
    "every node has a weight above 0",
  );
  const sets = Array.from({ length: groupCount }, (_, group) => placesIn(previous[group] ?? [], placeOf));
  if (nodes.length === 0) return sets.map(() => []);
  const isNew = sets.map((set) => set.length === 0);
  const size = Math.min(replicas, nodes.length);
  const without = avoided.map((set) => placesIn(set, placeOf));
  const placement = new ReplicaSets(sets, sorted, size, virtualNodes, without);
  placement.fill();
  placement.spread();
  placement.includePreferred();
  placement.balance(widths);
  const named = placement.sets.map((set) => set.map((node) => sorted[node]!.id));
  return named.some((_, group) => isNew[group]) ? withLeaders(named, sorted, isNew, widths) : named;
}

/**
 * `sets` with the right number of members, and otherwise unchanged. `avoided` lists, by group, the nodes that
 * are used only if no other is left. `stays` keeps all its places.
 */
export function resizedSets(
  sets: readonly (readonly NodeId[])[],
  nodes: readonly RingNode[],
  { virtualNodes, replicas }: RingOptions,
  { avoided, stays }: { readonly avoided: readonly (readonly NodeId[])[]; readonly stays: NodeId },
): readonly (readonly NodeId[])[] {
  const sorted = [...nodes].sort((a, b) => (a.id < b.id ? -1 : 1));
  const placeOf = new Map(sorted.map(({ id }, at) => [id, at]));
  const size = Math.min(replicas, nodes.length);
  const places = sets.map((set) => placesIn(set, placeOf));
  const without = avoided.map((set) => placesIn(set, placeOf));
  const placement = new ReplicaSets(places, sorted, size, virtualNodes, without);
  placement.fill(placeOf.get(stays));
  return placement.sets.map((set) => set.map((node) => sorted[node]!.id));
}

/** `ids` as places, each once, without unknown ones. */
function placesIn(ids: readonly NodeId[], placeOf: ReadonlyMap<NodeId, number>): number[] {
  return [...new Set(ids.flatMap((id) => placeOf.get(id) ?? []))];
}

/** Puts the node that should lead first in each new set. */
function withLeaders(
  sets: readonly (readonly NodeId[])[],
  nodes: readonly RingNode[],
  isNew: readonly boolean[],
  widths: readonly number[],
): readonly (readonly NodeId[])[] {
  const groups = sets.map((voters, group) => ({ voters, preferred: isNew[group] ? undefined : voters[0] }));
  const leaders = preferredLeaders(
    groups,
    nodes.map((node) => ({ ...node, mayLead: true })),
    widths,
  );
  return sets.map((set, group) => (isNew[group] ? ledBy(set, leaders[group]) : set));
}

/** The part of the ring that each node owns; the parts add up to 1. */
export function ringOwnership(nodes: readonly RingNode[], virtualNodes: number): ReadonlyMap<NodeId, number> {
  const sorted = [...nodes].sort((a, b) => (a.id < b.id ? -1 : 1));
  if (sorted.length === 0) return new Map();
  const owned = new HashRing(sorted, virtualNodes).ownership();
  return new Map(sorted.map(({ id }, at) => [id, owned[at]!]));
}
