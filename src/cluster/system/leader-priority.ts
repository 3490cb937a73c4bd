import type { NodeId } from "../../../protocol/ids.ts";
import { leaderPriorityIn } from "../../settings/cluster-settings.ts";
import type { ClusterMetadata } from "./cluster-metadata.ts";

/** The leader priority that is in effect for a node. It is 0 for a node that is draining or removed. */
export function leaderPriorityOf({ nodes }: ClusterMetadata, id: NodeId): number {
  const node = nodes[id];
  if (node?.state !== "member") return 0;
  return leaderPriorityIn(node.labels) ?? 0;
}
