import { clearClock } from "../../protocol/causal-clock.ts";
import { ERRORS, errorResponse } from "../../protocol/errors.ts";
import type { KeyspaceId, NodeId, ShardId } from "../../protocol/ids.ts";
import {
  type ClientResponse,
  type InKeyspace,
  NO_SESSION,
  type QueueStatus,
  type SessionStamp,
} from "../../protocol/messages.ts";
import type { PeerNetwork } from "../../protocol/peer-network.ts";
import type { ReplySink, Routing } from "../../protocol/request-handler.ts";
import { isWrite } from "../../protocol/request-kinds.ts";
import { bytesOfRequest, unpinned } from "../../protocol/request-memory.ts";
import type { Clock } from "../env/env.ts";
import { equalBytes } from "../lib/bytes.ts";
import { TurnClock } from "../lib/turn-clock.ts";
import type { Mode, ShardRequest } from "./mode.ts";
import { WriteSession } from "./write-session.ts";

const TOO_MUCH = errorResponse(
  "OVERLOADED",
  "too many bytes of forwarded requests wait for answers at this node; try again later",
);
const OVERTAKEN = errorResponse(
  "UNAVAILABLE",
  "the shard's leader refused this write and then took a later one of the same key; nothing was done",
);

const UNKNOWN = errorResponse(
  "TIMEOUT",
  "the shard's leader was lost before it answered; the write may have happened or may still happen",
);
/**
 * After a change of leaders, the former one has this long to answer the requests that it has. It usually knows what became of them.
 */
const FORMER_LEADER_MS = 50;

/** A request that is not answered yet. Slots are reused, so that a request allocates nothing. */
interface Slot {
  /** The request id under which it is sent. */
  readonly id: number;
  lane: Lane | undefined;
  request: ShardRequest | undefined;
  /** The memory that the request takes until it is answered. */
  bytes: number;
  sink: ReplySink | undefined;
  /** The caller's request id. */
  requestId: number;
  startedMs: number;
  /** Grows from request to request: the earlier one has the lower number. */
  order: number;
  /** Whether it was sent and is not answered. */
  isSent: boolean;
  /** The session of this node that makes it happen once, and its sequence number there; 0: none. */
  session: number;
  sequence: number;
  /** What `Mode.sending` returned for the last attempt. */
  limit: number | undefined;
  /** Whether it is a write that was sent to a leader which was lost before it answered. */
  mayHaveHappened: boolean;
}

/** The requests for one shard, which are sent in the order in which they came. */
interface Lane {
  readonly mode: Mode;
  readonly shard: ShardId;
  /** The node to which the last request was sent. */
  target: NodeId | undefined;
  /** How many requests were sent and are not answered. */
  underWay: number;
  /** Requests to be sent, for the first time or again, in the order in which they came. */
  readonly waiting: Slot[];
  /** When another node than `target` became the one to send to, while requests were under way; `undefined`: it did not. */
  movedMs: number | undefined;
  /** A node that is silent: nothing is sent there until it is heard again. */
  silent: NodeId | undefined;
  /** A node that passes requests on, while this one knows no leader. Only one request goes there until it has answered one. */
  relay: NodeId | undefined;
  isRelayProven: boolean;
  /** A request has waited in vain while this node was cut off. As long as it is, the next ones fail at once. */
  hasGivenUp: boolean;
  readonly session: WriteSession;
  isOpeningSession: boolean;
}

export interface ForwarderLimits {
  /** How long a request may wait for a node that takes it. */
  readonly waitMs: number;
  /** How often waiting requests are tried again. */
  readonly retryMs: number;
  /** A node that was silent for this long counts as lost, though no other leader is known yet. */
  readonly silentMs: number;
  /** Most waiting requests of a shard. */
  readonly waitingMax: number;
  /** Most bytes of unanswered requests, of all shards. A single request may exceed it. */
  readonly bytesMax: number;
}

export interface ForwarderParts {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly limits: ForwarderLimits;
  readonly network: Pick<PeerNetwork, "forward" | "silentMs">;
  /** How a keyspace is replicated; `undefined` stands for the keyspace `default`. */
  readonly modeOf: (keyspace: KeyspaceId | undefined) => Mode;
}

/**
 * Decides which node executes a request: this one or another. For callers that know nothing of shards it sends requests again that
 * certainly did nothing (no leader yet, the wrong node, a leader that hands over), or that are safe to repeat although their leader was
 * lost: reads, and writes with a session. So a failover looks like a slow answer. All other errors go to the caller.
 *
 * The requests for a shard keep their order: a pipeline's second write of a key must not happen before its first. So after a
 * refusal nothing is sent before all sent requests are answered, and then everything is sent in its original order. One case
 * remains: a leader refuses a request and then accepts a later one, because it gave up handing over or was elected again before
 * this node heard of the refusal. If both write the same key, the first one is answered with an error and never sent again.
 */
export class Forwarder implements ReplySink {
  readonly #parts: ForwarderParts;
  readonly #clock: Clock;
  readonly #turn: TurnClock;
  readonly #limits: ForwarderLimits;
  /** By slot id. */
  readonly #slots: Slot[] = [];
  readonly #freeSlots: Slot[] = [];
  /** For each mode, by shard. */
  readonly #lanes = new Map<Mode, (Lane | undefined)[]>();
  #retryScheduled = false;
  #nextOrder = 0;
  #heldBytes = 0;
  /** Reused by all stamped requests: they are encoded while they are sent. */
  readonly #stamp: { -readonly [Field in keyof SessionStamp]: number } = { ...NO_SESSION };

  constructor(parts: ForwarderParts) {
    this.#parts = parts;
    this.#clock = parts.clock;
    this.#turn = new TurnClock(parts.clock);
    this.#limits = parts.limits;
  }

  /** The memory of the unanswered requests, which may have to be sent again. */
  get queue(): QueueStatus {
    return {
      name: "forwardedRequests",
      unit: "bytes",
      used: this.#heldBytes,
      max: this.#limits.bytesMax,
    };
  }

  /** See `Mode.answerAtOnce`. */
  answerAtOnce(shard: ShardId, request: ShardRequest): ClientResponse | undefined {
    return this.#parts.modeOf((request as InKeyspace).keyspace).answerAtOnce(shard, request);
  }

  /** Executes a request here, or with `routing` `forward` on the node that should execute it. */
  execute(shard: ShardId, request: ShardRequest, sink: ReplySink, requestId: number, routing: Routing): void {
    const mode = this.#parts.modeOf((request as InKeyspace).keyspace);
    const answer = mode.answerAtOnce(shard, request);
    if (answer !== undefined) {
      sink.reply(requestId, answer);
      return;
    }
    const isRefused = routing === "redirect" || (routing === "relay" && mode.nodeFor(shard) === undefined);
    if (isRefused || (mode.canAnswerHere(shard, request) && !this.#wouldOvertake(mode, shard, request))) {
      mode.execute(shard, request, sink, requestId);
    } else {
      // Even if this node leads the shard: it may be about to hand over, and then the request goes to the next leader.
      this.#forward(mode, shard, request, sink, requestId);
    }
  }

  /** Whether the request is a write, and earlier requests for its shard are queued or may be sent again. */
  #wouldOvertake(mode: Mode, shard: ShardId, request: ShardRequest): boolean {
    const lane = this.#lanes.get(mode)?.[shard];
    return lane !== undefined && lane.waiting.length + lane.underWay > 0 && isWrite(request);
  }

  /** The answer to the request that was sent under the id `id`. */
  reply(id: number, response: ClientResponse): void {
    const slot = this.#slots[id]!;
    const { lane } = slot;
    if (lane === undefined) {
      // A former leader answers too late.
      this.#freeSlots.push(slot);
      return;
    }
    lane.underWay--;
    slot.isSent = false;
    if (lane.target !== this.#parts.self) lane.mode.answered(slot.limit, response);
    if (!this.#mustSendAgain(lane, slot, response)) {
      if (lane.target === lane.relay) lane.isRelayProven = true;
      lane.hasGivenUp = false;
      const mayHaveOvertaken = lane.waiting.length > 0 && lane.waiting[0]!.order < slot.order;
      if (mayHaveOvertaken && !isRefusal(response)) this.#endOvertaken(lane, slot);
      this.#answer(slot, response);
      return;
    }
    if (lane.target !== undefined) {
      const hint = response.kind === "error" ? response.leader?.node : undefined;
      lane.mode.refused(lane.shard, lane.target, hint);
    }
    leaveRelay(lane);
    if (this.#clock.nowMs() < slot.startedMs + this.#limits.waitMs) this.#wait(lane, slot);
    else this.#answer(slot, response);
  }

  /** Whether the answer says that nothing was done, or that nothing is known and the request is safe to repeat. */
  #mustSendAgain(lane: Lane, slot: Slot, response: ClientResponse): boolean {
    if (response.kind !== "error") return false;
    switch (response.error) {
      case "NOT_LEADER":
      case "UNAVAILABLE":
      case "SHUTTING_DOWN":
      case "TOO_LATE":
        return true;
      case "TIMEOUT":
        if (!canRepeat(slot)) return false;
        slot.mayHaveHappened = true;
        return true;
      case "SESSION_EXPIRED":
        if (slot.session === 0) return false;
        lane.session.expired(slot.session);
        slot.session = 0;
        return !slot.mayHaveHappened;
      default:
        return false;
    }
  }

  #forward(mode: Mode, shard: ShardId, request: ShardRequest, sink: ReplySink, requestId: number): void {
    const bytes = bytesOfRequest(request);
    // A request that exceeds the limit by itself could never be sent, so it is accepted when it is alone.
    if (this.#heldBytes > 0 && this.#heldBytes + bytes > this.#limits.bytesMax) {
      sink.reply(requestId, TOO_MUCH);
      return;
    }
    this.#heldBytes += bytes;
    const lane = this.#laneOf(mode, shard);
    const slot = this.#takeSlot();
    slot.lane = lane;
    slot.request = request;
    slot.bytes = bytes;
    slot.sink = sink;
    slot.requestId = requestId;
    slot.startedMs = this.#turn.nowMs();
    slot.order = this.#nextOrder++;
    let target = this.#nodeFor(lane);
    if (target !== undefined) leaveRelay(lane);
    else if (lane.isRelayProven) target = lane.relay;
    if (target === undefined || lane.waiting.length > 0 || (lane.underWay > 0 && lane.target !== target)) {
      this.#wait(lane, slot);
    } else {
      this.#send(lane, target, slot);
    }
  }

  #laneOf(mode: Mode, shard: ShardId): Lane {
    let lanes = this.#lanes.get(mode);
    if (lanes === undefined) {
      lanes = [];
      this.#lanes.set(mode, lanes);
    }
    const known = lanes[shard];
    if (known !== undefined) return known;
    while (lanes.length < shard) lanes.push(undefined);
    const lane: Lane = {
      mode,
      shard,
      target: undefined,
      underWay: 0,
      waiting: [],
      movedMs: undefined,
      silent: undefined,
      relay: undefined,
      isRelayProven: false,
      hasGivenUp: false,
      session: new WriteSession(),
      isOpeningSession: false,
    };
    lanes[shard] = lane;
    return lane;
  }

  #takeSlot(): Slot {
    const free = this.#freeSlots.pop();
    if (free !== undefined) return free;
    const slot: Slot = {
      id: this.#slots.length,
      lane: undefined,
      request: undefined,
      bytes: 0,
      sink: undefined,
      requestId: 0,
      startedMs: 0,
      order: 0,
      isSent: false,
      session: 0,
      sequence: 0,
      limit: undefined,
      mayHaveHappened: false,
    };
    this.#slots.push(slot);
    return slot;
  }

  #send(lane: Lane, target: NodeId, slot: Slot): void {
    lane.target = target;
    if (lane.underWay++ === 0) lane.movedMs = undefined;
    slot.isSent = true;
    const request = slot.request!;
    const isHere = target === this.#parts.self;
    if (!isHere) {
      if (slot.session === 0 && lane.mode.hasSessions && needsSession(request)) this.#joinSession(lane, slot);
      this.#scheduleRetry();
    }
    if (slot.session === 0) {
      this.#deliver(lane, target, request, slot);
      return;
    }
    const stamp = this.#stamp;
    stamp.session = slot.session;
    stamp.sequence = slot.sequence;
    stamp.acknowledgedBelow = lane.session.acknowledgedBelow;
    // A copy of each write would be slow. Its caller gets it back as it was.
    const stamped = request as { stamp: SessionStamp };
    stamped.stamp = stamp;
    this.#deliver(lane, target, request, slot);
    stamped.stamp = NO_SESSION;
  }

  #deliver(lane: Lane, target: NodeId, request: ShardRequest, slot: Slot): void {
    if (target === this.#parts.self) {
      lane.mode.execute(lane.shard, request, this, slot.id);
      return;
    }
    const limit = lane.mode.sending(request);
    slot.limit = limit;
    this.#parts.network.forward(target, request, this, slot.id, target === lane.relay);
    if (limit !== undefined) clearClock(request);
  }

  /** Makes a write part of this node's session at the shard. The first writes go without: they must not wait for the session. */
  #joinSession(lane: Lane, slot: Slot): void {
    const { session } = lane;
    slot.sequence = session.take();
    if (slot.sequence !== 0) slot.session = session.id;
    else if (session.id === 0 && !lane.isOpeningSession) {
      lane.isOpeningSession = true;
      const reply = (_id: number, response: ClientResponse): void => {
        lane.isOpeningSession = false;
        if (response.kind === "integer") session.opened(Number(response.value));
      };
      this.#forward(lane.mode, lane.shard, { kind: "openSession", shard: lane.shard }, { reply }, 0);
    }
  }

  /** Frees the slot before it answers, since the caller may forward its next request during the answer. */
  #answer(slot: Slot, response: ClientResponse): void {
    const { sink, requestId } = slot;
    const outcome = slot.mayHaveHappened && claimsNothingDone(response) ? UNKNOWN : response;
    if (slot.session !== 0) slot.lane!.session.finished(slot.session, slot.sequence);
    this.#clear(slot);
    this.#freeSlots.push(slot);
    sink!.reply(requestId, outcome);
  }

  #clear(slot: Slot): void {
    this.#heldBytes -= slot.bytes;
    slot.bytes = 0;
    slot.lane = undefined;
    slot.request = undefined;
    slot.sink = undefined;
    slot.isSent = false;
    slot.session = 0;
    slot.limit = undefined;
    slot.mayHaveHappened = false;
  }

  #wait(lane: Lane, slot: Slot): void {
    const { waiting } = lane;
    if (lane.hasGivenUp) lane.hasGivenUp = this.#isCutOff(lane);
    if (lane.hasGivenUp || waiting.length >= this.#limits.waitingMax) {
      this.#answer(slot, lane.mode.unavailable(lane.shard));
      return;
    }
    // The requests that arrived in the same buffer may be answered long before this one.
    slot.request = unpinned(slot.request!);
    // Requests that were sent together are refused together and in order, so the place is almost always the end.
    let place = waiting.length;
    while (place > 0 && waiting[place - 1]!.order > slot.order) place--;
    if (place === waiting.length) waiting.push(slot);
    else waiting.splice(place, 0, slot);
    this.#scheduleRetry();
  }

  /** Ends the waiting writes that came before `done` and write one of its keys: `done` may have been executed. */
  #endOvertaken(lane: Lane, done: Slot): void {
    const overtaken = lane.waiting.filter(
      (slot) => slot.order < done.order && writeSameKey(slot.request!, done.request!),
    );
    for (const slot of overtaken) {
      lane.waiting.splice(lane.waiting.indexOf(slot), 1);
      this.#answer(slot, OVERTAKEN);
    }
  }

  #scheduleRetry(): void {
    if (this.#retryScheduled) return;
    this.#retryScheduled = true;
    this.#clock.timer(this.#limits.retryMs, () => this.#retry());
  }

  #retry(): void {
    this.#retryScheduled = false;
    for (const lane of [...this.#lanes.values()].flat()) {
      if (lane === undefined) continue;
      if (lane.underWay > 0 && lane.target !== this.#parts.self) {
        this.#leaveLostNode(lane);
        this.#scheduleRetry();
      }
      if (lane.waiting.length === 0) continue;
      this.#expire(lane);
      const target = this.#nodeFor(lane);
      if (target !== undefined) leaveRelay(lane);
      if (target !== undefined || lane.isRelayProven) this.#sendWaiting(lane, target ?? lane.relay);
      else this.#tryRelay(lane);
      if (lane.waiting.length > 0) this.#scheduleRetry();
    }
  }

  /** The node to send the lane's requests to, unless it is silent. */
  #nodeFor(lane: Lane): NodeId | undefined {
    const target = lane.mode.nodeFor(lane.shard);
    if (lane.silent === undefined) return target;
    if (target === lane.silent && this.#isSilent(target)) return undefined;
    lane.silent = undefined;
    return target;
  }

  /** Whether this node knows neither a node that takes requests nor one that may know more. */
  #isCutOff(lane: Lane): boolean {
    return this.#nodeFor(lane) === undefined && lane.mode.relayFor(lane.shard) === undefined;
  }

  #isSilent(node: NodeId): boolean {
    return node !== this.#parts.self && this.#parts.network.silentMs(node) >= this.#limits.silentMs;
  }

  /**
   * The node that has the requests under way was lost if it is silent, or if it does not lead the shard any more and does not answer
   * soon. Then the requests that are safe to repeat go to the next leader, and the others fail.
   */
  #leaveLostNode(lane: Lane): void {
    const target = lane.target!;
    const nowMs = this.#clock.nowMs();
    if (this.#isSilent(target)) {
      lane.silent = target;
      lane.mode.refused(lane.shard, target, undefined);
    } else if (!lane.mode.hasLeader || (lane.mode.nodeFor(lane.shard) ?? lane.relay) === target) {
      lane.movedMs = undefined;
      return;
    } else {
      lane.movedMs ??= nowMs;
      if (nowMs < lane.movedMs + FORMER_LEADER_MS) return;
    }
    lane.movedMs = undefined;
    leaveRelay(lane);
    const lost = this.#slots.filter((slot) => slot.lane === lane && slot.isSent);
    lane.underWay -= lost.length;
    for (const slot of lost) {
      // The former leader may still answer under the old slot's id.
      const again = this.#takeSlot();
      const { id } = again;
      Object.assign(again, slot, {
        id,
        isSent: false,
        mayHaveHappened: slot.mayHaveHappened || isWrite(slot.request!),
      });
      slot.bytes = 0;
      this.#clear(slot);
      lane.mode.answered(again.limit, UNKNOWN);
      if (canRepeat(again)) this.#wait(lane, again);
      else this.#answer(again, UNKNOWN);
    }
  }

  /** This node knows no leader, but another one may: asks it to pass the first waiting request on. */
  #tryRelay(lane: Lane): void {
    if (lane.underWay > 0 || lane.waiting.length === 0) return;
    const relay = lane.mode.relayFor(lane.shard);
    if (relay === undefined) return;
    lane.relay = relay;
    this.#send(lane, relay, lane.waiting.shift()!);
  }

  /** Gives up on the requests that have waited too long, which are the first ones. */
  #expire(lane: Lane): void {
    const startedBeforeMs = this.#clock.nowMs() - this.#limits.waitMs;
    for (let slot = lane.waiting[0]; slot !== undefined; slot = lane.waiting[0]) {
      if (slot.startedMs > startedBeforeMs) return;
      lane.waiting.shift();
      lane.hasGivenUp = this.#isCutOff(lane);
      this.#answer(slot, lane.mode.unavailable(lane.shard));
    }
  }

  #sendWaiting(lane: Lane, target: NodeId | undefined): void {
    // A sent request may still be executed, or be refused and sent again: the waiting ones must not overtake it.
    if (target === undefined || lane.underWay > 0) return;
    // One by one: a request that arrives during `#send` must find the others still waiting before it.
    for (let slot = lane.waiting[0]; slot !== undefined; slot = lane.waiting[0]) {
      lane.waiting.shift();
      this.#send(lane, target, slot);
      // The node may refuse at once, this request or all that were sent, which puts them back in the queue.
      if (lane.waiting.length > 0 && lane.waiting[0]!.order <= slot.order) return;
    }
  }
}

function leaveRelay(lane: Lane): void {
  lane.relay = undefined;
  lane.isRelayProven = false;
}

/** Whether the error says that nothing was done, but leaves the retry to the caller. */
function isRefusal(response: ClientResponse): boolean {
  return response.kind === "error" && (response.error === "OVERLOADED" || response.error === "READ_ONLY");
}

/** Whether the error says that nothing was done. */
function claimsNothingDone(response: ClientResponse): boolean {
  if (response.kind !== "error" || response.error === "NOT_AN_INTEGER") return false;
  // Without its session the shard can't tell whether the write happened.
  return ERRORS[response.error].outcome === "notDone" || response.error === "SESSION_EXPIRED";
}

/** Whether only a session would make the request safe to repeat, and it has none. */
function needsSession(request: ShardRequest): boolean {
  // Sessions remember no values.
  return (
    "stamp" in request && request.stamp.session === 0 && !("answersOld" in request && request.answersOld)
  );
}

/** Whether the request may be sent again though its outcome is unknown. */
function canRepeat({ session, request }: Slot): boolean {
  return session !== 0 || !("stamp" in request!) || request.stamp.session !== 0;
}

function writeSameKey(a: ShardRequest, b: ShardRequest): boolean {
  if (mayWriteAnyKey(a) || mayWriteAnyKey(b)) return isWrite(a) && isWrite(b);
  const others = keysWritten(b);
  return keysWritten(a).some((key) => others.some((other) => equalBytes(key, other)));
}

function mayWriteAnyKey({ kind }: ShardRequest): boolean {
  return kind === "clear" || kind === "call";
}

function keysWritten(request: ShardRequest): readonly Uint8Array[] {
  if (!isWrite(request) || request.kind === "openSession" || request.kind === "clear") return [];
  return request.kind === "batch" ? request.entries.map(({ key }) => key) : [request.key];
}
