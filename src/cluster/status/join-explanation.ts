/**
 * Tells the operator of a node that joins whether the cluster will split, whether the node gets replicas, and
 * why.
 */

import type { NodeId } from "../../../protocol/ids.ts";
import { costOfSplit, failuresSurvivedBy, saferReplicaCount } from "../../health/growth.ts";
import { counted } from "../../lib/counted.ts";
import { neededMoves, type PlacementView } from "../../placement/plan.ts";
import { type SplitChoice, splitChoice } from "../placement/split-policy.ts";
import { type ClusterMetadata, currentSettings, groupsOf, replacedBy } from "../system/cluster-metadata.ts";

/** Returns sentences. The metadata has admitted `node`, which counts as up although it is still starting. */
export function explainJoin(metadata: ClusterMetadata, placement: PlacementView, node: NodeId): string {
  const old = replacedBy(metadata.nodes, node);
  if (old !== undefined)
    return `${node} takes over the replicas of ${old}, and the two count as one node. To complete the change, run: flotilla replace ${old} ${node}`;
  const nodes = placement.nodes.map((one) => (one.id === node ? { ...one, health: "up" as const } : one));
  const down = nodes.filter(({ health, isLeaving }) => health !== "up" && !isLeaving).map(({ id }) => id);
  const choice = splitChoice(metadata, (id) => nodes.some((one) => one.id === id && one.health === "up"));
  const getsReplicas =
    choice.reason === "splitting" ||
    placement.groups.some(({ desiredVoters }) => desiredVoters.includes(node)) ||
    neededMoves({ ...placement, nodes }).some(({ add }) => add === node);
  const sentences = [
    ...splitSentences(metadata, choice, down),
    getsReplicas ? `${node} will receive replicas.` : `${node} is a spare and holds no data for now.`,
  ];
  if (down.length > 0) {
    const [lost, name] =
      down.length === 1 ? [down[0], down[0]] : ["one of the nodes that are down", "<node>"];
    sentences.push(`If ${node} replaces ${lost}, run: flotilla replace ${name} ${node}`);
  } else if (!getsReplicas) sentences.push(...usesOfSpare(metadata, choice));
  return sentences.join(" ");
}

function splitSentences(metadata: ClusterMetadata, choice: SplitChoice, down: readonly NodeId[]): string[] {
  const { groups: setting, replicas } = currentSettings(metadata);
  const groups = groupsOf(metadata.shards).length;
  const cost = groups === 1 ? [costOfSplit()] : [];
  const waitsFor = (nodes: readonly NodeId[]) => [
    `The cluster will not split while ${nodes.join(", ")} ${nodes.length === 1 ? "is" : "are"} down, but will split permanently once all nodes are up.`,
    ...cost,
  ];
  const staysBecause = (reason: string) => [`The cluster will not split, because ${reason}.`];
  switch (choice.reason) {
    case "splitting":
      return [
        `The cluster will split permanently into ${choice.targetGroups} Raft groups, because it has ${choice.nodes} nodes for ${counted(replicas, "replica")}.`,
        ...cost,
      ];
    case "memberDown":
      return waitsFor(choice.down);
    case "groupPerShard":
      return staysBecause("each shard has its own Raft group");
    case "fixed":
      return staysBecause(`it was created with --groups ${setting}`);
    case "turnedOff":
      return staysBecause("auto-split is off");
    case "enoughGroups":
      if (splitChoice(metadata, () => true).reason === "splitting") return waitsFor(down);
      return staysBecause(
        groups === 1
          ? `it has no more running nodes than replicas (${replicas})`
          : `its ${groups} Raft groups are enough for ${counted(choice.nodes, "node")}`,
      );
  }
}

function usesOfSpare(metadata: ClusterMetadata, { nodes }: SplitChoice): string[] {
  const { settings, shards } = metadata;
  const safer = saferReplicaCount(nodes, currentSettings(metadata).replicas);
  const groups = groupsOf(shards).length;
  const uses = ["It takes over when another node is lost."];
  if (safer !== undefined)
    uses.push(
      `To survive ${counted(failuresSurvivedBy(safer), "failure")}, run "flotilla replicas ${safer}".`,
    );
  if (groups < settings.shards) uses.push('To spread the data over more nodes, run "flotilla split".');
  if (groups === 1 && settings.shards > 1) uses.push(costOfSplit());
  return uses;
}
