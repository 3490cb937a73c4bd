/**
 * The reads of one replica. A linearizable read must see every write that was acknowledged before it arrived.
 * So it waits until a majority confirms that this node still leads (ReadIndex, Raft thesis §6.4), and until
 * everything committed by then is applied. The confirmation usually comes from a probe, and otherwise from a
 * round of heartbeats. A lease replaces both where the read allows it, and some reads are confirmed already
 * when they arrive (`confirmation.ts`). Any replica answers a stale read: at once, or after a brief wait if
 * the read comes from a READONLY connection (`catch-up.ts`).
 *
 * A transaction across groups may be acknowledged before this group has applied its part. So a read of a
 * locked key waits for that part too.
 */

import type { DirectQuery } from "../../../protocol/client/direct-query.ts";
import type { ReplySink } from "../../../protocol/client/request-handler.ts";
import { LEADER_BUSY } from "../../../protocol/errors.ts";
import type { LogIndex, ShardId, Term } from "../../../protocol/ids.ts";
import type { LogCommand } from "../../../protocol/log/log-command.ts";
import type { ClientResponse, ReadRequest } from "../../../protocol/messages.ts";
import { widthOf } from "../../../protocol/shard-range.ts";
import { failureResponse } from "../../net/request-failure.ts";
import type { Output, RaftCore } from "../../raft/types.ts";
import { damageOf } from "../../storage/storage-error.ts";
import type { DiskWait } from "../../storage/table/disk-wait.ts";
import { WORK } from "../../time/kinds.ts";
import { LATE_MS } from "../../time/time-budget.ts";
import type { AppliedState } from "../applied-state.ts";
import { MISSED_RUNS_MAX, ON_DISK, Parked, type ParkedRequest } from "../disk/parked.ts";
import { TRY_SUCCESSOR } from "../group-scope.ts";
import { LOCKED } from "../locks/lock-table.ts";
import { type LockTimeouts, LockWaits, type WaitingRequest } from "../locks/lock-waits.ts";
import type { ReplicaDependencies, ReplicaLimits } from "../replica-dependencies.ts";
import { UNFINISHED } from "../search/unfinished.ts";
import type { Splitter } from "../split/splitter.ts";
import { notLeader, overloaded, type WriteQueue } from "../write/write-queue.ts";
import { ReadCatchUp } from "./catch-up.ts";
import { Confirmation, confirmSeries } from "./confirmation.ts";
import { COUNTED_ENTRIES_PER_SLICE } from "./count-keys.ts";
import type { DataAge } from "./data-age.ts";
import { NOT_DIRECT } from "./group-reader.ts";
import { ReadQueue, type WaitingRead } from "./read-queue.ts";
import type { ReadTime } from "./read-transaction.ts";
import { continuationOf, SKIPPED_KEYS_PER_STEP } from "./scan-page.ts";

type Dependencies = Pick<
  ReplicaDependencies,
  | "self"
  | "group"
  | "space"
  | "clock"
  | "reader"
  | "stats"
  | "log"
  | "time"
  | "work"
  | "machine"
  | "disk"
  | "damage"
  | "probes"
  | "links"
> & { readonly limits: Pick<ReplicaLimits, "waitingRequestsMax" | "backlog"> };

interface Parts {
  readonly replica: { proposeRaw(command: LogCommand | undefined): LogIndex | undefined };
  readonly core: RaftCore;
  readonly state: AppliedState;
  readonly writes: Pick<WriteQueue, "timeMs" | "wallMs">;
  readonly splits: Pick<Splitter, "mustRepeat">;
  readonly age: Pick<DataAge, "staleReadArrived" | "statedMs" | "noticeSuspension">;
  readonly termOf: (index: LogIndex) => Term | undefined;
  readonly wake: () => void;
  /** Keeps the group from becoming quiescent for a while. */
  readonly noteWork: () => void;
}

/** A read of a single key. It is fast unless the value is large. */
export type KeyRead =
  | Extract<ReadRequest, { readonly kind: "get" | "getWithRevision" | "exists" }>
  | DirectQuery;

/** A read whose execution is put off, usually because it is long and would delay short reads. */
interface PostponedRead {
  readonly read: WaitingRead;
  /** Whether the read must not return a key that has expired by the clock, but not yet by the log time. */
  readonly checksClockExpiry: boolean;
  readonly isStale: boolean;
  /** The number of turns for which this scan has waited for the engine to sort its memtables. */
  readonly preparations?: number;
  /** How often in a row deleted keys have interrupted this scan, so that it had to begin again. */
  readonly restarts?: number;
}

interface WaitingQuery extends PostponedRead {
  /** `TimeBudget.countedMs` of all reads, when the query began to wait. */
  readonly behindMs: number;
}

/**
 * A read that waits for a key that a transaction across groups has locked. When the lock is released, the
 * read runs at once, without a new ReadIndex round. A new round would give the next transaction time to lock
 * the key again, so the read might never finish.
 */
interface LockedRead extends WaitingRequest {
  readonly ready: PostponedRead;
}

interface ParkedRead extends ParkedRequest {
  readonly ready: PostponedRead;
}

/**
 * A scan needs sorted memtables, and the engine sorts a little in each turn. After this many turns it sorts
 * the rest at once, because a steady stream of writes could otherwise delay the scan forever.
 */
const PREPARATIONS_MAX = 256;
/**
 * A restarted scan skips the deleted keys that the engine remembers, but writes can make the engine forget
 * them. So the keys that the scan may pass in a turn double after this many restarts.
 */
const RESTARTS_PER_DOUBLING = 32;

/**
 * When a read is long or needs the disk, the next reads are probably similar. So the fast path,
 * `answerAtOnce`, is then skipped for this many calls, to avoid lookups that would have to be repeated.
 */
const SKIPPED_AT_ONCE = 15;

/** A response above this size counts as long, and may be postponed so that short reads go first. */
const LONG_BYTES = 64 * 1024;
/** An entry of a scan costs as much time as the copying of about this many bytes. */
const ENTRY_BYTES = 512;
/** What a long response costs, including its later copies and the garbage that it leaves. */
const BYTES_PER_US = 100;
/** What any postponed read costs at least. */
const READ_US = 10;
/**
 * The queue of queries is searched for late ones only after this much time of reads. It can be long, because
 * not all queries may be returned.
 */
const SEARCH_EVERY_MS = 5;

export class ReadPath {
  /**
   * The number of waiting reads at which new reads are refused. It is high, because a Redis pipeline can
   * bring many reads at once, and Redis clients do not retry.
   */
  readonly waitingMax: number;
  readonly #deps: Dependencies;
  readonly #parts: Parts;
  readonly #core: RaftCore;
  readonly #state: AppliedState;
  readonly #queue = new ReadQueue();
  readonly #confirmation: Confirmation;
  /** Created on demand, because most replicas have no READONLY clients. */
  #catchUp: ReadCatchUp | undefined;
  /** Scans and reads of long values, in the order in which `servePostponed` answers them. */
  readonly #postponed: PostponedRead[] = [];
  /** Redis commands that wait for the time budget. They take turns with `#postponed`. */
  #queries: WaitingQuery[] = [];
  #hasServedQuery = false;
  /** The limit for `behindMs` in the last search for late queries. */
  #searchedMs = Number.NEGATIVE_INFINITY;
  /** The reads that wait for locks, and the value of `LockTable.releases` when they began to wait. */
  #locked: { readonly waits: LockWaits<LockedRead>; readonly releases: number } | undefined;
  readonly #parked: Parked<ParkedRead>;
  /** If the most recent read needed data from the disk, this tells when the data has arrived. */
  #lastWait: DiskWait | undefined;
  /** The value of `WorkMeter.measuredCpuMs` before the most recent read. */
  #startCpuMs = 0;
  #skippedAtOnce = 0;
  #lostRounds = 0;
  /** The number by which `#queue` knows the latest probe. */
  #probeRound = 0;
  /** The times that a read needs to decide whether a key has expired. All reads reuse this object. */
  readonly #time: ReadTime = { index: 0, logMs: 0, clockMs: 0, wallMs: 0, checksClockExpiry: false };

  constructor(deps: Dependencies, parts: Parts) {
    this.waitingMax =
      deps.limits.waitingRequestsMax * (deps.space === undefined ? 1 : widthOf(deps.space.shards));
    this.#parked = new Parked(parts.wake);
    this.#confirmation = new Confirmation(deps, parts);
    this.#deps = deps;
    this.#parts = parts;
    this.#core = parts.core;
    this.#state = parts.state;
  }

  get waiting(): number {
    return (
      this.#queue.waiting +
      this.#postponed.length +
      this.#queries.length +
      this.waitingForLocks +
      (this.#catchUp?.count ?? 0) +
      this.#parked.count
    );
  }

  get waitingForLocks(): number {
    return this.#locked?.waits.count ?? 0;
  }

  /** Whether any read waits for its ReadIndex to be confirmed or applied. */
  get hasQueued(): boolean {
    return this.#queue.waiting > 0;
  }

  get hasPostponed(): boolean {
    return this.#postponed.length + this.#queries.length > 0;
  }

  /** Queues a read with the consistency `linearizable` or `lease`. Call this method only on the leader. */
  add(home: ShardId, request: ReadRequest, sink: ReplySink, requestId: number, nowMs: number): void {
    if (this.waiting >= this.waitingMax) {
      this.#refuseOverload(sink, requestId);
      return;
    }
    const read = { home, request, sink, requestId, startedMs: nowMs };
    if (this.#confirmation.covers(request)) {
      this.#parts.noteWork();
      this.#queue.addConfirmed(read, this.#core.commitIndex);
    } else this.#queue.add(read);
    this.#parts.wake();
  }

  /**
   * The fast path for a read of one key. A leader that is confirmed, and has applied all committed entries,
   * answers at once, unless the response is long or the read must wait for a lock, a log entry or the disk.
   * In all other cases the result is `undefined`. The caller must then use `add`, or ask again after a probe
   * if the request's `waiter` has begun to wait.
   *
   * The caller must first commit buffered writes to the engine. The response is valid only until the next
   * call into the engine.
   */
  answerAtOnce(home: ShardId, request: KeyRead): ClientResponse | undefined {
    if (this.#skippedAtOnce > 0) {
      this.#skippedAtOnce--;
      return undefined;
    }
    const confirmation = this.#confirmation;
    const { series, waiter } = request;
    if (!confirmation.coversNow(request)) {
      if (request.consistency === "linearizable" && waiter && confirmation.mayProbe && waiter.beginWait())
        confirmation.probe(waiter);
      return undefined;
    }
    if (!confirmation.isCurrent) return undefined;
    if (request.catchesUp && this.#deps.machine.locks?.isEmpty === false) return undefined;
    this.#parts.noteWork();
    const response = this.#read(home, request, 0, this.#timeOfRead(true));
    // Only the ordinary path repeats a read on the successor.
    if (response === undefined || response === LOCKED || response === TRY_SUCCESSOR) return undefined;
    if (response === ON_DISK || response === NOT_DIRECT || costOf(response) > LONG_BYTES) {
      this.#skippedAtOnce = SKIPPED_AT_ONCE;
      return undefined;
    }
    // The sender of such a request repeats it on the ordinary path after an error.
    if (response.kind === "error" && waiter !== undefined) return undefined;
    this.#deps.stats.read(series?.group === undefined ? 0 : (waiter?.waitedMs ?? 0));
    return response;
  }

  /**
   * Answers a stale read from the entries that this replica has applied. The response says how old that data
   * may be. A read is queued if it is long, needs the disk, or must catch up.
   */
  readStale(home: ShardId, request: ReadRequest, sink: ReplySink, requestId: number, nowMs: number): void {
    const { age, wake } = this.#parts;
    const read = { home, request, sink, requestId, startedMs: nowMs };
    // A Redis client does not see the age of the data.
    age.staleReadArrived(nowMs, !request.catchesUp);
    if (request.catchesUp && this.waiting < this.waitingMax) {
      const { links, machine } = this.#deps;
      this.#catchUp ??= new ReadCatchUp({
        core: this.#core,
        state: this.#state,
        locks: machine.locks,
        links,
      });
      this.#catchUp.add(read);
      wake();
      return;
    }
    this.#serveStale(read, nowMs);
    if (this.hasPostponed || this.#core.hasOutput) wake();
  }

  #serveStale(read: WaitingRead, nowMs: number): void {
    const { home, request, sink, requestId } = read;
    const response =
      request.kind === "scan" ||
      request.kind === "count" ||
      request.kind === "search" ||
      request.kind === "query"
        ? undefined
        : this.#read(home, request, this.#parts.age.statedMs(nowMs), this.#timeOfRead(false));
    if (response !== undefined && response !== ON_DISK && costOf(response) <= LONG_BYTES) {
      this.#answer(read, response, nowMs);
    } else if (this.waiting >= this.waitingMax) this.#refuseOverload(sink, requestId);
    else {
      const ready = { read, checksClockExpiry: false, isStale: true };
      if (response === ON_DISK) this.#park(ready);
      else this.#postpone(ready);
    }
  }

  #refuseOverload(sink: ReplySink, requestId: number): void {
    this.#deps.stats.errors++;
    sink.reply(requestId, overloaded());
  }

  /**
   * Executes a read. An exception becomes an error response and does not stop the node, because a read
   * changes no state.
   */
  #read(
    home: ShardId,
    request: ReadRequest,
    ageMs: number,
    time: Readonly<ReadTime>,
    missedRuns = 0,
    deletedKeysMax?: number,
  ): ClientResponse | undefined {
    const { disk, reader, work } = this.#deps;
    this.#startCpuMs = work.measuredCpuMs;
    try {
      // A Redis command (a query) may need the current time. If no key can expire, `time` does not hold the
      // current time yet, so update it now.
      if (request.kind === "query" && !this.#state.mayExpire) this.#readClock();
      const mayMiss = disk !== undefined && missedRuns < MISSED_RUNS_MAX;
      return reader.read(home, request, ageMs, time, deletedKeysMax, mayMiss);
    } catch (error) {
      if (damageOf(error) !== undefined && this.#deps.damage?.hasSuccessor(this.#deps.group))
        return TRY_SUCCESSOR;
      return failureResponse(error, this.#deps.log);
    } finally {
      this.#lastWait = disk?.takeWait();
    }
  }

  /** Starts a probe or a round for the newly queued reads, or refuses them if this node does not lead. */
  submit(): void {
    this.#confirmation.checkLeadership();
    if (!this.#queue.hasUnconfirmed) return;
    this.#parts.noteWork();
    this.#parts.age.noticeSuspension();
    // Read the clock only now, after the reads have arrived and after `noticeSuspension`. With an earlier
    // time, an expired lease could seem valid.
    const nowMs = this.#deps.clock.nowMs();
    this.#deps.stats.errors += this.#queue.submit(
      (byLease) =>
        !byLease && this.#confirmation.mayProbe ? this.#probe() : this.#core.readIndex(nowMs, byLease),
      notLeader,
    );
  }

  #probe(): number {
    const round = --this.#probeRound;
    this.#confirmation.probe({
      probed: (group) => {
        if (group === undefined) this.#queue.gatherAgain(round);
        else this.#queue.granted(round, this.#core.commitIndex);
        this.#parts.wake();
      },
    });
    return round;
  }

  /** Updates the queue with the ReadIndex rounds that the Raft core has confirmed or lost. */
  confirm({ reads, lostReadsUpTo }: Output): void {
    // Confirmed rounds first: they stay valid even if this node has lost leadership since.
    for (const { round, index } of reads) this.#queue.granted(round, index);
    if (lostReadsUpTo > this.#lostRounds) {
      this.#lostRounds = lostReadsUpTo;
      this.#deps.stats.errors += this.#queue.lost(lostReadsUpTo);
    }
  }

  /**
   * Answers the reads whose ReadIndex is confirmed and applied. Long reads are postponed, so that short reads
   * go first. The caller must first commit buffered writes to the engine.
   */
  serve(nowMs: number): void {
    if (this.#catchUp?.count)
      for (const read of this.#catchUp.takeReady(nowMs)) this.#serveStale(read, nowMs);
    if (this.#parts.splits.mustRepeat) return;
    this.#serveUnlocked(nowMs);
    if (this.#parked.hasReady) {
      const fetched = this.#parked.takeReady();
      for (const { ready, missedRuns } of fetched) ready.read.missedRuns = missedRuns;
      this.#serveAgain(fetched, nowMs);
    }
    for (;;) {
      const ready = this.#queue.takeReady(this.#state.index);
      if (ready === undefined) return;
      for (const { request } of ready.reads) confirmSeries(request, this.#deps.group, this.#core.term);
      const late = this.#serve(ready.reads, !ready.hasWaited, nowMs);
      if (late !== undefined) this.#serveLater(late);
    }
  }

  #postpone(ready: PostponedRead): void {
    if (ready.read.request.kind !== "query") this.#postponed.push(ready);
    else this.#queries.push({ ...ready, behindMs: this.#deps.time.countedMs(WORK.reads) });
  }

  /** Returns the queries that have waited long behind other reads, if their senders allow that. */
  #returnLate(): void {
    const lateMs = this.#deps.time.countedMs(WORK.reads) - LATE_MS;
    if (!(this.#queries[0] !== undefined && this.#queries[0].behindMs < lateMs)) return;
    if (lateMs < this.#searchedMs + SEARCH_EVERY_MS) return;
    this.#searchedMs = lateMs;
    const { returned = [], staying = [] } = Object.groupBy(this.#queries, ({ read, behindMs }) =>
      behindMs < lateMs && read.request.mayReturn && !read.missedRuns ? "returned" : "staying",
    );
    this.#queries = staying;
    for (const { read } of returned) read.sink.reply(read.requestId, LEADER_BUSY);
  }

  /** Runs one postponed read. A scan that does not finish goes to the back of the queue. */
  servePostponed(nowMs: number): void {
    this.#returnLate();
    this.#hasServedQuery =
      this.#queries.length > 0 && (!this.#hasServedQuery || this.#postponed.length === 0);
    const postponed = (this.#hasServedQuery ? this.#queries : this.#postponed).shift();
    if (postponed === undefined) return;
    const budget = this.#deps.time;
    budget.charge(READ_US);
    const { read, checksClockExpiry, isStale, preparations = 0, restarts = 0 } = postponed;
    if (
      isScan(read.request) &&
      preparations < PREPARATIONS_MAX &&
      !this.#deps.reader.prepareScan(read.request)
    ) {
      budget.exhaust(WORK.reads);
      this.#postponed.push({ ...postponed, preparations: preparations + 1 });
      return;
    }
    const time = this.#timeOfRead(checksClockExpiry);
    const ageMs = isStale ? this.#parts.age.statedMs(nowMs) : 0;
    const skipsMax = SKIPPED_KEYS_PER_STEP * 2 ** Math.floor(restarts / RESTARTS_PER_DOUBLING);
    const response = this.#read(read.home, read.request, ageMs, time, read.missedRuns, skipsMax);
    if (this.#deps.disk?.shouldYield) budget.exhaust(WORK.reads);
    const request =
      response?.kind === "entries" && read.request.kind === "scan"
        ? continuationOf(read.request, response)
        : undefined;
    if (response === undefined) {
      this.#serveLater([read]);
    } else if (response === LOCKED) {
      this.#waitForLocks(postponed);
    } else if (response === ON_DISK) {
      this.#park(postponed);
    } else if (response === UNFINISHED) {
      this.#postponed.push(postponed);
    } else if (request !== undefined) {
      budget.exhaust(WORK.reads);
      this.#postponed.push({
        ...postponed,
        read: { ...read, request },
        restarts: request === read.request ? restarts + 1 : 0,
      });
    } else {
      budget.charge(costOf(response) / BYTES_PER_US);
      this.#answer(read, response, nowMs);
    }
  }

  /** Answers reads that arrived before `startedBeforeMs` with an error. */
  expire(startedBeforeMs: number, lockTimeouts: LockTimeouts): void {
    this.#deps.stats.errors += this.#queue.expire(startedBeforeMs);
    this.#locked?.waits.expire(lockTimeouts);
    this.#refuseParked(startedBeforeMs, ON_DISK);
    // `serve` answers the stale reads that have waited too long.
    if (this.#catchUp?.count) this.#parts.wake();
  }

  /**
   * Fails the confirmed reads that still wait for this node's disk, so that the next leader can serve them.
   */
  leadershipLost(): void {
    this.#deps.stats.errors += this.#queue.expire(Number.POSITIVE_INFINITY);
  }

  /** Refuses all waiting reads. To be called when the replica is removed. */
  close(): void {
    this.#queue.submit(() => undefined, notLeader);
    this.#queue.expire(Number.POSITIVE_INFINITY);
    this.#refuseParked(Number.POSITIVE_INFINITY, notLeader());
    for (const { read } of [...this.#postponed.splice(0), ...this.#queries.splice(0)])
      read.sink.reply(read.requestId, notLeader());
    for (const { sink, requestId } of this.#catchUp?.takeAll() ?? []) sink.reply(requestId, notLeader());
    for (const { sink, requestId } of this.#locked?.waits.resume() ?? []) sink.reply(requestId, notLeader());
  }

  #park(ready: PostponedRead): void {
    const { startedMs, missedRuns = 0 } = ready.read;
    const cpuMs = this.#deps.work.measuredCpuMs - this.#startCpuMs;
    this.#parked.add({ ready, startedMs, missedRuns }, this.#lastWait!, cpuMs);
  }

  #refuseParked(startedBeforeMs: number, response: ClientResponse): void {
    for (const { ready } of this.#parked.takeOlder(startedBeforeMs)) {
      this.#deps.stats.errors++;
      ready.read.sink.reply(ready.read.requestId, response);
    }
  }

  #waitForLocks(ready: PostponedRead): void {
    const { sink, requestId, startedMs } = ready.read;
    // The leader runs waiting reads before the next transaction can lock the key. A follower cannot ensure
    // that order, and might find the key locked at every retry. So a follower redirects the read.
    if (this.#core.role !== "leader") {
      this.#deps.stats.errors++;
      sink.reply(requestId, notLeader());
      return;
    }
    this.#locked ??= {
      waits: new LockWaits(this.#deps.stats, this.#deps.limits.backlog.queuedBytesMax),
      releases: this.#deps.machine.locks!.releases,
    };
    this.#locked.waits.add({ sink, requestId, startedMs, ready });
  }

  /** Retries the reads that wait for locks, if any lock was released since they began to wait. */
  #serveUnlocked(nowMs: number): void {
    const locked = this.#locked;
    if (locked === undefined || locked.releases === this.#deps.machine.locks!.releases) return;
    this.#locked = undefined;
    this.#serveAgain(locked.waits.resume(), nowMs);
  }

  /** Retries reads that waited for a lock or the disk. They need no second ReadIndex round. */
  #serveAgain(reads: readonly { readonly ready: PostponedRead }[], nowMs: number): void {
    const late: WaitingRead[] = [];
    for (const { ready } of reads) {
      if (ready.isStale || isScan(ready.read.request)) this.#postpone(ready);
      else late.push(...(this.#serve([ready.read], ready.checksClockExpiry, nowMs) ?? []));
    }
    if (late.length > 0) this.#serveLater(late);
  }

  /**
   * Proposes an entry, and makes the reads wait for it. The entry advances the log time, for a read whose key
   * has expired by the clock but not yet by the log time.
   */
  #serveLater(reads: readonly WaitingRead[]): void {
    const index = this.#parts.replica.proposeRaw(undefined);
    if (index !== undefined) {
      this.#queue.wait(reads, index);
      return;
    }
    // The reads met keys that have expired by the clock but not by the log time, and only a leader can
    // advance the log time. Redirect the reads rather than return expired keys.
    this.#deps.stats.errors += reads.length;
    for (const { sink, requestId } of reads) sink.reply(requestId, notLeader());
  }

  /**
   * Answers or postpones reads. Returns the reads that must wait for a new log entry: their key has expired
   * by the clock but not yet by the log time. Expiry by the clock is checked only if `checksClockExpiry` is
   * set.
   */
  #serve(
    reads: readonly WaitingRead[],
    checksClockExpiry: boolean,
    nowMs: number,
  ): readonly WaitingRead[] | undefined {
    const time = this.#timeOfRead(checksClockExpiry);
    let late: WaitingRead[] | undefined;
    for (const read of reads) {
      const { kind } = read.request;
      if (isScan(read.request) || (kind === "query" && this.#mustWait(this.#queries))) {
        this.#postpone({ read, checksClockExpiry, isStale: false });
        continue;
      }
      const response = this.#read(read.home, read.request, 0, time, read.missedRuns);
      if (response === ON_DISK) {
        this.#park({ read, checksClockExpiry, isStale: false });
        continue;
      }
      if (response === undefined) {
        late ??= [];
        late.push(read);
        continue;
      }
      if (response === LOCKED) {
        this.#waitForLocks({ read, checksClockExpiry, isStale: false });
        continue;
      }
      const cost = costOf(response);
      if (cost > LONG_BYTES) {
        if (kind !== "query" && this.#mustWait(this.#postponed)) {
          this.#postponed.push({ read, checksClockExpiry, isStale: false });
          continue;
        }
        this.#deps.time.charge(cost / BYTES_PER_US);
      }
      this.#answer(read, response, nowMs);
    }
    return late;
  }

  #mustWait(queue: readonly PostponedRead[]): boolean {
    return queue.length > 0 || !this.#deps.time.hasTime(WORK.reads);
  }

  #answer({ sink, requestId, startedMs }: WaitingRead, response: ClientResponse, nowMs: number): void {
    this.#deps.stats.read(nowMs - startedMs);
    sink.reply(requestId, response);
  }

  #readClock(): void {
    this.#time.clockMs = this.#parts.writes.timeMs;
    this.#time.wallMs = this.#parts.writes.wallMs;
  }

  #timeOfRead(checksClockExpiry: boolean): ReadTime {
    const time = this.#time;
    time.index = this.#state.index;
    time.logMs = this.#state.logTimeMs;
    if (this.#state.mayExpire) {
      this.#readClock();
      time.checksClockExpiry = checksClockExpiry && time.clockMs > time.logMs;
    } else {
      // No key can expire: the clock need not be read.
      time.clockMs = time.logMs;
      time.wallMs = time.logMs;
      time.checksClockExpiry = false;
    }
    return time;
  }
}

function isScan({ kind }: ReadRequest): boolean {
  return kind === "scan" || kind === "count" || kind === "watchStart" || kind === "search";
}

/** Estimates the CPU time of a response, expressed as a number of bytes to copy. */
function costOf(response: ClientResponse): number {
  if (response.kind === "value") return response.value === undefined ? 0 : response.value.length;
  if (response.kind === "changes") return ENTRY_BYTES + 4 * response.body.length;
  if (response.kind === "counted")
    return ENTRY_BYTES * (response.state === "done" ? 1 : COUNTED_ENTRIES_PER_SLICE);
  if (response.kind !== "entries") return 0;
  let bytes = response.entries.length * ENTRY_BYTES;
  for (const { value } of response.entries) bytes += value.length;
  return bytes;
}
