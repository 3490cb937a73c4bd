/** The part of the cluster metadata that lists the damaged nodes, and grants one of them a rebuild. */
import { type NodeId, nodeId } from "../../../protocol/ids.ts";
import { votersOf } from "../../raft/configuration.ts";
import { type ClusterMetadata, groupsOf, isReplicaNode, type SystemCommand } from "./cluster-metadata.ts";

export type NoteDamage = Extract<SystemCommand, { kind: "noteDamage" }>;

/** Returns `metadata` itself if the command changes nothing. */
export function afterDamageNote(
  previous: ClusterMetadata,
  { node, isDamaged, wantsRebuild, isSalvaged }: NoteDamage,
): ClusterMetadata {
  const metadata = isSalvaged ? afterSalvage(previous, node) : previous;
  const { damagedNodes: before = [], rebuildingNode: holder, ...rest } = metadata;
  const others = before.filter((other) => other !== node);
  const isFree = holder === undefined || metadata.nodes[holder]!.state === "removed";
  const isGranted = wantsRebuild && (holder === node || (isFree && hasSources(metadata, node, others)));
  const rebuildingNode = isGranted ? node : holder === node ? undefined : holder;
  if (rebuildingNode === holder && isDamaged === before.includes(node)) return metadata;
  const damagedNodes = isDamaged ? [...others, node] : others;
  return {
    ...rest,
    ...(damagedNodes.length > 0 && { damagedNodes }),
    ...(rebuildingNode && { rebuildingNode }),
  };
}

/** Adds all other members to `olderThanSalvage`. Returns `metadata` itself if they are listed already. */
export function afterSalvage(metadata: ClusterMetadata, salvaged: NodeId): ClusterMetadata {
  const { nodes, olderThanSalvage: listed = [] } = metadata;
  const added = Object.keys(nodes)
    .sort()
    .map(nodeId)
    .filter((node) => node !== salvaged && nodes[node]!.state !== "removed" && !listed.includes(node));
  return added.length === 0 ? metadata : { ...metadata, olderThanSalvage: [...listed, ...added] };
}

/** Whether each group of the node has another voter that is not damaged. */
function hasSources({ shards }: ClusterMetadata, node: NodeId, damaged: readonly NodeId[]): boolean {
  return groupsOf(shards).every(
    (set) =>
      !isReplicaNode(set, node) ||
      votersOf(set.current).some((voter) => voter !== node && !damaged.includes(voter)),
  );
}
