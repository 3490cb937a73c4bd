import type { NodeId } from "../../../protocol/ids.ts";
import type { SplittingStatus } from "../../../protocol/messages.ts";
import { describeSpares, failuresSurvivedBy, saferReplicaCount } from "../../health/growth.ts";
import { counted } from "../../lib/counted.ts";
import { type SplitChoice, splitChoice } from "../placement/split-policy.ts";
import { type ClusterMetadata, currentSettings, groupsOf } from "../system/cluster-metadata.ts";
import { isAutoSplitOn } from "../system/stored-defaults.ts";

/** Explains the cluster's number of Raft groups to operators; `undefined` before the bootstrap. */
export function splittingStatus(
  metadata: Pick<ClusterMetadata, "settings" | "replicas" | "autoSplit" | "nodes" | "shards">,
  isUp: (node: NodeId) => boolean,
): SplittingStatus | undefined {
  const groups = groupsOf(metadata.shards).length;
  if (groups === 0) return undefined;
  const choice = splitChoice(metadata, isUp);
  const autoSplit = isAutoSplitOn(metadata);
  const settings = currentSettings(metadata);
  return {
    groups,
    isPinned: metadata.shards[0]!.isPinned === true,
    autoSplit,
    reason: choice.reason,
    explanation: [
      `groups: ${groups}, so ${consequence(groups)}`,
      `splits: ${outlook(groups, autoSplit, choice, settings)}`,
      ...usesOfSpares(choice, settings.replicas).map((line) => `  ${line}`),
    ],
  };
}

function consequence(groups: number): string {
  return groups === 1
    ? "every atomic step takes one commit"
    : "atomic steps are fastest on keys with the same {hash tag}";
}

function outlook(
  groups: number,
  autoSplit: boolean,
  { down, nodes, reason, targetGroups }: SplitChoice,
  settings: ClusterMetadata["settings"],
): string {
  switch (reason) {
    case "groupPerShard":
      return "none; each shard has its own group";
    case "fixed":
      return `only on request (created with --groups ${settings.groups})`;
    case "enoughGroups":
    case "turnedOff":
      if (!autoSplit) return "only on request (auto-split is off)";
      return groups === 1
        ? `automatic and permanent, with more than ${counted(settings.replicas, "node")}`
        : `automatic; none is needed for ${counted(nodes, "node")}`;
    case "memberDown":
      return `waiting for all replicas; start or replace ${down.join(", ")}`;
    case "splitting":
      return `in progress, to ${targetGroups} groups for ${counted(nodes, "node")}`;
  }
}

function usesOfSpares({ nodes, spares }: SplitChoice, replicas: number): string[] {
  if (spares.length === 0) return [];
  const safer = saferReplicaCount(nodes, replicas);
  return [
    describeSpares(spares),
    ...(safer === undefined
      ? []
      : [`to survive ${counted(failuresSurvivedBy(safer), "failure")}, run: flotilla replicas ${safer}`]),
    `to use all ${nodes} nodes, run: flotilla split; steps across groups are slower`,
  ];
}
