/** Puts the leaderless mode of a node together. */

import { decodeObject } from "../../protocol/cbor-object.ts";
import type { NodeId, ShardId } from "../../protocol/ids.ts";
import type { Configuration } from "../../protocol/peer/peer-messages.ts";
import type { PeerNetwork } from "../../protocol/peer/peer-network.ts";
import type { ClusterClock } from "../cluster/cluster-clock.ts";
import type { DamageRecord } from "../cluster/damage/damage-record.ts";
import { LeaderlessFiles } from "../cluster/damage/leaderless-files.ts";
import type { Keyspaces } from "../cluster/keyspaces.ts";
import type { Identity } from "../cluster/membership/identity.ts";
import type { Clock, Env } from "../env/env.ts";
import { QuorumSets } from "../leaderless/core/replica-sets.ts";
import { actor } from "../leaderless/core/version.ts";
import { ENGINE_KEY_BYTES_MAX } from "../leaderless/keys.ts";
import { LeaderlessHost } from "../leaderless/leaderless-host.ts";
import { LeaderlessService } from "../leaderless/leaderless-service.ts";
import { DEFAULT_REPAIR, type RepairSettings } from "../leaderless/repair.ts";
import { failureResponse } from "../net/request-failure.ts";
import { isMember, isVoter } from "../raft/configuration.ts";
import type { ReplicaHost } from "../replica/replica-host.ts";
import type { RequestStats } from "../replica/request-stats.ts";
import { keyspaceMetadataSchema } from "../replica/state/keyspaces.ts";
import { LeaderlessMode, type LeaderlessModeDependencies } from "../routing/leaderless-mode.ts";
import type { DurableEngine } from "../storage/engine.ts";
import { type LsmEnv, openLsm } from "../storage/lsm.ts";
import type { LsmOptions } from "../storage/lsm-options.ts";
import { BackgroundWork } from "../time/background-work.ts";
import type { TimeBudget } from "../time/time-budget.ts";
import type { Later, Parts } from "./components.ts";
import type { Services } from "./services.ts";

interface LeaderlessDependencies {
  readonly env: Env;
  readonly self: NodeId;
  readonly files: LeaderlessFiles;
  readonly record: DamageRecord;
  readonly onOpening: (engine: Promise<DurableEngine | undefined>) => void;
  readonly repair: RepairSettings;
  readonly host: ReplicaHost;
  readonly keyspaces: () => Keyspaces;
  readonly network: PeerNetwork;
  /** Timestamps changes. All nodes should agree on its `wallMs`. */
  readonly clock: Clock & Pick<ClusterClock, "isSettled">;
  readonly isReachable: (node: NodeId) => boolean;
  readonly stats: RequestStats;
  readonly requestTimeoutMs: number;
  readonly onFatal: (error: Error) => void;
}

/** An actor is the first 48 bits of an incarnation, which is random. */
const ACTOR_DIGITS = 12;

export function buildLeaderless(
  services: Services,
  identity: Identity,
  parts: Pick<Parts, "disk" | "engineOptions" | "damage" | "scrubber" | "membership" | "host">,
  later: Later<"keyspaces">,
): Pick<Parts, "leaderlessFiles" | "leaderless"> {
  const { disk, engineOptions, damage, scrubber, host } = parts;
  const { env } = services;
  const { id, dataDirectory } = services.config;
  const { onFatal } = services.options;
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
    host,
    keyspaces: later.keyspaces,
    network: services.peers,
    isReachable: (node) => services.peerEvents.isReachable(node),
    requestTimeoutMs: services.timings.requestTimeoutMs,
    onFatal,
  });
  host.disk.leaderlessEngine = () => leaderless.engine;
  return { leaderlessFiles, leaderless };
}

function createLeaderlessFiles(deps: {
  readonly env: Env & LsmEnv;
  readonly dataDirectory: string;
  /** Of this node's data directory. */
  readonly incarnation: string;
  readonly engineOptions: Partial<LsmOptions>;
  readonly record: DamageRecord;
  readonly time: TimeBudget;
}): LeaderlessFiles {
  const options = {
    ...deps.engineOptions,
    keyBytesMax: ENGINE_KEY_BYTES_MAX,
    opensDamaged: true,
    anchorsWal: true,
  };
  return new LeaderlessFiles({
    ...deps,
    firstActor: actor(Number.parseInt(deps.incarnation.slice(0, ACTOR_DIGITS), 16) || 1),
    background: new BackgroundWork(deps.time),
    open: (directory, onDamage) => openLsm(deps.env, directory, { ...options, onDamage }),
  });
}

function createLeaderlessService(deps: LeaderlessDependencies): LeaderlessService {
  const { clock, env, files, host, isReachable, network, onFatal, record, self } = deps;
  const setsOf = replicaSetsOf(host, self);
  return new LeaderlessService({
    files,
    onOpening: deps.onOpening,
    createHost: (engine) =>
      new LeaderlessHost({
        self,
        actor: files.actor,
        clock,
        time: host.time,
        isTimeSettled: () => clock.isSettled,
        log: env.log,
        failureResponse: (error) => failureResponse(error, env.log),
        random: env.random,
        engine,
        isDamaged: () => record.hasFindings("quorum"),
        isRebuilding: () => record.isRebuilding("quorum"),
        setsOf,
        memberSince: (shard) => host.replicaOf(shard)!.membership.memberSince,
        settingsOf: (keyspace) => deps.keyspaces().quorumSettings(keyspace),
        ledShards: () => host.ledShards(),
        heldShards: () => host.heldShards(),
        isReachable,
        send: (node, body, stream) => network.sendToReplica(node, body, stream),
        queuedBytes: (node, stream) => network.queuedBytes(node, stream),
        requestTimeoutMs: deps.requestTimeoutMs,
        stats: deps.stats,
        repair: deps.repair,
        onFatal,
      }),
    // Leaderless keyspaces serve before the system group has a leader that tells which ones there are.
    onNotes: (notes) => deps.keyspaces().learn(keyspaceMetadataSchema(decodeObject(notes), "keyspaces")),
    onFatal,
  });
}

export function createLeaderlessMode(
  deps: Pick<LeaderlessDependencies, "host" | "isReachable" | "self"> &
    Pick<LeaderlessModeDependencies, "restore"> & {
      readonly service: LeaderlessService;
      readonly replicasOf: (shard: ShardId) => readonly NodeId[];
      readonly addressOf: (node: NodeId) => string | undefined;
    },
): LeaderlessMode {
  const { host, self, service } = deps;
  return new LeaderlessMode({
    ...deps,
    host: () => service.host,
    isReplica: (shard) => {
      const replica = host.replicaOf(shard);
      return replica?.membership.hasFormerLog === true && isVoter(replica.members, self);
    },
  });
}

/**
 * The members of a shard's group by this node's replica of it. They are recomputed only when they have
 * changed. The latest ones in the log count, applied or not: after a start, a replica applies nothing before
 * it hears from a leader, and leaderless keyspaces need none.
 */
function replicaSetsOf(host: ReplicaHost, self: NodeId): (shard: ShardId) => QuorumSets | undefined {
  const known: ({ readonly members: Configuration; readonly sets: QuorumSets } | undefined)[] = [];
  return (shard) => {
    const replica = host.replicaOf(shard);
    if (replica?.membership.hasFormerLog !== true || !isMember(replica.members, self)) return undefined;
    const { members } = replica;
    const last = known[shard];
    if (last?.members === members) return last.sets;
    const sets = new QuorumSets(members, replica.membership.index);
    known[shard] = { members, sets };
    return sets;
  };
}
