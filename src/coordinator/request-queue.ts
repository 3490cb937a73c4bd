import type { Piece } from "../../protocol/client/call-codec.ts";
import {
  type AtomicRequest,
  BATCH_WEIGHT_MAX,
  COORDINATOR_SHARD,
  weightOf,
} from "../../protocol/client/coordinated.ts";
import { type LocalCall, pipelineOf, withoutPop } from "../../protocol/client/local-pipeline.ts";
import { isKeyNeed, type KeyNeed, type Need } from "../../protocol/client/participant-requests.ts";
import type { ReplySink } from "../../protocol/client/request-handler.ts";
import { bytesOfRequest } from "../../protocol/client/request-memory.ts";
import { itemsOf } from "../../protocol/client/transaction-messages.ts";
import { errorResponse, LEADER_BUSY, STILL_EVICTING } from "../../protocol/errors.ts";
import type { KeyspaceId, ShardId } from "../../protocol/ids.ts";
import { KEY_BYTES_MAX } from "../../protocol/limits.ts";
import { lockHashOf } from "../../protocol/log/batch-commands.ts";
import type { WriteResponse } from "../../protocol/log/effects.ts";
import { type ErrorResponse, NO_SESSION, type SessionStamp } from "../../protocol/messages.ts";
import { formatRange } from "../../protocol/shard-range.ts";
import { shardOfSlot, slotOf } from "../../protocol/slots.ts";
import type { DeclaredKey } from "../data/command-runner.ts";
import { mayKeepWaiting, NO_ROOM } from "../replica/limits/limited-keyspace.ts";
import { VacatedPlaces } from "../replica/limits/vacated-places.ts";
import type { Replica } from "../replica/replica.ts";
import type { GroupSessions } from "../replica/state/group-sessions.ts";
import { StalePops } from "../replica/write/stale-pops.ts";
import { LATE_MS } from "../time/time-budget.ts";
import type { CoordinatorDependencies } from "./dependencies.ts";
import type { Finisher } from "./finisher.ts";
import { KeyMap } from "./key-map.ts";
import { KeySearch } from "./key-search.ts";
import { shardsOf } from "./participants.ts";

/** A request from its arrival at the coordinator to its response. */
export interface PendingRequest {
  request: AtomicRequest;
  /** A copy, because the forwarder reuses the object in the request. */
  readonly stamp: SessionStamp;
  readonly sink: ReplySink;
  readonly requestId: number;
  /** When its timeout began. */
  startedMs: number;
  /** Its place in line, which is the time of its arrival unless it has taken a vacated place. */
  place: number;
  hasLackedRoom: boolean;
  readonly bytes: number;
  /** For the random numbers of its commands. */
  readonly seed: number;
  /** The keys that it names, and their shards. */
  declared: readonly Need[];
  shards: readonly ShardId[];
  search: KeySearch;
  /** The response of the session, if this is a retry. */
  remembered: WriteResponse | undefined;
  /** A shard that the request needs, and that did not respond in an earlier batch. */
  awaited: ShardId | undefined;
  /** How often that has happened. */
  delays: number;
  /** It waits until then, because its keyspace had no room. */
  notBeforeMs: number;
  /** It has exceeded the limits of a shared batch, so its first step gets a batch of its own. */
  isAlone: boolean;
  /** The response if its step has too many keys. It then locks nothing, and does not run. */
  readonly refusal: ErrorResponse | undefined;
}

/**
 * A request waits this many times `waitMs` for its turn, which is just below the request timeout. So it
 * outlasts a step that searches for its keys until `waitMs`.
 */
export const PATIENCE = 1.8;
const BATCH_REQUESTS_MAX = 256;
/** What a byte of a bundle counts. The groups share the work of such a batch, so it may be larger. */
const BUNDLE_WEIGHT = 1 / 2;
/**
 * A step may name as many keys as a long step may change, or more with a long request timeout. The limit does
 * not apply to a coordinator without other voters.
 */
const STEP_KEYS_PER_WAIT_MS = 40;

const NO_TOKENS: readonly string[] = [];
const OVERLOADED = errorResponse(
  "OVERLOADED",
  "too many requests across groups are waiting for the coordinator; try again later",
);
const NOT_EXECUTED = errorResponse(
  "BLOCKED",
  "the coordinator could not execute the request in time; nothing was done",
);

/** The message for a step that exceeds a limit of the coordinator. */
export function exceededLimit(limit: string): string {
  return `a step across Raft groups ${limit}; nothing was changed. Divide the work, or give its keys the same {hash tag}`;
}

/** Returns `undefined` if the request is no bundle. */
export function piecesOf({ request }: Pick<PendingRequest, "request">): readonly Piece[] | undefined {
  return (request as LocalCall).pipeline?.pieces;
}

export function bundledStepsOf(pending: PendingRequest): number | undefined {
  return piecesOf(pending)?.reduce((sum, { steps }) => sum + steps, 0);
}

export function hasSeveralSteps({ request }: Pick<PendingRequest, "request">): boolean {
  return ((request as LocalCall).pipeline?.steps.length ?? 1) > 1;
}

/**
 * The requests that wait for a batch. Those that need an unavailable group let the others pass, and slow
 * steps take turns with them.
 */
export class RequestQueue {
  readonly stalePops: StalePops;
  readonly #deps: CoordinatorDependencies;
  readonly #finisher: Pick<Finisher, "behindSinceMs">;
  readonly #replica: Pick<Replica, "members">;
  #requests: PendingRequest[] = [];
  #bytes = 0;
  /** Whether a slow step has had the last batch. */
  #prefersShared = false;
  /** By keyspace: when a request that had waited for room was last executed. */
  readonly #roomFoundMs = new Map<KeyspaceId | undefined, number>();
  /** When a batch last executed a request. */
  #executedMs = Number.NEGATIVE_INFINITY;
  readonly #vacated = new VacatedPlaces<string>();

  constructor(
    deps: CoordinatorDependencies,
    finisher: Pick<Finisher, "behindSinceMs">,
    replica: Pick<Replica, "members">,
  ) {
    this.stalePops = new StalePops(deps.host.time.stalls);
    this.#deps = deps;
    this.#replica = replica;
    this.#finisher = finisher;
  }

  get length(): number {
    return this.#requests.length;
  }

  /** Like `length`, but a bundle counts as the steps of its members. */
  get steps(): number {
    return this.#requests.reduce((sum, pending) => sum + (bundledStepsOf(pending) ?? 1), 0);
  }

  /** Throws `ProtocolError` for malformed commands. */
  add(received: AtomicRequest, sink: ReplySink, requestId: number): void {
    const { env, waitingRequestsMax, backlog } = this.#deps;
    if (this.length >= waitingRequestsMax || this.#bytes >= backlog.queuedBytesMax) {
      sink.reply(requestId, OVERLOADED);
      return;
    }
    const bytes = bytesOfRequest(received);
    // A request may run several times, so decode it once.
    const request = "commands" in received ? { ...received, pipeline: pipelineOf(received) } : received;
    const needs = this.#needsOf(request);
    const refusal = hasSeveralSteps({ request }) ? undefined : this.#refusalOf(needs);
    const declared = refusal === undefined ? needs : [];
    this.#bytes += bytes;
    const nowMs = env.clock.nowMs();
    this.#requests.push({
      request,
      stamp: request.kind === "query" ? NO_SESSION : { ...request.stamp },
      sink,
      requestId,
      startedMs: nowMs,
      place: nowMs,
      hasLackedRoom: false,
      bytes,
      seed: env.random.below(2 ** 32),
      declared,
      shards: shardsOf(declared),
      search: new KeySearch(),
      remembered: undefined,
      awaited: undefined,
      delays: 0,
      notBeforeMs: 0,
      isAlone: false,
      refusal,
    });
  }

  /** Returns requests that a batch has not executed. They keep their place. */
  putBack(requests: readonly PendingRequest[]): void {
    if (requests.length === 0) return;
    for (const pending of requests) {
      this.#readmit(pending);
      if (pending.notBeforeMs === 0 || pending.hasLackedRoom) continue;
      pending.hasLackedRoom = true;
      pending.place = this.#vacated.take(nameInLine(pending)) ?? pending.place;
    }
    this.#requests = [...requests, ...this.#requests].sort((a, b) => a.place - b.place);
  }

  /**
   * Returns the late requests for which the batch that began at `takenMs` had no room or time, if their
   * senders allow that. So the queue holds little more than the next batch.
   */
  returnLate(takenMs: number): void {
    const lateMs = Math.min(takenMs, this.#deps.env.clock.nowMs() - LATE_MS);
    const returned: PendingRequest[] = [];
    this.#remove((pending) => {
      const isLate =
        pending.startedMs <= lateMs && pending.request.mayReturn === true && waitsOnlyForTurn(pending);
      if (isLate) returned.push(pending);
      return isLate;
    });
    for (const { sink, requestId } of returned) sink.reply(requestId, LEADER_BUSY);
    // The next batch may take the others again before a tick could notice how long they have waited.
    this.expire();
  }

  /** Notes that a batch has executed the request. */
  executed({ request, notBeforeMs }: PendingRequest): void {
    this.#executedMs = this.#deps.env.clock.nowMs();
    if (notBeforeMs > 0) this.#roomFoundMs.set(request.keyspace, this.#deps.env.clock.nowMs());
  }

  /** Returns a request that was not executed, and lets the others go first. */
  putLast(pending: PendingRequest): void {
    this.#readmit(pending);
    this.#requests.push(pending);
  }

  #readmit(pending: PendingRequest): void {
    this.#bytes += pending.bytes;
    this.#prefersShared ||= pending.isAlone;
    if (pending.isAlone && hasSeveralSteps(pending)) this.#keepFirstStep(pending);
  }

  /** The queue must not be empty. */
  takeFirst(): PendingRequest {
    const pending = this.#requests.shift()!;
    this.#bytes -= pending.bytes;
    return pending;
  }

  /** The requests of the next batch. `sessions` must hold the responses of all earlier batches. */
  take(sessions: GroupSessions): PendingRequest[] {
    const shared = this.#prefersShared ? this.#take(sessions, false) : [];
    const taken = shared.length > 0 ? shared : this.#take(sessions, true);
    if (taken.length > 0) this.#prefersShared = taken[0]!.isAlone;
    return taken;
  }

  /**
   * A batch ends with the request that reaches one of its limits. It has either bundles or other requests.
   */
  #take(sessions: GroupSessions, admitsAlone: boolean): PendingRequest[] {
    const taken: PendingRequest[] = [];
    const stamps = new Set<string>();
    const nowMs = this.#deps.env.clock.nowMs();
    let weight = 0;
    this.#remove((pending) => {
      const { stamp } = pending;
      if (taken.length >= BATCH_REQUESTS_MAX || weight >= BATCH_WEIGHT_MAX) return false;
      if (pending.notBeforeMs > nowMs) return false;
      const isBundle = piecesOf(pending) !== undefined;
      if (taken.length > 0 && isBundle !== (piecesOf(taken[0]!) !== undefined)) return false;
      if (taken[0]?.isAlone || (pending.isAlone && (taken.length > 0 || !admitsAlone))) return false;
      // A second attempt waits for the next batch, and then finds the response of the first.
      const name = `${stamp.session} ${stamp.sequence}`;
      if (stamp.session !== 0 && stamps.has(name)) return false;
      pending.remembered = sessions.of(COORDINATOR_SHARD).lookup(stamp);
      if (pending.remembered !== undefined) {
        pending.declared = [];
        pending.shards = [];
        pending.search = new KeySearch();
        weight += pending.remembered.kind === "value" ? (pending.remembered.value?.length ?? 0) : 0;
      } else {
        const behind = this.#behindOf(pending);
        pending.awaited ??= behind?.shard;
        if (behind !== undefined) return false;
        // The client of a blocking command may have left while the group was unavailable.
        if (pending.awaited !== undefined && pending.request.kind === "call")
          pending.request = withoutPop(pending.request);
      }
      stamps.add(name);
      weight += isBundle ? pending.bytes * BUNDLE_WEIGHT : weightOf(pending.bytes, pending.declared.length);
      taken.push(pending);
      return true;
    });
    return taken;
  }

  /**
   * Fails the requests that have waited too long, and at once those whose group has been unavailable for that
   * long.
   */
  expire(): void {
    const { env, groupOf, host, timings } = this.#deps;
    const nowMs = env.clock.nowMs();
    const failed: (readonly [PendingRequest, ErrorResponse])[] = [];
    this.#remove((pending) => {
      const behind = this.#behindOf(pending);
      // While the requests that wait for room take their turns, they get a new timeout, here or from their
      // sender (see `WriteQueue`).
      const roomFoundMs =
        pending.notBeforeMs > 0 ? this.#roomFoundMs.get(pending.request.keyspace) : undefined;
      const isEvicting = roomFoundMs !== undefined && roomFoundMs > pending.startedMs;
      // The node of a call or query sends it again if others have been executed meanwhile.
      const isBusy =
        behind === undefined &&
        "commands" in pending.request &&
        waitsOnlyForTurn(pending) &&
        this.#executedMs > pending.startedMs;
      const waitMs =
        behind === undefined && !isEvicting && !isBusy ? PATIENCE * timings.waitMs : timings.waitMs;
      const behindMs = behind === undefined ? 0 : host.runningMs - behind.sinceMs;
      // The group may be behind because its leader pauses.
      if (Math.min(pending.startedMs, nowMs - behindMs) >= host.time.pauses.startedBefore(waitMs))
        return false;
      if (isEvicting && behind === undefined && mayKeepWaiting(pending.sink, pending.requestId)) {
        pending.startedMs = nowMs;
        return false;
      }
      if (isEvicting && behind === undefined) this.#vacated.add(nameInLine(pending), pending.place);
      const group = behind && formatRange(groupOf(behind.shard));
      const message = `the request needs the group of ${group}, which does not respond to the coordinator; nothing was done`;
      const late = isEvicting
        ? STILL_EVICTING
        : pending.notBeforeMs > 0
          ? NO_ROOM
          : isBusy
            ? LEADER_BUSY
            : NOT_EXECUTED;
      failed.push([pending, group === undefined ? late : errorResponse("BLOCKED", message)]);
      return true;
    });
    for (const [{ sink, requestId }, response] of failed) sink.reply(requestId, response);
  }

  failAll(response: ErrorResponse): void {
    const requests = this.#requests;
    this.#remove(() => true);
    for (const { sink, requestId } of requests) sink.reply(requestId, response);
  }

  #remove(matches: (pending: PendingRequest) => boolean): void {
    this.#requests = this.#requests.filter((pending) => {
      if (!matches(pending)) return true;
      this.#bytes -= pending.bytes;
      return false;
    });
  }

  #behindOf({
    awaited,
    shards,
  }: PendingRequest): { readonly shard: ShardId; readonly sinceMs: number } | undefined {
    for (const shard of awaited === undefined ? shards : [awaited, ...shards]) {
      const sinceMs = this.#finisher.behindSinceMs(shard);
      if (sinceMs !== undefined) return { shard, sinceMs };
    }
    return undefined;
  }

  /** The sender repeats the other steps in a new request. */
  #keepFirstStep(pending: PendingRequest): void {
    const request = pending.request as LocalCall;
    const narrowed = {
      ...request,
      pipeline: { ...request.pipeline!, steps: request.pipeline!.steps.slice(0, 1) },
    };
    pending.request = narrowed;
    pending.declared = this.#needsOf(narrowed);
    pending.shards = shardsOf(pending.declared);
    pending.search = new KeySearch();
  }

  #refusalOf(needs: readonly KeyNeed[]): ErrorResponse | undefined {
    const { host, stepLimits, timings } = this.#deps;
    const keysMax = Math.max(stepLimits().mutationsMax, STEP_KEYS_PER_WAIT_MS * timings.waitMs);
    if (needs.length <= keysMax || this.#replica.members.voters.length === 1) return undefined;
    const distinct = new KeyMap<KeyNeed>();
    for (const need of needs) {
      host.work.chargeBytes();
      distinct.set(need);
      if (distinct.size > keysMax)
        return errorResponse("TOO_LARGE", exceededLimit(`may name at most ${keysMax} keys`));
    }
    return undefined;
  }

  #needsOf(request: AtomicRequest): KeyNeed[] {
    const { host, shards } = this.#deps;
    const { keyspace } = request;
    const count = shards();
    const needs: KeyNeed[] = [];
    for (const { key, token, isBlind } of this.#keysOf(request)) {
      host.work.chargeBytes();
      if (key.length > KEY_BYTES_MAX) continue;
      const shard = shardOfSlot(slotOf(key), count);
      needs.push({
        kind: isBlind ? "head" : "key",
        shard,
        keyspace,
        key,
        tokens: token === undefined ? NO_TOKENS : [token],
      });
    }
    return needs;
  }

  #keysOf(request: AtomicRequest): readonly DeclaredKey[] {
    if (request.kind === "batch") return request.entries.map(({ key }) => ({ key, isBlind: true }));
    if (request.kind !== "transaction") return this.#deps.runner.declaredKeys(request, this.#deps.host.work);
    return itemsOf(request).map(({ kind, key }) => ({ key, isBlind: kind === "put" || kind === "delete" }));
  }
}

function waitsOnlyForTurn({ notBeforeMs, isAlone, awaited }: PendingRequest): boolean {
  return notBeforeMs === 0 && !isAlone && awaited === undefined;
}

/**
 * Tells a returned request from most others when it is sent again. Requests are returned just after another
 * one has found room, so the next request of that other client could otherwise take the place.
 */
function nameInLine({ request, declared }: PendingRequest): string {
  const first = declared.find(isKeyNeed);
  return `${request.keyspace} ${first && lockHashOf(first.key)}`;
}
