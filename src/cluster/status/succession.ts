import { type NodeId, nodeId } from "../../../protocol/ids.ts";
import type { Replica } from "../../replica/replica.ts";
import { type ClusterMetadata, replacedBy } from "../system/cluster-metadata.ts";

type Voters = Pick<Replica["members"], "voters" | "outgoing">;

export interface Succession {
  readonly self: NodeId;
  readonly wasReady: boolean;
  readonly nodes: ClusterMetadata["nodes"];
  readonly isUp: (node: NodeId) => boolean;
  /** The configured number of voters in a data group. */
  readonly replicas: number;
  readonly systemGroup: Voters;
  readonly dataGroups: readonly Voters[];
}

/** Whether this node succeeds a node that is down, and has yet to take that node's place in a group. */
export function awaitsReplicas(succession: Succession): boolean {
  const { self, wasReady, nodes, isUp, replicas, systemGroup, dataGroups } = succession;
  const lost = lostPredecessors(succession);
  if (lost.size === 0) return false;
  // If the lost node was removed before this one joined, its groups may have gone on with fewer voters.
  const mayFill = !wasReady && nodes[self]?.state === "member";
  const awaits = ({ voters, outgoing }: Voters, size: number): boolean =>
    [voters, outgoing].some(
      (ids) =>
        ids.some((id) => lost.has(id)) ||
        (mayFill && ids.length > 0 && ids.length < size && !ids.includes(self)),
    );
  const members = Object.keys(nodes)
    .map(nodeId)
    .filter((id) => nodes[id]!.state === "member" && !lost.has(id));
  // A node and its replacement count once.
  const count = (ids: readonly NodeId[]): number =>
    new Set(ids.map((id) => replacedBy(nodes, id) ?? id)).size;
  // The system group grows only if three nodes are up.
  const systemSize = count(members.filter(isUp)) >= 3 ? 3 : 1;
  const dataSize = Math.min(count(members), replicas);
  return awaits(systemGroup, systemSize) || dataGroups.some((group) => awaits(group, dataSize));
}

/**
 * A pod succeeds every node that had its address. A predecessor may have failed before it took over from
 * its own predecessor, so that one counts too.
 */
function lostPredecessors({ self, nodes, isUp }: Succession): Set<NodeId> {
  const chain = new Set([self]);
  for (const heir of chain) {
    const replaced = heir === self ? nodes[self]?.replaces : replacedBy(nodes, heir);
    for (const [id, { successor, address }] of Object.entries(nodes)) {
      const precedes = id === replaced || successor === heir || address === nodes[self]?.address;
      if (precedes && !isUp(nodeId(id))) chain.add(nodeId(id));
    }
  }
  chain.delete(self);
  return chain;
}
