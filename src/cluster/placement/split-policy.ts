/**
 * Decides whether groups split automatically, and says why. Nothing undoes a split, so the cluster splits
 * only when it has grown.
 */
import { type NodeId, nodeId } from "../../../protocol/ids.ts";
import { widthOf } from "../../../protocol/shard-range.ts";
import { withoutReplaced } from "../../health/replacements.ts";
import { groupCountFor } from "../../placement/group-count.ts";
import {
  type ClusterMetadata,
  currentSettings,
  groupsOf,
  type ReplicaSet,
  replicaNodesOf,
} from "../system/cluster-metadata.ts";

export type SplitReason =
  /** The cluster has a group for each shard, as `--shards` alone creates it. */
  | "groupPerShard"
  /** The cluster was created with `--groups N`. */
  | "fixed"
  /** There are enough groups for the nodes. */
  | "enoughGroups"
  /** Clients use several shards atomically, which a split would slow down. */
  | "pinned"
  /** An operator has turned automatic splits off. */
  | "turnedOff"
  /** Each group that should split has a member that is down. */
  | "memberDown"
  | "splitting";

export interface SplitChoice {
  readonly reason: SplitReason;
  /** The number of nodes that are up and not leaving. A node that replaces another one adds nothing. */
  readonly nodes: number;
  /** The number of groups that suits these nodes. */
  readonly targetGroups: number;
  /** The members that delay a split. */
  readonly down: readonly NodeId[];
  /** The groups to halve. */
  readonly due: readonly ReplicaSet[];
}

export function splitChoice(
  metadata: Pick<ClusterMetadata, "settings" | "replicas" | "autoSplit" | "nodes" | "shards">,
  isUp: (node: NodeId) => boolean,
): SplitChoice {
  const settings = currentSettings(metadata);
  const running = Object.entries(metadata.nodes)
    .filter(([id, { state }]) => state === "member" && isUp(nodeId(id)))
    .map(([id, { replaces }]) => ({ id, replaces }));
  const nodes = withoutReplaced(running).length;
  const targetGroups = groupCountFor(nodes, settings);
  const none = { nodes, targetGroups, down: [], due: [] };
  if (settings.groups === undefined) return { ...none, reason: "groupPerShard" };
  if (settings.groups !== "auto") return { ...none, reason: "fixed" };
  const wide = groupsOf(metadata.shards).filter(
    ({ shards }) => widthOf(shards) > settings.shards / targetGroups,
  );
  if (wide.length === 0) return { ...none, reason: "enoughGroups" };
  // Only the sole group of a cluster can be pinned.
  if (wide.some(({ isPinned }) => isPinned)) return { ...none, reason: "pinned" };
  if (metadata.autoSplit === false) return { ...none, reason: "turnedOff" };
  const down = [...new Set(wide.flatMap(replicaNodesOf))].filter((node) => !isUp(node)).sort();
  const due = wide.filter((set) => replicaNodesOf(set).every(isUp));
  return { ...none, down, due, reason: due.length === 0 ? "memberDown" : "splitting" };
}
