import type { ReplySink } from "../../protocol/client/request-handler.ts";
import { isWrite } from "../../protocol/client/request-kinds.ts";
import type { ShardId } from "../../protocol/ids.ts";
import type { ClientResponse } from "../../protocol/messages.ts";
import type { ShardRequest } from "./mode.ts";

/** A request that the forwarder has accepted and not answered yet. */
export class PendingRequest {
  /** The home shard, whose session the request uses. */
  readonly shard: ShardId;
  request: ShardRequest;
  readonly sink: ReplySink;
  readonly requestId: number;
  /** The memory that the request takes until it is answered. */
  readonly bytes: number;
  /** When the request began to wait. It expires `waitMs` later. */
  startedMs: number;
  order = 0;
  /**
   * The id of this node's session, and the write's sequence number in it. Both are 0 until a number is
   * assigned.
   */
  session = 0;
  sequence = 0;
  /**
   * For a forwarded leaderless write: the highest timestamp that the write may get. A replica rejects an
   * attempt that arrives too late for this limit (TOO_LATE).
   */
  limit: number | undefined = undefined;
  /** The request is a write, and an earlier attempt has an unknown outcome. */
  mayHaveHappened = false;
  hasFailedBefore = false;
  /**
   * For a request that is so large that each attempt makes nodes pause: its last refusal, and its time spent.
   */
  refusals: { readonly lastMs: number; readonly countedMs: number } | undefined = undefined;
  /**
   * When the last attempt was sent. It is set only for a huge step, such as a very long MSET. Such a step can
   * stall the coordinator until a new one is elected, so it is not retried after a long silence.
   */
  largeSinceMs: number | undefined = undefined;
  /**
   * Whether the request has stayed unsent for so long that it is presumably waiting for an election. Such a
   * request may be cancelled if its client disconnects.
   */
  isDelayed = false;

  constructor(
    shard: ShardId,
    request: ShardRequest,
    sink: ReplySink,
    requestId: number,
    bytes: number,
    startedMs: number,
  ) {
    this.shard = shard;
    this.request = request;
    this.sink = sink;
    this.requestId = requestId;
    this.bytes = bytes;
    this.startedMs = startedMs;
  }

  /** Whether to cancel the request instead of sending it, because its client has disconnected. */
  get isWithdrawn(): boolean {
    return this.sink.withdraws?.(this.requestId, this.isDelayed, this.mayHaveHappened) === true;
  }

  /**
   * Whether the request must not expire, because it may have been applied and its client still waits for the
   * outcome. A request that was certainly not applied expires as usual, and its sender can repeat it.
   */
  get isPatient(): boolean {
    return this.mayHaveHappened && this.sink.isPatient?.(this.requestId) === true;
  }

  /**
   * Whether the request may be sent again after an attempt with an unknown outcome. Reads are always safe to
   * repeat. A write is safe only if it has a session, either this node's or the client's.
   */
  get isRepeatable(): boolean {
    return this.session !== 0 || !("stamp" in this.request) || this.request.stamp.session !== 0;
  }
}

/**
 * Inserts `pending` by arrival order. Uses a binary search, because a failover may requeue thousands of
 * requests in front of thousands of waiting ones.
 */
export function insertInOrder(requests: PendingRequest[], pending: PendingRequest): void {
  let low = 0;
  for (let high = requests.length; low < high; ) {
    const middle = (low + high) >>> 1;
    if (requests[middle]!.order < pending.order) low = middle + 1;
    else high = middle;
  }
  requests.splice(low, 0, pending);
}

/** Matches responses to the requests in flight. */
export class RequestsInFlight implements ReplySink {
  readonly #byId: (PendingRequest | undefined)[] = [];
  readonly #freeIds: number[] = [];
  readonly #received: (pending: PendingRequest, response: ClientResponse) => void;
  #count = 0;

  constructor(received: (pending: PendingRequest, response: ClientResponse) => void) {
    this.#received = received;
  }

  get count(): number {
    return this.#count;
  }

  get hasWrites(): boolean {
    return this.#byId.some((pending) => pending !== undefined && isWrite(pending.request));
  }

  /** Returns the id to send the request under. */
  add(pending: PendingRequest): number {
    const id = this.#freeIds.pop() ?? this.#byId.length;
    this.#byId[id] = pending;
    this.#count++;
    return id;
  }

  reply(id: number, response: ClientResponse): void {
    const pending = this.#byId[id];
    this.#freeIds.push(id);
    if (pending === undefined) return;
    this.#byId[id] = undefined;
    this.#count--;
    this.#received(pending, response);
  }

  /**
   * Removes all requests and returns them in arrival order. A late response to a removed request is ignored.
   * The request's id stays reserved until that response arrives, so that it cannot answer a new request.
   */
  abandon(): PendingRequest[] {
    const abandoned = this.#byId.filter((pending) => pending !== undefined);
    this.#byId.fill(undefined);
    this.#count = 0;
    return abandoned.sort((a, b) => a.order - b.order);
  }
}
