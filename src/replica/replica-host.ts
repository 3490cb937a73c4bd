/**
 * All replicas on this node. The host finds them by group or shard, passes on their peers' messages, and
 * gives them ticks.
 *
 * Ticks drive elections and timeouts; quiescent replicas get none (`active-replicas.ts`). About once a second
 * the host compacts logs, moves groups towards the members that the cluster has decided, and moves leaders to
 * the nodes that should lead (`leader-balancer.ts`).
 *
 * The replicas do their work at the end of each turn of the event loop (`turn-loop.ts`). If the disk is full
 * or slow (`disk-health.ts`), or the node stops, its leaderships go to other nodes (`handover.ts`). One
 * function chooses the successor for every transfer (`successor.ts`).
 *
 * The host does not decide which replicas belong here, nor which nodes are members of a group: `src/cluster`
 * does. It does not route requests to replicas: `src/routing` does.
 */

import {
  type GroupId,
  type NodeId,
  type ShardId,
  SYSTEM_GROUP,
  shardOfGroup,
  TERM_ZERO,
  type Term,
} from "../../protocol/ids.ts";
import { SHARDS_MAX } from "../../protocol/limits.ts";
import type { QueueStatus } from "../../protocol/messages.ts";
import type { GroupMessage } from "../../protocol/peer/peer-messages.ts";
import type { PeerListener } from "../../protocol/peer/peer-network.ts";
import type { ShardRange } from "../../protocol/shard-range.ts";
import { type WorkLimits, WorkMeter } from "../data/work-meter.ts";
import type { Env, Timer } from "../env/env.ts";
import { assert } from "../lib/assert.ts";
import { RunningTime } from "../lib/running-time.ts";
import type { BacklogLimits } from "../memory/memory-shares.ts";
import type { Members } from "../raft/configuration.ts";
import type { TimeBudget } from "../time/time-budget.ts";
import { ActiveReplicas } from "./active-replicas.ts";
import { DiskHealth } from "./disk-health.ts";
import { ElectionLog } from "./election-log.ts";
import { Handover } from "./handover.ts";
import { LeaderBalancer, type LeaderPreference } from "./leader-balancer.ts";
import { LogFlusher, type LogFlusherOptions } from "./log/log-flusher.ts";
import { LogHistory } from "./log/log-history.ts";
import type { LogStore } from "./log/log-store.ts";
import { TermProbes } from "./read/term-probes.ts";
import type { Replica } from "./replica.ts";
import { ReplicaRemovals } from "./replica-removals.ts";
import type { RequestStats } from "./request-stats.ts";
import type { SealTracker } from "./seal-tracker.ts";
import { Succession } from "./succession.ts";
import { type TurnDependencies, TurnLoop } from "./turn-loop.ts";
import { WritePacer } from "./write-pacer.ts";

export interface HostTimings extends LogFlusherOptions {
  readonly heartbeatTicks: number;
  readonly electionTicks: number;
  /** A quiescent group considers its leader dead once the leader's node has been silent for this long. */
  readonly silentLeaderMs: number;
  /** The connection to a peer is closed after this silence, unless a pause excuses it. */
  readonly peerSilentMs: number;
  /** A request that waits longer than this is answered with an error. */
  readonly requestTimeoutMs: number;
  /** How often logs are compacted, members changed and leaders balanced. */
  readonly maintenanceMs: number;
  /** At shutdown, handing over leadership may take this long. */
  readonly handoverMs: number;
  /**
   * In a new group, the node that is meant to lead starts an election once it has been connected to a
   * majority for this long.
   */
  readonly settleMs: number;
}

export interface HostDependencies extends TurnDependencies {
  readonly env: Pick<Env, "clock" | "log">;
  readonly self: NodeId;
  /** Returns the members that a group should have, or `undefined` while the cluster has not decided. */
  readonly desiredMembers: (group: GroupId) => Members | undefined;
  readonly leaderPreference: LeaderPreference;
  readonly leaderPriority: (node: NodeId) => number;
  /** Whether this node may vote, acknowledge entries and campaign. Once true, it stays true. */
  readonly mayTakePart: () => boolean;
  /** Whether this node's tables are damaged or incomplete. */
  readonly isDamaged?: () => boolean;
  /** Whether this node has just started, and still builds its search indexes, or those of one replica. */
  readonly isWarmingUp?: (replica?: Replica) => boolean;
  /** See `Candidacy`. */
  readonly lacksIndexes?: () => boolean;
  readonly timings: HostTimings;
  readonly workLimits: WorkLimits;
  /** Called each time that the host sends heartbeats from within work that blocks the event loop. */
  readonly onKeepAlive?: () => void;
  readonly logStore: LogStore;
  readonly seals: SealTracker;
  readonly stats: RequestStats;
  /**
   * The log keeps applied entries for watchers and for followers that lag, but only up to this size. A
   * follower that needs older entries gets a snapshot instead.
   */
  readonly logBytesMax: number;
  /** How long the log keeps applied entries for watchers. */
  readonly historyMs: number;
  readonly freeDiskBytes: () => number;
  /** The maximum number of waiting requests per replica. The host only reports it, in `queues`. */
  readonly waitingRequestsMax: number;
  readonly backlog: BacklogLimits;
  /** Called if the log cannot be trusted or an invariant is broken. The node must stop at once. */
  readonly onFatal: (error: Error) => void;
  readonly onTick: () => void;
  readonly onMaintenance: () => void;
}

/** A tick counts as late after this many tick intervals. */
const LATE_TICKS = 1.5;
/** The node counts as stalled after this many tick intervals without a tick or a call of `keepAlive`. */
const STALL_TICKS = 4;
/**
 * Once long work has blocked the event loop for this fraction of `silentLeaderMs`, the node wakes its
 * quiescent replicas (`Replica.keepAlive` says why). That is well within an election timeout.
 */
const WAKE_AT_SILENCE = 0.25;

export class ReplicaHost implements Omit<PeerListener, "reported" | "heardTerms"> {
  readonly time: TimeBudget;
  /** Limits the work of each command that a replica or the coordinator executes. */
  readonly work: WorkMeter;
  readonly disk: DiskHealth;
  readonly handover: Handover;
  readonly succession: Succession;
  readonly history: LogHistory;
  readonly elections: ElectionLog;
  readonly pacer: WritePacer;
  readonly turns: TurnLoop;
  readonly probes: TermProbes;
  readonly #deps: HostDependencies;
  readonly #groups = new Map<GroupId, Replica>();
  /** The replicas of `#groups`, sorted by group id. The system group comes first. */
  #replicas: Replica[] = [];
  /** For each shard, the replica that last held it. That replica may have lost the shard in a split since. */
  readonly #byShard = new Array<Replica | undefined>(SHARDS_MAX).fill(undefined);
  readonly #active = new ActiveReplicas();
  /** Groups that this node leads and whose members are being changed. */
  readonly #changingMembers = new Set<Replica>();
  readonly #removals: ReplicaRemovals;
  readonly #flusher: LogFlusher;
  readonly #balancer: LeaderBalancer;
  #stopped = false;
  #timers: Timer[] = [];
  #lastMaintenanceMs = 0;
  /** The time at which the next tick counts as late, so that `keepAlive` must send the heartbeats instead. */
  #keepAliveAtMs = 0;
  #tickedAtMs = 0;
  readonly #running: RunningTime;

  constructor(deps: HostDependencies) {
    this.#deps = deps;
    const { engine, env, logStore, self, timings } = deps;
    this.#running = new RunningTime(env.clock.nowMs(), STALL_TICKS * timings.tickMs);
    this.time = deps.time;
    this.work = new WorkMeter(
      env.clock,
      deps.workLimits,
      deps.time.keepAlive,
      deps.time.charge,
      deps.time.pauses.expect,
    );
    if (engine.disk !== undefined) {
      engine.disk.onBlocked = () => {
        this.work.checkSoon();
        this.keepAlive();
      };
    }
    const clock = { nowMs: () => env.clock.nowMs(), timer: this.#timer.bind(this) };
    this.elections = new ElectionLog(self, clock, env.log);
    this.history = new LogHistory({ ms: deps.historyMs, bytes: deps.logBytesMax });
    this.pacer = new WritePacer({
      clock: env.clock,
      engine,
      // Writes wait until a slow disk catches up. On a full disk, they must fail instead of waiting.
      mustStop: () => this.disk.isOverwhelmed && this.disk.readOnlyReason === undefined,
      timer: (delayMs, callback) => this.#timer(delayMs, callback),
      resume: () => {
        for (const replica of this.#active) replica.resumeWrites();
      },
    });
    const { leaderPreference, leaderPriority: priorityOf } = deps;
    const electionTimeoutMs = timings.electionTicks * timings.tickMs;
    this.succession = new Succession({
      self,
      clock: env.clock,
      electionTimeoutMs,
      priorityOf,
      elections: this.elections,
      isOverdue: (node) => deps.network.unheardMs(node) > timings.peerSilentMs,
    });
    this.#balancer = new LeaderBalancer(
      self,
      timings.settleMs,
      leaderPreference,
      priorityOf,
      this.succession,
    );
    this.#removals = new ReplicaRemovals({ engine, logStore, fail: (error) => this.#fail(error) });
    this.#flusher = new LogFlusher(
      {
        clock: env.clock,
        log: env.log,
        logStore,
        pauses: this.time.pauses,
        removals: this.#removals,
        stats: deps.stats,
        wake: (replica) => this.turns.wake(replica),
        handOver: () => void this.handover.transferAll(),
        othersHaveSlowDisks: (replica) => this.succession.othersHaveSlowDisks(replica),
        guard: (work) => this.#guard(work),
        timer: (delayMs, callback) => this.#timer(delayMs, callback),
      },
      timings,
    );
    this.probes = new TermProbes({
      self,
      clock: env.clock,
      network: deps.network,
      hasTurn: () => this.turns.isScheduled,
    });
    this.turns = new TurnLoop(deps, {
      probes: this.probes,
      pacer: this.pacer,
      flusher: this.#flusher,
      active: this.#active,
      isHosted: (replica) => this.#groups.get(replica.group) === replica,
      isStopped: () => this.#stopped,
      guard: (work) => this.#guard(work),
    });
    this.disk = new DiskHealth(engine, logStore, this.#flusher, deps.backlog.pendingBytesMax);
    this.handover = new Handover({
      clock: env.clock,
      timings,
      disk: this.disk,
      pauses: this.time.pauses,
      succession: this.succession,
      isDamaged: deps.isDamaged ?? (() => false),
      isWarmingUp: deps.isWarmingUp ?? (() => false),
      lacksIndexes: deps.lacksIndexes ?? (() => false),
      replicas: () => this.#replicas,
    });
  }

  /** Begins to drive the replicas, those added already and those to come. */
  start(): void {
    for (const group of this.#deps.logStore.known) {
      if (this.#deps.logStore.group(group).mustClear) this.#removals.resume(group);
    }
    this.#scheduleTick();
  }

  /** Adds a replica. Its shards must be free on this node, which `canTake` checks. */
  add(replica: Replica): void {
    if (replica.group !== SYSTEM_GROUP) {
      const { shards } = replica;
      assert(this.canTake(shards), `group ${replica.group} overlaps another replica on this node`);
      this.#byShard.fill(replica, shards.first, shards.end);
    }
    this.#groups.set(replica.group, replica);
    // Insert in order. Sorting again for each of a thousand replicas at startup would leave tens of megabytes
    // of garbage.
    const at = this.#replicas.findLastIndex(({ group }) => group < replica.group) + 1;
    this.#replicas.splice(at, 0, replica);
    this.#active.activate(replica);
    this.#deps.seals.attach(replica);
    // The replica sends no votes until the flusher tells it that its log is durable. Register the replica
    // with the flusher now, because the next flush may begin before the replica's first turn.
    this.#flusher.advanced(replica);
    // The engine drops expired keys by one clock for all groups. That clock must not be ahead of this
    // replica's log time, or the engine would drop keys that have not expired in this group.
    if (replica.group !== SYSTEM_GROUP) this.#deps.engine.rewindTime(replica.logTimeMs);
    this.#balancer.added(replica, this.#deps.env.clock.nowMs());
    this.turns.wake(replica);
  }

  /**
   * Whether a new replica may take these shards. Returns `false` if a shard belongs to another replica on
   * this node, or still holds the data of a removed replica.
   *
   * A snapshot may take shards away from a replica. Those shards become free only once the snapshot is
   * installed.
   */
  canTake(shards: ShardRange): boolean {
    for (let shard: number = shards.first; shard < shards.end; shard++) {
      const replica = this.#byShard[shard];
      if (replica !== undefined && (shard < replica.shards.end || replica.isInstalling)) return false;
    }
    return !this.#removals.overlaps(shards);
  }

  /**
   * Deletes a replica with its data and its log. Call it only between turns, and only if
   * `Replica.canBeRemoved`.
   */
  remove(replica: Replica): void {
    replica.close();
    // A batched write must not follow the deletion of the replica's data.
    this.#deps.buffer.commit();
    this.#groups.delete(replica.group);
    for (const [shard, holder] of this.#byShard.entries())
      if (holder === replica) this.#byShard[shard] = undefined;
    this.#replicas = this.#replicas.filter((other) => other !== replica);
    this.#active.remove(replica);
    this.#changingMembers.delete(replica);
    this.turns.removed(replica);
    this.#flusher.removed(replica);
    this.#deps.seals.detach(replica);
    this.#balancer.removed(replica);
    this.succession.removed(replica);
    this.#removals.begin(replica.group, replica.shards);
  }

  /** The replicas on this node, the system group's first. */
  get replicas(): readonly Replica[] {
    return this.#replicas;
  }

  /** The replicas that get ticks, in any order. Idle replicas get none, and are left out. */
  get active(): Iterable<Replica> {
    return this.#active;
  }

  group(group: GroupId): Replica | undefined {
    return this.#groups.get(group);
  }

  replicaOf(shard: ShardId): Replica | undefined {
    const replica = this.#byShard[shard];
    return replica?.splits.keeps(shard) ? replica : undefined;
  }

  /** The shards for which `replicaOf` returns a replica, in ascending order. */
  *heldShards(): Generator<ShardId> {
    for (const replica of this.#replicas) if (replica.group !== SYSTEM_GROUP) yield* servedShards(replica);
  }

  /**
   * The shards that this node leads. To skip the idle replicas, which is cheaper, pass `this.active` as
   * `among`.
   */
  *ledShards(among: Iterable<Replica> = this.#replicas): Generator<ShardId> {
    if (this.#stopped) return;
    for (const replica of among) {
      if (replica.isLeader && replica.group !== SYSTEM_GROUP) yield* servedShards(replica);
    }
  }

  get systemReplica(): Replica {
    return this.#groups.get(SYSTEM_GROUP)!;
  }

  /** A clock that stands still while the process is stalled, or blocked in an announced pause. */
  get runningMs(): number {
    return this.#running.at(this.#deps.env.clock.nowMs());
  }

  /**
   * The usage of three queues: the fullest write queue of any replica, the fullest read queue of any replica,
   * and the log bytes that wait for a flush.
   */
  get queues(): readonly QueueStatus[] {
    const { waitingRequestsMax: max, backlog, logStore } = this.#deps;
    let writes = 0;
    let reads = { used: 0, max };
    for (const replica of this.#replicas) {
      writes = Math.max(writes, replica.writes.limitedCount);
      if (replica.reads.waiting / replica.reads.waitingMax >= reads.used / reads.max)
        reads = { used: replica.reads.waiting, max: replica.reads.waitingMax };
    }
    return [
      { name: "waitingWrites", unit: "requests", used: writes, max },
      { name: "waitingReads", unit: "requests", ...reads },
      { name: "unsyncedLog", unit: "bytes", used: logStore.gatheredBytes, max: backlog.pendingBytesMax },
    ];
  }

  received(group: GroupId, message: GroupMessage, sentMs = this.#deps.env.clock.nowMs()): void {
    const replica = this.#groups.get(group);
    if (this.#stopped || !this.#deps.mayTakePart()) return;
    if (replica === undefined) {
      // This group may be the child of a split that this node has not applied yet. The parent's replica then
      // keeps the message until the split creates the child's replica.
      this.#byShard[shardOfGroup(group)]?.splits.pending?.hold(group, { message, sentMs });
      return;
    }
    // An empty append gets no reply either. The leader would send the same entries again after each reply.
    if (message.kind === "append" && !this.disk.takesEntries) replica.refuse(message, sentMs);
    else replica.receive(message, sentMs);
  }

  termOf(group: GroupId): Term {
    const replica = this.#stopped || !this.#deps.mayTakePart() ? undefined : this.#groups.get(group);
    return replica?.term ?? TERM_ZERO;
  }

  /** See `SealTracker.rewind`. */
  rewound(replica: Replica): void {
    this.#deps.seals.rewind(replica);
  }

  /** Whether this node should leave its stale reads to a leader, because they could meet damage here. */
  get isDamaged(): boolean {
    return this.#deps.isDamaged?.() === true;
  }

  /** Keeps the group's leadership here for a while, although the balancer would move it. */
  hold(replica: Replica): void {
    this.#balancer.hold(replica, this.#deps.env.clock.nowMs());
  }

  /** A node that is disconnected or declines to lead loses its priority, so that no election waits for it. */
  electionPriority(node: NodeId): number {
    const isWilling =
      node === this.#deps.self
        ? this.handover.candidacy.reason === undefined
        : this.succession.isWilling(node);
    return isWilling ? this.#deps.leaderPriority(node) : 0;
  }

  /**
   * Whether a node's pause explains why a group hears nothing from it now. It does not while short messages
   * pass. A blocked leader sends heartbeats with its pings, so pings alone show that it has stopped leading.
   * A follower that answers pings would also answer heartbeats.
   */
  readonly isExcused = (node: NodeId, role: "leader" | "follower"): boolean => {
    const { network, timings } = this.#deps;
    const ticksMax = role === "leader" ? timings.heartbeatTicks : timings.electionTicks / 2;
    return (
      this.time.pauses.excuses(node) && network.lagMs(node, role === "follower") > ticksMax * timings.tickMs
    );
  };

  connected(node: NodeId): void {
    this.succession.connected(node);
    // The peer may have been down and know no leaders, so quiescent groups must send heartbeats again.
    for (const replica of this.#replicas) {
      this.#active.activate(replica);
      replica.connected(node);
    }
  }

  disconnected(node: NodeId): void {
    this.#balancer.disconnected(node);
    this.succession.disconnected(node);
    this.probes.disconnected(node);
    for (const replica of this.#replicas) replica.unreachable(node);
  }

  /**
   * Stops driving the replicas. Resolves when the flush in progress has ended. Requests are not answered any
   * more.
   */
  async stop(): Promise<void> {
    for (const timer of this.#timers) timer.cancel();
    this.#stopped = true;
    this.elections.close();
    while (this.#flusher.isFlushing && this.#flusher.diskFull === undefined) {
      await new Promise<void>((resolve) => this.#deps.env.clock.timer(1, resolve));
    }
  }

  /**
   * Sends heartbeats from within long work that delays a tick, so that no group on this node loses its
   * leader.
   */
  keepAlive(): void {
    const { env, network, timings, mayTakePart } = this.#deps;
    const nowMs = env.clock.nowMs();
    if (nowMs < this.#keepAliveAtMs || this.#stopped || !mayTakePart()) return;
    this.#keepAliveAtMs = nowMs + timings.tickMs;
    if (!this.time.pauses.isPausing) this.#running.tick(nowMs);
    const wakes = nowMs - this.#tickedAtMs >= timings.silentLeaderMs * WAKE_AT_SILENCE;
    for (const replica of this.#replicas) replica.keepAlive(wakes);
    network.keepAlive();
    this.#deps.onKeepAlive?.();
  }

  #scheduleTick(): void {
    this.#timer(this.#deps.timings.tickMs, () => {
      this.#tick();
      this.#scheduleTick();
    });
  }

  #tick(): void {
    const nowMs = this.#deps.env.clock.nowMs();
    this.#keepAliveAtMs = nowMs + LATE_TICKS * this.#deps.timings.tickMs;
    this.#tickedAtMs = nowMs;
    this.#running.tick(nowMs);
    this.time.stalls.tick(this.#deps.timings.tickMs);
    if (this.time.pauses.tick()) this.#deps.network.keepAlive();
    if (!this.time.pauses.isPausing) this.#deps.logStore.releaseLargeEntry();
    const mayTakePart = this.#deps.mayTakePart();
    this.pacer.update();
    for (const replica of this.#active) {
      if (mayTakePart) replica.tick(this.#deps.timings.requestTimeoutMs);
      // Writes may be queued because the clock is not trusted yet (`isTimeSettled`). No event signals the end
      // of that wait, so retry on every tick.
      if (replica.hasQueuedWrites) this.turns.wake(replica);
      if (replica.isIdle) this.#active.rest(replica, replica.leader ?? this.#deps.self);
      else if (replica.hasQuiescentLeader && this.#isSilent(replica.leader))
        replica.unreachable(replica.leader!);
    }
    for (const [leader, replicas] of this.#active.resting) {
      // `#isSilent` makes the network ping the node, so call it only if a replica here follows that leader.
      if (replicas.size > 0 && this.#isSilent(leader))
        for (const replica of replicas) replica.unreachable(leader);
    }
    if (mayTakePart && this.disk.readOnlyReason === undefined && !this.disk.isOverwhelmed)
      for (const replica of this.#replicas) replica.cleanup.tick();
    this.#deps.stats.tick(nowMs);
    this.#flusher.tick(nowMs);
    for (const replica of this.#changingMembers) this.#followMembersOf(replica);
    if (mayTakePart) for (const replica of this.#balancer.toCampaign(nowMs)) replica.campaign();
    this.succession.tick();
    this.handover.tick(nowMs);
    this.#deps.onTick();
    if (nowMs - this.#lastMaintenanceMs < this.#deps.timings.maintenanceMs) return;
    this.#lastMaintenanceMs = nowMs;
    this.#maintain(nowMs);
  }

  /**
   * Whether a leader's node has been silent for so long that it counts as dead. Quiescent groups send no
   * heartbeats, so they detect a failed leader by the silence of its node.
   */
  #isSilent(leader: NodeId | undefined): boolean {
    const { network, self, timings } = this.#deps;
    if (leader === undefined || leader === self) return false;
    return network.silentMs(leader) >= timings.silentLeaderMs;
  }

  /**
   * Whether the replica's data is damaged, and no intact node is known to lead. A lagging member may then
   * have the only intact tables, and could catch up only from the log.
   */
  #mayLackSnapshotSource({ hasData, leader }: Replica): boolean {
    return this.isDamaged && hasData && (leader === undefined || !this.succession.isAble(leader));
  }

  #maintain(nowMs: number): void {
    const { logStore, seals, engine } = this.#deps;
    engine.advanceTime(seals.flushedTimeMs, seals.appliedTimeMs);
    this.history.update(logStore.segments, nowMs, this.#deps.freeDiskBytes());
    const isTooLong = logStore.byteLength > this.#deps.logBytesMax;
    for (const replica of this.#replicas) {
      const mayForget = isTooLong && !this.#mayLackSnapshotSource(replica);
      replica.compactor.compact(seals.flushedIndex(replica.group), this.history.oldestSegment, mayForget);
    }
    this.followMembers();
    if (this.handover.motive === undefined)
      this.#balancer.balance(this.#replicas, nowMs, this.#deps.isWarmingUp);
    this.#deps.onMaintenance();
    // Compacting may have added marks to the log store. Flush them now, because on an idle
    // node nothing else starts a flush.
    this.#flusher.flush();
    logStore.noteEnd().catch((error: Error) => {
      if (!this.#stopped) this.#fail(error);
    });
  }

  /**
   * Moves the groups that this node leads towards their desired members. To be called when the cluster
   * metadata may have changed.
   */
  followMembers(): void {
    this.#changingMembers.clear();
    for (const replica of this.#replicas) this.#followMembersOf(replica);
  }

  #followMembersOf(replica: Replica): void {
    const desired = replica.isLeader ? this.#deps.desiredMembers(replica.group) : undefined;
    const handOver = (among: readonly NodeId[]): boolean =>
      this.succession.transfer(replica, "removal", among);
    if (desired === undefined || !replica.membership.follow(desired, handOver)) {
      this.#changingMembers.delete(replica);
      return;
    }
    this.#changingMembers.add(replica);
    // A membership change needs replies to heartbeats, so the replica must get ticks even if it is idle.
    this.#active.activate(replica);
  }

  #timer(delayMs: number, callback: () => void): void {
    const timer = this.#deps.env.clock.timer(delayMs, () => {
      this.#timers = this.#timers.filter((other) => other !== timer);
      if (!this.#stopped) this.#guard(callback);
    });
    this.#timers.push(timer);
  }

  #guard(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.#fail(error as Error);
    }
  }

  #fail(error: Error): void {
    this.#stopped = true;
    this.#deps.onFatal(error);
  }
}

function servedShards(replica: Replica): ShardId[] {
  const { first, end } = replica.shards;
  const served: ShardId[] = [];
  for (let shard = first; shard < end; shard++) if (replica.splits.keeps(shard)) served.push(shard);
  return served;
}
