import { widthOf } from "../../protocol/shard-range.ts";
import { leaderPriorityOf } from "../cluster/system/leader-priority.ts";
import { EntrySpacing } from "../replica/entry-spacing.ts";
import { ReplicaHost } from "../replica/replica-host.ts";
import { logBytesOf } from "../settings/config.ts";
import type { Later, Parts } from "./components.ts";
import type { Services } from "./services.ts";

/** Builds the host of the node's replicas. Its timers call `duties`, and so drive the other parts too. */
export function buildHost(
  services: Services,
  parts: Pick<Parts, "engine" | "buffer" | "logStore" | "seals" | "damage" | "membership">,
  later: Later<"searches">,
  duties: { readonly onTick: () => void; readonly onMaintenance: () => void },
): ReplicaHost {
  const { engine, buffer, logStore, seals, damage, membership } = parts;
  const { env } = services;
  const { id, dataDirectory } = services.config;
  const { onFatal } = services.options;
  const spacing = new EntrySpacing(() => env.usage?.threadTimes());
  return new ReplicaHost({
    env,
    self: id,
    desiredMembers: (group) => membership.desiredMembers(group),
    leaderPreference: (group) => membership.leaderPreference(group),
    leaderPriority: (node) => leaderPriorityOf(membership.metadata, node),
    mayTakePart: () => membership.mayTakePart,
    isDamaged: () => damage.isDamaged("engine"),
    isWarmingUp: (replica) => later.searches().indexes.isWarmingUp(replica),
    lacksIndexes: () => later.searches().indexes.areMissing,
    isTimeSettled: () => services.clock.isSettled,
    // The only group of a cluster has large entries anyway.
    entrySpacingMs: (shards) =>
      widthOf(shards) < membership.replicaSets.length ? spacing.spacingMs(env.clock.nowMs()) : 0,
    timings: services.timings,
    time: services.time,
    workLimits: services.workLimits,
    engine,
    buffer,
    logStore,
    seals,
    stats: services.stats,
    logBytesMax: services.options.logBytesMax ?? logBytesOf(services.settings),
    historyMs: services.settings.historyMs,
    freeDiskBytes: () => env.usage?.diskSpace(dataDirectory)?.freeBytes ?? Number.POSITIVE_INFINITY,
    waitingRequestsMax: services.waiting.requestsMax,
    backlog: services.backlog,
    network: services.peers,
    onFatal,
    onKeepAlive: () => services.gossip.keepAlive(),
    ...duties,
  });
}
