import { type AtomicRequest, COORDINATOR_SHARD } from "../../protocol/client/coordinated.ts";
import { pipelineOf } from "../../protocol/client/local-pipeline.ts";
import type { Need } from "../../protocol/client/participant-requests.ts";
import type { ReplySink } from "../../protocol/client/request-handler.ts";
import { bytesOfRequest } from "../../protocol/client/request-memory.ts";
import { itemsOf } from "../../protocol/client/transaction-messages.ts";
import { errorResponse } from "../../protocol/errors.ts";
import type { ShardId } from "../../protocol/ids.ts";
import { KEY_BYTES_MAX } from "../../protocol/limits.ts";
import type { WriteResponse } from "../../protocol/log/effects.ts";
import { type ErrorResponse, NO_SESSION, type SessionStamp } from "../../protocol/messages.ts";
import { formatRange } from "../../protocol/shard-range.ts";
import { shardOfSlot, slotOf } from "../../protocol/slots.ts";
import type { DeclaredKey } from "../data/command-runner.ts";
import { withoutPop } from "../shard/locks/waiting-writes.ts";
import type { GroupSessions } from "../shard/state/group-sessions.ts";
import type { CoordinatorDependencies } from "./dependencies.ts";
import type { Finisher } from "./finisher.ts";

/** A request from its arrival at the coordinator to its response. */
export interface PendingRequest {
  request: AtomicRequest;
  /** A copy, because the forwarder reuses the object in the request. */
  readonly stamp: SessionStamp;
  readonly sink: ReplySink;
  readonly requestId: number;
  readonly startedMs: number;
  readonly bytes: number;
  /** For the random numbers of its commands. */
  readonly seed: number;
  /** The keys that it names. */
  declared: readonly Need[];
  /** The response of the session, if this is a retry. */
  remembered: WriteResponse | undefined;
  /** A shard that the request needs, and that did not respond in an earlier batch. */
  awaited: ShardId | undefined;
  /** How often that has happened. */
  delays: number;
  /** It has exceeded the limits of a shared batch, so its first step gets a batch of its own. */
  isAlone: boolean;
}

/** A batch ends with the request that reaches one of these limits. */
const BATCH_REQUESTS_MAX = 256;
const BATCH_BYTES_MAX = 1024 * 1024;
const QUEUED_BYTES_MAX = 64 * 1024 * 1024;

const OVERLOADED = errorResponse(
  "OVERLOADED",
  "too many requests across groups are waiting for the coordinator; try again later",
);
const NOT_EXECUTED = errorResponse(
  "BLOCKED",
  "the coordinator could not execute the request in time; nothing was done",
);

/** The requests that wait for a batch. Those that need an unavailable group let the others pass. */
export class RequestQueue {
  readonly #deps: CoordinatorDependencies;
  readonly #finisher: Pick<Finisher, "behindSinceMs">;
  #requests: PendingRequest[] = [];
  #bytes = 0;

  constructor(deps: CoordinatorDependencies, finisher: Pick<Finisher, "behindSinceMs">) {
    this.#deps = deps;
    this.#finisher = finisher;
  }

  get length(): number {
    return this.#requests.length;
  }

  /** Throws `ProtocolError` for malformed commands. */
  add(received: AtomicRequest, sink: ReplySink, requestId: number): void {
    const { env, shards, waitingRequestsMax } = this.#deps;
    if (this.length >= waitingRequestsMax || this.#bytes >= QUEUED_BYTES_MAX) {
      sink.reply(requestId, OVERLOADED);
      return;
    }
    const bytes = bytesOfRequest(received);
    // A request may run several times, so decode it once.
    const request =
      "isPipeline" in received && received.isPipeline
        ? { ...received, pipeline: pipelineOf(received) }
        : received;
    const { keyspace } = request;
    const declared = this.#keysOf(request)
      .filter(({ key }) => key.length <= KEY_BYTES_MAX)
      .map(({ key, token }): Need => {
        const shard = shardOfSlot(slotOf(key), shards());
        return { kind: "key", shard, keyspace, key, tokens: token === undefined ? [] : [token] };
      });
    this.#bytes += bytes;
    this.#requests.push({
      request,
      stamp: request.kind === "query" ? NO_SESSION : { ...request.stamp },
      sink,
      requestId,
      startedMs: env.clock.nowMs(),
      bytes,
      seed: env.random.below(2 ** 32),
      declared,
      remembered: undefined,
      awaited: undefined,
      delays: 0,
      isAlone: false,
    });
  }

  /** Returns requests that a batch has not executed. They keep their place. */
  putBack(requests: readonly PendingRequest[]): void {
    if (requests.length === 0) return;
    for (const { bytes } of requests) this.#bytes += bytes;
    this.#requests = [...requests, ...this.#requests].sort((a, b) => a.startedMs - b.startedMs);
  }

  /** The requests of the next batch. `sessions` must hold the responses of all earlier batches. */
  take(sessions: GroupSessions): PendingRequest[] {
    const taken: PendingRequest[] = [];
    const stamps = new Set<string>();
    let bytes = 0;
    this.#remove((pending) => {
      const { stamp } = pending;
      if (taken.length >= BATCH_REQUESTS_MAX || bytes >= BATCH_BYTES_MAX) return false;
      if (taken.length > 0 && (taken[0]!.isAlone || pending.isAlone)) return false;
      // A second attempt waits for the next batch, and then finds the response of the first.
      const name = `${stamp.session} ${stamp.sequence}`;
      if (stamp.session !== 0 && stamps.has(name)) return false;
      pending.remembered = sessions.of(COORDINATOR_SHARD).lookup(stamp);
      if (pending.remembered !== undefined) {
        pending.declared = [];
        bytes += pending.remembered.kind === "value" ? (pending.remembered.value?.length ?? 0) : 0;
      } else {
        const behind = this.#behindOf(pending);
        pending.awaited ??= behind?.shard;
        if (behind !== undefined) return false;
        // The client of a blocking command may have left while the group was unavailable.
        if (pending.awaited !== undefined && pending.request.kind === "call")
          pending.request = withoutPop(pending.request);
      }
      stamps.add(name);
      bytes += pending.bytes;
      taken.push(pending);
      return true;
    });
    return taken;
  }

  /** Fails the requests that have waited too long, and at once those whose group has been unavailable for that long. */
  expire(): void {
    const { env, groupOf, timings } = this.#deps;
    const beforeMs = env.clock.nowMs() - timings.waitMs;
    const failed: (readonly [PendingRequest, ErrorResponse])[] = [];
    this.#remove((pending) => {
      const behind = this.#behindOf(pending);
      if (Math.min(pending.startedMs, behind?.sinceMs ?? pending.startedMs) >= beforeMs) return false;
      const group = behind && formatRange(groupOf(behind.shard));
      const message = `the request needs the group of ${group}, which does not respond to the coordinator; nothing was done`;
      failed.push([pending, group === undefined ? NOT_EXECUTED : errorResponse("BLOCKED", message)]);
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
    declared,
  }: PendingRequest): { readonly shard: ShardId; readonly sinceMs: number } | undefined {
    for (const shard of new Set([
      ...(awaited === undefined ? [] : [awaited]),
      ...declared.map((need) => need.shard),
    ])) {
      const sinceMs = this.#finisher.behindSinceMs(shard);
      if (sinceMs !== undefined) return { shard, sinceMs };
    }
    return undefined;
  }

  #keysOf(request: AtomicRequest): readonly DeclaredKey[] {
    if (request.kind === "batch") return request.entries;
    return request.kind === "transaction" ? itemsOf(request) : this.#deps.runner.declaredKeys(request);
  }
}
