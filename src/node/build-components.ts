/**
 * Assembles a node, feature by feature. Each function receives the parts that exist already. Some parts also
 * call parts that are built after them, and receive those through `later`.
 */

import { encodeObject } from "../../protocol/cbor-object.ts";
import { Administrators } from "../cluster/access/administrators.ts";
import { Requirements } from "../cluster/access/requirements.ts";
import { recordLostData } from "../cluster/damage/damage-policy.ts";
import { Keyspaces } from "../cluster/keyspaces.ts";
import type { Identity } from "../cluster/membership/identity.ts";
import { Restores } from "../cluster/restores.ts";
import { DiskLoadMonitor } from "../cluster/status/disk-load-monitor.ts";
import { KeyspaceMeter } from "../cluster/status/keyspace-meter.ts";
import { ReadinessCheck } from "../cluster/status/readiness.ts";
import type { FileLock } from "../env/env.ts";
import { BackgroundWork } from "../time/background-work.ts";
import { buildHost } from "./build-host.ts";
import { buildMembership } from "./build-membership.ts";
import { buildPlacement, buildReconciler } from "./build-placement.ts";
import { buildRebuild } from "./build-rebuild.ts";
import { buildFeed, buildReplicas, buildSearches, keyStoreOf } from "./build-replicas.ts";
import { buildRouter, validatePeers } from "./build-router.ts";
import { buildScrub } from "./build-scrub.ts";
import type { Components, Later, Parts } from "./components.ts";
import { buildLeaderless } from "./leaderless.ts";
import { EventLoopMonitor } from "./metrics/event-loop-monitor.ts";
import { openStorage } from "./open-storage.ts";
import type { Services } from "./services.ts";
import { shareSearchMemory } from "./vector-memory.ts";

/** Opens the engine and the Raft log, builds the components on them, and starts the replicas. */
export async function buildComponents(
  services: Services,
  lock: FileLock,
  identity: Identity,
): Promise<Components> {
  const { clock } = services.env;
  const later: Later<"host" | "searches" | "rebuild" | "keyspaces" | "keyspaceMeter" | "reconciler"> = {
    host: () => host,
    searches: () => searches,
    rebuild: () => rebuild,
    keyspaces: () => keyspaces,
    keyspaceMeter: () => keyspaceMeter,
    reconciler: () => reconciler,
  };
  const storage = await openStorage(services, identity);
  const base = { ...storage, ...buildMembership(services, identity, later) };
  storage.buffer.chunks.isAllowed = base.membership.hasLevel10;
  const { time, server, timings } = services;
  const eventLoop = new EventLoopMonitor({ clock, time, backlog: server.backlog, tickMs: timings.tickMs });
  const host = buildHost(services, base, later, {
    onTick: () => tick(services, parts),
    onMaintenance: () => {
      maintain(parts);
      maintainVectorCodes();
    },
  });
  const hosting = { ...base, host, ...buildScrub(services, { ...base, host }) };
  const searches = buildSearches(services, hosting);
  const maintainVectorCodes = shareSearchMemory(services, searches.indexes);
  const diskLoad = new DiskLoadMonitor(storage.disk, host.pacer, clock.nowMs());
  const feed = buildFeed(services, hosting);
  const stores = { ...hosting, searches, feed, ...buildLeaderless(services, identity, hosting, later) };
  const data = { ...stores, replicas: buildReplicas(services, identity, stores, later) };
  const rebuild = buildRebuild(services, data);
  const { keyspaces, keyspaceMeter } = buildKeyspaces(services, data);
  const restores = buildRestores(services, data);
  const cluster = {
    ...data,
    eventLoop,
    diskLoad,
    rebuild,
    keyspaces,
    keyspaceMeter,
    ...buildPlacement(services, identity, data, later),
    ...buildAccess(services, data),
    restores,
    readiness: buildReadiness(services, { ...data, restores }),
  };
  const routed = { ...cluster, ...buildRouter(services, cluster) };
  const reconciler = buildReconciler(services, routed);
  const parts: Parts = { ...routed, reconciler, lock };

  server.keyEvents.store = keyStoreOf(services, parts);
  if (parts.isEmptied) parts.replicas.recoverFromLogs();
  else parts.replicas.recover();
  host.start();
  parts.scrubber.start();
  return parts;
}

function tick(services: Services, parts: Parts): void {
  const nowMs = services.env.clock.nowMs();
  parts.eventLoop.tick(nowMs);
  parts.diskLoad.tick(nowMs);
  services.history.tick(nowMs);
  services.clock.check();
  parts.reconciler.tick();
  parts.rebuild.tick();
  parts.feed.tick();
  parts.coordinator.tick();
}

function maintain(parts: Parts): void {
  parts.reconciler.maintain();
  recordLostData(parts.damage, parts.host.replicas);
  parts.damage.save();
  parts.readiness.observe();
  parts.scrubber.maintain();
  parts.digests.maintain();
  parts.searches.maintain();
}

function buildKeyspaces(
  services: Services,
  { host, leaderless, membership, replicas }: Pick<Parts, "host" | "leaderless" | "membership" | "replicas">,
): Pick<Parts, "keyspaces" | "keyspaceMeter"> {
  const keyspaces: Keyspaces = new Keyspaces({
    host,
    onLeaderlessChange: (live, next) =>
      leaderless.keepKeyspaces(live, next, encodeObject(keyspaces.metadata)),
  });
  const keyspaceMeter = new KeyspaceMeter({
    clock: services.env.clock,
    background: new BackgroundWork(services.time),
    keyspaces,
    led: () => replicas.ledData,
    shards: () => membership.replicaSets.length,
  });
  return { keyspaces, keyspaceMeter };
}

function buildAccess(
  services: Services,
  { membership }: Pick<Parts, "membership">,
): Pick<Parts, "administrators" | "requirements"> {
  const { id } = services.config;
  const administrators = new Administrators(
    () => membership.metadata.users,
    services.access.known,
    services.env.transport.certificate !== undefined,
  );
  const requirements = new Requirements({
    metadata: () => membership.metadata,
    enforcedBy: (node) => (node === id ? services.enforcement.names : services.peers.helloOf(node)?.requires),
    hasAdministrator: () => administrators.exist,
  });
  return { administrators, requirements };
}

function buildRestores(
  services: Services,
  { host, membership }: Pick<Parts, "host" | "membership">,
): Restores {
  return new Restores({
    clock: services.clock,
    host,
    metadata: () => membership.metadata,
    faultOfPeers: () => validatePeers(services, membership),
  });
}

function buildReadiness(
  services: Services,
  {
    host,
    leaderless,
    membership,
    restores,
    searches,
  }: Pick<Parts, "host" | "leaderless" | "membership" | "restores" | "searches">,
): ReadinessCheck {
  return new ReadinessCheck({
    self: services.config.id,
    clock: services.env.clock,
    host,
    membership,
    electionTimeoutMs: services.timings.electionTicks * services.timings.tickMs,
    isUp: services.peerEvents.isUp,
    indexes: searches.indexes,
    isOpeningLeaderless: () => leaderless.isOpening,
    isRestoring: () => restores.isRestoring,
    waitsFor: () => services.waitsFor(),
  });
}
