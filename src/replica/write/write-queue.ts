import type { LockKeys } from "../../../protocol/client/participant-requests.ts";
import type { ReplySink } from "../../../protocol/client/request-handler.ts";
import { bytesOfRequest } from "../../../protocol/client/request-memory.ts";
import { errorResponse, LEADER_BUSY, STILL_EVICTING } from "../../../protocol/errors.ts";
import {
  INDEX_ZERO,
  type KeyspaceId,
  type LogIndex,
  type ShardId,
  type Term,
} from "../../../protocol/ids.ts";
import type { LogCommand } from "../../../protocol/log/log-command.ts";
import {
  type ClientResponse,
  type ErrorResponse,
  NO_SESSION,
  type SessionStamp,
} from "../../../protocol/messages.ts";
import { broken } from "../../lib/assert.ts";
import type { RaftCore } from "../../raft/types.ts";
import { WORK } from "../../time/kinds.ts";
import { LATE_MS } from "../../time/time-budget.ts";
import type { AppliedState } from "../applied-state.ts";
import type { Wait } from "../disk/parked.ts";
import { MISSED_RUNS_MAX, ON_DISK } from "../disk/parked.ts";
import { ParkedWrites } from "../disk/parked-writes.ts";
import { PrefetchingWork } from "../disk/prefetching-work.ts";
import { SHARD_MOVED } from "../group-scope.ts";
import { Eviction } from "../limits/eviction.ts";
import { mayKeepWaiting, NO_ROOM } from "../limits/limited-keyspace.ts";
import { VacatedPlaces } from "../limits/vacated-places.ts";
import { LOCKED } from "../locks/lock-table.ts";
import type { LockTimeouts } from "../locks/lock-waits.ts";
import { dropStalePops, WaitingWrites } from "../locks/waiting-writes.ts";
import type { ReplicaDependencies } from "../replica-dependencies.ts";
import { EntryEncoder } from "../state/entry-codec.ts";
import { EntryClock } from "./entry-clock.ts";
import { mustRunAgain } from "./executor.ts";
import {
  earliestTimeOf,
  type GroupWrite,
  isCrossGroupWrite,
  isUrgent,
  mayHaveBeenUndone,
} from "./group-write.ts";
import { countLimited, Proposal, ProposalQueue, type WaitingWrite } from "./proposals.ts";
import { StalePops } from "./stale-pops.ts";

type Dependencies = Pick<
  ReplicaDependencies,
  "clock" | "buffers" | "stats" | "limits" | "executor" | "time" | "work" | "disk" | "pacer" | "sizeLimits"
>;
type State = Pick<AppliedState, "index" | "logTimeMs" | "mayExpire">;

interface QueuedWrite extends WaitingWrite {
  readonly home: ShardId;
  request: GroupWrite;
  /**
   * The write's session and sequence number. This is a copy of `request.stamp`, because the sender
   * (`ForwardingQueue`) clears the original right after sending the request.
   */
  readonly stamp: SessionStamp;
  readonly bytes: number;
  /** The write's number in the order of arrival. A parked write returns to the queue at this place. */
  arrival: number;
  /** `TimeBudget.countedMs` of all writes, when this one arrived. */
  readonly behindMs: number;
  hasLackedRoom: boolean;
  wasHeld: boolean;
  missedRuns: number;
  /**
   * Whether the write may run even while writes are throttled, or `undefined` if that is not computed yet.
   */
  isUrgent: boolean | undefined;
}

/**
 * An idle leader logs an empty entry when log time has fallen this far behind its clock.
 *
 * `EXPIRY_LAG_MS` applies if the group has keys with deadlines: a stale read may return an expired key until
 * log time passes the deadline.
 *
 * `IDLE_LAG_MS` applies to other groups. Their log time matters too: all groups share the engine, which drops
 * expired keys only up to the log time of the group that lags most.
 */
const EXPIRY_LAG_MS = 60_000;
const IDLE_LAG_MS = 600_000;
/** What a write costs in addition to the work that its commands charge. */
const WRITE_US = 3;
const NOT_IN_TIME = errorResponse(
  "TIMEOUT",
  "no majority confirmed this write in time; it may have happened or may still happen",
);
const NOT_EXECUTED = errorResponse(
  "UNAVAILABLE",
  "the leader could not execute the write in time; nothing was done",
);
const HELD_TOO_LONG = errorResponse(
  "UNAVAILABLE",
  "the leader's disk is behind with its compactions, and did not take the write in time; nothing was done",
);
const MET_DAMAGE = errorResponse(
  "UNAVAILABLE",
  "the leader has met damage on its disk, and has dropped the write; nothing was done",
);
export const LEADERSHIP_LOST = errorResponse(
  "TIMEOUT",
  "the leader lost its leadership before a majority confirmed this write; it may have happened or may still happen",
);

/**
 * The writes of a group that wait for a response: first in a queue, then in the log until their entry is
 * applied.
 *
 * Writes are executed (`executor.ts`) and proposed together, and only while Raft accepts proposals. So a
 * write that is refused or times out in the queue leaves nothing to roll back. A write that meets a lock
 * leaves the queue, and returns to its front when locks are released. A write that needs data from the disk
 * leaves it too, and returns to the place of its arrival.
 */
export class WriteQueue {
  readonly #deps: Dependencies;
  readonly #core: RaftCore;
  readonly #state: State;
  readonly #encoder: EntryEncoder;
  readonly #proposals = new ProposalQueue();
  readonly #clock: EntryClock;
  #queue: QueuedWrite[] = [];
  #queuedBytes = 0;
  /**
   * How many writes at the front of `#queue` are already in the entry that is being built. If a write arrives
   * during the build and jumps the queue, it must be inserted after these. Writes do arrive then: for
   * example, LPUSH wakes a client in BLPOP, which queues its pop.
   */
  #executed = 0;
  #locked: WaitingWrites<QueuedWrite> | undefined;
  readonly #parked: ParkedWrites<QueuedWrite>;
  readonly #stalePops: StalePops;
  #arrivals = 0;
  readonly #vacated = new VacatedPlaces<KeyspaceId | undefined>();
  readonly #expiry: PrefetchingWork;
  readonly #eviction: Eviction | undefined;
  /** The term in which this node leads, or `undefined` if it does not lead. `#followTerm` updates it. */
  #term: Term | undefined;
  /**
   * No write executes until the entry at this index, such as a new leader's `noop`, is applied. The effects
   * of the entries up to this index are not in the overlay, so writes cannot see them any sooner.
   */
  #barrier: LogIndex = INDEX_ZERO;
  /** The index of this term's last entry that deletes expired keys. */
  #expiryIndex: LogIndex = INDEX_ZERO;
  #isBlocked = false;
  /** Whether a call has run since other writes last passed the calls. */
  #hasRunCall = false;
  /** The latest time that this node gave to an entry. */
  #proposedTimeMs = 0;
  /**
   * Every member has the log up to this index. The header of the next entry passes the index on to the
   * followers.
   */
  replicatedIndex: LogIndex = INDEX_ZERO;

  /** `wake` is called when data has arrived from the disk, or a parked write's wait for room has ended. */
  constructor(deps: Dependencies, core: RaftCore, state: State, wake: () => void) {
    this.#parked = new ParkedWrites(wake);
    this.#stalePops = new StalePops(deps.time.stalls);
    this.#expiry = new PrefetchingWork(deps.disk, wake);
    this.#eviction = deps.sizeLimits && new Eviction(deps.sizeLimits, deps.disk, wake);
    this.#deps = deps;
    this.#core = core;
    this.#state = state;
    this.#encoder = new EntryEncoder(deps.buffers);
    this.#clock = new EntryClock(deps.clock);
  }

  /** The time that a new entry would get, in Unix milliseconds. */
  get timeMs(): number {
    return this.#clock.after(Math.max(this.#proposedTimeMs, this.#state.logTimeMs));
  }

  /** The wall-clock time at which `timeMs` was last read. */
  get wallMs(): number {
    return this.#clock.wallMs;
  }

  /**
   * Call this about once a second, also on followers. If log time is ahead of the wall clock, `#clock`
   * advances from the moment at which it first sees that log time. So `#clock` must see it before this node
   * becomes the leader.
   */
  followLogTime(): void {
    this.#clock.after(Math.max(this.#proposedTimeMs, this.#state.logTimeMs));
  }

  /** Whether an idle group needs an empty entry that advances its log time. */
  get isTimeDue(): boolean {
    return this.timeMs - this.#state.logTimeMs >= (this.#state.mayExpire ? EXPIRY_LAG_MS : IDLE_LAG_MS);
  }

  /** Whether `propose` has writes to execute or to refuse. */
  get hasQueued(): boolean {
    const parked = this.#parked;
    return this.#queue.length > 0 || parked.hasReady || (parked.count > 0 && !this.#core.acceptsProposals);
  }

  /** Whether the queued writes must wait until earlier log entries are applied. */
  get isBlocked(): boolean {
    return this.#isBlocked;
  }

  /** Whether the queued writes fill an entry, so that waiting for more writes gains nothing. */
  get fillsEntry(): boolean {
    return this.#queuedBytes >= this.#deps.limits.entryBytesMax;
  }

  get isFull(): boolean {
    const admitted = this.#proposals.waiting + this.#queue.length + this.#parked.count;
    return (
      admitted >= this.#deps.limits.waitingRequestsMax ||
      this.#queuedBytes + this.#parked.bytes >= this.#deps.limits.backlog.queuedBytesMax
    );
  }

  /** The number of requests that are queued, are proposed, or wait for locks or for the disk. */
  get waiting(): number {
    return this.#proposals.waiting + this.#queue.length + this.waitingForLocks + this.#parked.count;
  }

  /** The number of waiting requests that count toward the queue's length limit. */
  get limitedCount(): number {
    return this.#proposals.limitedCount + countLimited(this.#queue) + this.#parked.limitedCount;
  }

  get waitingForLocks(): number {
    return this.#locked?.count ?? 0;
  }

  /**
   * Serves the coordinator's request at once, if it only reads under locks that the coordinator already
   * holds. Returns `undefined` if the request must be queued, because it takes new locks or needs the disk.
   */
  readLocked(request: LockKeys): ClientResponse | undefined {
    this.#followTerm();
    return this.#deps.executor!.readLocked(request, this.#state.logTimeMs);
  }

  add(home: ShardId, request: GroupWrite, sink: ReplySink, requestId: number, startedMs: number): void {
    const isCrossGroup = isCrossGroupWrite(request);
    if (isCrossGroup) this.#proposedTimeMs = Math.max(this.#proposedTimeMs, earliestTimeOf(request));
    const { session, sequence, acknowledgedBelow } =
      isCrossGroup || request.kind === "openSession" ? NO_SESSION : request.stamp;
    const stamp = session === 0 ? NO_SESSION : { session, sequence, acknowledgedBelow };
    const bytes = isCrossGroup ? 0 : bytesOfRequest(request);
    this.#queuedBytes += bytes;
    const write: QueuedWrite = {
      sink,
      requestId,
      startedMs,
      response: undefined,
      home,
      request,
      stamp,
      bytes,
      isExempt: isCrossGroup,
      arrival: request.kind === "openSession" ? 0 : ++this.#arrivals,
      behindMs: this.#deps.time.countedMs(WORK.writes),
      hasLackedRoom: false,
      wasHeld: false,
      missedRuns: 0,
      isUrgent: undefined,
    };
    // `openSession` jumps the queue, because its sender holds back writes until the session is open.
    // Otherwise those writes would wait for the length of the queue twice.
    if (request.kind === "openSession") this.#queue.splice(this.#executed, 0, write);
    else this.#queue.push(write);
  }

  /**
   * Executes and proposes queued writes until the turn's budget is spent. Refuses them if this node is not
   * the leader or is transferring leadership.
   */
  propose(): void {
    if (!this.#core.acceptsProposals) {
      this.refuseQueued();
      return;
    }
    this.#followTerm();
    this.#unpark(this.#parked.takeReady());
    this.#isBlocked = false;
    while (this.#mayRun(this.#first())) {
      const { timeMs, wallMs } = this;
      const executor = this.#deps.executor ?? broken("the system group takes no writes");
      this.#isBlocked = this.#state.index < this.#barrier || !executor.beginEntry(timeMs, wallMs);
      if (this.#isBlocked) return;
      const writes = withoutWaiting(this.#take(this.#executeQueued()));
      if (writes.length === 0) executor.endEntry(undefined);
      else {
        this.#proposeEntry(timeMs, writes[0]!.startedMs, writes);
        // A blocking command releases the next one in line, which must not wait for a sync of its own.
        this.#unpark(this.#parked.takeReady());
      }
    }
    this.#returnLate(Number.NEGATIVE_INFINITY);
  }

  /**
   * Keeps the queue short on a busy leader. Of the calls that have waited long behind other writes, it
   * returns those that allow it, and all that arrived before `startedBeforeMs`. The remaining calls let the
   * other writes pass, which are short. That happens only once after a call has run, or else a stream of such
   * writes could use up every turn. A Redis connection orders its calls by itself.
   */
  #returnLate(startedBeforeMs: number): void {
    const lateMs = this.#deps.time.countedMs(WORK.writes) - LATE_MS;
    if (!(this.#queue[0] !== undefined && this.#queue[0].behindMs < lateMs)) return;
    const {
      returned = [],
      passing = [],
      staying = [],
    } = Object.groupBy(this.#queue, (write) => {
      if (write.request.kind !== "call") return this.#hasRunCall ? "passing" : "staying";
      // A write that has waited for a lock, the disk, room or woken clients would lose what it has got.
      const hasWaited = write.isExempt || write.missedRuns > 0 || write.hasLackedRoom || write.wasHeld;
      const isLarge = write.bytes > this.#deps.time.pauses.largeBytes;
      if (hasWaited || isLarge || write.behindMs >= lateMs) return "staying";
      return write.request.mayReturn === true || write.startedMs < startedBeforeMs ? "returned" : "staying";
    });
    this.#queue = [...passing, ...staying];
    this.#hasRunCall &&= passing.length === 0;
    for (const { bytes } of returned) this.#queuedBytes -= bytes;
    for (const { sink, requestId } of returned) sink.reply(requestId, LEADER_BUSY);
  }

  /** Whether a key may have expired, or a receipt may be due. Call it only on the leader. */
  get hasDueKeys(): boolean {
    this.#followTerm();
    const deadline = this.#deps.executor?.nextDeadline ?? Number.POSITIVE_INFINITY;
    return deadline !== Number.POSITIVE_INFINITY && deadline <= this.timeMs;
  }

  /**
   * Proposes an entry that deletes some expired keys or returns due receipts, unless the previous entry of
   * that kind is still pending. Returns `true` if the caller should call again before the next tick.
   */
  proposeExpiry(): boolean {
    if (!this.#core.acceptsProposals) return false;
    this.#followTerm();
    const executor = this.#deps.executor!;
    if (this.#state.index < Math.max(this.#barrier, this.#expiryIndex) || executor.isFull) return true;
    const { timeMs, wallMs } = this;
    const startedMs = this.#queue[0]?.startedMs ?? this.#deps.clock.nowMs();
    if (executor.hasDueReceipts(timeMs)) {
      executor.beginEntry(timeMs, wallMs);
      if (executor.returnReceipts(this.#encoder)) {
        this.#expiryIndex = this.#proposeEntry(timeMs, startedMs, []);
        return true;
      }
      executor.endEntry(undefined);
    }
    if (this.#expiry.isWaiting) return true;
    const due = executor.takeDueKeys(timeMs);
    if (due.length === 0) return false;
    if (!this.#expiry.mayStart(() => executor.prefetchDueKeys(due))) {
      executor.putBackDueKeys(due);
      return true;
    }
    executor.beginEntry(timeMs, wallMs);
    executor.expire(due, this.#encoder);
    this.#expiryIndex = this.#proposeEntry(timeMs, startedMs, []);
    return executor.nextDeadline <= timeMs;
  }

  /** Whether this node is the leader and must evict keys because of a keyspace's size limit. */
  get mustEvict(): boolean {
    if (this.#eviction === undefined || this.#deps.sizeLimits!.isEmpty || !this.#core.acceptsProposals)
      return false;
    this.#followTerm();
    return this.#state.index >= this.#barrier && !this.#deps.executor!.isFull && this.#eviction.isDue;
  }

  /**
   * Continues to choose keys for the next eviction, and proposes their deletion once the choice is complete.
   */
  proposeEviction(): void {
    const choice = this.#eviction!.next();
    if (choice === undefined) return;
    const executor = this.#deps.executor!;
    const { timeMs, wallMs } = this;
    executor.beginEntry(timeMs, wallMs);
    const bytes = executor.evict(choice, this.#encoder);
    if (bytes === undefined) executor.endEntry(undefined);
    const startedMs = this.#queue[0]?.startedMs ?? this.#deps.clock.nowMs();
    this.#eviction!.proposed(
      choice,
      bytes === undefined ? undefined : this.#proposeEntry(timeMs, startedMs, []),
      bytes ?? 0,
    );
  }

  /** To be called with every tick, also while the replica is idle. */
  tickEviction(): void {
    this.#eviction?.tick(this.#state.index);
  }

  /**
   * Proposes `command` in an entry of its own. A `Uint8Array` is an encoded command of the system group.
   * Without a command, the entry carries only its header, for example to advance log time.
   *
   * Returns the entry's index, or `undefined` if this node is not the leader or is transferring leadership.
   */
  proposeAlone(command: LogCommand | Uint8Array | undefined): LogIndex | undefined {
    if (!this.#core.acceptsProposals) return undefined;
    if (command instanceof Uint8Array) this.#encoder.addRaw(command);
    else if (command !== undefined) this.#encoder.add(command);
    const index = this.#proposeEncoded(this.timeMs);
    if (command === undefined) return index;
    this.#barrier = index;
    this.#deps.executor?.forgetLocks();
    return index;
  }

  /**
   * After a split, moves the queued writes of the shards from `at` on to `child`, the queue of the new group.
   * Without a `child`, refuses those writes.
   */
  splitOff(at: ShardId, child: WriteQueue | undefined): void {
    this.#resumeLocked(0);
    this.#unparkAll();
    if (child !== undefined) {
      child.#proposedTimeMs = this.#proposedTimeMs;
      child.#arrivals = this.#arrivals;
    }
    for (const write of this.#take(this.#queue.length)) {
      const owner = write.home < at ? this : child;
      if (owner === undefined) write.sink.reply(write.requestId, SHARD_MOVED);
      else {
        owner.#queue.push(write);
        owner.#queuedBytes += write.bytes;
      }
    }
  }

  /**
   * Returns the requests that wait for the entry being applied, or `undefined` if this node did not propose
   * that entry.
   */
  proposalOf(index: LogIndex, term: Term): Proposal | undefined {
    return this.#proposals.applied(index, term);
  }

  /**
   * Returns the log commands of the next entry to apply, if this node proposed that entry and so still has
   * them in memory. This saves decoding the entry.
   */
  commandsOf(index: LogIndex, term: Term): readonly LogCommand[] | undefined {
    const next = this.#proposals.first;
    return next?.index === index && next.term === term ? next.commands : undefined;
  }

  applied(): void {
    if (this.#term === undefined) return;
    this.#followTerm();
    this.#deps.executor?.applied(this.#state.index);
    this.#eviction?.applied(this.#state.index);
  }

  /**
   * Fails the writes that arrived before `startedBeforeMs`. Writes that are already in the log may still be
   * applied.
   */
  expire(startedBeforeMs: number, lockTimeouts: LockTimeouts): void {
    if (this.waitingForLocks > 0) {
      if (!this.#core.acceptsProposals || this.#deps.executor!.locks.isEmpty) this.#resumeLocked(0);
      else this.#locked!.expire(lockTimeouts);
    }
    this.#renewWritesWithoutRoom(lockTimeouts.halfMs);
    // `takeOlder` also returns the younger writes that are parked behind a timed-out write. These must fail
    // too, or a client's second write of a key could run before the retry of its first.
    for (const write of this.#parked.takeOlder(startedBeforeMs))
      this.#reply([write], this.#deps.executor!.lackingRoomFor(write.request) ? NO_ROOM : ON_DISK);
    // A call that is executed just before its timeout would have an unknown outcome.
    if (this.#queue.length > 0) this.#returnLate(lockTimeouts.halfMs);
    let count = 0;
    while (count < this.#queue.length && this.#queue[count]!.startedMs < startedBeforeMs) count++;
    if (count > 0) this.#refuse(count, this.#deps.pacer?.isHolding ? HELD_TOO_LONG : NOT_EXECUTED);
    this.#proposals.expire(startedBeforeMs, NOT_IN_TIME);
  }

  /**
   * While eviction makes progress, the writes that wait for room must not time out. But a node that has
   * forwarded a write has a timeout of its own, so the leader returns the write in time, and that node sends
   * it again. Only a write that comes directly from a client's connection gets a new timeout here.
   */
  #renewWritesWithoutRoom(startedBeforeMs: number): void {
    const limited = this.#eviction?.takeProgress();
    if (limited === undefined) return;
    const nowMs = this.#deps.clock.nowMs();
    const writes = this.#parked.takeOlder(
      startedBeforeMs,
      ({ request }) => this.#deps.executor!.lackingRoomFor(request) === limited,
    );
    const renewed: QueuedWrite[] = [];
    for (const write of writes)
      if (mayKeepWaiting(write.sink, write.requestId)) renewed.push({ ...write, startedMs: nowMs });
      else {
        this.#vacated.add(limited.part.keyspace, write.arrival);
        write.sink.reply(write.requestId, STILL_EVICTING);
      }
    this.#unpark(renewed);
  }

  refuseQueued(): void {
    this.#resumeLocked(0);
    this.#unparkAll();
    this.#refuse(this.#queue.length, notLeader());
  }

  /**
   * Drops the entry that is being built, because it has met damage where nothing can be rolled back, for
   * example in an expiry. Like a new leader, the queue then waits until its earlier entries are applied.
   */
  abandonEntry(): void {
    this.#encoder.clear();
    const writes = withoutWaiting(this.#take(this.#executed));
    this.#executed = 0;
    this.#term = undefined;
    this.#followTerm();
    this.#reply(writes, MET_DAMAGE);
  }

  /** Fails all proposals, because this node will not learn their outcome soon. They may still be applied. */
  leadershipLost(): void {
    this.#proposals.failAll(LEADERSHIP_LOST);
  }

  /**
   * Discards the overlay when this node gains or loses the leadership. A new leader also sets `#barrier` to
   * the end of its log, so that no write executes before the entries of earlier leaders are applied.
   */
  #followTerm(): void {
    const term = this.#core.role === "leader" ? this.#core.term : undefined;
    if (term === this.#term) return;
    this.#term = term;
    this.#barrier = this.#core.lastIndex;
    this.#expiryIndex = INDEX_ZERO;
    this.#resumeLocked(0);
    this.#deps.executor?.reset(this.timeMs);
    this.#eviction?.reset();
  }

  /** Executes queued writes for one entry. Returns how many writes it has processed. */
  #executeQueued(): number {
    const { clock, executor, limits } = this.#deps;
    // A long write uses up the budget, so no call follows it in the same entry.
    const nowMs = clock.nowMs();
    let count = 0;
    for (const write of this.#queue) {
      this.#executed = ++count;
      if (write.request.kind === "call")
        write.request = this.#stalePops.review(write.request, write.startedMs, nowMs);
      this.#executeOne(write, count);
      if (
        this.#encoder.byteLength >= limits.entryBytesMax ||
        executor!.isFull ||
        !this.#mayRun(this.#queue[count])
      )
        break;
    }
    this.#executed = 0;
    return count;
  }

  /** `next` is the index of the write that follows `write` in the queue. */
  #executeOne(write: QueuedWrite, next: number): void {
    const { home, request, stamp, missedRuns } = write;
    const { work, time } = this.#deps;
    time.charge(WRITE_US);
    this.#hasRunCall ||= request.kind === "call";
    const startCpuMs = work.measuredCpuMs;
    let wait = this.#parked.waitBefore(write) ?? this.#waitForRoom(write) ?? this.#waitForClients(write);
    if (request.kind === "coordinatorWrite" && request.term !== this.#term) write.response = notLeader();
    else if (wait !== undefined) write.response = ON_DISK;
    else if (this.#locked?.holdsBack(write)) write.response = LOCKED;
    else {
      time.pauses.expect(write.bytes);
      const { disk } = this.#deps;
      const mayMiss = disk !== undefined && missedRuns < MISSED_RUNS_MAX;
      write.response = this.#deps.executor!.execute(home, request, stamp, this.#encoder, mayMiss);
      wait = disk?.takeWait();
    }
    if (write.response === ON_DISK)
      this.#parked.add({ ...write, response: undefined }, wait!, work.measuredCpuMs - startCpuMs);
    else if (write.response === LOCKED) {
      this.#locked ??= new WaitingWrites(
        this.#deps.clock,
        this.#deps.stats,
        this.#deps.limits.backlog.queuedBytesMax,
      );
      // Store a copy with no response, so that the write can run again later. The original must keep its
      // response `LOCKED` until the current log entry is built.
      this.#locked.add({ ...write, response: undefined, isExempt: true });
    } else if (request.kind === "finishBatch") this.#resumeLocked(next);
  }

  /** Returns `undefined` if the write's keyspace has room. No earlier write of its keys may be parked. */
  #waitForRoom(write: QueuedWrite): Wait | undefined {
    const limited = this.#deps.executor!.lackingRoomFor(write.request);
    if (limited === undefined) return undefined;
    // At an earlier place, the write could overtake a write of its key that waits for a lock.
    if (!write.hasLackedRoom && this.waitingForLocks === 0)
      write.arrival = this.#vacated.take(limited.part.keyspace) ?? write.arrival;
    write.hasLackedRoom = true;
    return limited.waitForRoom();
  }

  /** A write waits for woken clients only once, so that a busy queue cannot starve it. */
  #waitForClients(write: QueuedWrite): Wait | undefined {
    const hold = write.wasHeld ? undefined : this.#deps.executor!.holdOf(write.request);
    write.wasHeld ||= hold !== undefined;
    return hold;
  }

  #unpark(writes: readonly QueuedWrite[]): void {
    if (writes.length === 0) return;
    dropStalePops(writes, this.#deps.clock.nowMs());
    this.#queue = [...writes, ...this.#queue].sort((a, b) => a.arrival - b.arrival);
    for (const { bytes } of writes) this.#queuedBytes += bytes;
  }

  #unparkAll(): void {
    this.#unpark(this.#parked.takeOlder(Number.POSITIVE_INFINITY));
  }

  /**
   * Puts the writes that wait for locks back into the queue at `position`. At the end of the queue they could
   * starve, because the requests ahead of them could lock the same keys again.
   */
  #resumeLocked(position: number): void {
    const writes = this.#locked?.resume() ?? [];
    if (writes.length === 0) return;
    for (const write of [...writes, ...this.#queue.splice(position)]) this.#queue.push(write);
    for (const { bytes } of writes) this.#queuedBytes += bytes;
  }

  /**
   * Returns the next write. While writes are throttled or held, urgent ones such as `openSession` go first.
   */
  #first(): QueuedWrite | undefined {
    if (this.#deps.pacer?.isHolding || this.#deps.time.stalls.holdsCalls()) {
      for (const write of this.#queue) write.isUrgent ??= isUrgent(write.request);
      const urgent = this.#queue.filter((write) => write.isUrgent);
      if (urgent.length > 0) this.#queue = [...urgent, ...this.#queue.filter((write) => !write.isUrgent)];
    }
    return this.#queue[0];
  }

  /**
   * Whether the write may run in this turn. Once the turn's time budget is spent, Redis calls wait for the
   * next turn. Other writes still run, because they are short.
   */
  #mayRun(write: QueuedWrite | undefined): boolean {
    const { time, pacer } = this.#deps;
    if (write === undefined || (pacer?.holds(write.startedMs) && !write.isUrgent)) return false;
    if (write.request.kind === "call" && !time.hasTime(WORK.writes)) return false;
    if (time.stalls.holdsCalls() && write.request.kind === "call" && !isUrgent(write.request)) return false;
    const { largeBytes, isPausing } = time.pauses;
    const mayBeLarge = write.bytes > largeBytes || (isPausing && mayHaveBeenUndone(write.request));
    return !mayBeLarge || this.#deps.executor!.admitsLargeStep();
  }

  #proposeEntry(timeMs: number, startedMs: number, writes: readonly WaitingWrite[]): LogIndex {
    const { commands } = this.#encoder;
    const index = this.#proposeEncoded(timeMs);
    this.#deps.executor!.endEntry(index);
    this.#proposals.push(new Proposal(this.#deps.stats, index, this.#core.term, startedMs, writes, commands));
    return index;
  }

  #proposeEncoded(timeMs: number): LogIndex {
    this.#proposedTimeMs = timeMs;
    return (
      this.#core.propose(this.#encoder.take(timeMs, this.replicatedIndex)) ??
      broken("Raft refused a proposal of its leader")
    );
  }

  #take(count: number): readonly QueuedWrite[] {
    const taken = this.#queue;
    this.#queue = count === taken.length ? [] : taken.splice(count);
    for (const { bytes } of taken) this.#queuedBytes -= bytes;
    return taken;
  }

  #refuse(count: number, response: ErrorResponse): void {
    this.#reply(this.#take(count), response);
  }

  #reply(writes: readonly QueuedWrite[], response: ErrorResponse): void {
    this.#deps.stats.errors += writes.length;
    for (const { sink, requestId } of writes) sink.reply(requestId, response);
  }
}

function withoutWaiting(writes: readonly QueuedWrite[]): readonly QueuedWrite[] {
  return writes.some(isWaiting) ? writes.filter((write) => !isWaiting(write)) : writes;
}

function isWaiting({ response }: QueuedWrite): boolean {
  return mustRunAgain(response);
}

export function notLeader(): ErrorResponse {
  return errorResponse("NOT_LEADER", "this node does not lead the shard any more; nothing was done");
}

export function overloaded(): ErrorResponse {
  return errorResponse("OVERLOADED", "too many requests of this group are waiting; try again later");
}
