import type { NodeId } from "../../../protocol/ids.ts";
import type { NodeStatus } from "../../../protocol/messages.ts";
import type { Membership } from "../../cluster/membership/membership.ts";
import { hasMajority } from "../../cluster/status/redundancy.ts";
import { currentSettings, groupsOf } from "../../cluster/system/cluster-metadata.ts";
import { gauge, type Metric, seconds } from "./metric.ts";

export function clusterMetrics(
  status: NodeStatus,
  { metadata, nodes, replicaSets }: Membership,
  isUp: (node: NodeId) => boolean,
): Metric[] {
  const { id: self, leaderless, shards } = status;
  const peers = nodes.map(({ id }) => id).filter((id) => id !== self);
  return [
    gauge("flotilla_feature_level", "The cluster's feature level.", status.featureLevel),
    gauge("flotilla_nodes", "Members of the cluster.", nodes.length),
    gauge(
      "flotilla_peer_up",
      "1 if another member is connected and not known to be dead.",
      peers.map((peer) => [{ peer }, isUp(peer)]),
    ),
    gauge("flotilla_shards", "Shards of the cluster.", replicaSets.length),
    gauge(
      "flotilla_desired_replicas",
      "The number of voters that each shard should have.",
      currentSettings(metadata).replicas,
    ),
    gauge(
      "flotilla_groups",
      "Raft groups of the cluster, without the system group.",
      groupsOf(replicaSets).length,
    ),
    gauge(
      "flotilla_group_pinned",
      "1 if the only group is pinned, and so does not split automatically.",
      replicaSets.some(({ isPinned }) => isPinned),
    ),
    gauge(
      "flotilla_shards_without_majority",
      "Shards of the cluster of whose voters the node reaches no majority.",
      replicaSets.filter(({ current }) => !hasMajority(current, isUp)).length,
    ),
    gauge(
      "flotilla_shards_moving",
      "Shards of the cluster whose voters are changing.",
      replicaSets.filter(
        ({ current, desiredVoters }) =>
          current.voters.length !== desiredVoters.length ||
          desiredVoters.some((node) => !current.voters.includes(node)),
      ).length,
    ),
    gauge(
      "flotilla_backup_time_seconds",
      "The latest time that a backup covers, in Unix time; 0: none.",
      seconds(metadata.backupMs ?? 0),
    ),
    gauge(
      "flotilla_leaderless_hints",
      "Records that wait for a peer, counted up to 10,000.",
      leaderless &&
        peers.map((peer) => [{ peer }, leaderless.hints.find(({ node }) => node === peer)?.records ?? 0]),
    ),
    gauge(
      "flotilla_leaderless_repair_time_seconds",
      "When the least recently repaired shard was repaired, in Unix time; 0: never.",
      leaderless && shards.length > 1 ? seconds(leaderless.repairedAtMs ?? 0) : undefined,
    ),
  ];
}
