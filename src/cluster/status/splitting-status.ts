import type { NodeId } from "../../../protocol/ids.ts";
import type { SplittingStatus } from "../../../protocol/messages.ts";
import { failuresSurvivedBy, saferReplicaCount, WEAKER_ORDER_LINES } from "../../health/growth.ts";
import { counted } from "../../lib/counted.ts";
import { type SplitChoice, splitChoice } from "../placement/split-policy.ts";
import { type ClusterMetadata, currentSettings, groupsOf } from "../system/cluster-metadata.ts";

/** Explains the cluster's number of Raft groups to operators; `undefined` before the bootstrap. */
export function splittingStatus(
  metadata: Pick<ClusterMetadata, "settings" | "replicas" | "autoSplit" | "nodes" | "shards">,
  isUp: (node: NodeId) => boolean,
): SplittingStatus | undefined {
  const groups = groupsOf(metadata.shards).length;
  if (groups === 0) return undefined;
  const choice = splitChoice(metadata, isUp);
  const { autoSplit = true } = metadata;
  const facts = {
    groups,
    isPinned: metadata.shards.some(({ isPinned }) => isPinned),
    autoSplit,
    reason: choice.reason,
  };
  const settings = currentSettings(metadata);
  // The outlook of such a cluster neither announces a split nor suggests one.
  const staysWhole =
    groups === 1 &&
    (settings.shards === 1 ||
      choice.reason === "fixed" ||
      (choice.reason === "enoughGroups" && (facts.isPinned || !autoSplit)));
  return {
    ...facts,
    explanation: [
      `groups: ${groups}, so ${consequence(groups)}`,
      ...outlook(facts, choice, settings),
      ...(staysWhole ? [] : WEAKER_ORDER_LINES.map((line) => `  ${line}`)),
    ],
  };
}

function consequence(groups: number): string {
  return groups === 1
    ? "every atomic step takes one commit"
    : "atomic steps are fastest on keys with the same {hash tag}";
}

const PINNED = "splits: none; the group is pinned, as clients use several shards atomically";

function outlook(
  { groups, isPinned, autoSplit }: Pick<SplittingStatus, "groups" | "isPinned" | "autoSplit">,
  { down, nodes, reason, targetGroups }: SplitChoice,
  settings: ClusterMetadata["settings"],
): string[] {
  if (reason === "groupPerShard" || groups === settings.shards)
    return ["splits: none; each shard has its own group"];
  const off = `splits: only on request (auto-split is off)${isPinned ? "; the group is pinned" : ""}`;
  switch (reason) {
    case "fixed":
      return [
        `splits: only on request (created with --groups ${settings.groups})${isPinned ? "; the group is pinned" : ""}`,
      ];
    case "enoughGroups":
      if (!autoSplit) return [off];
      if (isPinned) return [PINNED];
      return groups === 1
        ? [`splits: automatic and permanent, with more than ${counted(settings.replicas, "node")}`]
        : [`splits: automatic; none is needed for ${counted(nodes, "node")}`];
    case "turnedOff":
    case "pinned": {
      const safer = saferReplicaCount(nodes, settings.replicas);
      return [
        autoSplit ? PINNED : off,
        ...(safer === undefined
          ? []
          : [
              `  to survive ${counted(failuresSurvivedBy(safer), "failure")}, run: flotilla replicas ${safer}`,
            ]),
        `  to use all ${nodes} nodes, run: flotilla split; steps across groups are slower`,
      ];
    }
    case "memberDown":
      return [`splits: waiting for all replicas; start or replace ${down.join(", ")}`];
    case "splitting":
      return [`splits: in progress, to ${targetGroups} groups for ${counted(nodes, "node")}`];
  }
}
