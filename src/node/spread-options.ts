import type { Membership } from "../cluster/membership/membership.ts";
import { type ClusterMetadata, currentSettings, groupsOf } from "../cluster/system/cluster-metadata.ts";
import { leaderPriorityOf } from "../cluster/system/leader-priority.ts";
import { withoutReplaced } from "../health/replacements.ts";
import { isSmallCluster } from "../health/scaling.ts";
import type { Peers } from "../peers/peers.ts";
import type { SpreadOptions } from "../server/redis/sentinel/spread.ts";
import type { NodeConfig } from "../settings/config.ts";
import type { NodeTimings } from "../settings/timings.ts";
import type { TimeBudget } from "../time/time-budget.ts";
import type { Components } from "./components.ts";

interface SpreadingNode {
  readonly config: NodeConfig;
  readonly timings: NodeTimings;
  readonly peers: Peers;
  readonly time: TimeBudget;
  readonly components: Components | undefined;
}

/** Connects the spreading of Sentinel clients to the node's metadata, readiness and peers. */
export function spreadOptions(node: SpreadingNode): SpreadOptions {
  const { config, peers, time, timings } = node;
  let known: ClusterMetadata | undefined;
  let applies = false;
  return {
    applies: () => {
      const membership = node.components?.membership;
      if (membership === undefined || config.sentinelMaster === "leader") return false;
      if (membership.metadata !== known) applies = spreadsClients(membership);
      known = membership.metadata;
      return applies;
    },
    isServing: (id) => peers.isServing(id),
    priorityOf: (id) => leaderPriorityOf(node.components!.membership.metadata, id),
    announce: (isCutOff) => peers.setServing(!isCutOff && node.components!.readiness.isServing),
    unheardMs: (id) => (id === config.id || time.pauses.excuses(id) ? 0 : peers.unheardMs(id)),
    timeoutMs: timings.electionTicks * timings.tickMs,
  };
}

function spreadsClients({ metadata, appliedMetadata }: Membership): boolean {
  const members = Object.entries(metadata.nodes)
    .filter(([, { state }]) => state === "member")
    .map(([id, { replaces }]) => ({ id, replaces }));
  const nodes = withoutReplaced(members).length;
  // A restarted node knows the groups only when it has replayed its log, and must not name the leader
  // meanwhile. If the other nodes do not spread, none of them announces itself, and the leader is named.
  if (appliedMetadata === undefined || appliedMetadata.version < metadata.version)
    return !isSmallCluster(nodes, 1, Number.POSITIVE_INFINITY);
  return !isSmallCluster(nodes, currentSettings(metadata).replicas, groupsOf(metadata.shards).length);
}
