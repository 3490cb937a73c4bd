/** Puts together the parts with which a damaged node rebuilds itself. */

import { EngineRebuild } from "../cluster/damage/engine-rebuild.ts";
import { LeaderlessRebuild } from "../cluster/damage/leaderless-rebuild.ts";
import { Rebuild } from "../cluster/damage/rebuild.ts";
import type { Parts } from "./components.ts";
import type { Services } from "./services.ts";

export function buildRebuild(
  services: Services,
  parts: Pick<
    Parts,
    | "engine"
    | "host"
    | "membership"
    | "damage"
    | "damagedNodes"
    | "replicas"
    | "leaderless"
    | "kept"
    | "leaderlessFiles"
  >,
): Rebuild {
  const { engine, host, membership, damage: record, damagedNodes, replicas, kept, leaderlessFiles } = parts;
  const { env, config } = services;
  const isMetadataCurrent = (): boolean => services.isMetadataCurrent;
  const common = { self: config.id, log: env.log, record, membership, isMetadataCurrent };
  const tables = new EngineRebuild({
    ...common,
    engine,
    host,
    kept,
    isDamaged: damagedNodes.isDamaged,
    isConnected: (node) => services.peers.isConnected(node),
    isDead: (node) => services.gossip.view.stateOf(node) === "dead",
    isOlderThanSalvage: damagedNodes.isOlderThanSalvage,
    closeSnapshots: () => {
      replicas.readings.closeAll();
      services.components!.backups.closeSnapshots();
      services.components!.searches.closeAll();
    },
  });
  const leaderless = new LeaderlessRebuild({
    ...common,
    service: parts.leaderless,
    files: leaderlessFiles,
    host,
    isDamaged: damagedNodes.isLeaderlessDamaged,
    isReachable: (node) => services.peerEvents.isReachable(node),
    isRequested: () => rebuild.isRequested,
  });
  const rebuild: Rebuild = new Rebuild({
    ...common,
    stores: [tables, leaderless],
    isReachable: (node) => services.peerEvents.isReachable(node),
    isAutomatic: services.settings.autoRebuild === "on",
    freeDiskBytes: () => env.usage?.diskSpace(config.dataDirectory)?.freeBytes ?? Number.POSITIVE_INFINITY,
    fail: services.options.onFatal,
  });
  return rebuild;
}
