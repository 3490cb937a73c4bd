/** Puts together the replicas of a node, and the parts that follow their changes. */
import { historyOf } from "../../protocol/client/feed-history.ts";
import type { NodeId } from "../../protocol/ids.ts";
import { createDamagePolicy } from "../cluster/damage/damage-policy.ts";
import { LastCopies } from "../cluster/damage/last-copies.ts";
import type { Identity } from "../cluster/membership/identity.ts";
import { Replicas } from "../cluster/replicas/replicas.ts";
import { ChangeFeed } from "../replica/feed/change-feed.ts";
import { DEFAULT_FEED_SIZES } from "../replica/feed/feed-sizes.ts";
import { leaderAgeMs } from "../replica/feed/leader-age.ts";
import { SuspensionDetector } from "../replica/read/suspension-detector.ts";
import type { Replica } from "../replica/replica.ts";
import { DEFAULT_INDEX_MEMORY } from "../replica/search/node-indexes.ts";
import { Searches } from "../replica/search/searches.ts";
import { DEFAULT_SNAPSHOT_SIZES } from "../replica/snapshot/snapshot-format.ts";
import type { KeyStore } from "../server/redis/pubsub/event-source.ts";
import { addressOf, DEFAULT_LIMITS, moveLimitsOf } from "../settings/config.ts";
import type { Components, Later, Parts } from "./components.ts";
import type { Services } from "./services.ts";

export function buildReplicas(
  services: Services,
  identity: Identity,
  parts: Pick<
    Parts,
    | "engine"
    | "buffer"
    | "logStore"
    | "damage"
    | "damagedNodes"
    | "digests"
    | "identityFile"
    | "membership"
    | "systemMachine"
    | "host"
    | "feed"
    | "searches"
    | "leaderless"
  >,
  later: Later<"keyspaces" | "keyspaceMeter" | "rebuild">,
): Replicas {
  const {
    engine,
    damage,
    damagedNodes,
    digests,
    identityFile,
    membership,
    host,
    feed,
    searches,
    leaderless,
  } = parts;
  const { env } = services;
  const { id, dataDirectory } = services.config;
  return new Replicas({
    env,
    clock: services.clock,
    self: id,
    address: addressOf(services.config),
    initialMembers: identity.initialMembers.map((member) => member.id),
    timings: services.timings,
    replication: services.options.replication ?? DEFAULT_LIMITS.replication,
    waitingRequestsMax: services.waiting.requestsMax,
    backlog: services.backlog,
    snapshots: services.options.snapshots ?? DEFAULT_SNAPSHOT_SIZES,
    feedSizes: services.options.feed ?? DEFAULT_FEED_SIZES,
    sendBytesPerSecond: moveLimitsOf(services.settings).bytesPerSecond,
    suspensions: new SuspensionDetector(env.clock, services.timings.tickMs),
    engine,
    logStore: parts.logStore,
    host,
    membership,
    systemMachine: parts.systemMachine,
    buffer: parts.buffer,
    stats: services.stats,
    calls: services.server.commandRunner,
    keyEvents: services.server.keyEvents,
    feed,
    searches,
    onDigest: (command, data) => digests.applied(command, data),
    slotOfKeyspace: (keyspace) => later.keyspaces().slotOf(keyspace),
    limits: {
      limits: () => later.keyspaces().limits,
      areCurrent: () => services.isMetadataCurrent,
      random: env.random,
      refused: (keyspace) => later.keyspaceMeter().refused(keyspace),
      evicted: (keyspace) => later.keyspaceMeter().evicted(keyspace),
    },
    leaderless,
    isMetadataSaved: () => identityFile.metadata === membership.savedMetadata,
    send: (group, message) => services.peers.send(group, message),
    links: services.peers,
    damage: createDamagePolicy({
      record: damage,
      damagedNodes,
      lastCopies: new LastCopies({ env, dataDirectory, engine, damage, damagedNodes }),
      isMetadataCurrent: () => services.isMetadataCurrent,
      isRebuildGranted: () => later.rebuild().isGranted,
      hasSuccessor: (group) => host.handover.hasSuccessor(host.group(group)!),
      handOver: (group, among) => host.succession.transfer(host.group(group)!, "lacksData", among),
    }),
    fail: services.options.onFatal,
  });
}

export function buildSearches(
  services: Services,
  { host, membership }: Pick<Parts, "host" | "membership">,
): Searches {
  return new Searches({
    env: services.env,
    host,
    account: services.memory,
    memory: services.options.indexMemory ?? DEFAULT_INDEX_MEMORY,
    heldBytesMax: services.workLimits.heldBytesMax,
    definitions: () => membership.metadata.indexes?.live,
    hasCaughtUp: () => services.components?.readiness.hasCaughtUp === true,
  });
}

export function buildFeed(
  services: Services,
  { logStore, membership }: Pick<Parts, "logStore" | "membership">,
): ChangeFeed {
  const { env } = services;
  return new ChangeFeed({
    sizes: services.options.feed ?? DEFAULT_FEED_SIZES,
    clock: env.clock,
    time: services.time,
    clusterMs: () => services.clock.wallMs(),
    log: env.log,
    logStore,
    history: () => historyOf(membership.metadata),
    ageMs: leaderAges(services),
    authorize: (request) => services.access.authorize(request),
  });
}

/** Gives the feeds of key events (keyspace notifications) access to this node's replicas and keyspaces. */
export function keyStoreOf(
  services: Services,
  { host, replicas, keyspaces }: Pick<Components, "host" | "replicas" | "keyspaces">,
): KeyStore {
  const ageMs = leaderAges(services);
  return {
    watch: () => replicas.watchKeys(),
    progress: () =>
      host.replicas.flatMap((replica) => {
        const { machine } = replica;
        if (machine === undefined || !replica.hasData) return [];
        const { shards, revision } = machine.data;
        return { shards, revision, ageMs: ageMs(replica) };
      }),
    nameOf: (keyspace) => (keyspace < keyspaces.metadata.next ? keyspaces.nameOf(keyspace) : undefined),
    drops: () => keyspaces.metadata.drops,
  };
}

function leaderAges(services: Services): (replica: Replica) => number {
  const silentMs = (node: NodeId): number =>
    node === services.config.id ? 0 : services.peers.silentMs(node);
  return (replica) => leaderAgeMs(replica, services.env.clock.nowMs(), silentMs);
}
