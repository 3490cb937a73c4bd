/**
 * All replicas on this node, and the loop that drives them.
 *
 * Whatever happens to a shard during a turn of the event loop (a request, a message, a tick, the end of a flush) only
 * marks it as awake. At the end of the turn `#endTurn` drives all awake shards together:
 *
 *  1. each executes and proposes its writes, appends to the log store and queues its messages;
 *  2. messages leave in one frame per peer, and the log is flushed with one write and one fdatasync
 *     (`log/log-flusher.ts`);
 *  3. meanwhile committed entries are applied, in one batch to the engine;
 *  4. reads that are ready are answered. Scans and long values wait in line, and each turn answers a few of them.
 *
 * So a busy node does more per system call, and an idle one does nothing. Ticks drive elections and timeouts; quiescent
 * replicas get none (`active-replicas.ts`). About once a second the host compacts logs, moves groups towards the
 * members that the cluster has decided, and moves leaders to the nodes that should lead (`leader-balancer.ts`).
 *
 * The host does not decide which replicas belong here, nor which nodes are members of a group: `src/cluster` does. It
 * does not route requests to shards: `src/routing` does.
 */
import { type GroupId, groupOfShard, type NodeId, type ShardId, SYSTEM_GROUP } from "../../protocol/ids.ts";
import type { QueueStatus } from "../../protocol/messages.ts";
import type { GroupMessage } from "../../protocol/peer-messages.ts";
import type { PeerListener, PeerNetwork } from "../../protocol/peer-network.ts";
import type { Env, Timer } from "../env/env.ts";
import { assert } from "../lib/assert.ts";
import type { Members } from "../raft/configuration.ts";
import type { Engine } from "../storage/engine.ts";
import { ActiveReplicas } from "./active-replicas.ts";
import { LeaderBalancer, type LeaderPreference } from "./leader-balancer.ts";
import { LogFlusher, type LogFlusherOptions } from "./log/log-flusher.ts";
import type { LogStore } from "./log/log-store.ts";
import type { ReadTurn } from "./read/read-path.ts";
import { ReplicaRemovals } from "./replica-removals.ts";
import type { RequestStats } from "./request-stats.ts";
import type { SealTracker } from "./seal-tracker.ts";
import type { Shard } from "./shard.ts";
import type { ApplyBuffer } from "./state/apply-buffer.ts";
import { TurnBudget } from "./turn-budget.ts";

export interface HostTimings extends LogFlusherOptions {
  /** Quiescent groups take their leader for dead after this much silence. */
  readonly silentLeaderMs: number;
  /** A request that waits longer is answered with an error. */
  readonly requestTimeoutMs: number;
  /** How often logs are compacted, members changed and leaders balanced. */
  readonly maintenanceMs: number;
  /** At shutdown, handing over leadership may take this long. */
  readonly handoverMs: number;
  /** Preferred leaders campaign this long after a majority of a new group was connected. */
  readonly settleMs: number;
}

export interface HostDependencies {
  readonly env: Pick<Env, "clock" | "log">;
  readonly self: NodeId;
  /** The members that a group should have; `undefined` while the cluster has not decided. */
  readonly desiredMembers: (group: GroupId) => Members | undefined;
  readonly leaderPreference: LeaderPreference;
  /** Whether this node may vote, acknowledge entries and campaign. Once true, it stays true. */
  readonly mayTakePart: () => boolean;
  /** Whether new entries get the right time. If not, writes wait; it changes within a second. */
  readonly isTimeSettled: () => boolean;
  readonly timings: HostTimings;
  readonly engine: Engine;
  readonly buffer: ApplyBuffer;
  readonly logStore: LogStore;
  readonly seals: SealTracker;
  readonly stats: RequestStats;
  /** The log keeps entries for members that lag, up to this size. Beyond it they get a snapshot. */
  readonly logBytesMax: number;
  /** The limit of waiting requests per shard, for `queues`. */
  readonly waitingRequestsMax: number;
  readonly network: PeerNetwork;
  /** The log cannot be trusted any more, or an invariant is broken: the node must stop at once. */
  readonly onFatal: (error: Error) => void;
  /** Called with each tick. */
  readonly onTick: () => void;
  /** Called every `maintenanceMs`. */
  readonly onMaintenance: () => void;
}

/** Log entries of all shards that may wait in memory for the flush in progress. */
const GATHERED_BYTES_MAX = 64 * 1024 * 1024;
/** How many bytes of long responses all shards give in a turn. */
const READ_BYTES_PER_TURN = 512 * 1024;
/** A tick counts as late after this many tick intervals. */
const LATE_TICKS = 1.5;
/** A blocked node wakes its quiescent replicas after this fraction of `silentLeaderMs`, well within an election timeout. */
const WAKE_AT_SILENCE = 0.25;
/** How often a node with a full disk tries to hand over the shards that it still leads. */
const HANDOVER_RETRY_MS = 200;

export class ShardHost implements Omit<PeerListener, "reported"> {
  /** The time for Redis commands in a turn: once for writes, and once for reads. */
  readonly budget: TurnBudget;
  readonly #deps: HostDependencies;
  readonly #groups = new Map<GroupId, Shard>();
  /** The same shards by group: the system group comes first. */
  #shards: Shard[] = [];
  readonly #active = new ActiveReplicas();
  /** Groups that this node leads and whose members are being changed. */
  readonly #changingMembers = new Set<Shard>();
  readonly #removals: ReplicaRemovals;
  readonly #flusher: LogFlusher;
  readonly #balancer: LeaderBalancer;
  /** Shards with work for the end of this turn. */
  #awake = new Set<Shard>();
  /** The shards of the turn that is ending. Swapped with `#awake`, so that no turn allocates a set. */
  #advancing = new Set<Shard>();
  /** Shards with postponed reads, in the order in which they answer one each. */
  readonly #postponing = new Set<Shard>();
  /** Shards whose writes did not fit into the budget, in the order in which they get the next one. */
  readonly #overBudget = new Set<Shard>();
  readonly #readTurn: ReadTurn = { bytesLeft: 0 };
  #turnScheduled = false;
  /** See `isApplying`. */
  #isApplying = false;
  #isStopping = false;
  #stopped = false;
  #timers: Timer[] = [];
  #lastMaintenanceMs = 0;
  /** When `keepAlive` must send messages, unless a tick comes first. */
  #keepAliveAtMs = 0;
  #tickedAtMs = 0;
  /** The time spent on Redis commands since the last tick. */
  #busyMs = 0;
  /** When this node last began to hand over its leaderships because its disk was full. */
  #handedOverMs = Number.NEGATIVE_INFINITY;

  constructor(deps: HostDependencies) {
    this.#deps = deps;
    const { engine, env, logStore, self, timings } = deps;
    this.budget = new TurnBudget(env.clock, () => this.keepAlive());
    this.#balancer = new LeaderBalancer(self, timings.settleMs, deps.leaderPreference);
    this.#removals = new ReplicaRemovals({ engine, logStore, fail: (error) => this.#fail(error) });
    this.#flusher = new LogFlusher(
      {
        clock: env.clock,
        log: env.log,
        logStore,
        removals: this.#removals,
        wake: (shard) => this.wake(shard),
        handOver: () => void this.#transferAll(),
        guard: (work) => this.#guard(work),
        timer: (delayMs, callback) => this.#timer(delayMs, callback),
      },
      timings,
    );
  }

  /** Begins to drive the replicas, those added already and those to come. */
  start(): void {
    for (const group of this.#deps.logStore.known) {
      if (this.#deps.logStore.group(group).mustClear) this.#removals.resume(group);
    }
    this.#scheduleTick();
  }

  /** Takes a replica. Its group must have none here (`canTake`). */
  add(shard: Shard): void {
    assert(this.canTake(shard.group), `group ${shard.group} has a replica here`);
    this.#groups.set(shard.group, shard);
    // Inserted in order: sorting again for each of a thousand replicas at a start leaves tens of megabytes of
    // garbage.
    const at = this.#shards.findLastIndex(({ group }) => group < shard.group) + 1;
    this.#shards.splice(at, 0, shard);
    this.#active.activate(shard);
    this.#deps.seals.attach(shard);
    // The new replica's log time may be earlier than the other groups': the engine must not drop its keys as expired.
    if (shard.group !== SYSTEM_GROUP) this.#deps.engine.rewindTime(shard.logTimeMs);
    this.#balancer.added(shard, this.#deps.env.clock.nowMs());
    this.wake(shard);
  }

  /** Whether this node has no replica of the group, and nothing left of a removed one. */
  canTake(group: GroupId): boolean {
    return !this.#groups.has(group) && !this.#removals.isInProgress(group);
  }

  /**
   * Deletes a replica with its data and its log. Its group must not need it any more (`Shard.canBeRemoved`). To be
   * called between turns.
   */
  remove(shard: Shard): void {
    shard.close();
    this.#groups.delete(shard.group);
    this.#shards = this.#shards.filter((other) => other !== shard);
    this.#active.remove(shard);
    this.#changingMembers.delete(shard);
    this.#awake.delete(shard);
    this.#postponing.delete(shard);
    this.#overBudget.delete(shard);
    this.#flusher.removed(shard);
    this.#deps.seals.detach(shard);
    this.#balancer.removed(shard);
    this.#removals.begin(shard.group);
  }

  /** The replicas on this node, the system group's first. */
  get shards(): readonly Shard[] {
    return this.#shards;
  }

  /** The replicas that are not at rest, in any order. */
  get active(): Iterable<Shard> {
    return this.#active;
  }

  /** This node's replica of a group. */
  group(group: GroupId): Shard | undefined {
    return this.#groups.get(group);
  }

  /** This node's replica of a shard. */
  shard(shard: ShardId): Shard | undefined {
    return this.#groups.get(groupOfShard(shard));
  }

  get systemShard(): Shard {
    return this.#groups.get(SYSTEM_GROUP)!;
  }

  /** Whether entries are being applied whose writes the engine does not have yet. */
  get isApplying(): boolean {
    return this.#isApplying;
  }

  /** Why this node accepts no writes; `undefined`: it does. */
  get readOnlyReason(): string | undefined {
    return this.#flusher.diskFull ?? this.#deps.engine.readOnlyReason;
  }

  /** Whether this node declines to lead, because its disk is slow or full or it is stopping. It tells the other nodes. */
  get declinesToLead(): boolean {
    return this.#flusher.disk.isSlow || this.#isStopping || this.readOnlyReason !== undefined;
  }

  /** Whether this node leads the shard, declines to, and has found a node that can take over at once. */
  isHandingOver(shard: Shard): boolean {
    return this.declinesToLead && this.#balancer.successor(shard) !== undefined;
  }

  /** The latency of the log's syncs, and whether it is too high for a leader. */
  get diskHealth(): LogFlusher["disk"] {
    return this.#flusher.disk;
  }

  /** `node` reported whether it declines to lead. */
  heardWhetherDeclines(node: NodeId, declines: boolean): void {
    this.#balancer.heardWhetherDeclines(node, declines);
  }

  /**
   * Whether the disk is so far behind, with the log or with compactions, that this node must accept no more writes.
   */
  get isOverwhelmed(): boolean {
    const { engine, logStore } = this.#deps;
    return engine.pressure === "stop" || logStore.gatheredBytes >= GATHERED_BYTES_MAX;
  }

  /** The fullest queue of writes and of reads among the shards, and the log bytes that wait for a flush. */
  get queues(): readonly QueueStatus[] {
    const { waitingRequestsMax: max, logStore } = this.#deps;
    let writes = 0;
    let reads = 0;
    for (const shard of this.#shards) {
      writes = Math.max(writes, shard.waitingWrites);
      reads = Math.max(reads, shard.waitingReads);
    }
    return [
      { name: "waitingWrites", unit: "requests", used: writes, max },
      { name: "waitingReads", unit: "requests", used: reads, max },
      { name: "unsyncedLog", unit: "bytes", used: logStore.gatheredBytes, max: GATHERED_BYTES_MAX },
    ];
  }

  /** The shard has work for the end of this turn. */
  wake(shard: Shard): void {
    if (this.#awake.has(shard)) return;
    // Work of a removed replica may end after its removal.
    if (this.#groups.get(shard.group) !== shard) return;
    this.#awake.add(shard);
    this.#scheduleTurn();
  }

  received(group: GroupId, message: GroupMessage, sentMs = this.#deps.env.clock.nowMs()): void {
    const shard = this.#groups.get(group);
    if (shard === undefined || this.#stopped || !this.#deps.mayTakePart()) return;
    const hasEntries = message.kind === "append" && message.entries.length > 0;
    if (hasEntries && (this.#flusher.diskFull !== undefined || this.isOverwhelmed)) {
      shard.refuse(message, sentMs);
    } else shard.receive(message, sentMs);
  }

  /** Keeps the group's leadership here for a while, although the balancer would move it. */
  hold(shard: Shard): void {
    this.#balancer.hold(shard, this.#deps.env.clock.nowMs());
  }

  connected(node: NodeId): void {
    this.#balancer.connected(node, this.#deps.env.clock.nowMs());
    // The node may have been away and know no leaders: quiescent groups must send heartbeats again.
    for (const shard of this.#shards) {
      this.#active.activate(shard);
      shard.connected(node);
    }
  }

  disconnected(node: NodeId): void {
    this.#balancer.disconnected(node);
    for (const shard of this.#shards) shard.unreachable(node);
  }

  /**
   * Hands over all leadership that another node can take: this node is about to stop. Resolves when that is done and
   * the writes proposed here are answered, or after `handoverMs`.
   */
  async handOver(): Promise<void> {
    const { clock } = this.#deps.env;
    const deadline = clock.nowMs() + this.#deps.timings.handoverMs;
    this.#isStopping = true;
    for (;;) {
      const isDone = this.#transferAll() === 0 && !this.#shards.some((it) => !it.isLeader && it.hasWaiting);
      if (isDone || clock.nowMs() > deadline) return;
      await new Promise<void>((resolve) => clock.timer(this.#deps.timings.tickMs, resolve));
    }
  }

  /** Stops driving the shards. Resolves when the flush in progress has ended. Requests are not answered any more. */
  async stop(): Promise<void> {
    for (const timer of this.#timers) timer.cancel();
    this.#stopped = true;
    while (this.#flusher.isFlushing && this.#flusher.diskFull === undefined) {
      await new Promise<void>((resolve) => this.#deps.env.clock.timer(1, resolve));
    }
  }

  /** Begins to transfer every leadership that another node can take. Returns their number. */
  #transferAll(): number {
    let count = 0;
    for (const shard of this.#shards) {
      const to = this.#balancer.successor(shard);
      if (to === undefined) continue;
      count++;
      shard.transferLeadership(to);
    }
    return count;
  }

  #scheduleTurn(): void {
    if (this.#turnScheduled || this.#stopped) return;
    this.#turnScheduled = true;
    this.#deps.env.clock.endOfTurn(() => this.#guard(() => this.#endTurn()));
  }

  #endTurn(): void {
    this.#turnScheduled = false;
    if (this.#stopped) return;
    const { buffer, engine, network, env } = this.#deps;
    const advanced = this.#awake;
    // During a flush new writes wait: they could not be acknowledged before the next flush, and now share fewer entries.
    const mayPropose = !this.#flusher.isFlushing && this.#deps.isTimeSettled();
    this.#awake = this.#advancing;
    this.#advancing = advanced;
    if (mayPropose && this.#overBudget.size > 0) this.#resumeWrites(advanced);
    for (const shard of advanced) {
      this.#active.activate(shard);
      shard.advance(mayPropose);
      this.#flusher.advanced(shard);
      if (this.budget.isSpent && shard.hasQueuedWrites) this.#overBudget.add(shard);
    }
    this.#renewBudget();
    // The network and the disk work while this node applies entries.
    network.flush();
    this.#flusher.flush();
    this.#isApplying = true;
    const appliedAtMs = env.clock.nowMs();
    for (const shard of advanced) shard.applyCommitted(appliedAtMs);
    buffer.commit();
    this.#isApplying = false;
    this.#serveReads(advanced, env.clock.nowMs());
    this.#renewBudget();
    advanced.clear();
    // Only here does the memtable hold exactly what the groups report as applied.
    engine.sealIfFull();
  }

  /** While commands ran, this node could hear neither its disk nor its peers. That time must not count against them. */
  #renewBudget(): void {
    const spentMs = this.budget.renew();
    this.#flusher.wasBusy(spentMs);
    this.#busyMs += spentMs;
  }

  /** Shards take turns, so that a queue of scripts in one of them cannot starve the others. */
  #resumeWrites(advanced: Set<Shard>): void {
    for (const shard of this.#overBudget) {
      if (this.budget.isSpent) return;
      this.#overBudget.delete(shard);
      shard.proposeWrites();
      advanced.add(shard);
    }
  }

  /** Sends heartbeats from within long work that delays a tick, so that no group on this node loses its leader. */
  keepAlive(): void {
    const { env, network, timings, mayTakePart } = this.#deps;
    const nowMs = env.clock.nowMs();
    if (nowMs < this.#keepAliveAtMs || this.#stopped || !mayTakePart()) return;
    this.#keepAliveAtMs = nowMs + timings.tickMs;
    const wakes = nowMs - this.#tickedAtMs >= timings.silentLeaderMs * WAKE_AT_SILENCE;
    for (const shard of this.#shards) shard.keepAlive(wakes);
    network.keepAlive();
  }

  /** Answers short reads at once. Long ones share the turn's bytes, so that they do not delay other clients for long. */
  #serveReads(advanced: Iterable<Shard>, nowMs: number): void {
    const postponing = this.#postponing;
    const turn = this.#readTurn;
    // Those that wait already come first.
    const areSomeWaiting = postponing.size > 0;
    turn.bytesLeft = areSomeWaiting ? 0 : READ_BYTES_PER_TURN;
    for (const shard of advanced) {
      shard.serveReads(nowMs, turn);
      if (shard.hasPostponedReads) postponing.add(shard);
    }
    if (areSomeWaiting) turn.bytesLeft = READ_BYTES_PER_TURN;
    for (const shard of postponing) {
      if (turn.bytesLeft <= 0 || this.budget.isSpent) break;
      postponing.delete(shard);
      shard.servePostponedRead(nowMs, turn);
      // To the end of the line, where this loop will find it.
      if (shard.hasPostponedReads) postponing.add(shard);
    }
    if (postponing.size > 0) this.#scheduleTurn();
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
    const expireBeforeMs = nowMs - this.#deps.timings.requestTimeoutMs;
    const mayTakePart = this.#deps.mayTakePart();
    for (const shard of this.#active) {
      if (mayTakePart) shard.tick(expireBeforeMs);
      // They may have waited for the right time.
      if (shard.hasQueuedWrites) this.wake(shard);
      if (shard.isIdle) this.#active.rest(shard, shard.leader ?? this.#deps.self);
      else if (shard.isQuiescent && this.#isSilent(shard.leader)) shard.unreachable(shard.leader!);
    }
    for (const [leader, shards] of this.#active.resting) {
      // Asking about a node makes the network ping it, so only leaders of resting replicas are asked about.
      if (shards.size > 0 && this.#isSilent(leader)) for (const shard of shards) shard.unreachable(leader);
    }
    this.#busyMs = 0;
    this.#deps.stats.tick(nowMs);
    this.#flusher.tick(nowMs);
    for (const shard of this.#changingMembers) this.#followMembersOf(shard);
    if (mayTakePart) for (const shard of this.#balancer.toCampaign(nowMs)) shard.campaign();
    this.#handOverWhenFull(nowMs);
    this.#deps.onTick();
    if (nowMs - this.#lastMaintenanceMs < this.#deps.timings.maintenanceMs) return;
    this.#lastMaintenanceMs = nowMs;
    this.#maintain(nowMs);
  }

  /**
   * While the disk is full, for the log or for tables, this node refuses writes. So it hands over at once, and tries
   * again soon: the next leader may not have the whole log yet.
   */
  #handOverWhenFull(nowMs: number): void {
    if (this.readOnlyReason === undefined || nowMs < this.#handedOverMs + HANDOVER_RETRY_MS) return;
    this.#handedOverMs = nowMs;
    this.#transferAll();
  }

  /** Whether a leader must be taken for dead. Quiescent groups get no heartbeats and rely on this. */
  #isSilent(leader: NodeId | undefined): boolean {
    const { network, self, timings } = this.#deps;
    if (leader === undefined || leader === self) return false;
    return network.silentMs(leader) - this.#busyMs >= timings.silentLeaderMs;
  }

  #maintain(nowMs: number): void {
    const { logStore, seals, engine } = this.#deps;
    engine.advanceTime(seals.flushedTimeMs, seals.appliedTimeMs);
    const oldestWanted = logStore.oldestWanted;
    const mayForget = logStore.byteLength > this.#deps.logBytesMax;
    for (const shard of this.#shards) {
      shard.maintain(seals.flushedIndex(shard.group), oldestWanted, mayForget);
    }
    this.followMembers();
    if (this.declinesToLead) this.#transferAll();
    else
      for (const { shard, to } of this.#balancer.toTransfer(this.#shards, nowMs))
        shard.transferLeadership(to);
    this.#deps.onMaintenance();
    // Compaction marks may be all that the log store has gathered: no shard's turn would flush them.
    this.#flusher.flush();
    logStore.noteEnd().catch((error: Error) => {
      if (!this.#stopped) this.#fail(error);
    });
  }

  /**
   * The cluster's decisions may have changed: moves the groups that this node leads towards their desired members.
   */
  followMembers(): void {
    this.#changingMembers.clear();
    for (const shard of this.#shards) this.#followMembersOf(shard);
  }

  #followMembersOf(shard: Shard): void {
    const desired = shard.isLeader ? this.#deps.desiredMembers(shard.group) : undefined;
    if (desired === undefined || !shard.followMembers(desired)) {
      this.#changingMembers.delete(shard);
      return;
    }
    this.#changingMembers.add(shard);
    // The next step waits for answers to heartbeats, which a group at rest does not send.
    this.#active.activate(shard);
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
