import type { ReplySink } from "../../protocol/client/request-handler.ts";
import type { NodeStatus } from "../../protocol/messages.ts";
import { LOST_FOLDERS } from "../cluster/damage/kept-files.ts";
import { upgradeOf } from "../cluster/membership/feature-levels.ts";
import type { Membership } from "../cluster/membership/membership.ts";
import type { Placement } from "../cluster/placement/placement.ts";
import { listedMembers, StatusCollector } from "../cluster/status/cluster-status.ts";
import { importStatus } from "../cluster/status/import-status.ts";
import type { StatusSources } from "../cluster/status/node-status.ts";
import { splittingStatus } from "../cluster/status/splitting-status.ts";
import { currentSettings, replacedBy } from "../cluster/system/cluster-metadata.ts";
import { leaderPriorityOf } from "../cluster/system/leader-priority.ts";
import { addressOf } from "../settings/config.ts";
import type { Components } from "./components.ts";
import type { Services } from "./services.ts";

/** Where the current status of this node comes from. */
export function statusSourcesOf(
  services: Services,
  {
    coordinator,
    damage,
    rebuild,
    diskLoad,
    eventLoop,
    keyspaceMeter,
    keyspaces,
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
    | "keyspaces"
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
  queues: () => NodeStatus["queues"],
): StatusSources {
  const { id } = services.config;
  const { clock } = services.env;
  const { view } = services.gossip;
  return {
    self: { id, address: addressOf(services.config) },
    version: services.program.version,
    featureLevel: () => membership.metadata.featureLevel.level,
    clusterId: () => membership.metadata.clusterId,
    uptimeMs: () => clock.nowMs() - services.startedMs,
    peers: () =>
      services.peers.status().map((peer) => ({ ...peer, state: view.stateOf(peer.id) ?? "alive" })),
    connections: () => services.server.connections,
    queues,
    host,
    stats: services.stats,
    engine,
    get leaderlessEngine() {
      return leaderless.engine?.stats();
    },
    logStore,
    clock: services.clock,
    certificate: () => services.env.transport.certificate,
    get requiresTls() {
      return services.enforcement.refusesPlain;
    },
    access: () => services.accessStatus,
    get readiness() {
      return readiness.check();
    },
    get leaderPriority() {
      return leaderPriorityOf(membership.metadata, id);
    },
    get isRestoring() {
      return restores.isRestoring;
    },
    get import() {
      return importStatus(replicas.ledData, clock.wallMs());
    },
    get disk() {
      return services.env.usage?.diskSpace(services.config.dataDirectory);
    },
    get diskLoad() {
      return diskLoad.status(clock.nowMs());
    },
    get eventLoop() {
      return eventLoop.status();
    },
    get failingSteps() {
      return services.server.commandRunner.failingSteps.repeated;
    },
    get search() {
      return searches.indexes.status;
    },
    get damage() {
      return damageStatus(services, { damage, rebuild });
    },
    get scrub() {
      return scrubber.status;
    },
    get keyspaces() {
      return keyspaceMeter.status();
    },
    get hasSizeLimits() {
      return keyspaces.limits.size > 0;
    },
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
    get coordinator() {
      return coordinator.status();
    },
    leaderless: () => leaderless.status,
  };
}

function damageStatus(
  { config, env }: Services,
  { damage, rebuild }: Pick<Components, "damage" | "rebuild">,
): NodeStatus["damage"] {
  const { findings, failure } = damage.stored;
  const rebuilding = rebuild.status;
  const lostFolders = Object.values(LOST_FOLDERS).filter((name) =>
    env.fs.exists(`${config.dataDirectory}/${name}`),
  );
  const details = {
    ...(failure && { failure }),
    ...(rebuilding && { rebuild: rebuilding }),
    ...(lostFolders.length > 0 && { lostFolders }),
  };
  return findings.length + Object.keys(details).length > 0 ? { findings, ...details } : undefined;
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
