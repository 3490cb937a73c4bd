/**
 * Puts a node together: builds its parts over an injected `Env`, starts them in the order of their dependencies, and stops them in the
 * reverse order. `cluster/reconciler.ts` does what the node has to do while it runs.
 */
import { encodeObject } from "../../protocol/cbor-object.ts";
import { type ErrorName, errorResponse } from "../../protocol/errors.ts";
import { featuresAt, type Program, THIS_PROGRAM } from "../../protocol/features.ts";
import { type GroupId, keyspaceId, type NodeId, SYSTEM_GROUP, shardOfGroup } from "../../protocol/ids.ts";
import type { AccessStatus, ClientRequest, ClientResponse, Get } from "../../protocol/messages.ts";
import type { ConfigurationReport, GroupMessage, PeerHello } from "../../protocol/peer-messages.ts";
import type { PeerListener } from "../../protocol/peer-network.ts";
import type { ReplySink, RequestHandler, Routing } from "../../protocol/request-handler.ts";
import { requiredIn } from "../../protocol/requirements.ts";
import { AccessControl } from "../cluster/access/access-control.ts";
import { Administrators } from "../cluster/access/administrators.ts";
import { AuditLog } from "../cluster/access/audit-log.ts";
import { Requirements } from "../cluster/access/requirements.ts";
import { Users } from "../cluster/access/users.ts";
import { Administration } from "../cluster/administration.ts";
import { ClusterClock } from "../cluster/cluster-clock.ts";
import { ClusterGossip, gossipOptions } from "../cluster/cluster-gossip.ts";
import { Keyspaces } from "../cluster/keyspaces.ts";
import { LeaderHints } from "../cluster/leader-hints.ts";
import { Bootstrap } from "../cluster/membership/bootstrap.ts";
import { Discovery } from "../cluster/membership/discovery.ts";
import { upgradeOf } from "../cluster/membership/feature-levels.ts";
import {
  type Identity,
  type LastStart,
  LOCK_FILE,
  lastStartOf,
  randomId,
  readIdentity,
  writeIdentity,
} from "../cluster/membership/identity.ts";
import { IdentityFile } from "../cluster/membership/identity-file.ts";
import { factsOfJoined, findCluster, joinCluster } from "../cluster/membership/joining.ts";
import { Membership } from "../cluster/membership/membership.ts";
import { PeerDirectory } from "../cluster/membership/peer-directory.ts";
import { Recovery } from "../cluster/membership/recovery.ts";
import { StartHistory } from "../cluster/membership/start-history.ts";
import { createPlacement, initialReplicaSets, type Placement } from "../cluster/placement/placement.ts";
import { Reconciler } from "../cluster/placement/reconciler.ts";
import { Replicas, type ReplicasDependencies } from "../cluster/replicas.ts";
import { listedMembers, StatusCollector } from "../cluster/status/cluster-status.ts";
import { nodeLoad, nodeStatus } from "../cluster/status/node-status.ts";
import { SystemMachine } from "../cluster/system/system-machine.ts";
import { topologyOf } from "../cluster/topology.ts";
import { waitingText } from "../cluster/waiting.ts";
import { type Env, FileError, type FileLock, type Listener } from "../env/env.ts";
import { isLoopback, parseAddress } from "../lib/address.ts";
import { createPeers, type Peers } from "../peers/peers.ts";
import type { Refusal } from "../peers/peers-dependencies.ts";
import type { QuorumService } from "../quorum/quorum-service.ts";
import { DEFAULT_REPAIR, type RepairSettings } from "../quorum/repair.ts";
import { Forwarder } from "../routing/forwarder.ts";
import { RaftMode } from "../routing/raft-mode.ts";
import { Router } from "../routing/router.ts";
import { DEFAULT_SERVER_LIMITS, type ServerLimits } from "../server/limits.ts";
import { RedisCallRunner } from "../server/redis/call-runner.ts";
import { NAMED_COMMANDS } from "../server/redis/command-table.ts";
import { Subscriptions } from "../server/redis/pubsub/subscriptions.ts";
import { createServer, type Server } from "../server/server.ts";
import {
  addressOf,
  DEFAULT_LIMITS,
  moveLimitsOf,
  type NodeConfig,
  type ReplicationLimits,
  type WaitingLimits,
} from "../settings/config.ts";
import { StartError } from "../settings/start-error.ts";
import { DEFAULT_TIMING_OPTIONS, faultOfTimings, type NodeTimings, timingsOf } from "../settings/timings.ts";
import { LogDamageError, LogSyncError } from "../shard/log/log-errors.ts";
import { LogStore, type LogStoreOptions } from "../shard/log/log-store.ts";
import { PauseDetector } from "../shard/read/pause-detector.ts";
import { RequestStats } from "../shard/request-stats.ts";
import { SealTracker } from "../shard/seal-tracker.ts";
import { ShardHost } from "../shard/shard-host.ts";
import { DEFAULT_SNAPSHOT_SIZES, type SnapshotSizes } from "../shard/snapshot/snapshot-format.ts";
import { ApplyBuffer } from "../shard/state/apply-buffer.ts";
import { ENGINE_LIMITS } from "../shard/state/engine-keys.ts";
import type { Engine } from "../storage/engine.ts";
import { makeDurableDirectory } from "../storage/files/durable-directory.ts";
import { openLsm } from "../storage/lsm.ts";
import type { LsmOptions } from "../storage/lsm-options.ts";
import { isShortage, StorageError } from "../storage/storage-error.ts";
import { Enforcement } from "./enforcement.ts";
import { createQuorumMode, createQuorumService } from "./leaderless.ts";

export interface FlotillaNode extends RequestHandler {
  /** Resolves when the node has recovered its data and listens. Rejects with `StartError`; then nothing was changed. */
  start(): Promise<void>;
  /** Resolves when every shard has a leader that this node knows. Rejects with `StartError` if the cluster refuses this node. */
  ready(): Promise<void>;
  /** Why it can't serve: it reaches no majority of the cluster, and names the nodes that are missing. `undefined` if it does. */
  waitsFor(): string | undefined;
  /** Hands over leaderships, answers the requests that are under way, makes everything durable and closes. */
  stop(): Promise<void>;
}

export interface NodeOptions {
  /** The node can no longer trust its disk or its state. The process must end at once. */
  readonly onFatal: (error: Error) => void;
  /** The cluster has removed the node and no longer needs it. The process should end; `reason` is a sentence for its log. */
  readonly onRemoved?: (reason: string) => void;
  /** Sizes that differ from the defaults. */
  readonly engine?: Partial<LsmOptions>;
  readonly server?: Partial<ServerLimits>;
  readonly log?: LogStoreOptions;
  readonly replication?: ReplicationLimits;
  readonly snapshots?: SnapshotSizes;
  readonly logBytesMax?: number;
  readonly waiting?: WaitingLimits;
  /** The secrets of the cluster, the one in use first. */
  readonly secrets?: (() => readonly string[]) | undefined;
  /** How often leaderless keyspaces are repaired, and how long they keep deletions. */
  readonly repair?: RepairSettings;
  /** The version that the node says it is, and the feature level up to which it works. Default: this one. */
  readonly program?: Program;
}

export function createNode(env: Env, config: NodeConfig, options: NodeOptions): FlotillaNode {
  return new Node(env, config, options);
}

const STOPPED = errorResponse("SHUTTING_DOWN", "this node has closed its connections, and is stopping");
const STARTING = errorResponse(
  "UNAVAILABLE",
  "this node is starting and has not recovered its data yet; try again",
);

/** The parts that need the data directory. */
interface Running {
  readonly lock: FileLock;
  readonly engine: Engine;
  readonly logStore: LogStore;
  readonly host: ShardHost;
  readonly bootstrap: Bootstrap;
  readonly identityFile: IdentityFile;
  readonly starts: StartHistory;
  readonly membership: Membership;
  readonly replicas: Replicas;
  readonly discovery: Discovery;
  readonly reconciler: Reconciler;
  readonly leaderless: QuorumService;
  readonly router: Router;
  readonly keyspaces: Keyspaces;
}

class Node implements FlotillaNode, PeerListener {
  readonly #env: Env;
  readonly #config: NodeConfig;
  readonly #options: NodeOptions;
  readonly #timings: NodeTimings;
  readonly #program: Program;
  readonly #stats = new RequestStats();
  readonly #directory: PeerDirectory;
  readonly #peers: Peers;
  readonly #clock: ClusterClock;
  readonly #gossip: ClusterGossip;
  readonly #server: Server;
  readonly #access: AccessControl;
  readonly #enforcement: Enforcement;
  readonly #audit: AuditLog;
  readonly #calls: RedisCallRunner;
  readonly #runId: string;
  readonly #startedMs: number;
  readonly #startedAtMs: number;
  /** The nodes that this one has an outgoing connection to. */
  readonly #connected = new Set<NodeId>();
  #running: Running | undefined;
  #started: Promise<void> = Promise.resolve();
  #isStopping = false;
  /** No request comes any more: the engine is about to be closed. */
  #isDisconnected = false;
  /** Why the cluster refuses this node for good. */
  #refusal: StartError | undefined;

  constructor(env: Env, config: NodeConfig, options: NodeOptions) {
    this.#env = env;
    this.#config = config;
    this.#options = options;
    const serverLimits = { ...DEFAULT_SERVER_LIMITS, ...options.server };
    this.#program = options.program ?? THIS_PROGRAM;
    const { version } = this.#program;
    this.#timings = timingsOf({ ...DEFAULT_TIMING_OPTIONS, ...config.timings });
    this.#runId = randomId(env.random);
    this.#startedMs = env.clock.nowMs();
    this.#startedAtMs = Math.max(0, Math.round(env.clock.wallMs()));
    this.#enforcement = new Enforcement(config, env.log);
    this.#directory = new PeerDirectory(config.id, env.log);
    this.#clock = new ClusterClock({
      clock: env.clock,
      log: env.log,
      others: this.#directory.addresses,
      ask: () => this.#peers.ping(),
    });
    this.#peers = createPeers({
      env,
      self: config.id,
      addresses: this.#directory.addresses,
      hello: () => this.#hello(),
      requiresTls: () => this.#enforcement.has("tls"),
      secrets: options.secrets,
      requiresProof: () =>
        this.#access.areUsersKnown
          ? (this.#running?.membership.facts.users.length ?? 0) > 0
          : config.joinToken !== undefined,
      admit: (hello) => this.#admit(hello),
      refusalOfUnknown: (hello) => {
        this.#running?.discovery.metUnknownNode();
        return this.#running?.membership.refusalOf(hello) ?? STARTING;
      },
      refused: (by, error, message) => this.#refusedBy(by, error, message),
      wasAdmittedBy: (node) => this.#running?.bootstrap.wasAdmittedBy(node),
      listener: this,
      heardGossip: (message) => this.#gossip.received(message),
      heardReplica: (from, body) => this.#running?.leaderless.host?.received(from, body),
      heardClock: (node, wallMs, askedMs) => this.#clock.answered(node, wallMs, askedMs),
      leading: {
        declines: () => this.#running?.host.declinesToLead === true,
        heard: (node, declines) => this.#running?.host.heardWhetherDeclines(node, declines),
      },
      handler: {
        execute: (request, sink, requestId, routing) => {
          if (this.#running === undefined) sink.reply(requestId, STARTING);
          else this.#running.router.executeForPeer(request, sink, requestId, routing);
        },
      },
      limits: serverLimits,
    });
    this.#gossip = new ClusterGossip({
      env,
      self: config.id,
      network: this.#peers,
      onFatal: options.onFatal,
      options: gossipOptions(this.#timings),
      load: () => {
        const { engine, host } = this.#running!;
        return nodeLoad({ engine, host, stats: this.#stats, startedAtMs: this.#startedAtMs, version });
      },
      led: (note) => {
        for (const { group, isLeader, term } of this.#running!.host.shards) {
          if (isLeader && group !== SYSTEM_GROUP) note(shardOfGroup(group), term);
        }
      },
    });
    const info = { node: config.id, version, processId: process.pid };
    const nameOf = (keyspace: number) => this.#running?.keyspaces.nameOf(keyspaceId(keyspace)) ?? "";
    this.#audit = new AuditLog({
      fs: env.fs,
      clock: env.clock,
      log: env.log,
      directory: config.dataDirectory,
      nameOf,
    });
    this.#access = new AccessControl({
      audit: this.#audit,
      clock: env.clock,
      log: env.log,
      commands: NAMED_COMMANDS,
      requiresAuth: config.requireAuth === true,
      expectsUsers: config.joinToken !== undefined,
      ownHosts: [config.host, parseAddress(addressOf(config))?.host ?? config.host],
      nameOf,
      tokens: () => this.#running?.membership.facts.tokens ?? [],
    });
    const subscriptions = new Subscriptions();
    this.#calls = new RedisCallRunner({
      clock: env.clock,
      access: this.#access,
      info,
      limits: serverLimits,
      subscriptions,
    });
    this.#server = createServer({
      subscriptions,
      env,
      access: this.#access,
      handler: this.#access.forClients(this),
      peers: this.#peers,
      info,
      redirect: config.redirect ?? "forward",
      requiresTls: () => this.#enforcement.has("tls"),
      limits: serverLimits,
    });
  }

  /** What happens to the keys of this node's shards, for the Redis clients that have subscribed to it. */
  #observeKeys(): ReplicasDependencies["keyEvents"] {
    const { keyNotifications } = this.#server;
    keyNotifications.onWatch = () => this.#running?.replicas.watchKeys();
    return {
      get isWatching() {
        return keyNotifications.isWatching;
      },
      happened: (keyspace, key, event) => {
        const database = keyspace === undefined ? "0" : this.#running?.keyspaces.nameOf(keyspace);
        keyNotifications.happened(database ?? "", key, event);
      },
    };
  }

  start(): Promise<void> {
    this.#started = this.#start();
    return this.#started;
  }

  async #start(): Promise<void> {
    const fault = faultOfTimings({ ...DEFAULT_TIMING_OPTIONS, ...this.#config.timings });
    if (fault !== undefined) throw new StartError(fault);
    const listener = await this.#listen();
    try {
      this.#running = await this.#recover();
    } catch (error) {
      listener.close();
      throw error;
    }
    this.#audit.start();
    this.#running.reconciler.followFacts();
    this.#clock.start();
    this.#peers.start();
    this.#gossip.start();
  }

  async ready(): Promise<void> {
    const { host, membership, starts } = this.#running!;
    const isReady = () =>
      membership.appliedFacts !== undefined &&
      membership.knowsUsers &&
      upgradeOf(membership.facts, membership.programs)?.waitsFor.length !== 0 &&
      host.shards.every((shard) => shard.leader !== undefined);
    while (!isReady()) {
      if (this.#refusal !== undefined) {
        starts.markRefused();
        throw this.#refusal;
      }
      await new Promise<void>((resolve) => this.#env.clock.timer(this.#timings.tickMs, resolve));
    }
    const { isOpen, isExposed } = this.#accessStatus;
    if (isOpen && membership.facts.users.length > 0) {
      this.#env.log.warn(
        "the cluster has users, but this node gives unauthenticated clients full access: restart it with --require-auth",
      );
    } else if (isOpen && isExposed) {
      const { host } = this.#config;
      this.#env.log.warn(
        "every client that reaches this node may do everything: create users to prevent that",
        { host },
      );
    }
  }

  get #accessStatus(): AccessStatus {
    const { isOpenToAll, users } = this.#access;
    return {
      users: users.length,
      isOpen: isOpenToAll,
      isExposed: !isLoopback(this.#config.host),
      requires: this.#enforcement.names,
    };
  }

  /** Enforces the cluster's requirements, and returns whether one is new. Throws `StartError` if this node cannot. */
  #inherit(required: readonly string[]): boolean {
    if (!this.#enforcement.inherit(required)) return false;
    if (this.#enforcement.has("auth")) this.#access.requireAuth();
    this.#env.clock.endOfTurn(() => this.#server.sweep());
    return true;
  }

  get #lastStart(): LastStart {
    return lastStartOf(this.#config, this.#enforcement.names);
  }

  waitsFor(): string | undefined {
    if (this.#running === undefined) return undefined;
    const { clock } = this.#env;
    return waitingText({
      members: this.#running.membership.nodes,
      peers: this.#peers.status(),
      uptimeMs: clock.nowMs() - this.#startedMs,
      wallMs: clock.wallMs(),
    });
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    // `start` reports its own failure.
    await this.#started.catch(() => {});
    const running = this.#running;
    if (running === undefined) return;
    await running.host.handOver();
    await this.#server.stop();
    this.#gossip.stop();
    this.#peers.stop();
    this.#isDisconnected = true;
    await running.host.stop();
    await running.leaderless.stop();
    running.replicas.readings.closeAll();
    // With everything in tables, the next start has no log to replay. A flush to a full disk would never end.
    if (running.host.readOnlyReason === undefined) await running.engine.flush();
    await running.engine.close();
    running.logStore.close();
    this.#audit.stop();
    running.lock.release();
    await this.#env.background.close();
  }

  execute(request: ClientRequest, sink: ReplySink, requestId: number, routing: Routing): void {
    if (this.#running === undefined) sink.reply(requestId, STARTING);
    else if (this.#isDisconnected) sink.reply(requestId, STOPPED);
    else this.#running.router.execute(request, sink, requestId, routing);
  }

  answerAtOnce(request: Get): ClientResponse | undefined {
    return this.#isDisconnected ? undefined : this.#running?.router.answerAtOnce(request);
  }

  received(group: GroupId, message: GroupMessage, sentMs: number): void {
    this.#running?.host.received(group, message, sentMs);
  }

  reported(reports: readonly ConfigurationReport[]): void {
    this.#running?.reconciler.recordReports(reports);
  }

  /** Whether a message to the node has a chance: it is connected, and gossip does not take it for dead. */
  #isReachable(node: NodeId): boolean {
    return this.#connected.has(node) && this.#gossip.view.stateOf(node) !== "dead";
  }

  connected(node: NodeId): void {
    this.#connected.add(node);
    this.#directory.connected(node);
    this.#running?.host.connected(node);
    this.#gossip.connectionChanged(node);
  }

  disconnected(node: NodeId): void {
    this.#connected.delete(node);
    this.#running?.leaderless.host?.disconnected(node);
    this.#running?.host.disconnected(node);
    this.#gossip.connectionChanged(node);
  }

  #hello(): PeerHello {
    const { membership, starts } = this.#running!;
    const hello = {
      ...membership.hello(),
      runId: this.#runId,
      starts: starts.own,
      requires: this.#enforcement.names,
    };
    return this.#env.transport.certificate === undefined ? hello : { ...hello, takesTls: true };
  }

  #admit(hello: PeerHello): Refusal | undefined {
    if (this.#running === undefined) return STARTING;
    const { host, membership, starts } = this.#running;
    const refusal = starts.validate(hello) ?? membership.admit(hello);
    if (refusal !== undefined) return refusal;
    if (starts.missingStart(hello) !== undefined) {
      for (const shard of host.shards) shard.forgetProgress(hello.node);
    }
    try {
      starts.record(hello);
    } catch (error) {
      this.#options.onFatal(error as Error);
    }
    return undefined;
  }

  #refusedBy(peer: NodeId, error: ErrorName, message: string): void {
    if (error === "REMOVED") this.#directory.refusedAsRemoved(peer, message);
    const reason = this.#running?.membership.refused(peer, error, message);
    if (reason === undefined) return;
    const isRemoved = error === "REMOVED";
    if (isRemoved) this.#running?.identityFile.saveRemoval();
    this.#refusal = new StartError(reason, { isRemoved });
    if (isRemoved) this.#options.onRemoved?.(reason);
  }

  /** The members that have not proven their identity to this node. */
  #faultOfPeers({ nodes }: Membership): string | undefined {
    const unproven = nodes.filter(({ id }) => id !== this.#config.id && !this.#peers.isProven(id));
    if (unproven.length === 0) return undefined;
    return `${unproven.map(({ id }) => id).join(", ")} must be connected, and be started with a certificate or with --cluster-secret-file`;
  }

  async #listen(): Promise<Listener> {
    const { host, port } = this.#config;
    try {
      return await this.#server.listen(host, port);
    } catch (error) {
      throw new StartError((error as Error).message, { cause: error });
    }
  }

  async #recover(): Promise<Running> {
    const { fs } = this.#env;
    const directory = this.#config.dataDirectory;
    makeDurableDirectory(fs, directory);
    const lock = fs.lock(`${directory}/${LOCK_FILE}`);
    if (lock === undefined) {
      throw new StartError(
        `the data directory ${directory} is in use by another process; name another one with --data`,
      );
    }
    try {
      const { identity: known, isNew, newSeeds } = readIdentity(this.#env, this.#config, this.#program);
      const { promiseMs } = this.#timings;
      // The port is open already, so the saved protection must apply before the first `await`.
      this.#inherit(requiredIn(known.facts.requirements));
      this.#access.learn(known.facts.users, false);
      await this.#refuseOtherCluster(known, newSeeds);
      const identity = { ...known, promiseMs, lastStart: this.#lastStart };
      if (known.promiseMs > promiseMs) await this.#waitOutPromise(known.promiseMs);
      if (isNew || known.promiseMs !== promiseMs) writeIdentity(fs, directory, identity);
      else if (newSeeds.length > 0 || !Bun.deepEquals(known.lastStart, identity.lastStart)) {
        this.#saveLastStart(identity);
      }
      return await this.#build(lock, await this.#join(identity));
    } catch (error) {
      lock.release();
      const isExpected = [LogDamageError, LogSyncError, StorageError, FileError].some(
        (kind) => error instanceof kind,
      );
      throw isExpected ? new StartError((error as Error).message, { cause: error }) : error;
    }
  }

  /** A node can start with a full disk. It is then told the same again, or comes back where it was before. */
  #saveLastStart(identity: Identity): void {
    try {
      writeIdentity(this.#env.fs, this.#config.dataDirectory, identity);
    } catch (error) {
      if (!isShortage(error)) throw error;
      this.#env.log.warn(
        "cannot save the address, labels and security settings now: repeat their flags at the next start",
        { error },
      );
    }
  }

  /** `--join` with an address that this node does not know must lead to its own cluster. Nodes that do not answer may be down. */
  async #refuseOtherCluster({ facts }: Identity, newSeeds: readonly string[]): Promise<void> {
    const known = Object.values(facts.nodes).map(({ address }) => address);
    const unknown = newSeeds.filter((seed) => !known.includes(seed));
    if (facts.clusterId === "" || unknown.length === 0) return;
    const found = await findCluster(this.#env, unknown);
    if (found === undefined || found.clusterId === "" || found.clusterId === facts.clusterId) return;
    throw new StartError(
      `the data directory ${this.#config.dataDirectory} belongs to cluster ${facts.clusterId}, but --join ${unknown.join(",")} leads to cluster ` +
        `${found.clusterId}; nothing was changed. Omit --join, or name another directory with --data`,
    );
  }

  /** With its former settings the node promised leaders a longer lease, which they may still rely on. */
  async #waitOutPromise(promiseMs: number): Promise<void> {
    await new Promise<void>((resolve) => this.#env.clock.timer(2 * promiseMs, resolve));
  }

  /** Asks a cluster to admit this node, if it neither belongs to one nor bootstraps one. */
  async #join(identity: Identity): Promise<Identity> {
    const { node, incarnation, seeds, initialMembers, facts } = identity;
    if (initialMembers.length > 0 || facts.clusterId !== "") return identity;
    const hasProof = this.#env.transport.certificate !== undefined || this.#options.secrets !== undefined;
    if (this.#config.joinToken !== undefined && !hasProof) {
      throw new StartError(
        "a cluster with users admits only nodes that prove their identity: also start this one with --tls-cert, --tls-key and " +
          "--tls-ca, or with --cluster-secret-file",
      );
    }
    const request = {
      node,
      incarnation,
      address: addressOf(this.#config),
      labels: this.#config.labels ?? {},
      program: this.#program,
    };
    const cluster = await joinCluster(
      this.#env,
      seeds,
      request,
      () => this.#isStopping,
      this.#config.joinToken,
    );
    if (cluster === undefined) throw new StartError(`${node} was stopped before it could join`);
    this.#inherit(cluster.requires ?? []);
    const joined = { ...identity, facts: factsOfJoined(cluster), lastStart: this.#lastStart };
    writeIdentity(this.#env.fs, this.#config.dataDirectory, joined);
    return joined;
  }

  async #build(lock: FileLock, identity: Identity): Promise<Running> {
    const env = this.#env;
    const { id, dataDirectory, members, labels = {} } = this.#config;
    const { leaseMs, promiseMs, tickMs } = this.#timings;
    const { onFatal } = this.#options;
    const address = addressOf(this.#config);
    const initialMembers = identity.initialMembers.map((member) => member.id);
    const moveLimits = moveLimitsOf(this.#config);
    const identityFile = new IdentityFile(env, dataDirectory, identity, onFatal);

    const seals = new SealTracker();
    const engineOptions = { ...ENGINE_LIMITS, ...this.#options.engine, onFatal };
    const engine = await openLsm(env, `${dataDirectory}/engine`, engineOptions, seals);
    const logStore = LogStore.open(env, `${dataDirectory}/raft-log`, this.#options.log);
    const buffer = new ApplyBuffer(engine);
    const starts = new StartHistory(env, dataDirectory, this.#runId, this.#config.supersedeStart);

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
      facts: identity.facts,
      lost: identity.lost,
      place: initialReplicaSets,
      lease: { leaseMs, promiseMs },
      isInGroup: (node) => host.shards.some((shard) => shard.hasMember(node)),
      program: this.#program,
    });
    this.#access.learn(membership.facts.users, membership.knowsUsers);
    const systemMachine = new SystemMachine((facts) => {
      keyspaces.learn(facts.keyspaces);
      if (membership.learn(facts)) identityFile.saveFacts(membership.savedFacts);
      if (membership.knowsUsers && this.#inherit(requiredIn(membership.facts.requirements))) {
        identityFile.saveLastStart(this.#lastStart);
      }
      const haveUsersChanged = this.#access.learn(membership.facts.users, membership.knowsUsers);
      if (haveUsersChanged) env.clock.endOfTurn(() => this.#server.sweep());
    });
    const host: ShardHost = new ShardHost({
      env,
      self: id,
      desiredMembers: (group) => membership.desiredMembers(group),
      leaderPreference: (group) => membership.leaderPreference(group),
      mayTakePart: () => membership.mayTakePart,
      isTimeSettled: () => this.#clock.isSettled,
      timings: this.#timings,
      engine,
      buffer,
      logStore,
      seals,
      stats: this.#stats,
      logBytesMax: this.#options.logBytesMax ?? DEFAULT_LIMITS.logBytesMax,
      waitingRequestsMax: this.#waiting.requestsMax,
      network: this.#peers,
      onFatal,
      onTick: () => {
        this.#clock.check();
        reconciler.tick();
      },
      onMaintenance: () => reconciler.maintain(),
    });
    const leaderless = createQuorumService({
      env,
      clock: this.#clock,
      self: id,
      incarnation: identity.incarnation,
      directory: `${dataDirectory}/quorum`,
      engineOptions,
      repair: this.#options.repair ?? DEFAULT_REPAIR,
      features: featuresAt(() => membership.facts.featureLevel.level),
      host,
      keyspaces: () => keyspaces,
      network: this.#peers,
      isReachable: (node) => this.#isReachable(node),
      requestTimeoutMs: this.#timings.requestTimeoutMs,
      onFatal,
    });
    const replicas = new Replicas({
      env,
      clock: this.#clock,
      self: id,
      address,
      initialMembers,
      timings: this.#timings,
      replication: this.#options.replication ?? DEFAULT_LIMITS.replication,
      waitingRequestsMax: this.#waiting.requestsMax,
      snapshots: this.#options.snapshots ?? DEFAULT_SNAPSHOT_SIZES,
      sendBytesPerSecond: moveLimits.bytesPerSecond,
      pauses: new PauseDetector(env.clock, tickMs),
      engine,
      logStore,
      host,
      membership,
      systemMachine,
      buffer,
      stats: this.#stats,
      calls: this.#calls,
      keyEvents: this.#observeKeys(),
      slotOfKeyspace: (keyspace) => keyspaces.slotOf(keyspace),
      leaderless,
      areFactsSaved: () => identityFile.facts === membership.savedFacts,
      program: this.#program,
      send: (group, message) => this.#peers.send(group, message),
      fail: onFatal,
    });
    const keyspaces: Keyspaces = new Keyspaces({
      host,
      machineOf: (group) => replicas.machineOf(group),
      onQuorumChange: (live, next) => leaderless.keepKeyspaces(live, next, encodeObject(keyspaces.facts)),
    });
    const placement = createPlacement({
      host,
      membership,
      clock: env.clock,
      log: env.log,
      heard: this.#gossip.view,
      lostAfterMs: this.#timings.lostAfterMs,
      limits: moveLimits,
    });
    const discovery = new Discovery({
      env,
      self: id,
      peers: this.#peers,
      membership,
      seeds: identity.seeds,
      onFatal,
    });
    const recovery = new Recovery({
      self: id,
      host,
      membership,
      log: env.log,
      isConnected: (node) => this.#peers.isConnected(node),
      save: (lost) => identityFile.saveLost(lost),
      shutOut: () => reconciler.followFacts(),
    });
    const administrators = new Administrators(
      () => membership.facts.users,
      this.#access.known,
      env.transport.certificate !== undefined,
    );
    const requirements = new Requirements({
      facts: () => membership.facts,
      enforcedBy: (node) => (node === id ? this.#enforcement.names : this.#peers.helloOf(node)?.requires),
      hasAdministrator: () => administrators.exist,
    });
    const router = this.#buildRouter({
      administrators,
      requirements,
      engine,
      host,
      keyspaces,
      leaderless,
      logStore,
      membership,
      placement,
      recovery,
      replicas,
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
      placement,
      discovery,
      requirements,
      directory: this.#directory,
      peers: this.#peers,
      gossip: this.#gossip,
      onFactsChanged: () => router.factsChanged(),
    });

    replicas.recover();
    host.start();
    return {
      lock,
      engine,
      logStore,
      host,
      bootstrap,
      starts,
      identityFile,
      membership,
      replicas,
      discovery,
      reconciler,
      router,
      leaderless,
      keyspaces,
    };
  }

  get #waiting(): WaitingLimits {
    return this.#options.waiting ?? DEFAULT_LIMITS.waiting;
  }

  #buildRouter({
    administrators,
    requirements,
    engine,
    host,
    keyspaces,
    leaderless,
    logStore,
    membership,
    placement,
    recovery,
    replicas,
  }: Pick<Running, "engine" | "host" | "leaderless" | "logStore" | "membership" | "replicas"> & {
    readonly keyspaces: Keyspaces;
    readonly placement: Placement;
    readonly recovery: Recovery;
    readonly administrators: Administrators;
    readonly requirements: Requirements;
  }): Router {
    const { id } = this.#config;
    const { clock } = this.#env;
    const { view } = this.#gossip;
    const snapshots = replicas.readings;
    const leaders = new LeaderHints({
      self: id,
      host,
      holdersOf: (shard) => membership.contactsFor(shard),
      isConnected: (node) => this.#peers.isConnected(node),
      heardOf: (shard) => view.leaderHintOf(shard),
    });
    const raftMode = new RaftMode({
      self: id,
      clock,
      host,
      leaders,
      stats: this.#stats,
      addressOf: (node) => membership.addressOf(node),
      waitsFor: () => this.waitsFor(),
    });
    const quorumMode = createQuorumMode({
      self: id,
      host,
      service: leaderless,
      replicasOf: (shard) => membership.contactsFor(shard),
      isReachable: (node) => this.#isReachable(node),
      addressOf: (node) => membership.addressOf(node),
    });
    const forwarder = new Forwarder({
      self: id,
      clock,
      limits: {
        ...DEFAULT_LIMITS.forwarding,
        waitMs: this.#timings.forwardWaitMs,
        silentMs: this.#timings.electionTicks * this.#timings.tickMs,
        bytesMax: this.#waiting.forwardedBytesMax,
      },
      network: this.#peers,
      modeOf: (keyspace) =>
        keyspace !== undefined && keyspaces.quorumSettings(keyspace) !== undefined ? quorumMode : raftMode,
    });
    const status = () =>
      nodeStatus({
        self: { id, address: addressOf(this.#config) },
        version: this.#program.version,
        featureLevel: () => membership.facts.featureLevel.level,
        clusterId: () => membership.facts.clusterId,
        uptimeMs: () => clock.nowMs() - this.#startedMs,
        peers: () =>
          this.#peers.status().map((peer) => ({ ...peer, state: view.stateOf(peer.id) ?? "alive" })),
        connections: () => this.#server.connections,
        queues: () => [
          ...this.#server.queues,
          forwarder.queue,
          ...router.queues,
          ...host.queues,
          ...this.#peers.queues,
          snapshots.queue,
        ],
        host,
        stats: this.#stats,
        engine,
        logStore,
        clock: this.#clock,
        certificate: () => this.#env.transport.certificate,
        requiresTls: this.#enforcement.has("tls"),
        access: () => this.#accessStatus,
        memoryUse: this.#env.memoryUse,
        leaderless: () => leaderless.status,
      });
    const topology = topologyOf(host, membership, leaders, view);
    const router: Router = new Router({
      shards: () => membership.replicaSets.length,
      clock,
      forwarder,
      newKeyspaceWaitMs: this.#timings.forwardWaitMs,
      scanLimits: DEFAULT_LIMITS.scans,
      snapshots,
      topology: (request) =>
        topology.answer(request, this.#clock.isSettled ? this.#clock.wallMs() : undefined),
      administration: new Administration({
        log: this.#env.log,
        self: id,
        clock,
        host,
        membership,
        keyspaces,
        leaders,
        network: this.#peers,
        placement,
        recovery,
        leaderless,
        administrators,
        requirements,
        users: new Users({
          clock,
          access: this.#access,
          facts: () => membership.facts,
          faultOfPeers: () => this.#faultOfPeers(membership),
          randomText: () => `${randomId(this.#env.random)}${randomId(this.#env.random)}`,
        }),
        timeoutMs: this.#timings.requestTimeoutMs,
      }),
      access: this.#access,
      keyspaces,
      redisClients: (request, sink, requestId) => {
        if (request.node === id) this.#server.askRedisClients(request, sink, requestId);
        else this.#peers.forward(request.node, request, sink, requestId);
      },
      features: featuresAt(() => membership.facts.featureLevel.level),
      nodeStatus: () => ({ kind: "nodeStatus", status: status() }),
      clusterStatus: (sink, requestId) => {
        new StatusCollector({
          clock,
          network: this.#peers,
          members: listedMembers(membership).map(({ id: node, address }) => ({
            id: node,
            address,
            state: view.stateOf(node) ?? "alive",
            load: view.loadOf(node),
            standing: membership.facts.nodes[node]?.state ?? "member",
          })),
          sets: membership.replicaSets,
          replicas: membership.facts.settings.replicas,
          outlook: (heldOf) => placement.outlook(heldOf),
          own: status(),
          levels: {
            featureLevel: membership.facts.featureLevel.level,
            upgrade: upgradeOf(membership.facts, membership.programs),
          },
          requirements: membership.facts.requirements,
          deadlineMs: this.#timings.statusTimeoutMs,
          sink,
          requestId,
        });
      },
    });
    return router;
  }
}
