import type { ReplySink } from "../../protocol/client/request-handler.ts";
import type { NodeStatus } from "../../protocol/messages.ts";
import { LOST_FOLDERS } from "../cluster/damage/kept-files.ts";
import { upgradeOf } from "../cluster/membership/feature-levels.ts";
import type { Membership } from "../cluster/membership/membership.ts";
import type { Placement } from "../cluster/placement/placement.ts";
import { listedMembers, StatusCollector } from "../cluster/status/cluster-status.ts";
import { importStatus } from "../cluster/status/import-status.ts";
import { nodeStatus } from "../cluster/status/node-status.ts";
import { splittingStatus } from "../cluster/status/splitting-status.ts";
import { currentSettings, replacedBy } from "../cluster/system/cluster-metadata.ts";
import { leaderPriorityOf } from "../cluster/system/leader-priority.ts";
import { addressOf } from "../settings/config.ts";
import type { Components } from "./components.ts";
import type { Services } from "./services.ts";

/** Reads the current status of this node from its counters. */
export function readNodeStatus(
  services: Services,
  {
    coordinator,
    damage,
    rebuild,
    diskLoad,
    eventLoop,
    keyspaceMeter,
    engine,
    host,
    leaderless,
    logStore,
    membership,
    readiness,
    replicas,
    restores,
    scrubber,
    searches,
  }: Pick<
    Components,
    | "coordinator"
    | "damage"
    | "rebuild"
    | "diskLoad"
    | "eventLoop"
    | "keyspaceMeter"
    | "replicas"
    | "restores"
    | "scrubber"
    | "searches"
    | "engine"
    | "host"
    | "leaderless"
    | "logStore"
    | "membership"
    | "readiness"
  >,
  shards: NodeStatus["shards"] | undefined,
  queues: () => NodeStatus["queues"],
): NodeStatus {
  const { id } = services.config;
  const { clock } = services.env;
  const { view } = services.gossip;
  const { findings, failure } = damage.stored;
  const rebuilding = rebuild.status;
  const lostFolders = Object.values(LOST_FOLDERS).filter((name) =>
    services.env.fs.exists(`${services.config.dataDirectory}/${name}`),
  );
  const details = {
    ...(failure && { failure }),
    ...(rebuilding && { rebuild: rebuilding }),
    ...(lostFolders.length > 0 && { lostFolders }),
  };
  return nodeStatus({
    self: { id, address: addressOf(services.config) },
    version: services.program.version,
    featureLevel: () => membership.metadata.featureLevel.level,
    clusterId: () => membership.metadata.clusterId,
    uptimeMs: () => clock.nowMs() - services.startedMs,
    peers: () =>
      services.peers.status().map((peer) => ({ ...peer, state: view.stateOf(peer.id) ?? "alive" })),
    connections: () => services.server.connections,
    shards,
    queues,
    host,
    stats: services.stats,
    engine,
    leaderlessEngine: leaderless.engine?.stats(),
    logStore,
    clock: services.clock,
    certificate: () => services.env.transport.certificate,
    requiresTls: services.enforcement.refusesPlain,
    access: () => services.accessStatus,
    readiness: readiness.check(),
    leaderPriority: leaderPriorityOf(membership.metadata, id),
    isRestoring: restores.isRestoring,
    import: importStatus(replicas.ledData, clock.wallMs()),
    disk: services.env.usage?.diskSpace(services.config.dataDirectory),
    diskLoad: diskLoad.status(clock.nowMs()),
    eventLoop: eventLoop.status(),
    failingSteps: services.server.commandRunner.failingSteps.repeated,
    search: searches.indexes.status,
    damage: findings.length + Object.keys(details).length > 0 ? { findings, ...details } : undefined,
    scrub: scrubber.status,
    keyspaces: keyspaceMeter.status(),
    settings: services.sharedSettings,
    memoryUse: () => {
      const { maxBytes, uses, waiting } = services.memory;
      const { shares } = services.options;
      return {
        ...services.env.memoryUse(),
        ...(shares && { shares: { ...shares } }),
        account: { maxBytes, uses, waiting },
      };
    },
    coordinator: coordinator.status(),
    leaderless: () => leaderless.status,
  });
}

/** Asks the other nodes for their status, and sends the status of the cluster to `sink`. */
export function collectClusterStatus(
  services: Services,
  { membership, placement }: { readonly membership: Membership; readonly placement: Placement },
  own: NodeStatus,
  sink: ReplySink,
  requestId: number,
): void {
  const { clock } = services.env;
  const { view } = services.gossip;
  new StatusCollector({
    clock,
    network: services.peers,
    members: listedMembers(membership).map(({ id: node, address }) => ({
      id: node,
      address,
      state: view.stateOf(node) ?? "alive",
      load: view.loadOf(node),
      // A step announces its pause only after it has begun, so this is read when the answers are due.
      get isPausing() {
        return services.time.pauses.excuses(node);
      },
      standing: membership.metadata.nodes[node]?.state ?? "member",
      replaces: replacedBy(membership.metadata.nodes, node),
    })),
    sets: membership.replicaSets,
    replicas: currentSettings(membership.metadata).replicas,
    outlook: (heldOf) => placement.outlook(heldOf),
    own,
    isRemoved: membership.metadata.nodes[own.id]?.state === "removed",
    levels: {
      featureLevel: membership.metadata.featureLevel.level,
      upgrade: upgradeOf(membership.metadata, membership.programs),
    },
    requirements: membership.metadata.requirements,
    backupMs: membership.metadata.backupMs,
    removedNodes: Object.values(membership.metadata.nodes).filter(({ state }) => state === "removed").length,
    splitting: splittingStatus(membership.metadata, services.peerEvents.isUp),
    deadlineMs: services.timings.statusTimeoutMs,
    sink,
    requestId,
  });
}
