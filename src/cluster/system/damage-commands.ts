/** The part of the cluster metadata that lists the damaged nodes, and grants one of them a rebuild. */
import type { NodeId } from "../../../protocol/ids.ts";
import { votersOf } from "../../raft/configuration.ts";
import { type ClusterMetadata, groupsOf, isReplicaNode, type SystemCommand } from "./cluster-metadata.ts";

export type NoteDamage = Extract<SystemCommand, { kind: "noteDamage" }>;

/** Returns `metadata` itself if the command changes nothing. */
export function afterDamageNote(
  metadata: ClusterMetadata,
  { node, isDamaged, wantsRebuild }: NoteDamage,
): ClusterMetadata {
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

/** Whether each group of the node has another voter that is not damaged. */
function hasSources({ shards }: ClusterMetadata, node: NodeId, damaged: readonly NodeId[]): boolean {
  return groupsOf(shards).every(
    (set) =>
      !isReplicaNode(set, node) ||
      votersOf(set.current).some((voter) => voter !== node && !damaged.includes(voter)),
  );
}
