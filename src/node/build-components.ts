import { encodeObject } from "../../protocol/cbor-object.ts";
import { historyOf } from "../../protocol/client/feed-history.ts";
import type { NodeId } from "../../protocol/ids.ts";
import { requiredIn } from "../../protocol/requirements.ts";
import { widthOf } from "../../protocol/shard-range.ts";
import { Administrators } from "../cluster/access/administrators.ts";
import { Requirements } from "../cluster/access/requirements.ts";
import { DamageRecord } from "../cluster/damage/damage-record.ts";
import { DamagedNodes } from "../cluster/damage/damaged-nodes.ts";
import { KeptFiles } from "../cluster/damage/kept-files.ts";
import { LastCopies } from "../cluster/damage/last-copies.ts";
import { openEngine } from "../cluster/damage/open-engine.ts";
import type { Rebuild } from "../cluster/damage/rebuild.ts";
import { Keyspaces } from "../cluster/keyspaces.ts";
import { Bootstrap } from "../cluster/membership/bootstrap.ts";
import { Discovery } from "../cluster/membership/discovery.ts";
import type { Identity } from "../cluster/membership/identity.ts";
import { IdentityFile } from "../cluster/membership/identity-file.ts";
import { Membership } from "../cluster/membership/membership.ts";
import { Recovery } from "../cluster/membership/recovery.ts";
import { StartHistory } from "../cluster/membership/start-history.ts";
import { createPlacement, initialReplicaSets } from "../cluster/placement/placement.ts";
import { Reconciler } from "../cluster/placement/reconciler.ts";
import { Replicas } from "../cluster/replicas/replicas.ts";
import { Restores } from "../cluster/restores.ts";
import { DiskLoadMonitor } from "../cluster/status/disk-load-monitor.ts";
import { KeyspaceMeter } from "../cluster/status/keyspace-meter.ts";
import { ReadinessCheck } from "../cluster/status/readiness.ts";
import { groupsOf } from "../cluster/system/cluster-metadata.ts";
import { leaderPriorityOf } from "../cluster/system/leader-priority.ts";
import { SystemMachine } from "../cluster/system/system-machine.ts";
import type { FileLock } from "../env/env.ts";
import { WEAKER_ORDER } from "../health/growth.ts";
import { DEFAULT_REPAIR } from "../leaderless/repair.ts";
import { EntrySpacing } from "../replica/entry-spacing.ts";
import { ChangeFeed } from "../replica/feed/change-feed.ts";
import { DEFAULT_FEED_SIZES } from "../replica/feed/feed-sizes.ts";
import { leaderAgeMs } from "../replica/feed/leader-age.ts";
import { LogStore } from "../replica/log/log-store.ts";
import { PauseDetector } from "../replica/read/pause-detector.ts";
import { ReplicaHost } from "../replica/replica-host.ts";
import { SealTracker } from "../replica/seal-tracker.ts";
import { DEFAULT_INDEX_MEMORY } from "../replica/search/node-indexes.ts";
import { Searches } from "../replica/search/searches.ts";
import { DEFAULT_SNAPSHOT_SIZES } from "../replica/snapshot/snapshot-format.ts";
import { ApplyBuffer } from "../replica/state/apply-buffer.ts";
import { ENGINE_LIMITS } from "../replica/state/engine-keys.ts";
import type { KeyStore } from "../server/redis/pubsub/event-source.ts";
import { addressOf, DEFAULT_LIMITS, logBytesOf, moveLimitsOf } from "../settings/config.ts";
import { openLsm } from "../storage/lsm.ts";
import type { Damage } from "../storage/storage-error.ts";
import { DiskReads } from "../storage/table/disk-reads.ts";
import { BackgroundWork } from "../time/background-work.ts";
import { buildRebuild } from "./build-rebuild.ts";
import { buildRouter, validatePeers } from "./build-router.ts";
import { buildScrub } from "./build-scrub.ts";
import type { Components } from "./components.ts";
import { createLeaderlessFiles, createLeaderlessService } from "./leaderless.ts";
import { EventLoopMonitor } from "./metrics/event-loop-monitor.ts";
import type { Services } from "./services.ts";

/** Opens the engine and the Raft log, builds the components on them, and starts the replicas. */
export async function buildComponents(
  services: Services,
  lock: FileLock,
  identity: Identity,
): Promise<Components> {
  const { env } = services;
  const { id, dataDirectory, members, labels = {} } = services.config;
  const { leaseMs, promiseMs, tickMs } = services.timings;
  const { onFatal } = services.options;
  const address = addressOf(services.config);
  const initialMembers = identity.initialMembers.map((member) => member.id);
  const moveLimits = moveLimitsOf(services.settings);
  const identityFile = new IdentityFile(env, dataDirectory, identity, onFatal);

  const disk = new DiskReads(env.clock, env.log);
  const seals = new SealTracker();
  const { compression } = services.settings;
  const engineOptions = { ...ENGINE_LIMITS, compression, ...services.options.engine, onFatal };
  const damage = new DamageRecord(env, dataDirectory);
  const onDamage = (found: Damage): void => damage.found("engine", found);
  const kept = new KeptFiles(env, dataDirectory, "damaged");
  let openedLog: LogStore | undefined;
  // If it can, the engine opens first. It removes leftover files, whose space a full disk may need for the
  // log.
  const openLog = (): LogStore =>
    (openedLog ??= LogStore.open(env, `${dataDirectory}/raft-log`, services.options.log));
  const directory = `${dataDirectory}/engine`;
  const { engine, isEmptied } = await openEngine({
    env,
    self: id,
    directory,
    shards: identity.metadata.initialVoters.length,
    openLog,
    record: damage,
    kept,
    open: () => openLsm({ ...env, disk }, directory, { ...engineOptions, onDamage }, seals),
  });
  const logStore = openLog();
  const buffer = new ApplyBuffer(engine, services.options.pageCacheBytes);
  const starts = new StartHistory(env, dataDirectory, services.runId, services.config.supersedeStart);

  const bootstrap = new Bootstrap({
    self: id,
    initialMembers,
    state: identity.bootstrap,
    log: env.log,
    write: (state) => identityFile.saveBootstrap(state),
  });
  const membership = new Membership({
    self: id,
    incarnation: identity.incarnation,
    address,
    labels,
    initialMembers: identity.initialMembers,
    bootstrap,
    listed: members,
    settings: identity.settings,
    metadata: identity.metadata,
    lost: identity.lost,
    place: initialReplicaSets,
    lease: { leaseMs, promiseMs },
    isInGroup: (node) => host.replicas.some((replica) => replica.membership.includes(node)),
    program: services.program,
  });
  services.access.learn(membership.metadata.users, membership.knowsUsers);
  const damagedNodes: DamagedNodes = new DamagedNodes(id, membership, () => rebuild.flags);
  const systemMachine = new SystemMachine((metadata) => {
    keyspaces.learn(metadata.keyspaces);
    // FUNCTION LOAD replies once the router has seen the new functions. Tell the router in this turn, so that
    // the reply does not wait for the next tick.
    const haveIndexesChanged = metadata.indexes !== membership.metadata.indexes;
    if (haveIndexesChanged || metadata.functions !== membership.metadata.functions)
      env.clock.endOfTurn(() => services.components?.router.metadataChanged());
    if (haveIndexesChanged) env.clock.endOfTurn(() => services.components?.searches.maintain());
    const hadOneGroup = groupsOf(membership.metadata.shards).length === 1;
    if (membership.learn(metadata)) identityFile.saveMetadata(membership.savedMetadata);
    const isFirstSplit = hadOneGroup && groupsOf(membership.metadata.shards).length > 1;
    if (isFirstSplit && services.settings.pipelineOrder === "group") env.log.info(WEAKER_ORDER);
    if (membership.knowsUsers && services.inherit(requiredIn(membership.metadata.requirements))) {
      identityFile.saveLastStart(services.lastStart);
    }
    services.access.joinTokens.learn(membership.metadata.tokens);
    const haveUsersChanged = services.access.learn(membership.metadata.users, membership.knowsUsers);
    if (haveUsersChanged) env.clock.endOfTurn(() => services.server.sweep());
  });
  const eventLoop = new EventLoopMonitor({
    clock: env.clock,
    time: services.time,
    backlog: services.server.backlog,
    tickMs,
  });
  const spacing = new EntrySpacing(() => env.usage?.threadTimes());
  const host: ReplicaHost = new ReplicaHost({
    env,
    self: id,
    desiredMembers: (group) => membership.desiredMembers(group),
    leaderPreference: (group) => membership.leaderPreference(group),
    leaderPriority: (node) => leaderPriorityOf(membership.metadata, node),
    mayTakePart: () => membership.mayTakePart,
    isDamaged: () => damage.isDamaged("engine"),
    isWarmingUp: () => searches.indexes.isWarmingUp,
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
    onTick: () => {
      const nowMs = env.clock.nowMs();
      eventLoop.tick(nowMs);
      diskLoad.tick(nowMs);
      services.history.tick(nowMs);
      services.clock.check();
      reconciler.tick();
      rebuild.tick();
      feed.tick();
      coordinator.tick();
    },
    onMaintenance: () => {
      reconciler.maintain();
      // A full disk may have refused the record before a restart.
      if (!damage.needsRebuild("engine") && host.replicas.some(({ hasData }) => !hasData))
        damage.add("engine", "", "a replica has lost its data");
      damage.save();
      readiness.observe();
      scrubber.maintain();
      digests.maintain();
      searches.maintain();
    },
  });
  const { digests, scrubber } = buildScrub(services, { damage, engine, host, logStore, membership });
  const searches: Searches = new Searches({
    env,
    host,
    account: services.memory,
    memory: services.options.indexMemory ?? DEFAULT_INDEX_MEMORY,
    heldBytesMax: services.workLimits.heldBytesMax,
    definitions: () => membership.metadata.indexes?.live,
    isMetadataCurrent: () => services.isMetadataCurrent,
  });
  const diskLoad = new DiskLoadMonitor(disk, host.pacer, env.clock.nowMs());
  const silentMs = (node: NodeId): number => (node === id ? 0 : services.peers.silentMs(node));
  const feedSizes = services.options.feed ?? DEFAULT_FEED_SIZES;
  const feed: ChangeFeed = new ChangeFeed({
    sizes: feedSizes,
    clock: env.clock,
    time: services.time,
    clusterMs: () => services.clock.wallMs(),
    log: env.log,
    logStore,
    history: () => historyOf(membership.metadata),
    ageMs: (replica) => leaderAgeMs(replica, env.clock.nowMs(), silentMs),
    authorize: (request) => services.access.authorize(request),
  });
  const leaderlessFiles = createLeaderlessFiles({
    env: { ...env, disk },
    dataDirectory,
    incarnation: identity.incarnation,
    engineOptions: { ...engineOptions, ...services.options.leaderlessEngine, onFatal },
    record: damage,
    time: services.time,
  });
  const leaderless = createLeaderlessService({
    env,
    clock: services.clock,
    self: id,
    files: leaderlessFiles,
    record: damage,
    onOpening: (opening) => scrubber.addLeaderless(opening),
    stats: services.stats,
    repair: services.options.repair ?? DEFAULT_REPAIR,
    features: membership.features,
    host,
    keyspaces: () => keyspaces,
    network: services.peers,
    isReachable: (node) => services.peerEvents.isReachable(node),
    requestTimeoutMs: services.timings.requestTimeoutMs,
    onFatal,
  });
  const lastCopies = new LastCopies({ env, dataDirectory, engine, damage, damagedNodes });
  const replicas = new Replicas({
    env,
    clock: services.clock,
    self: id,
    address,
    initialMembers,
    timings: services.timings,
    replication: services.options.replication ?? DEFAULT_LIMITS.replication,
    waitingRequestsMax: services.waiting.requestsMax,
    backlog: services.backlog,
    snapshots: services.options.snapshots ?? DEFAULT_SNAPSHOT_SIZES,
    feedSizes,
    sendBytesPerSecond: moveLimits.bytesPerSecond,
    pauses: new PauseDetector(env.clock, tickMs),
    engine,
    logStore,
    host,
    membership,
    systemMachine,
    buffer,
    stats: services.stats,
    calls: services.server.commandRunner,
    keyEvents: services.server.keyEvents,
    feed,
    searches,
    onDigest: (command, data) => digests.applied(command, data),
    slotOfKeyspace: (keyspace) => keyspaces.slotOf(keyspace),
    limits: {
      limits: () => keyspaces.limits,
      areCurrent: () => services.isMetadataCurrent,
      features: membership.features,
      random: env.random,
      refused: (keyspace) => keyspaceMeter.refused(keyspace),
      evicted: (keyspace) => keyspaceMeter.evicted(keyspace),
    },
    leaderless,
    isMetadataSaved: () => identityFile.metadata === membership.savedMetadata,
    program: services.program,
    send: (group, message) => services.peers.send(group, message),
    links: services.peers,
    damage: {
      isSupported: () => membership.features.isActive("rebuilds"),
      isDamaged: damagedNodes.isDamaged,
      differs: () => damage.differs,
      beforeSnapshot: (shards) => {
        // Only a rebuild keeps the old files.
        if (damage.isDisputed(shards) && !damage.needsRebuild("engine"))
          damage.addRequest("a snapshot would replace data that has differed from other replicas");
      },
      mustKeepData: (shards) =>
        damage.hasFindings("engine") &&
        (damage.isDisputed(shards) || damagedNodes.isOlderThanSalvage() || !services.isMetadataCurrent),
      prepareDeletion: (shards) => lastCopies.prepareDeletion(shards),
      mayCopyData: () => rebuild.isGranted && !damage.hasFindings("engine"),
      hasSuccessor: (group) => host.handover.hasSuccessor(host.group(group)!),
    },
    fail: onFatal,
  });
  const rebuild: Rebuild = buildRebuild(
    services,
    { engine, host, membership, damage, damagedNodes, replicas, leaderless },
    kept,
    leaderlessFiles,
  );
  const keyspaces: Keyspaces = new Keyspaces({
    host,
    onLeaderlessChange: (live, next) =>
      leaderless.keepKeyspaces(live, next, encodeObject(keyspaces.metadata)),
  });
  const keyspaceMeter = new KeyspaceMeter({
    clock: env.clock,
    background: new BackgroundWork(services.time),
    keyspaces,
    led: () => replicas.ledData,
    shards: () => membership.replicaSets.length,
  });
  const placement = createPlacement({
    host,
    membership,
    clock: services.clock,
    log: env.log,
    isConnected: (node) => node === id || services.peers.isConnected(node),
    heard: services.gossip.view,
    lostAfterMs: services.timings.lostAfterMs,
    limits: moveLimits,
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
    shutOut: () => reconciler.followMetadata(),
  });
  const administrators = new Administrators(
    () => membership.metadata.users,
    services.access.known,
    env.transport.certificate !== undefined,
  );
  const requirements = new Requirements({
    metadata: () => membership.metadata,
    enforcedBy: (node) => (node === id ? services.enforcement.names : services.peers.helloOf(node)?.requires),
    hasAdministrator: () => administrators.exist,
  });
  const restores = new Restores({
    clock: services.clock,
    host,
    metadata: () => membership.metadata,
    faultOfPeers: () => validatePeers(services, membership),
  });
  const readiness = new ReadinessCheck({
    self: id,
    clock: env.clock,
    host,
    membership,
    electionTimeoutMs: services.timings.electionTicks * tickMs,
    isUp: services.peerEvents.isUp,
    isOpeningLeaderless: () => leaderless.isOpening,
    waitsFor: () => services.waitsFor(),
  });
  const { backups, coordinator, router, status } = buildRouter(services, {
    feed,
    readiness,
    administrators,
    requirements,
    damage,
    rebuild,
    scrubber,
    diskLoad,
    eventLoop,
    keyspaceMeter,
    engine,
    host,
    keyspaces,
    leaderless,
    logStore,
    membership,
    placement,
    recovery,
    replicas,
    restores,
    searches,
  });
  const reconciler: Reconciler = new Reconciler({
    self: id,
    env,
    host,
    membership,
    bootstrap,
    identityFile,
    replicas,
    keyspaces,
    restores,
    placement,
    discovery,
    requirements,
    damagedNodes,
    directory: services.directory,
    peers: services.peers,
    gossip: services.gossip,
    onMetadataChanged: () => router.metadataChanged(),
  });

  services.server.keyEvents.store = keyStoreOf(services, { host, replicas, keyspaces }, silentMs);
  if (isEmptied) replicas.recoverFromLogs();
  else replicas.recover();
  host.start();
  scrubber.start();
  return {
    lock,
    engine,
    damage,
    damagedNodes,
    rebuild,
    scrubber,
    digests,
    logStore,
    host,
    bootstrap,
    starts,
    identityFile,
    membership,
    replicas,
    discovery,
    reconciler,
    restores,
    searches,
    router,
    coordinator,
    backups,
    status,
    readiness,
    eventLoop,
    diskLoad,
    keyspaceMeter,
    leaderless,
    keyspaces,
  };
}

/** Gives the feeds of key events (keyspace notifications) access to this node's replicas and keyspaces. */
function keyStoreOf(
  { env }: Services,
  { host, replicas, keyspaces }: Pick<Components, "host" | "replicas" | "keyspaces">,
  silentMs: (node: NodeId) => number,
): KeyStore {
  return {
    watch: () => replicas.watchKeys(),
    progress: () =>
      host.replicas.flatMap((replica) => {
        const { machine } = replica;
        if (machine === undefined || !replica.hasData) return [];
        const { shards, revision } = machine.data;
        return { shards, revision, ageMs: leaderAgeMs(replica, env.clock.nowMs(), silentMs) };
      }),
    nameOf: (keyspace) => (keyspace < keyspaces.metadata.next ? keyspaces.nameOf(keyspace) : undefined),
    drops: () => keyspaces.metadata.drops,
  };
}
