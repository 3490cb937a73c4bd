import { coordinated } from "../../protocol/client/coordinated.ts";
import { clearMark } from "../../protocol/client/read-mark.ts";
import type { ReplySink } from "../../protocol/client/request-handler.ts";
import { isWrite } from "../../protocol/client/request-kinds.ts";
import { unpinned } from "../../protocol/client/request-memory.ts";
import type { NodeId, ShardId } from "../../protocol/ids.ts";
import { type ClientResponse, NO_SESSION, type SessionStamp } from "../../protocol/messages.ts";
import type { PeerNetwork } from "../../protocol/peer/peer-network.ts";
import { type ShardRange, shardsIn, widthOf } from "../../protocol/shard-range.ts";
import type { Clock } from "../env/env.ts";
import { outcomeOf, type RetryReason } from "../net/outcome.ts";
import { type Resend, resendOf } from "../net/retry-policy.ts";
import { LARGE_RETRY_MS, LARGE_STEP_MS } from "../time/pauses.ts";
import { isLargeStep } from "./large-steps.ts";
import type { Mode } from "./mode.ts";
import { insertInOrder, PendingRequest, RequestsInFlight } from "./pending-requests.ts";
import { isOvertaken, isRejection, OVERTAKEN, UNKNOWN_OUTCOME, WITHDRAWN } from "./write-outcomes.ts";
import type { WriteSession } from "./write-session.ts";

const NEEDS_COORDINATOR =
  "a step across Raft groups needs the coordinator, which is the leader of shard 0 (see flotilla doctor)";

export interface QueueLimits {
  /** A request fails if no node has accepted it within this time. */
  readonly waitMs: number;
  /** A queue holds at most this many waiting requests, times the number of shards in its group. */
  readonly waitingMax: number;
  /** A node that was silent for this long counts as lost. */
  readonly silentMs: number;
  /** See `Pauses.largeBytes`. */
  readonly largeBytes: number;
}

export interface QueueDependencies {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly limits: QueueLimits;
  readonly network: Pick<PeerNetwork, "forward">;
  /** Whether nothing has been heard from `node` for `limits.silentMs`, so that it is presumed dead. */
  readonly isSilent: (node: NodeId) => boolean;
  /** A request for the shard's group has timed out if it started before the result. */
  readonly expiredBefore: (shard: ShardId) => number;
  readonly scheduleRetry: () => void;
  /** This node's session in a shard. The session outlives the queue. */
  readonly sessionOf: (shard: ShardId) => WriteSession;
  /** Replaces a queue whose group has split, and passes its waiting requests to the new queues. */
  readonly divide: (mode: Mode, queue: ForwardingQueue, waiting: readonly PendingRequest[]) => void;
  readonly respond: (pending: PendingRequest, response: ClientResponse) => void;
}

/** After a leader change, the former leader has this long to answer the requests in flight. */
const FORMER_LEADER_MS = 50;
/**
 * A request that is still unsent after this time is presumably waiting for an election. From then on, it may
 * be cancelled if its client disconnects.
 */
const DELAYED_MS = 100;

/**
 * Sends the requests for one group in arrival order, and retries them. Each write gets a sequence number from
 * this node's session, so that a resent write is applied only once. `resendOf` decides what is resent.
 *
 * After a rejection, the queue pauses until all requests in flight are answered, and then resends in the
 * original order.
 *
 * A leader may reject write A but accept the later write B, for example when it abandons a leadership
 * transfer. A retry would then apply A after B. So if both may write the same key, the queue fails A, unless
 * the sender of A orders its own writes.
 *
 * A request fails after `waitMs` without a leader. The exception is a patient write, which may have been
 * applied: the queue resends it until a leader tells its outcome, or its sender stops waiting. The sender may
 * then have a `Fence` sent in its place.
 *
 * When the group splits, the queue waits for the requests in flight, and is then replaced by one queue for
 * each new group.
 */
export class ForwardingQueue {
  readonly #deps: QueueDependencies;
  readonly #mode: Mode;
  readonly #shards: ShardRange;
  readonly #inFlight = new RequestsInFlight((pending, response) => this.#received(pending, response));
  /** The requests to send or resend, in arrival order. */
  #waiting: PendingRequest[] = [];
  #nextOrder = 0;
  /** The `openSession` requests in flight. */
  readonly #opening = new Map<ShardId, PendingRequest>();
  /** An attempt failed, so sending waits for `retry`. */
  #isSuspended = false;
  /**
   * Set when a retry is likely to succeed, for example after a leader change. `#isSuspended` is then cleared
   * as soon as no request is in flight.
   */
  #mayResume = false;
  #isSendScheduled = false;
  /** The node that has the requests in flight. */
  #target: NodeId | undefined;
  /** When the queue noticed that `#target` has lost its leadership. */
  #leaderChangedMs: number | undefined;
  /** A node that has fallen silent. It gets no requests until this node hears from it again. */
  #silent: NodeId | undefined;
  /**
   * A replica on another node that passes requests on to the leader while this node cannot reach the leader.
   * The relay gets one request at a time until the first success, which sets `#isRelayProven`.
   */
  #relay: NodeId | undefined;
  #isRelayProven = false;
  /**
   * Set when a request expires while this node can reach neither a leader nor a relay. New requests then fail
   * at once, until one of the two is reachable.
   */
  #failsFast = false;

  constructor(deps: QueueDependencies, mode: Mode, shards: ShardRange) {
    this.#deps = deps;
    this.#mode = mode;
    this.#shards = shards;
  }

  get isEmpty(): boolean {
    return this.#waiting.length + this.#inFlight.count === 0;
  }

  get hasWrites(): boolean {
    return this.#inFlight.hasWrites || this.#waiting.some(({ request }) => isWrite(request));
  }

  add(pending: PendingRequest): void {
    pending.order = this.#nextOrder++;
    const isFirst = this.#waiting.length === 0;
    if (this.isEmpty) this.#isSuspended = false;
    const target = isFirst ? this.#nextTarget() : undefined;
    if (target !== undefined && this.#assignSequence(pending)) {
      this.#send(target, pending);
      return;
    }
    this.#wait(pending);
    if (target !== undefined) this.#openSessions(target, pending.shard);
    else if (this.#hasSplit) this.#scheduleSend();
  }

  /** Takes over a waiting request from the queue of a group that has split. */
  inherit(pending: PendingRequest): void {
    pending.order = this.#nextOrder++;
    this.#waiting.push(pending);
    this.#scheduleSend();
    this.#deps.scheduleRetry();
  }

  leaderChanged(): void {
    if (this.isEmpty) return;
    this.#mayResume = true;
    this.#scheduleSend();
  }

  /** Detects a lost node, expires old requests and resumes sending. */
  retry(): void {
    if (this.#inFlight.count > 0 && this.#target !== this.#deps.self) {
      if (this.#isTargetLost()) this.#abandonTarget();
      this.#deps.scheduleRetry();
    }
    if (this.#waiting.length === 0) return;
    this.#expire();
    if (!this.#hasSplit && this.#nextTarget() === undefined) this.#withdrawDelayed();
    if (!this.#isResting) {
      if (this.#inFlight.count === 0) this.#isSuspended = false;
      if (this.#hasSplit || this.#nextTarget() !== undefined) this.#sendWaiting();
      else this.#tryRelay();
    }
    if (this.#waiting.length > 0) this.#deps.scheduleRetry();
  }

  /** Whether the next request is a large, patient write that has used up its quick retries. */
  get #isResting(): boolean {
    const { clock, limits } = this.#deps;
    const refusals = this.#waiting[0]?.refusals;
    if (refusals === undefined || refusals.countedMs < limits.waitMs) return false;
    return clock.nowMs() < refusals.lastMs + LARGE_RETRY_MS;
  }

  get #hasSplit(): boolean {
    const { first, end } = this.#shards;
    return end - first > 1 && this.#mode.groupOf(first).end < end;
  }

  /** The node that can get the next request now, without that request overtaking one in flight. */
  #nextTarget(): NodeId | undefined {
    if (this.#hasSplit) return undefined;
    let target = this.#preferredNode();
    if (target !== undefined) this.#leaveRelay();
    else if (this.#isRelayProven) target = this.#relay;
    return this.#isSuspended || (this.#inFlight.count > 0 && target !== this.#target) ? undefined : target;
  }

  /**
   * The node that should execute the group's requests, such as its leader. Returns `undefined` if that node
   * is unknown or silent.
   */
  #preferredNode(): NodeId | undefined {
    const node = this.#mode.nodeFor(this.#shards.first);
    if (this.#silent === undefined) return node;
    if (node === this.#silent && this.#deps.isSilent(node)) return undefined;
    this.#silent = undefined;
    return node;
  }

  get #isCutOff(): boolean {
    return this.#preferredNode() === undefined && this.#mode.relayFor(this.#shards.first) === undefined;
  }

  #tryRelay(): void {
    if (this.#inFlight.count > 0 || this.#waiting.length === 0) return;
    this.#relay = this.#mode.relayFor(this.#shards.first);
    if (this.#relay !== undefined) this.#sendFirst(this.#relay);
  }

  #leaveRelay(): void {
    this.#relay = undefined;
    this.#isRelayProven = false;
  }

  /**
   * Sends the waiting requests at the end of the turn. The caller may be handling a response of a local
   * replica, which is still applying an entry and must not be given a new request now.
   */
  #scheduleSend(): void {
    if (this.#isSendScheduled) return;
    this.#isSendScheduled = true;
    this.#deps.clock.endOfTurn(this.#sendWaiting);
  }

  readonly #sendWaiting = (): void => {
    this.#isSendScheduled = false;
    if (this.#inFlight.count === 0 && this.#hasSplit)
      this.#deps.divide(this.#mode, this, this.#waiting.splice(0));
    if (this.#inFlight.count === 0 && this.#mayResume) {
      this.#mayResume = false;
      this.#isSuspended = false;
    }
    while (this.#waiting.length > 0) {
      // Check the target for each request, because `#sendFirst` may get an immediate rejection, which
      // suspends the queue.
      const target = this.#nextTarget();
      if (target === undefined || !this.#sendFirst(target)) return;
    }
  };

  /** Sends the first waiting request. Returns `false` if that request has to wait for a sequence number. */
  #sendFirst(target: NodeId): boolean {
    if (this.#waiting[0]!.isWithdrawn) {
      this.#finish(this.#waiting.shift()!, WITHDRAWN);
      return true;
    }
    const isReady = this.#assignSequence(this.#waiting[0]!);
    if (isReady) this.#send(target, this.#waiting.shift()!);
    else this.#openSessions(target, this.#waiting[0]!.shard);
    return isReady;
  }

  /**
   * Gives the request a sequence number if it needs one. Returns `false` if the request must wait, because
   * the session is not open yet or has too many unanswered writes.
   */
  #assignSequence(pending: PendingRequest): boolean {
    if (!this.#needsSequence(pending)) return true;
    const session = this.#deps.sessionOf(pending.shard);
    pending.sequence = session.take();
    pending.session = pending.sequence === 0 ? 0 : session.id;
    return pending.sequence !== 0;
  }

  #needsSequence({ shard, request, session, mayHaveHappened }: PendingRequest): boolean {
    // A write that was numbered in an expired session needs a number in the new session. But the new session
    // cannot recognize duplicates from the old one, so a write that may have been applied keeps its old
    // number.
    if (session !== 0) return session !== this.#deps.sessionOf(shard).id && !mayHaveHappened;
    return this.#mode.needsSession(shard, request);
  }

  /** Opens the missing sessions of all shards together, so that the queue waits for one round trip only. */
  #openSessions(target: NodeId, needed: ShardId): void {
    if (!this.#lacksSession(needed)) return;
    for (const shard of new Set([needed, ...shardsIn(this.#shards)])) {
      if (this.#isSuspended || !this.#lacksSession(shard)) continue;
      const request = { kind: "openSession", shard } as const;
      const sink: ReplySink = { reply: (_id, response) => this.#sessionOpened(shard, response) };
      const opening = new PendingRequest(shard, request, sink, 0, 0, this.#deps.clock.nowMs());
      this.#opening.set(shard, opening);
      this.#send(target, opening);
    }
  }

  #lacksSession(shard: ShardId): boolean {
    return this.#deps.sessionOf(shard).id === 0 && !this.#opening.has(shard);
  }

  #sessionOpened(shard: ShardId, response: ClientResponse): void {
    this.#opening.delete(shard);
    if (response.kind === "integer") this.#deps.sessionOf(shard).opened(Number(response.value));
    else this.#failWaiting((pending) => pending.shard === shard && this.#needsSequence(pending), response);
  }

  #send(target: NodeId, pending: PendingRequest): void {
    const { request, session, sequence } = pending;
    this.#target = target;
    if (this.#inFlight.count === 0) this.#leaderChangedMs = undefined;
    const id = this.#inFlight.add(pending);
    if (pending.mayHaveHappened) request.mayReturn = false;
    if (isLargeStep(request)) pending.largeSinceMs = this.#deps.clock.nowMs();
    // Stamp the request in place, and remove the stamp after sending. That saves a copy of each write.
    const stamped = request as { stamp: SessionStamp };
    if (session !== 0) stamped.stamp = this.#deps.sessionOf(pending.shard).stamp(session, sequence);
    if (target === this.#deps.self) this.#mode.execute(pending.shard, request, this.#inFlight, id);
    else {
      this.#deps.scheduleRetry();
      pending.limit = this.#mode.sending(request, pending.shard);
      this.#deps.network.forward(target, request, this.#inFlight, id, target === this.#relay);
      // A clock and a limit that this node has chosen are valid for only one attempt.
      if (pending.limit !== undefined) {
        request.clock = undefined;
        request.timestampLimit = undefined;
      }
      clearMark(request);
    }
    if (session === 0) return;
    stamped.stamp = NO_SESSION;
    // `#wait` may have replaced `pending.request` with a stamped copy, if the request was rejected during the
    // send above. Remove the stamp from the copy too.
    (pending.request as typeof stamped).stamp = NO_SESSION;
  }

  #received(pending: PendingRequest, response: ClientResponse): void {
    if (this.#target !== this.#deps.self) this.#mode.answered(pending.limit, response);
    const outcome = outcomeOf(response);
    const resend = outcome.kind === "retry" ? this.#resendOf(pending, outcome.reason) : undefined;
    if (resend === "inOrder") {
      const leader = response.kind === "error" ? response.leader?.node : undefined;
      this.#mode.refused(this.#shards.first, this.#target!, leader);
      this.#leaveRelay();
      this.#allowForElection(pending);
      if ((this.#isExpired(pending) && !pending.isPatient) || this.#mayHaveDeposed(pending))
        this.#finish(pending, response);
      else this.#requeue(pending);
      if (this.#mayResume || this.#hasSplit) this.#scheduleSend();
      return;
    }
    if (this.#target === this.#relay) this.#isRelayProven = true;
    this.#failsFast = false;
    if (this.#waiting.length > 0 && this.#waiting[0]!.order < pending.order && !isRejection(response)) {
      this.#failWaiting((waiting) => isOvertaken(waiting, pending), OVERTAKEN);
    }
    if (resend === "withNewTimeout") this.#restart(pending);
    else this.#finish(pending, response);
    // A session limits its unanswered writes, so this response may allow a waiting write to be sent.
    if (this.#waiting.length > 0) this.#scheduleSend();
  }

  /**
   * Whether a request whose attempt has failed has no time left for another. Pauses extend that time. But
   * each attempt of a large request causes a pause itself, so its retries get `waitMs` of real time. A
   * slow attempt or a failover uses only a part of that.
   */
  #isExpired(pending: PendingRequest): boolean {
    const { clock, limits, expiredBefore } = this.#deps;
    if (pending === this.#opening.get(pending.shard)) return false;
    const hasTimedOut = pending.startedMs <= expiredBefore(pending.shard);
    if (pending.bytes <= limits.largeBytes) return hasTimedOut;
    const nowMs = clock.nowMs();
    const { lastMs, countedMs } = pending.refusals ?? { lastMs: nowMs, countedMs: 0 };
    const attemptMs = Math.min(nowMs - lastMs, LARGE_STEP_MS);
    pending.refusals = { lastMs: nowMs, countedMs: countedMs + attemptMs };
    return hasTimedOut || pending.refusals.countedMs >= limits.waitMs;
  }

  /** Records what a failed attempt says about the write and its session, and then asks the policy. */
  #resendOf(pending: PendingRequest, reason: RetryReason): Resend | undefined {
    const session = this.#deps.sessionOf(pending.shard);
    const { request, sink } = pending;
    if (reason === "timedOut") pending.mayHaveHappened = isWrite(request);
    if (reason === "sessionExpired" && pending.session !== 0) {
      session.expired(pending.session);
      this.#mayResume = true;
    }
    return resendOf(reason, {
      isWrite: isWrite(request),
      mayHaveHappened: pending.mayHaveHappened,
      isRepeatable: pending.isRepeatable,
      usesOwnSession: pending.session !== 0,
      isSessionCrowded: session.isCrowded,
      hasOwnLimit: pending.limit !== undefined,
      // Asking begins the client's wait, so the policy must ask only if the answer matters.
      get isPatient(): boolean {
        return pending.isPatient;
      },
      ordersWrites: sink.ordersWrites === true,
      defersReads: sink.defersReads === true,
    });
  }

  /**
   * Whether a very large request may have cost the coordinator its leadership, by running for so long that no
   * heartbeats were sent. Such a request is not retried, because it would stall the next coordinator too.
   */
  #mayHaveDeposed({ largeSinceMs }: PendingRequest): boolean {
    const { clock, limits } = this.#deps;
    return largeSinceMs !== undefined && clock.nowMs() - largeSinceMs >= limits.silentMs;
  }

  /**
   * Extends a request's timeout after its first failure, to leave time for the election of a new leader. The
   * request has at least `waitMs / 2` left afterwards, unless its total wait would exceed `2 * waitMs`.
   */
  #allowForElection(pending: PendingRequest): void {
    if (pending.hasFailedBefore) return;
    pending.hasFailedBefore = true;
    const { waitMs } = this.#deps.limits;
    const excessMs = this.#deps.clock.nowMs() - pending.startedMs - waitMs / 2;
    pending.startedMs += Math.min(Math.max(excessMs, 0), waitMs);
  }

  #finish(pending: PendingRequest, response: ClientResponse): void {
    const result = pending.mayHaveHappened && isRejection(response) ? UNKNOWN_OUTCOME : response;
    const isUnknown = result.kind === "error" && result.error === "TIMEOUT";
    if (pending.session !== 0 && !(isUnknown && this.#fence(pending)))
      this.#deps.sessionOf(pending.shard).finished(pending.session, pending.sequence);
    this.#deps.respond(pending, result);
  }

  /**
   * Gives the place and the sequence number of a write to its sender's fence. Returns `false` without one.
   */
  #fence({ shard, request, sink, startedMs, order, session, sequence }: PendingRequest): boolean {
    const fence = sink.fence?.(shard);
    if (fence === undefined) return false;
    const empty = request.isCoordinated ? coordinated(fence.request) : fence.request;
    const pending = new PendingRequest(shard, empty, fence, 0, 0, startedMs);
    this.#wait(Object.assign(pending, { order, session, sequence, mayHaveHappened: true }));
    return true;
  }

  #requeue(pending: PendingRequest): void {
    this.#isSuspended = true;
    // A failed `openSession` is dropped. The next write that needs the session sends a new `openSession`.
    if (pending === this.#opening.get(pending.shard)) this.#opening.delete(pending.shard);
    else this.#wait(pending);
  }

  /** Queues a write again with a new timeout. Unlike `#requeue`, this does not delay the other requests. */
  #restart(pending: PendingRequest): void {
    // A sequence number that stays unanswered for long would use up the window of the session.
    if (pending.session !== 0 && !pending.mayHaveHappened) {
      this.#deps.sessionOf(pending.shard).finished(pending.session, pending.sequence);
      [pending.session, pending.sequence] = [0, 0];
    }
    pending.startedMs = this.#deps.clock.nowMs();
    pending.hasFailedBefore = false;
    pending.refusals = undefined;
    pending.isDelayed = true;
    this.#wait(pending);
  }

  #wait(pending: PendingRequest): void {
    const waiting = this.#waiting;
    this.#failsFast &&= this.#isCutOff;
    const isFull = waiting.length >= this.#deps.limits.waitingMax * widthOf(this.#shards);
    if ((this.#failsFast || isFull) && !pending.isPatient) {
      this.#giveUp(pending);
      return;
    }
    // Copy the request out of its receive buffer, so that one waiting request does not keep a large buffer
    // alive.
    pending.request = unpinned(pending.request);
    insertInOrder(waiting, pending);
    this.#deps.scheduleRetry();
  }

  #giveUp(pending: PendingRequest): void {
    const response = this.#mode.unavailable(this.#shards.first);
    if (pending.request.isCoordinated)
      this.#finish(pending, { ...response, message: `${NEEDS_COORDINATOR}: ${response.message}` });
    else this.#finish(pending, response);
  }

  #failWaiting(matches: (pending: PendingRequest) => boolean, response: ClientResponse): void {
    const failed = new Set(this.#waiting.filter(matches));
    this.#waiting = this.#waiting.filter((pending) => !failed.has(pending));
    for (const pending of failed) this.#finish(pending, response);
  }

  #expire(): void {
    // Waiting requests do not expire while they are only queued behind requests in flight. That wait cannot
    // last forever, because the requests in flight have their own timeout.
    if (this.#inFlight.count > 0 && (this.#hasSplit || this.#nextTarget() !== undefined)) return;
    const startedBeforeMs = this.#deps.expiredBefore(this.#shards.first);
    for (let index = 0; index < this.#waiting.length; ) {
      const pending = this.#waiting[index]!;
      if (pending.startedMs > startedBeforeMs) return;
      if (pending.isPatient) index++;
      else {
        this.#failsFast = this.#isCutOff;
        if (index === 0) this.#waiting.shift();
        else this.#waiting.splice(index, 1);
        this.#giveUp(pending);
      }
    }
  }

  #withdrawDelayed(): void {
    const startedBeforeMs = this.#deps.clock.nowMs() - DELAYED_MS;
    for (const pending of this.#waiting) pending.isDelayed ||= pending.startedMs <= startedBeforeMs;
    if (this.#waiting.some(({ isWithdrawn }) => isWithdrawn))
      this.#failWaiting(({ isWithdrawn }) => isWithdrawn, WITHDRAWN);
  }

  /** Whether the target is silent, or has lost its leadership and has not answered in time. */
  #isTargetLost(): boolean {
    const target = this.#target!;
    if (this.#deps.isSilent(target)) {
      this.#silent = target;
      this.#mode.refused(this.#shards.first, target, undefined);
      return true;
    }
    if (!this.#mode.hasLeader || (this.#mode.nodeFor(this.#shards.first) ?? this.#relay) === target) {
      this.#leaderChangedMs = undefined;
      return false;
    }
    const nowMs = this.#deps.clock.nowMs();
    this.#leaderChangedMs ??= nowMs;
    return nowMs >= this.#leaderChangedMs + FORMER_LEADER_MS;
  }

  /**
   * Stops waiting for the requests in flight. Those that are safe to resend are queued for the next leader,
   * and the others fail.
   */
  #abandonTarget(): void {
    this.#leaveRelay();
    for (const pending of this.#inFlight.abandon()) {
      pending.mayHaveHappened = isWrite(pending.request);
      this.#mode.answered(pending.limit, UNKNOWN_OUTCOME);
      this.#allowForElection(pending);
      if (this.#mayHaveDeposed(pending)) this.#giveUp(pending);
      else if (pending.isRepeatable) this.#requeue(pending);
      else this.#finish(pending, UNKNOWN_OUTCOME);
    }
  }
}
