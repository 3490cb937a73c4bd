/**
 * Decides whether groups split automatically, and says why. Nothing undoes a split, so the cluster splits
 * only when it has grown, and only after an operator has asked for splits.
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
import { isAutoSplitOn } from "../system/stored-defaults.ts";

export type SplitReason =
  /** The cluster has a group for each shard. */
  | "groupPerShard"
  /** The cluster was created with `--groups N`. */
  | "fixed"
  /** There are enough groups for the nodes. */
  | "enoughGroups"
  /** `auto-split` is off, as in a new cluster. */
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
  /** The running nodes without a replica, if only a split would give one to every node. */
  readonly spares: readonly NodeId[];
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
    .map(([id, { replaces }]) => ({ id: nodeId(id), replaces }));
  const counted = withoutReplaced(running)
    .map(({ id }) => id)
    .sort();
  const nodes = counted.length;
  // Seven nodes need more groups than eight, but a cluster must not split when it loses a node.
  const absent = Object.keys(metadata.nodes).filter(
    (id) => !running.some((node) => node.id === id || node.replaces === id),
  );
  const sizes = Array.from({ length: absent.length + 1 }, (_, more) => nodes + more);
  const targetGroups = Math.min(...sizes.map((size) => groupCountFor(size, settings)));
  const none = { nodes, targetGroups, spares: [], down: [], due: [] };
  const groups = groupsOf(metadata.shards);
  if (groups.length === settings.shards) return { ...none, reason: "groupPerShard" };
  const holders = new Set(groups.flatMap(replicaNodesOf));
  const spares = nodes > groups.length * settings.replicas ? counted.filter((id) => !holders.has(id)) : [];
  if (settings.groups !== "auto") return { ...none, spares, reason: "fixed" };
  const wide = groups.filter(({ shards }) => widthOf(shards) > settings.shards / targetGroups);
  if (wide.length === 0) return { ...none, reason: "enoughGroups" };
  if (!isAutoSplitOn(metadata)) return { ...none, spares, reason: "turnedOff" };
  const down = [...new Set(wide.flatMap(replicaNodesOf))].filter((node) => !isUp(node)).sort();
  const due = wide.filter((set) => replicaNodesOf(set).every(isUp));
  return { ...none, down, due, reason: due.length === 0 ? "memberDown" : "splitting" };
}
