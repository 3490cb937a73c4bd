/**
 * Runs requests: chooses the node, handles the answer, and retries until the deadline. Each promise therefore
 * settles, whatever the network does. It is safe to retry
 *
 * - reads, administrative requests, and the opening of a session;
 * - a write that was never sent, or whose error says that nothing was done;
 * - a write with an unknown outcome, if it has a session stamp, because the shard executes a stamp once;
 * - any write to a leaderless keyspace except an increment, because a late attempt loses against later
 *   writes.
 *
 * An atomic request whose keys belong to several groups goes to the coordinator. If the client has sent it to
 * one group instead, it waits for that group's CROSS_SHARD error before it turns to the coordinator.
 * Otherwise both the group and the coordinator might execute the request.
 */

import { describeRequest } from "../../protocol/client/request-kinds.ts";
import { refusalOfSize } from "../../protocol/client/request-size.ts";
import { withoutSiblings } from "../../protocol/client/siblings.ts";
import { ERRORS, type ErrorName, type ProtocolError } from "../../protocol/errors.ts";
import { shardId } from "../../protocol/ids.ts";
import { SLOTS } from "../../protocol/limits.ts";
import type { ClientResponse, ErrorResponse, Topology } from "../../protocol/messages.ts";
import type { ShardRange } from "../../protocol/shard-range.ts";
import { shardOfSlot, slotOf } from "../../protocol/slots.ts";
import type { StepLimits } from "../../protocol/step-limits.ts";
import type { Timer } from "../env/env.ts";
import type { Random } from "../lib/prng.ts";
import { SESSION, SHARDED_TOPOLOGY } from "./answers.ts";
import { atCaller, callSite } from "./call-site.ts";
import { ClusterTime } from "./cluster-time.ts";
import {
  type ConnectFailure,
  type ConnectionEnv,
  type ConnectionOptions,
  type ConnectionOwner,
  NOT_LISTENING,
  NodeConnection,
} from "./connection.ts";
import { Deadlines } from "./deadlines.ts";
import { FlotillaError, type Outcome, outcomeInWords } from "./errors.ts";
import { ForwardingNodes } from "./forwarding-nodes.ts";
import { LeaderSearch } from "./leader-search.ts";
import {
  type Answer,
  type Outgoing,
  PendingClientRequest,
  type RequestSession,
  type Route,
} from "./pending-request.ts";
import { ReplicaChoice, type ReplicaState } from "./replica-choice.ts";
import { type SessionOwner, ShardSession } from "./session.ts";
import { TopologyCache } from "./topology-cache.ts";
import { WriteWindow } from "./write-window.ts";

export interface ClientEnv extends ConnectionEnv {
  readonly random: Random;
}

/** Statistics on how often a client's requests were redirected. */
export interface ClientCounts {
  /** Requests on keys and shards since the client was opened. */
  readonly requests: number;
  /** The number of requests that got at least one NOT_LEADER response. */
  readonly redirected: number;
}

/** `ClientOptions` with the defaults filled in. */
export interface RunnerOptions {
  readonly addresses: readonly string[];
  readonly requestTimeoutMs: number;
  readonly connectTimeoutMs: number;
  readonly quietMs: number;
  readonly silenceMs: number;
  readonly sessions: boolean;
  readonly sessionWindow: number;
  readonly login: ConnectionOptions["login"];
}

export const BACKOFF_FIRST_MS = 5;
export const BACKOFF_MAX_MS = 250;
/**
 * While the client knows no leader, a few requests retry to find one. The other requests wait for the result,
 * at most this long. Then they retry too, in case a node can forward them.
 */
const HELD_MS = 2000;
/**
 * The client follows this many redirects of a request without a delay. After that it backs off, because the
 * nodes evidently do not know the current leader.
 */
const REDIRECTS_AT_ONCE = 3;
/**
 * After this many redirects of a request to an unreachable leader, the client asks the redirecting node to
 * forward its requests. The cluster would have replaced a dead leader by then, so the leader is probably
 * alive and only cut off from this client.
 */
const REDIRECTS_BEFORE_FORWARDING = 8;
/**
 * A silent leader with more than this many unanswered requests is probably just busy. The requests then stay
 * with that leader until a new one is known, because followers would only redirect the client back.
 */
const BACKLOG_REQUESTS = 512;
/**
 * How often a leaderless write is moved away from a silent node. Each attempt gives all replicas work, so
 * unlimited attempts would keep busy nodes silent. One move is too few if two nodes pause together.
 */
const SILENT_ATTEMPTS_MAX = 2;
/** Failures cause a fetch of the topology, but no more often than this. */
const REFRESH_EVERY_MS = 50;
/** The interval at which the client tries to reconnect to nodes that are down, while other nodes serve it. */
const REVIVE_EVERY_MS = 500;
/**
 * While a node forwards the client's requests, the interval between reconnects doubles up to this limit,
 * because the other nodes may never be reachable from this client.
 */
const REVIVE_EVERY_MS_MAX = 30_000;

export class RequestRunner implements ConnectionOwner, SessionOwner {
  /** The callbacks to run when the client is closed. */
  readonly onClose = new Set<() => void>();
  /**
   * A request that awaits its response on an open connection may exceed its timeout by this much, but gets no
   * further attempt. Over a slow link, a repetition would only queue up behind the first response.
   */
  overdueMsMax = 0;
  readonly #env: ClientEnv;
  readonly #options: RunnerOptions;
  readonly #topology: TopologyCache;
  readonly #connections = new Map<string, NodeConnection>();
  readonly #deadlines: Deadlines<PendingClientRequest>;
  #sessions: (ShardSession | undefined)[] = [];
  /**
   * The unanswered `openSession` requests. They are kept so that a write that times out while it waits for
   * its session can report their last error.
   */
  readonly #openings = new Map<RequestSession, PendingClientRequest>();
  #refreshing: Promise<void> | undefined;
  /**
   * The address of the node that pushes topology changes to this client. One node is enough: if a change is
   * missed, the client learns of it from a redirect.
   */
  #subscribedAt: string | undefined;
  /** The node that gets all requests while it is up, because another one has demanded a login. */
  #acceptedAt: string | undefined;
  #refreshedMs = Number.NEGATIVE_INFINITY;
  /** Whether a connection was lost since all nodes were last reached. */
  #hasDownNodes = false;
  #revivedMs = Number.NEGATIVE_INFINITY;
  #reviveEveryMs = REVIVE_EVERY_MS;
  #closed = false;
  readonly #search: LeaderSearch;
  readonly #forwarding = new ForwardingNodes((address, forward) => this.#setForwarding(address, forward));
  readonly #replicaChoice = new ReplicaChoice();
  /** The cluster's time, as learned from the topology and from the responses of leaderless keyspaces. */
  readonly #time = new ClusterTime();
  /** For each shard, a limit on the writes to leaderless keyspaces that are in flight. */
  readonly #windows: (WriteWindow | undefined)[] = [];
  #routed = 0;
  #misrouted = 0;

  constructor(options: RunnerOptions, env: ClientEnv) {
    this.#options = options;
    this.#env = env;
    this.#topology = new TopologyCache(options.addresses, env.random.below(options.addresses.length));
    this.#deadlines = new Deadlines<PendingClientRequest>(env.clock, (pending) => this.#expire(pending));
    this.#search = new LeaderSearch(env.clock, () => this.#refresh());
  }

  /** The number of shards; 0 before the first topology. */
  get shards(): number {
    return this.#topology.shards;
  }

  get scanRanges(): readonly ShardRange[] {
    return this.#topology.groups;
  }

  /** As of the latest topology. */
  get limits(): StepLimits {
    return this.#topology.limits;
  }

  slotOf(key: Uint8Array): number {
    return slotOf(key);
  }

  get requestTimeoutMs(): number {
    return this.#options.requestTimeoutMs;
  }

  get isClosed(): boolean {
    return this.#closed;
  }

  get counts(): ClientCounts {
    return { requests: this.#routed, redirected: this.#misrouted };
  }

  /**
   * Set if the client has never reached the cluster, and at every address nothing listens, the TLS settings
   * or the protocol versions do not match, or the login was refused.
   */
  get connectFailure(): ConnectFailure | undefined {
    if (this.shards > 0) return undefined;
    const failures = this.#options.addresses.map((address) => this.#connections.get(address)?.connectFailure);
    if (failures.includes(undefined)) return undefined;
    return failures.find((failure) => failure !== NOT_LISTENING) ?? NOT_LISTENING;
  }

  nowMs(): number {
    return this.#env.clock.nowMs();
  }

  timer(delayMs: number, callback: () => void): Timer {
    return this.#env.clock.timer(delayMs, callback);
  }

  endOfTurn(callback: () => void): void {
    this.#env.clock.endOfTurn(callback);
  }

  pause(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.timer(delayMs, resolve));
  }

  /** A random number of 53 bits, which is practically unique. */
  drawToken(): number {
    const { random } = this.#env;
    return random.below(2 ** 21) * 2 ** 32 + random.below(2 ** 32);
  }

  /**
   * Sends a request, with retries. Rejects with a `FlotillaError`. If `route` names a slot, the caller must
   * have fetched the topology first.
   */
  async run<T>(request: Outgoing, answer: Answer<T>, route: Route): Promise<T> {
    const site = this.#deadlines.isEmpty ? callSite() : undefined;
    try {
      return await new Promise<T>((resolve, reject) => {
        this.#start(
          new PendingClientRequest(request, answer, route, resolve as (value: unknown) => void, reject),
        );
      });
    } catch (error) {
      throw atCaller(error as FlotillaError, site);
    }
  }

  /**
   * Fetches the topology, or joins a fetch in progress. Rejects if no node answers in time with a
   * topology that has shards.
   */
  refresh(): Promise<void> {
    const known = this.#topology.view;
    const request = { kind: "topology", known, subscribe: this.#subscribedAt === undefined } as const;
    this.#refreshing ??= this.run(request, SHARDED_TOPOLOGY, "any")
      .then((topology) => this.#learn(topology))
      .finally(() => {
        this.#refreshing = undefined;
        this.#refreshedMs = this.#env.clock.nowMs();
      });
    return this.#refreshing;
  }

  /**
   * Returns the address of the leader of `slot`. If the leader is unknown, down or equal to `failed`, returns
   * another node, preferably one that this client has reached before.
   */
  addressFor(slot: number, failed: string | undefined): string {
    const isUsable = (address: string): boolean => address !== failed && this.#isUsable(address);
    const leader = this.#topology.leaderOf(shardOfSlot(slot, this.shards));
    if (leader !== undefined && isUsable(leader)) return leader;
    const isProven = (address: string): boolean =>
      isUsable(address) && this.#connections.get(address)?.wasReady === true;
    return this.#topology.nextAddress(this.#topology.addresses.some(isProven) ? isProven : isUsable);
  }

  /**
   * Notes that the node at `address` demands a login. Only the nodes on its own machine accept a client
   * without one, so the node that sent the topology forwards the requests from now on. Returns whether
   * another attempt may succeed there.
   */
  avoid(address: string): boolean {
    const accepting = this.#subscribedAt ?? this.#acceptedAt;
    if (this.#options.login !== undefined || accepting === undefined || accepting === address) return false;
    this.#acceptedAt = accepting;
    this.#forwarding.enable(accepting);
    return true;
  }

  /** Closes all connections. Requests in flight fail. */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    for (
      let pending = this.#deadlines.takeFirst();
      pending !== undefined;
      pending = this.#deadlines.takeFirst()
    ) {
      pending.problem = "the client was closed";
      this.#giveUp(pending);
    }
    this.#deadlines.stop();
    this.#search.stop();
    for (const connection of this.#connections.values()) connection.close();
    this.#connections.clear();
    for (const listener of this.onClose) listener();
  }

  // The methods of `ConnectionOwner`, which connections call.

  answered(pending: PendingClientRequest, found: ClientResponse): void {
    // The response to a get may hold all concurrent values (siblings), of which the caller expects one.
    const response = pending.answer.kind === "value" ? withoutSiblings(found) : found;
    const clock = pending.isLeaderless ? found.clock : undefined;
    if (clock !== undefined) {
      this.#time.passed(clock);
      this.#time.heard(found.timeMs ?? 0, this.#env.clock.nowMs());
    }
    const { address } = pending.connection!;
    pending.connection = undefined;
    if (pending.request.kind === "topology" && pending.request.subscribe) this.#subscribed(response, address);
    if (pending.answer === SHARDED_TOPOLOGY && isUnfounded(response)) {
      pending.problemCode = "UNAVAILABLE";
      pending.problem = `${address} says that the cluster is bootstrapping and has no shards yet`;
      this.#retryLater(pending);
    } else if (response.kind === pending.answer.kind) {
      this.#settle(pending);
      // Replace a snapshot's address, so that its pages take the same route as the request that opened it.
      pending.resolve(
        pending.answer.pick(response.kind === "snapshot" ? { ...response, address } : response),
      );
    } else if (response.kind === "unchanged" && pending.request.kind === "topology") {
      this.#settle(pending);
      pending.resolve(undefined);
    } else if (response.kind === "error") {
      this.#refused(pending, response, address);
    } else {
      pending.problem = `${address} sent "${response.kind}", which is not a response to this request`;
      this.#doubt(pending);
      this.#fail(pending, "INTERNAL");
    }
  }

  pushed(response: ClientResponse, address: string): void {
    if (response.kind !== "topology" || address !== this.#subscribedAt || isUnfounded(response)) return;
    this.#learn(response.topology);
  }

  unreachable(address: string): void {
    this.#hasDownNodes = true;
    this.#topology.forgetNode(address);
    this.#forwarding.disconnected(address);
    if (this.#subscribedAt === address) this.#subscribedAt = undefined;
    this.#refreshSoon();
  }

  quiet(pending: PendingClientRequest, address: string): void {
    if (pending.settled || pending.address !== undefined) return;
    const isSent = pending.connection!.has(pending);
    // A long response may pause, for example after packet loss. So wait until the connection counts as lost.
    if (isSent && this.overdueMsMax > 0) return;
    // Do not resend a `changeUser`. If the first attempt has revoked this client's own permissions, the
    // second would be denied, although the change has succeeded.
    if (isSent && pending.request.kind === "changeUser") return;
    const mayHaveHappened = pending.isChange && isSent;
    if (mayHaveHappened && pending.session === undefined && !pending.canRepeat) return;
    const { silentNodes = [] } = pending;
    if (mayHaveHappened && pending.isLeaderless && silentNodes.length >= SILENT_ATTEMPTS_MAX) return;
    // A node that the request has left was only busy, perhaps with this request. Then it would silence each
    // node in turn, and never get an answer.
    const needsLeader = pending.slot >= 0 && !isForAnyReplica(pending);
    if (isSent && !needsLeader && silentNodes.some(this.#isUsable)) return;
    // Likewise, a leader that has answered again since the request left it is only slow.
    if (isSent && silentNodes.includes(address)) return;
    const others = this.#topology.addresses.some((other) => other !== address && this.#isUsable(other));
    if (!others) return;
    // Stop treating the silent node as the leader. If it is down, the other nodes will elect a new one.
    if (pending.slot >= 0) this.#topology.forgetLeader(this.#shardOf(pending), address);
    this.#refreshSoon();
    const hasBacklog = this.#connections.get(address)!.waiting > BACKLOG_REQUESTS;
    if (isSent && hasBacklog && !isForAnyReplica(pending) && this.#lacksLeader(pending)) return;
    if (mayHaveHappened) this.#doubt(pending);
    if (isSent) pending.silentNodes = [...silentNodes, address];
    pending.problemCode = "TIMEOUT";
    pending.problem = `${address} is silent`;
    pending.connection!.forget(pending);
    this.#dispatch(pending);
  }

  unsendable(pending: PendingClientRequest, error: ProtocolError): void {
    pending.problem = error.message;
    this.#fail(pending, error.error);
  }

  undelivered(pending: PendingClientRequest, address: string, sent: boolean, error: Error): void {
    pending.connection = undefined;
    pending.problemCode = sent ? "TIMEOUT" : "UNAVAILABLE";
    pending.problem = sent ? `the connection to ${address} was lost (${error.message})` : error.message;
    if (sent) this.#doubt(pending);
    if (pending.address !== undefined || !this.#mayRetry(pending) || this.connectFailure !== undefined) {
      this.#fail(pending, pending.problemCode);
    } else if (pending.attempts === 1 && isForAnyReplica(pending)) this.#dispatch(pending);
    else this.#retryLater(pending);
  }

  #subscribed(response: ClientResponse, address: string): void {
    if (response.kind === "topology" || response.kind === "unchanged") this.#subscribedAt = address;
  }

  #learn(topology: Topology | undefined): void {
    if (topology !== undefined) {
      this.#time.heard(topology.timeMs ?? 0, this.#env.clock.nowMs());
      // `replace` returns true if the nodes now belong to a different cluster, which lacks the old sessions.
      if (this.#topology.replace(topology)) this.#sessions = [];
      this.#closeOldConnections();
    }
    // Retry the waiting requests even if the topology is unchanged: their leader may be reachable again.
    this.#retryFound();
  }

  /** Closes the connections to nodes that have left the cluster, unless they have unanswered requests. */
  #closeOldConnections(): void {
    const { addresses } = this.#topology;
    for (const [address, connection] of this.#connections) {
      if (connection.waiting > 0 || addresses.includes(address)) continue;
      connection.close();
      this.#connections.delete(address);
      this.#forwarding.disconnected(address);
      if (this.#subscribedAt === address) this.#subscribedAt = undefined;
    }
  }

  // The methods of `SessionOwner`, which sessions call.

  openSession(session: ShardSession): void {
    const slot = Math.ceil((session.shard * SLOTS) / this.#topology.shards);
    const request = { kind: "openSession", shard: shardId(session.shard) } as const;
    new Promise<number>((resolve, reject) => {
      const opening = new PendingClientRequest(
        request,
        SESSION,
        { slot },
        resolve as (value: unknown) => void,
        reject,
      );
      this.#openings.set(session, opening);
      this.#start(opening);
    })
      .finally(() => this.#openings.delete(session))
      .then(
        (id) => session.opened(id),
        (error: FlotillaError) => {
          for (const pending of session.failed()) {
            if (pending.settled) continue;
            pending.problem = error.message;
            this.#fail(pending, error.code);
          }
        },
      );
  }

  admitted(pending: PendingClientRequest): void {
    this.#dispatch(pending);
  }

  #start(pending: PendingClientRequest): void {
    if (this.#closed) {
      pending.problem = "the client is closed";
      pending.reject(this.#error(pending, "UNAVAILABLE"));
      return;
    }
    const refusal = refusalOfSize(pending.request, this.#topology.limits);
    if (refusal !== undefined) {
      pending.problem = refusal.message;
      pending.reject(this.#error(pending, refusal.error));
      return;
    }
    if (pending.slot >= 0) this.#routed++;
    pending.deadlineMs = this.#env.clock.nowMs() + this.#options.requestTimeoutMs;
    this.#deadlines.add(pending);
    if (this.#spansGroups(pending)) pending.reroute();
    this.#admit(pending);
  }

  #spansGroups({ span }: PendingClientRequest): boolean {
    if (span === undefined) return false;
    return this.#topology.areApart(shardOfSlot(span[0], this.shards), shardOfSlot(span[1], this.shards));
  }

  #admit(pending: PendingClientRequest): void {
    if (pending.isWrite && pending.isLeaderless && !this.#windowFor(pending).admit(pending)) return;
    const needsSession = pending.isWrite && !pending.isLeaderless && this.#options.sessions;
    if (needsSession && !this.#sessionFor(pending).admit(pending)) return;
    this.#dispatch(pending);
  }

  #sessionFor(pending: PendingClientRequest): ShardSession {
    const shard = this.#shardOf(pending);
    this.#sessions[shard] ??= new ShardSession(shard, this.#options.sessionWindow, this);
    return this.#sessions[shard];
  }

  #windowFor(pending: PendingClientRequest): WriteWindow {
    const shard = this.#shardOf(pending);
    this.#windows[shard] ??= new WriteWindow((next) => this.#dispatch(next));
    return this.#windows[shard];
  }

  #shardOf(pending: PendingClientRequest): number {
    return shardOfSlot(pending.slot, this.#topology.shards);
  }

  #dispatch(pending: PendingClientRequest): void {
    // `close` fails the requests in flight, which makes room for queued writes. Do not send those writes.
    if (this.#closed) return;
    if (pending.overdueMs > 0) {
      this.#fail(pending, pending.problemCode);
      return;
    }
    pending.attempts++;
    if (this.#hasDownNodes) this.#reviveNodes(pending.attempts > 1);
    if (pending.isLeaderless) this.#noteTime(pending);
    this.#connectionTo(this.#target(pending)).send(pending);
  }

  #noteTime({ isWrite, lateAttempts, request }: PendingClientRequest): void {
    request.clock = this.#time.highest;
    if (isWrite) request.timestampLimit = this.#time.limit(this.#env.clock.nowMs(), lateAttempts);
  }

  /**
   * Marks the outcome of a change as unknown: the last attempt may have been executed, or may still be on its
   * way.
   *
   * In a leaderless keyspace, the highest timestamp wins, so a delayed attempt could overwrite this client's
   * later writes. To prevent that, the client advances its clock past the highest timestamp that the attempt
   * can get.
   */
  #doubt(pending: PendingClientRequest): void {
    if (!pending.isChange) return;
    pending.mayHaveHappened = true;
    if (pending.isLeaderless) this.#time.passed(pending.request.timestampLimit!);
  }

  /**
   * Reconnects in the background to the nodes that are down, at most once per `#reviveEveryMs`. `isUrgent`
   * skips that wait. It is set when a request is retried, because the request may need one of those nodes.
   */
  #reviveNodes(isUrgent: boolean): void {
    const nowMs = this.#env.clock.nowMs();
    if (!this.#forwarding.isActive) this.#reviveEveryMs = REVIVE_EVERY_MS;
    if (!isUrgent) {
      if (nowMs - this.#revivedMs < this.#reviveEveryMs) return;
      this.#reviveEveryMs = Math.min(2 * this.#reviveEveryMs, REVIVE_EVERY_MS_MAX);
    }
    this.#revivedMs = nowMs;
    this.#hasDownNodes = false;
    for (const address of this.#topology.addresses) {
      const connection = this.#connections.get(address);
      if (connection?.isDown !== true) continue;
      this.#hasDownNodes = true;
      connection.revive();
    }
    if (!this.#hasDownNodes) this.#forwarding.disableAll();
  }

  #setForwarding(address: string, forward: boolean): void {
    const request = { kind: "topology", known: this.#topology.view, subscribe: false, forward } as const;
    // A failure can be ignored, because the redirected requests report their own errors.
    this.run(request, SHARDED_TOPOLOGY, { address }).then(
      (topology) => this.#learn(topology),
      () => undefined,
    );
  }

  #target(pending: PendingClientRequest): string {
    if (pending.address !== undefined) return pending.address;
    if (pending.slot >= 0) {
      const shard = this.#shardOf(pending);
      // Any replica can serve a stale read or a leaderless request. Once such a request has been redirected,
      // it goes to the leader like all others.
      const address =
        isForAnyReplica(pending) && pending.redirects === 0
          ? this.#replicaChoice.choose(this.#topology.replicasOf(shard), this.#stateOf, pending.refusedBy)
          : this.#topology.leaderOf(shard);
      if (address !== undefined && this.#isUsable(address)) return address;
    }
    // Other requests advance the turn too, so it could come back to a cut-off node for every attempt.
    const isOther = (address: string): boolean => address !== pending.refusedBy && this.#isUsable(address);
    return this.#topology.nextAddress(this.#topology.addresses.some(isOther) ? isOther : this.#isUsable);
  }

  readonly #stateOf = (address: string): ReplicaState | undefined => this.#connections.get(address);

  readonly #isUsable = (address: string): boolean => {
    const only = this.#acceptedAt;
    return this.#isUp(address) && (only === undefined || only === address || !this.#isUp(only));
  };

  #isUp(address: string): boolean {
    return this.#connections.get(address)?.isDown !== true;
  }

  #connectionTo(address: string): NodeConnection {
    let connection = this.#connections.get(address);
    if (connection === undefined) {
      connection = new NodeConnection(address, this.#options, this.#env, this);
      this.#connections.set(address, connection);
    }
    return connection;
  }

  #refused(pending: PendingClientRequest, response: ErrorResponse, address: string): void {
    const { error } = response;
    const facts = ERRORS[error];
    pending.refusedBy = address;
    pending.problemCode = error;
    pending.problem = `${address} says ${error}: ${response.message}`;
    if (error === "NOT_LEADER") {
      this.#redirected(pending, address, response.leader?.address);
      return;
    }
    const first = this.#subscribedAt ?? this.#acceptedAt ?? address;
    const mayMove = error === "UNAUTHENTICATED" && pending.address === undefined && first !== address;
    // The initial password is valid on one node only. The node that sent the topology has accepted it.
    if (mayMove && (this.avoid(address) || pending.slot < 0)) {
      this.#connectionTo(first).send(pending);
      return;
    }
    if (error === "CROSS_SHARD" && pending.span !== undefined) {
      this.#refreshSoon();
      pending.reroute();
      this.#admit(pending);
      return;
    }
    if (error === "TOO_LATE") {
      // A write to a leaderless keyspace carries a time limit, and this write arrived after its limit. The
      // client may have misjudged the cluster's time. The response has corrected that, so the first retry
      // needs no delay.
      if (pending.lateAttempts++ === 0) this.#dispatch(pending);
      else this.#retryLater(pending);
      return;
    }
    if (error === "SESSION_EXPIRED" && pending.session !== undefined && !pending.mayHaveHappened) {
      // This write did not happen, so it can start again with a new session.
      if ("stamp" in pending.request) pending.session.expired(pending.request.stamp.session);
      // Back off after the first retry. If the shard's session table is full, each new session evicts another
      // client's, and immediate retries would make the clients evict each other in a loop.
      if (pending.attempts === 1) this.#admit(pending);
      else this.#retryLater(pending, this.#admitAgain);
      return;
    }
    // UNAVAILABLE normally means that nothing was done. An administrative change may have several steps, and
    // also gets this error if another change or an election interrupts it. So its outcome is unknown.
    if (facts.outcome === "unknown" || (error === "UNAVAILABLE" && !pending.isWrite)) this.#doubt(pending);
    if (!facts.retryable || !this.#mayRetry(pending)) {
      this.#fail(pending, error);
      return;
    }
    if (response.reason === "blocked") pending.session?.blocked(pending);
    else if (error !== "OVERLOADED" && error !== "READ_ONLY") {
      // The node knows no leader, or has lost its leadership. Another node may know more.
      if (pending.slot >= 0) this.#topology.forgetLeader(this.#shardOf(pending), address);
      this.#refreshSoon();
      // The client may have found the new leader while this attempt was in flight.
      if (pending.slot >= 0 && !isForAnyReplica(pending) && !this.#lacksLeader(pending)) {
        this.#dispatch(pending);
        return;
      }
    }
    this.#retryLater(pending);
  }

  #redirected(pending: PendingClientRequest, from: string, to: string | undefined): void {
    if (pending.address !== undefined) {
      this.#fail(pending, "NOT_LEADER");
      return;
    }
    if (pending.redirects++ === 0) this.#misrouted++;
    const leader = to === undefined ? undefined : this.#connections.get(to);
    if (leader?.isDown === true && (!leader.wasReady || pending.redirects > REDIRECTS_BEFORE_FORWARDING)) {
      this.#hasDownNodes = true;
      this.#forwarding.enable(from);
    }
    if (from === this.#acceptedAt) this.#forwarding.enable(from);
    // Do not follow a redirect to a leader whose connection was lost. Followers keep naming a dead leader
    // until they notice its failure.
    const isLost = leader?.isDown === true && leader.wasReady;
    if (pending.slot >= 0 && to !== undefined && to !== from && !isLost) {
      const isFound = this.#lacksLeader(pending) && this.#isUsable(to);
      this.#topology.learnLeader(this.#shardOf(pending), to);
      if (isFound) this.#retryFound();
      if (isFound || pending.redirects <= REDIRECTS_AT_ONCE) {
        this.#dispatch(pending);
        return;
      }
    } else if (pending.slot >= 0) {
      this.#topology.forgetLeader(this.#shardOf(pending), from);
    }
    this.#refreshSoon();
    this.#retryLater(pending);
  }

  #mayRetry(pending: PendingClientRequest): boolean {
    return !pending.mayHaveHappened || pending.session !== undefined || pending.canRepeat;
  }

  /**
   * Retries after a delay that grows with each attempt. It is partly random, so that clients do not all retry
   * at the same time.
   */
  #retryLater(pending: PendingClientRequest, retry = this.#dispatchAgain): void {
    if (retry === this.#dispatchAgain && this.#lacksLeader(pending)) this.#search.add(pending);
    const isHeld = this.#search.isHeld(pending) && !isForAnyReplica(pending);
    const ceilingMs = isHeld
      ? Math.min(HELD_MS, this.#options.requestTimeoutMs / 4)
      : Math.min(BACKOFF_MAX_MS, BACKOFF_FIRST_MS * 2 ** Math.min(pending.attempts, 10));
    const delayMs = ceilingMs * (0.5 + 0.5 * this.#env.random.float());
    pending.backoff = this.#env.clock.timer(delayMs, () => {
      this.#endBackoff(pending);
      retry(pending);
    });
  }

  #endBackoff(pending: PendingClientRequest): void {
    pending.backoff?.cancel();
    pending.backoff = undefined;
    this.#search.delete(pending);
  }

  /** Whether the request needs a leader, and the client knows none that it can reach. */
  #lacksLeader(pending: PendingClientRequest): boolean {
    if (pending.slot < 0 || pending.isLeaderless) return false;
    const leader = this.#topology.leaderOf(this.#shardOf(pending));
    return leader === undefined || !this.#isUsable(leader);
  }

  /** Retries at once the waiting requests whose leader has become known. */
  #retryFound(): void {
    for (const pending of this.#search.pendingRequests) {
      if (this.#lacksLeader(pending)) continue;
      this.#endBackoff(pending);
      this.#dispatch(pending);
    }
  }

  readonly #dispatchAgain = (pending: PendingClientRequest): void => this.#dispatch(pending);

  readonly #admitAgain = (pending: PendingClientRequest): void => this.#admit(pending);

  #refreshSoon(): void {
    if (this.#closed || this.shards === 0) return;
    if (this.#env.clock.nowMs() - this.#refreshedMs >= REFRESH_EVERY_MS) this.#refresh();
  }

  #refresh(): void {
    // An error can be ignored, since requests retry by themselves and report their own errors.
    this.refresh().catch(() => undefined);
  }

  #expire(pending: PendingClientRequest): void {
    const { connection, overdueMs } = pending;
    if (overdueMs < this.overdueMsMax && connection?.has(pending)) {
      pending.overdueMs += this.requestTimeoutMs;
      pending.deadlineMs = this.nowMs() + this.requestTimeoutMs;
      this.#deadlines.add(pending);
      return;
    }
    const { problem, problemCode } = this.#lastProblem(pending);
    pending.problem = problem;
    pending.problemCode = problemCode;
    this.#giveUp(pending);
  }

  /** Describes what a request was waiting for when it timed out. */
  #lastProblem(pending: PendingClientRequest): Pick<PendingClientRequest, "problem" | "problemCode"> {
    const { connection } = pending;
    const before = pending.problem === "" ? "" : ` (before that: ${pending.problem})`;
    if (connection?.has(pending)) {
      return { problem: `${connection.address} did not respond in time${before}`, problemCode: "TIMEOUT" };
    }
    if (connection !== undefined) {
      const problem = `connecting to ${connection.address} took too long${before}`;
      return { problem, problemCode: "UNAVAILABLE" };
    }
    const opening =
      pending.attempts === 0 && pending.session !== undefined
        ? this.#openings.get(pending.session)
        : undefined;
    if (opening === undefined) return pending;
    const { problem, problemCode } = this.#lastProblem(opening);
    return { problem: failureOf(opening, problem), problemCode };
  }

  /** Fails a request that was already removed from the list of deadlines. */
  #giveUp(pending: PendingClientRequest): void {
    if (pending.connection?.has(pending)) {
      pending.connection.forget(pending);
      this.#doubt(pending);
    }
    this.#finish(pending);
    // The error is TIMEOUT if the request may have taken effect. For an administrative change that a node has
    // refused, the refusal is reported instead, because it tells the user more.
    const isTimeout = pending.mayHaveHappened && (pending.isWrite || pending.refusedBy === undefined);
    pending.reject(this.#error(pending, isTimeout ? "TIMEOUT" : pending.problemCode));
  }

  #fail(pending: PendingClientRequest, code: ErrorName): void {
    this.#settle(pending);
    pending.reject(this.#error(pending, code));
  }

  #settle(pending: PendingClientRequest): void {
    this.#deadlines.remove(pending);
    this.#finish(pending);
  }

  #finish(pending: PendingClientRequest): void {
    pending.settled = true;
    pending.connection = undefined;
    if (pending.backoff !== undefined) this.#endBackoff(pending);
    if (pending.session !== undefined) pending.session.finished(pending);
    pending.window?.finished(pending);
  }

  #error(pending: PendingClientRequest, code: ErrorName): FlotillaError {
    // If an earlier attempt got no response, the outcome is normally unknown. NOT_AN_INTEGER is the
    // exception: all attempts of an increment share one stored result, so this error proves that none has
    // written anything.
    const outcome: Outcome = pending.mayHaveHappened && code !== "NOT_AN_INTEGER" ? "unknown" : "notDone";
    const words = outcomeInWords(outcome);
    const consequence = pending.isChange && !pending.problem.endsWith(words) ? `; ${words}` : "";
    return new FlotillaError(code, `${failureOf(pending, pending.problem)}${consequence}`, outcome);
  }
}

/** Whether any replica can serve the request, as is true of stale reads and of leaderless keyspaces. */
function isForAnyReplica({ isLeaderless, request }: PendingClientRequest): boolean {
  return isLeaderless || ("consistency" in request && request.consistency === "stale");
}

/** Whether this is the topology of a cluster without shards. Requests on keys can't be routed with it. */
function isUnfounded(response: ClientResponse): boolean {
  return response.kind === "topology" && response.topology.shards.length === 0;
}

function failureOf({ request, attempts }: PendingClientRequest, problem: string): string {
  const tries = attempts === 0 ? "" : ` after ${attempts} attempt${attempts === 1 ? "" : "s"}`;
  return `${describeRequest(request)} failed${tries}: ${problem === "" ? "no node was asked yet" : problem}`;
}
