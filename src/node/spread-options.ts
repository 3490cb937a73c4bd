import { featuresAt } from "../../protocol/features.ts";
import { type ClusterMetadata, currentSettings, groupsOf } from "../cluster/system/cluster-metadata.ts";
import { withoutReplaced } from "../health/replacements.ts";
import type { Peers } from "../peers/peers.ts";
import type { SpreadOptions } from "../server/redis/sentinel/spread.ts";
import type { NodeConfig } from "../settings/config.ts";
import type { NodeTimings } from "../settings/timings.ts";
import type { Components } from "./components.ts";

interface SpreadingNode {
  readonly config: NodeConfig;
  readonly timings: NodeTimings;
  readonly peers: Peers;
  readonly components: Components | undefined;
}

/** A cluster of up to this many nodes keeps its Sentinel clients on one node, however few replicas it has. */
const SMALL_CLUSTER_NODES = 3;

/** Connects the spreading of Sentinel clients to the node's metadata, readiness and peers. */
export function spreadOptions(node: SpreadingNode): SpreadOptions {
  const { config, peers, timings } = node;
  let known: ClusterMetadata | undefined;
  let applies = false;
  return {
    applies: () => {
      const metadata = node.components?.membership.metadata;
      if (metadata !== known) applies = metadata !== undefined && spreadsClients(metadata);
      known = metadata;
      return applies && config.sentinelMaster !== "leader";
    },
    isServing: (id) => peers.isServing(id),
    // A serving node stays so when it is no longer ready, as when one of its groups loses its majority. It
    // still forwards commands, and another node could do no more for its clients.
    announce: (isCutOff) =>
      peers.setServing(
        !isCutOff && (peers.isServing(config.id) || node.components!.readiness.check().isReady),
      ),
    unheardMs: (id) => (id === config.id ? 0 : peers.unheardMs(id)),
    timeoutMs: timings.electionTicks * timings.tickMs,
  };
}

function spreadsClients(metadata: ClusterMetadata): boolean {
  if (!featuresAt(() => metadata.featureLevel.level).isActive("spreadClients")) return false;
  const members = Object.entries(metadata.nodes)
    .filter(([, { state }]) => state === "member")
    .map(([id, { replaces }]) => ({ id, replaces }));
  return (
    groupsOf(metadata.shards).length > 1 &&
    withoutReplaced(members).length > Math.max(SMALL_CLUSTER_NODES, currentSettings(metadata).replicas)
  );
}
