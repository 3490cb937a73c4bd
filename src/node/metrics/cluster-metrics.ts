import { hasMajority } from "../../cluster/status/redundancy.ts";
import { currentSettings, groupsOf } from "../../cluster/system/cluster-metadata.ts";
import { by, counter, gauge, type Metric, seconds } from "./metric.ts";

export const CLUSTER_METRICS: readonly Metric[] = [
  gauge(
    "flotilla_feature_level",
    "The cluster's feature level, which rises when all nodes run a newer version.",
    ({ status }) => status.featureLevel,
  ),
  gauge("flotilla_nodes", "Members of the cluster.", ({ components }) => components.membership.nodes.length),
  gauge(
    "flotilla_peer_up",
    "1 if another member is connected to this node and not known to be dead.",
    by(["peer"], ({ peers, isUp }) => peers.map((peer) => [{ peer }, isUp(peer)])),
  ),
  gauge(
    "flotilla_peer_round_trip_seconds",
    "The shortest round trip of the recent pings to a connected node.",
    by(["peer"], ({ status }) => status.peers.map((it) => [{ peer: it.id }, seconds(it.roundTripMs)])),
  ),
  counter(
    "flotilla_peer_sent_bytes_total",
    "Bytes sent to another node, without the overhead of TLS, TCP and IP.",
    by(["peer"], ({ status }) => status.peers.map((it) => [{ peer: it.id }, it.sentBytes])),
  ),
  counter(
    "flotilla_peer_received_bytes_total",
    "Bytes received from another node, without the overhead of TLS, TCP and IP.",
    by(["peer"], ({ status }) => status.peers.map((it) => [{ peer: it.id }, it.receivedBytes])),
  ),
  gauge(
    "flotilla_shards",
    "Shards of the cluster.",
    ({ components }) => components.membership.replicaSets.length,
  ),
  gauge(
    "flotilla_desired_replicas",
    "The number of voters that each shard should have.",
    ({ components }) => currentSettings(components.membership.metadata).replicas,
  ),
  gauge(
    "flotilla_groups",
    "Raft groups of the cluster, without the system group.",
    ({ components }) => groupsOf(components.membership.replicaSets).length,
  ),
  gauge(
    "flotilla_shards_without_majority",
    "Shards for which this node cannot reach a majority of the voters.",
    ({ components, isUp }) =>
      components.membership.replicaSets.filter(({ current }) => !hasMajority(current, isUp)).length,
  ),
  gauge(
    "flotilla_shards_moving",
    "Shards whose voters are changing.",
    ({ components }) =>
      components.membership.replicaSets.filter(
        ({ current, desiredVoters }) =>
          current.voters.length !== desiredVoters.length ||
          desiredVoters.some((node) => !current.voters.includes(node)),
      ).length,
  ),
  gauge(
    "flotilla_backup_time_seconds",
    "The latest time that a backup covers, in Unix time, or 0 if there is no backup.",
    ({ components }) => seconds(components.membership.metadata.backupMs ?? 0),
  ),
  gauge(
    "flotilla_leaderless_hints",
    "Writes to leaderless keyspaces that this node keeps for a peer that has missed them. The count " +
      "stops at 10,000.",
    by(["peer"], ({ peers, status: { leaderless } }) =>
      peers.map((peer) => [
        { peer },
        leaderless && (leaderless.hints.find(({ node }) => node === peer)?.records ?? 0),
      ]),
    ),
  ),
  gauge(
    "flotilla_leaderless_repair_time_seconds",
    "When the last complete repair of leaderless keyspaces began, in Unix time, for the shard that has " +
      "waited longest. The value is 0 if a shard was never repaired.",
    ({ status: { leaderless, shards } }) =>
      leaderless && shards.length > 1 ? seconds(leaderless.repairedAtMs ?? 0) : undefined,
  ),
];
