import type { NodeStatus } from "../../protocol/messages.ts";
import { Users } from "../cluster/access/users.ts";
import { Administration } from "../cluster/administration.ts";
import { BackupService } from "../cluster/backup/backup-service.ts";
import { LeaderHints } from "../cluster/leader-hints.ts";
import { randomId } from "../cluster/membership/identity.ts";
import type { Membership } from "../cluster/membership/membership.ts";
import { PauseRequests } from "../cluster/pause-requests.ts";
import { nodeStatus } from "../cluster/status/node-status.ts";
import { groupsOf } from "../cluster/system/cluster-metadata.ts";
import { topologyOf } from "../cluster/topology.ts";
import { Coordinator } from "../coordinator/coordinator.ts";
import { seededRandom } from "../lib/prng.ts";
import { failureResponse } from "../net/request-failure.ts";
import { CoordinatorRouter } from "../routing/coordinator-router.ts";
import { FeedRouter } from "../routing/feed-router.ts";
import { Forwarder, type ForwarderDependencies } from "../routing/forwarder.ts";
import { RaftMode } from "../routing/raft-mode.ts";
import { Router } from "../routing/router.ts";
import { RequestSampler } from "../server/activity/request-sampler.ts";
import { DEFAULT_LIMITS } from "../settings/config.ts";
import { answerActivity, recentLoad, withVisiblePrefixes } from "./activity.ts";
import type { Components, Parts } from "./components.ts";
import { createLeaderlessMode } from "./leaderless.ts";
import { maintainDisk } from "./maintain-disk.ts";
import { previewSplit } from "./preview-split.ts";
import type { Services } from "./services.ts";
import { collectClusterStatus, statusSourcesOf } from "./status-sources.ts";

type RouterParts = "router" | "status" | "statusSources" | "backups" | "coordinator";

/**
 * A moment holds writes for at most this share of the request timeout. After half of it, they may be
 * returned.
 */
const HOLD_SHARE = 2 / 5;

export function buildRouter(
  services: Services,
  dependencies: Omit<Parts, RouterParts | "reconciler" | "lock">,
): Pick<Parts, RouterParts> {
  const { administrators, requirements, placement, recovery } = dependencies;
  const { host, keyspaces, leaderless, membership, replicas } = dependencies;
  const { id } = services.config;
  const { clock } = services.env;
  const { view } = services.gossip;
  const snapshots = replicas.readings;
  const leaders = new LeaderHints({
    self: id,
    host,
    holdersOf: (shard) => membership.contactsFor(shard),
    isConnected: (node) => services.peers.isConnected(node),
    heardOf: (shard) => view.leaderHintOf(shard),
  });
  const { stepLimits } = membership;
  const raftMode: RaftMode = new RaftMode({
    self: id,
    clock,
    host,
    leaders,
    coordinate: (request, sink, requestId) => coordinator.execute(request, sink, requestId),
    recordedGroupOf: (shard) => membership.replicaSets[shard]?.shards,
    stats: services.stats,
    addressOf: (node) => membership.addressOf(node),
    waitsFor: () => services.waitsFor(),
  });
  const leaderlessMode = createLeaderlessMode({
    self: id,
    host,
    service: leaderless,
    restore: () => membership.metadata.restore,
    replicasOf: (shard) => membership.contactsFor(shard),
    isReachable: (node) => services.peerEvents.isReachable(node),
    addressOf: (node) => membership.addressOf(node),
  });
  const forwarding: ForwarderDependencies = {
    self: id,
    clock,
    limits: {
      ...DEFAULT_LIMITS.forwarding,
      waitMs: services.timings.forwardWaitMs,
      silentMs: services.timings.electionTicks * services.timings.tickMs,
      bytesMax: services.waiting.forwardedBytesMax,
      largeBytes: services.time.pauses.largeBytes,
    },
    network: services.peers,
    startedBefore: (timeoutMs, shard) =>
      services.time.pauses.startedBefore(timeoutMs, membership.contactsFor(shard)),
    modeOf: (keyspace) =>
      keyspace !== undefined && keyspaces.quorumSettings(keyspace) !== undefined ? leaderlessMode : raftMode,
  };
  const forwarder = new Forwarder(forwarding);
  const toCoordinator = new Forwarder(forwarding);
  const shards = (): number => membership.replicaSets.length;
  const coordinatorRouter = new CoordinatorRouter({
    clock,
    keyspaces,
    shards,
    mode: raftMode,
    forwarders: {
      groups: forwarder,
      coordinator: toCoordinator,
      participants: new Forwarder(forwarding),
    },
  });
  const steps = new RequestSampler(seededRandom(clock.wallMs()), clock.nowMs());
  const coordinator: Coordinator = new Coordinator({
    env: services.env,
    host,
    shards,
    epoch: () => membership.metadata.epoch,
    groupOf: (shard) => raftMode.groupOf(shard),
    send: (request, sink) => coordinatorRouter.toParticipant(request, sink, 0, "forward"),
    runner: services.server.commandRunner,
    stepLimits,
    hasLevel10: membership.hasLevel10,
    timings: { silentMs: services.timings.silentGroupMs, waitMs: services.timings.forwardWaitMs },
    waitingRequestsMax: services.waiting.requestsMax,
    backlog: services.backlog,
    refused: dependencies.keyspaceMeter.refused,
    sampler: {
      isDue: () => steps.isDue(),
      record: (keyspace, keys) => steps.record("binary", "step", keyspace, keys),
      tick: (nowMs) => steps.tick(nowMs),
    },
    fail: services.options.onFatal,
  });
  const statusSources = statusSourcesOf(services, { ...dependencies, coordinator }, () => [
    ...services.server.queues,
    forwarder.queue,
    ...router.queues,
    ...host.queues,
    ...services.peers.queues,
    snapshots.queue,
  ]);
  const status: Components["status"] = (listed) => nodeStatus(statusSources, listed);
  const memberStatus = (): NodeStatus => ({ ...status(), ...recentLoad(services, keyspaces, steps.samples) });
  const topology = topologyOf(host, membership, leaders, view);
  const backups: BackupService = new BackupService({
    self: id,
    clock,
    log: services.env.log,
    host,
    keyspaces,
    leaders,
    leaderless,
    membership,
    network: services.peers,
    memory: services.memory,
    time: services.time,
    random: services.env.random,
    access: services.access,
    coordinator,
    send: (request, sink) => router.execute(request, sink, 0, "forward"),
    holdMsMax: HOLD_SHARE * services.timings.requestTimeoutMs,
  });
  const administration: Administration = new Administration({
    log: services.env.log,
    status,
    self: id,
    clock,
    host,
    membership,
    keyspaces,
    leaders,
    network: services.peers,
    placement,
    recovery,
    leaderless,
    administrators,
    requirements,
    restores: dependencies.restores,
    users: new Users({
      clock,
      access: services.access,
      metadata: () => membership.metadata,
      faultOfPeers: () => validatePeers(services, membership),
      randomText: () => `${randomId(services.env.random)}${randomId(services.env.random)}`,
    }),
    sendToClients: (request, sink) => router.execute(request, sink, 0, "forward"),
    timeoutMs: services.timings.requestTimeoutMs,
  });
  const pauses = new PauseRequests({
    clock,
    host,
    membership,
    isReachable: services.peerEvents.isUp,
    hasWrites: () =>
      forwarder.hasWrites ||
      administration.hasWrites ||
      toCoordinator.hasWrites ||
      coordinator.hasWrites ||
      (leaderless.host?.openWrites ?? 0) > 0,
    send: (request, sink) => router.execute(request, sink, 0, "forward"),
    timeoutMs: services.timings.requestTimeoutMs,
  });
  const router: Router = new Router({
    backups,
    groups: () => groupsOf(membership.replicaSets).map(({ shards }) => shards),
    shards,
    clock: services.time.pauses.excludedFrom(clock),
    stalls: services.time.stalls,
    forwarder,
    coordinator: coordinatorRouter,
    feed: new FeedRouter({
      self: id,
      host,
      feed: dependencies.feed,
      mode: raftMode,
      network: services.peers,
    }),
    newKeyspaceWaitMs: services.timings.forwardWaitMs,
    scanLimits: DEFAULT_LIMITS.scans,
    snapshots,
    topology: (request) =>
      topology.answer(request, services.clock.isSettled ? services.clock.wallMs() : undefined),
    administration,
    access: services.access,
    keyspaces,
    redisClients: (request, sink, requestId) => {
      if (request.node !== id) services.peers.forward(request.node, request, sink, requestId);
      else if (!pauses.execute(request, sink, requestId))
        services.server.askRedisClients(request, sink, requestId);
    },
    compareShard: (request) => services.components!.digests.answer(request),
    maintainDisk: (request, sink, requestId) => maintainDisk(services, request, sink, requestId),
    stepLimits,
    previewSplit: (request) =>
      previewSplit(services, dependencies, request).catch((error) =>
        failureResponse(error, services.env.log),
      ),
    activity: (request) => answerActivity(services, keyspaces, request),
    nodeStatus: () => ({ kind: "nodeStatus", status: status() }),
    memberStatus: () => ({ kind: "nodeStatus", status: memberStatus() }),
    clusterStatus: (caller, sink, requestId) => {
      const filtered = withVisiblePrefixes(services.access, caller, sink);
      collectClusterStatus(services, dependencies, memberStatus(), filtered, requestId);
    },
  });
  return { backups, coordinator, router, status, statusSources };
}

/** Returns an error message if any member has not proven its identity to this node, or else `undefined`. */
export function validatePeers(services: Services, { nodes }: Membership): string | undefined {
  const unproven = nodes.filter(({ id }) => id !== services.config.id && !services.peers.isProven(id));
  if (unproven.length === 0) return undefined;
  return `${unproven.map(({ id }) => id).join(", ")} must be connected, and be started with a certificate or with --cluster-secret-file`;
}
