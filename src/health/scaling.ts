/**
 * Why more nodes would not serve more requests. These findings are notes: the cluster works, and the remedy
 * is usually a change to its clients.
 */

import { onePerGroup } from "../../protocol/client/shard-rows.ts";
import type { ClientLoad } from "../../protocol/client/status-messages.ts";
import type { ClusterStatus, NodeStatus } from "../../protocol/messages.ts";
import { percent } from "./figures.ts";
import { type Finding, finding } from "./finding.ts";
import { checkCoordinatorLimit, SEE_SCALING } from "./transactions.ts";

/** A node serves a lower load with ease, and a few connections cannot spread evenly. */
const REQUESTS_PER_SECOND_MIN = 1000;
const CONNECTIONS_MIN = 10;
/** A cluster of up to this many nodes is small, however few replicas it has. */
const SMALL_CLUSTER_NODES = 3;

export function checkScaling(cluster: ClusterStatus): readonly Finding[] {
  return [...checkClientSpread(cluster), ...checkCoordinatorLimit(cluster)];
}

/** In a small cluster, Sentinel sends all clients to one node on purpose. In any other, it spreads them. */
export function isSmallCluster(members: number, replicas: number, groups: number): boolean {
  return members <= Math.max(SMALL_CLUSTER_NODES, replicas) || groups < 2;
}

/**
 * Only Redis clients can be on the wrong node. The client library and clients that follow MOVED send each
 * request to the leader of its key, so a hot key would look the same, but needs another remedy.
 */
function* checkClientSpread(cluster: ClusterStatus): Iterable<Finding> {
  const members = cluster.nodes.filter(({ standing }) => standing === "member");
  const { redundancy, shards } = cluster;
  if (isSmallCluster(members.length, redundancy.replicas, onePerGroup(shards).length)) return;
  const running = cluster.nodes.flatMap(({ status }) => status ?? []);
  const total = running.reduce((sum, { clients }) => sum + (clients?.perSecond ?? 0), 0);
  for (const { id, clients } of running) {
    if (clients === undefined || clients.redirects) continue;
    const { redisConnections, redisPerSecond } = clients;
    if (redisPerSecond < REQUESTS_PER_SECOND_MIN || redisConnections < CONNECTIONS_MIN) continue;
    const share = redisPerSecond / total;
    if (share <= 1 / 2) continue;
    yield finding(
      "note",
      id,
      `most clients are on this node: in the last minute, its Redis clients sent about ${redisPerSecond} requests a second, or ${percent(share)} of the cluster's load`,
      `${remedyFor(running, clients)} ${SEE_SCALING}`,
    );
  }
}

function remedyFor(running: readonly NodeStatus[], load: ClientLoad): string {
  if (2 * load.oneHostPerSecond > load.redisPerSecond)
    return "Most of these requests come from one address, such as a proxy, a NAT gateway or a single host, and Sentinel gives one address one node. Give the clients the addresses of different nodes, or use a TCP load balancer.";
  const naming = running.filter(({ clients }) => clients?.sentinelNamesLeader).map(({ id }) => id);
  if (naming.length > 0)
    return `Restart ${naming.join(", ")} without --sentinel-master leader, which names the same node to all clients, and connect through Sentinel.`;
  return "Connect through Sentinel, which spreads clients by their address. Clients that already do so may keep their node until they reconnect, and a few hosts can get the same node by chance.";
}
