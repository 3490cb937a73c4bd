/** Puts together the parts that decide where replicas belong, and that move them there. */
import { Discovery } from "../cluster/membership/discovery.ts";
import type { Identity } from "../cluster/membership/identity.ts";
import { Recovery } from "../cluster/membership/recovery.ts";
import { createPlacement } from "../cluster/placement/placement.ts";
import { Reconciler } from "../cluster/placement/reconciler.ts";
import { moveLimitsOf } from "../settings/config.ts";
import type { Later, Parts } from "./components.ts";
import type { Services } from "./services.ts";

export function buildPlacement(
  services: Services,
  identity: Identity,
  {
    host,
    identityFile,
    membership,
    replicas,
  }: Pick<Parts, "host" | "identityFile" | "membership" | "replicas">,
  later: Later<"reconciler">,
): Pick<Parts, "placement" | "discovery" | "recovery"> {
  const { env } = services;
  const { id } = services.config;
  const { onFatal } = services.options;
  const placement = createPlacement({
    host,
    membership,
    clock: services.clock,
    log: env.log,
    isConnected: (node) => node === id || services.peers.isConnected(node),
    heard: services.gossip.view,
    lostAfterMs: services.timings.lostAfterMs,
    limits: moveLimitsOf(services.settings),
  });
  const discovery = new Discovery({
    env,
    self: id,
    peers: services.peers,
    membership,
    seeds: identity.seeds,
    onFatal,
  });
  const recovery = new Recovery({
    self: id,
    host,
    membership,
    log: env.log,
    network: services.peers,
    isConnected: (node) => services.peers.isConnected(node),
    save: (lost) => identityFile.saveLost(lost),
    storeRange: (replica) => replicas.storeRange(replica),
    shutOut: () => later.reconciler().followMetadata(),
  });
  return { placement, discovery, recovery };
}

export function buildReconciler(services: Services, parts: Omit<Parts, "reconciler" | "lock">): Reconciler {
  return new Reconciler({
    ...parts,
    self: services.config.id,
    env: services.env,
    directory: services.directory,
    peers: services.peers,
    gossip: services.gossip,
    onMetadataChanged: () => parts.router.metadataChanged(),
  });
}
