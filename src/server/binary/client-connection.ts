/**
 * One client of the binary protocol: bytes → frames → requests → handler → responses → frames. Many requests
 * may be in flight; each is answered as soon as its response is ready, in any order.
 *
 * A frame whose body does not decode is answered with an error. A frame with a wrong length or checksum ends
 * the connection, because the beginning of the next frame is unknown.
 */

import { decodeRequest } from "../../../protocol/client/request-codec.ts";
import type { ReplySink, RequestHandler, Routing } from "../../../protocol/client/request-handler.ts";
import { isRead, isWrite, kindOfType, REQUEST_KINDS } from "../../../protocol/client/request-kinds.ts";
import { bytesOfRequest, isDeferrable } from "../../../protocol/client/request-memory.ts";
import { encodeResponse } from "../../../protocol/client/response-codec.ts";
import { itemsOf, writesOf } from "../../../protocol/client/transaction-messages.ts";
import { type ErrorName, errorForClients, errorResponse, ProtocolError } from "../../../protocol/errors.ts";
import { type Frame, FrameReader } from "../../../protocol/frame.ts";
import { CLIENT_FRAME_BYTES_MAX } from "../../../protocol/limits.ts";
import type {
  Authenticate,
  ClientRequest,
  ClientResponse,
  ErrorResponse,
} from "../../../protocol/messages.ts";
import { PROTOCOL_VERSION } from "../../../protocol/preamble.ts";
import type { Connection } from "../../env/env.ts";
import { USE, type Use } from "../../memory/uses.ts";
import { type Access, REMOTE_WITHOUT_LOGIN, UNKNOWN_USERS } from "../../net/access.ts";
import {
  BufferedConnection,
  type ConnectionDependencies,
  type ConnectionProtocol,
} from "../../net/buffered-connection.ts";
import type { FlushQueue } from "../../net/flush-queue.ts";
import { ReadWindow } from "../../net/read-window.ts";
import { failureResponse } from "../../net/request-failure.ts";
import type { ServerConnection } from "../../net/server-connection.ts";
import { REQUEST_RULES } from "../../security/request-rules.ts";
import type { RequestSampler, Sample } from "../activity/request-sampler.ts";
import { isDataRequest, isRedirected, recordRequest } from "../activity/sampled-requests.ts";
import { ClientIdentity } from "../client-identity.ts";
import { DeferredReads } from "../deferred-reads.ts";
import { withoutNewTypes } from "./new-types.ts";
import type { TopologyFeed, TopologySubscriber, TopologyUpdate } from "./topology-feed.ts";

export interface ClientConnectionParts extends ConnectionDependencies {
  readonly handler: RequestHandler;
  readonly access: Access;
  readonly feed: Pick<TopologyFeed, "add" | "remove">;
  readonly sampler: RequestSampler;
}

/** Serves the binary protocol on `connection`, after the handshake has answered its preamble. */
export function serveClient(
  connection: Connection,
  parts: ClientConnectionParts,
  flushQueue: FlushQueue,
  version: number,
): ServerConnection {
  return new ClientConnection(connection, parts, flushQueue, version).connection;
}

const UNKNOWN_CLIENT = errorResponse("UNAUTHENTICATED", "the cluster has users: authenticate first");
const NO_USERS = errorResponse(
  "UNAUTHENTICATED",
  "this node requires a user, and there is none yet: create the first one with --password-file <data directory>/initial-password",
);
const WRONG = errorResponse("UNAUTHENTICATED", "there is no such user, or the password is wrong");
const LATER = errorResponse("OVERLOADED", "too many attempts to authenticate; try again later");
const STALE_TOKENS = errorResponse(
  "UNAVAILABLE",
  "this node cannot check the join token until it has caught up with the leader of the system group; try again",
);

/**
 * The maximum number of `changes` requests in flight on a connection. It is high, because a client that
 * watches all keys needs one request per group.
 */
const WATCHING_MAX = 4096;
const TOO_MANY_WATCHES = errorResponse(
  "OVERLOADED",
  `${WATCHING_MAX} requests of this connection wait for changes already; try again later`,
);

/** A larger read-only transaction waits in the input, which bounds the memory of `#queuedReads`. */
const QUEUED_TRANSACTION_BYTES_MAX = 64 * 1024;

/** The memory of a request in flight, besides its frame. */
const IN_FLIGHT_BYTES = 512;
/** The value in `#ids` for a request that was answered. */
const ANSWERED = -1;

class ClientConnection implements ConnectionProtocol, ReplySink, TopologySubscriber {
  readonly protocolName = "binary";
  readonly defersReads = true;
  readonly input: FrameReader;
  readonly connection: BufferedConnection;
  readonly #parts: ClientConnectionParts;
  readonly #identity: ClientIdentity;
  readonly #knowsAllTypes: boolean;
  #routing: Routing = "redirect";
  #inFlight = 0;
  /**
   * How many of the requests in flight wait for changes. They may wait for seconds, so they do not count
   * toward the limit at which the connection stops reading requests.
   */
  #watching = 0;
  /**
   * Each request in flight has a _request slot_: an index into the arrays below, unrelated to hash slots.
   * `#ids` holds the id that the client chose. `#reads` holds the request if it is a deferrable read, which
   * is repeated if its response does not fit into the output.
   */
  readonly #ids: number[] = [];
  readonly #reads: (ClientRequest | undefined)[] = [];
  /** By request slot: the request's record in the activity statistics, which sample only some requests. */
  readonly #samples: (Sample | undefined)[] = [];
  /**
   * By request slot: a write's size, and when it began to count toward the node's limit on writes in flight.
   */
  readonly #writeBytes: number[] = [];
  readonly #admittedMs: (number | undefined)[] = [];
  /** By request slot: the number of keys with which the request counts in `#window`. */
  readonly #windowKeys: number[] = [];
  /** By request slot: what the request has charged to the node's memory. */
  readonly #chargedBytes: number[] = [];
  readonly #freeSlots: number[] = [];
  readonly #deferred: DeferredReads;
  readonly #window: ReadWindow;
  /**
   * The reads that wait for room in `#window`, oldest first. They count as in flight. The connection keeps
   * reading meanwhile, because a client whose pings get no response considers the node to be down.
   */
  #queuedReads: { readonly request: ClientRequest; readonly slot: number }[] = [];
  /** The client's id of the request that subscribed to the topology; -1 without a subscription. */
  #subscription = -1;
  #knownView: number | undefined;
  /**
   * A write that waits because the node has too many bytes of writes in flight (`WriteGate`), or a large
   * read-only transaction that waits for room in `#window`.
   */
  #blocked: Frame | undefined;

  constructor(connection: Connection, parts: ClientConnectionParts, flushQueue: FlushQueue, version: number) {
    this.#knowsAllTypes = version > PROTOCOL_VERSION;
    this.input = new FrameReader(parts.limits.writeFrameBytesMax);
    this.#parts = parts;
    this.connection = new BufferedConnection(connection, this, parts, flushQueue);
    this.#deferred = new DeferredReads(this.connection.memory, this.connection.resume);
    const { access, clock, limits } = parts;
    this.#identity = new ClientIdentity(access, connection, clock, limits, false);
    this.#window = new ReadWindow(flushQueue.reads, clock, limits.crowdedReadKeys);
  }

  get isBlocked(): boolean {
    return this.#blocked !== undefined;
  }

  get isIdle(): boolean {
    return this.#inFlight === this.#watching && this.#blocked === undefined;
  }

  isBusy(): boolean {
    const { limits } = this.#parts;
    return (
      this.#inFlight - this.#watching >= limits.requestsInFlightMax ||
      this.#identity.isChecking ||
      this.#awaitsRoom
    );
  }

  /**
   * Whether deferred reads hold back the next requests. Reads that wait for memory do not, because other
   * clients may have caused that wait, and this client's pings and renewals of locks must pass them.
   */
  get #awaitsRoom(): boolean {
    const { waiting, account } = this.connection.memory;
    return !this.#deferred.isEmpty && (waiting === 0 || !account.mayReadAhead);
  }

  checkInput(): void {
    this.#identity.checkInput(this.input.bufferedBytes);
  }

  verdict(nowMs: number): string | undefined {
    return this.#identity.verdict(nowMs);
  }

  trim(): void {
    if (this.#ids.length <= 1 || this.#freeSlots.length < this.#ids.length) return;
    const sizes = [this.#writeBytes, this.#windowKeys, this.#chargedBytes];
    for (const table of [this.#ids, this.#reads, this.#samples, this.#admittedMs, this.#freeSlots, ...sizes])
      table.length = 0;
  }

  quit(): void {
    this.#blocked = undefined;
    this.connection.quit();
  }

  handleNext(): boolean {
    const frame = this.#blocked ?? this.input.next();
    if (frame === undefined) return false;
    const { memory } = this.connection;
    if (frame === this.#blocked) memory.add(USE.requests, -frame.body.length);
    this.#blocked = undefined;
    this.#execute(frame);
    if (this.#blocked !== undefined) memory.add(USE.requests, frame.body.length);
    return this.#blocked === undefined;
  }

  /** `slot` is the request's index in `#ids`, which holds the id that the client chose. */
  reply(slot: number, response: ClientResponse): void {
    if ((this.#ids[slot] ?? ANSWERED) === ANSWERED) return;
    const read = this.#reads[slot];
    if (read !== undefined) {
      const reservedBytes = this.#deferred.answered(slot);
      if (
        !this.connection.isClosed &&
        this.#deferred.defers(slot, read, response, reservedBytes, this.#hasRoom())
      ) {
        this.#leaveWindow(slot, false);
        this.#moveCharge(slot, useOf(read), USE.readAhead);
        this.connection.queueFlush();
        return;
      }
    }
    if (response.kind === "topology") this.#knownView = response.topology.view;
    this.#freeSlots.push(slot);
    this.#answer(slot, this.#knowsAllTypes ? response : withoutNewTypes(read, response));
  }

  withdraws(_slot: number, isDelayed: boolean): boolean {
    if (!isDelayed || !this.connection.hasLeft) return false;
    this.quit();
    return true;
  }

  #answer(slot: number, response: ClientResponse): void {
    const requestId = this.#ids[slot]!;
    this.#ids[slot] = ANSWERED;
    this.#inFlight--;
    if (this.#reads[slot]?.kind === "changes") this.#watching--;
    this.connection.memory.add(useOf(this.#reads[slot]), -this.#chargedBytes[slot]!);
    this.#reads[slot] = undefined;
    this.#leaveWindow(slot, response.kind !== "error");
    const admittedMs = this.#admittedMs[slot];
    if (admittedMs !== undefined)
      this.connection.releaseWrite(this.#writeBytes[slot]!, admittedMs, response.kind !== "error");
    const sample = this.#samples[slot];
    if (sample !== undefined && isRedirected(response)) sample.weight = 0;
    this.#respond(requestId, response);
  }

  #leaveWindow(slot: number, hasSucceeded: boolean): void {
    this.#window.remove(this.#windowKeys[slot]!, hasSucceeded);
    this.#windowKeys[slot] = 0;
  }

  #moveCharge(slot: number, from: Use, to: Use): void {
    this.connection.memory.add(to, this.#chargedBytes[slot]!);
    this.connection.memory.add(from, -this.#chargedBytes[slot]!);
  }

  /**
   * Passes a request to the handler. If the handler throws, the client gets an error, but the request slot is
   * never reused. The handler might still reply to that slot, and would then answer the wrong request.
   */
  #dispatch(request: ClientRequest, slot: number): void {
    const { access, handler, log } = this.#parts;
    try {
      const isAdmin = REQUEST_KINDS[request.kind].access === "admin";
      const sink = isAdmin ? access.audit.watch(request, this.#identity, this) : this;
      handler.execute(request, sink, slot, this.#routing);
    } catch (error) {
      const response = failureResponse(error, log);
      if (this.#ids[slot] === ANSWERED) return;
      this.#deferred.answered(slot);
      this.#answer(slot, response);
    }
  }

  retryReads(): void {
    while (!this.#deferred.isEmpty && this.#hasRoom()) {
      const slot = this.#deferred.shortest();
      const read = this.#deferred.take(slot);
      if (read === undefined) break;
      this.#moveCharge(slot, USE.readAhead, useOf(read));
      this.#start(read, slot);
    }
    while (this.#queuedReads.length > 0 && !this.#awaitsRoom && !this.#window.isFull) {
      const { request, slot } = this.#queuedReads.shift()!;
      this.#start(request, slot);
    }
  }

  refuse({ error, message }: ProtocolError): void {
    this.#parts.log.warn("closed a client connection: what it sent is not a stream of frames", {
      remote: this.connection.remote,
      error,
      reason: message,
    });
    this.#respondError(0, error, message);
    this.connection.finish();
  }

  closed(): void {
    this.#parts.feed.remove(this);
    this.#deferred.clear();
    this.#queuedReads = [];
    this.#window.close();
  }

  get knownView(): number | undefined {
    return this.#knownView;
  }

  pushTopology(update: TopologyUpdate): void {
    if (!this.connection.isOpen || this.connection.unreadBytes > 0) return;
    this.#knownView = update.view;
    update.write(this.connection.output, this.#subscription);
    this.connection.queueFlush();
  }

  #execute(frame: Frame): void {
    let request: ClientRequest;
    try {
      if (frame.body.length > CLIENT_FRAME_BYTES_MAX && kindOfType(frame.type)?.access !== "write")
        throw new ProtocolError(
          "TOO_LARGE",
          `such a request may have at most ${CLIENT_FRAME_BYTES_MAX} bytes`,
        );
      request = decodeRequest(frame);
    } catch (error) {
      if (error instanceof ProtocolError) this.#respondError(frame.requestId, error.error, error.message);
      else this.#respond(frame.requestId, failureResponse(error, this.#parts.log));
      return;
    }
    const refusal = this.#refusalOf(request);
    if (refusal !== undefined) {
      this.#respond(frame.requestId, refusal);
      return;
    }
    if (request.kind === "authenticate") {
      this.#inFlight++;
      const { requestId } = frame;
      void this.#authenticate(request)
        .catch((error: unknown) => {
          this.quit();
          return failureResponse(error, this.#parts.log);
        })
        .then((response) => {
          this.#inFlight--;
          this.#respond(requestId, response);
        });
      return;
    }
    const mustWait = (this.#queuedReads.length > 0 || this.#window.isFull) && keysToRead(request) > 0;
    if (mustWait && isWrite(request) && bytesOfRequest(request) > QUEUED_TRANSACTION_BYTES_MAX) {
      this.#blocked = frame;
      return;
    }
    // A queued read-only transaction skips the `WriteGate`, where it would take room from writes.
    const writeBytes = isWrite(request) && !mustWait ? bytesOfRequest(request) : undefined;
    const admittedMs = writeBytes === undefined ? undefined : this.connection.admitWrite(writeBytes);
    if (writeBytes !== undefined && admittedMs === undefined) {
      this.#blocked = frame;
      return;
    }
    request.caller = this.#parts.access.isOpen ? undefined : this.#identity.caller;
    if (request.kind === "topology" && request.forward !== undefined) {
      this.#routing = request.forward ? "forward" : "redirect";
    }
    if (request.kind === "topology" && request.subscribe) {
      this.#subscription = frame.requestId;
      this.#knownView = request.known;
      this.#parts.feed.add(this);
    }
    this.#inFlight++;
    if (request.kind === "changes") this.#watching++;
    const slot = this.#freeSlots.pop() ?? this.#ids.length;
    this.#ids[slot] = frame.requestId;
    this.#writeBytes[slot] = writeBytes ?? 0;
    this.#admittedMs[slot] = admittedMs;
    this.#windowKeys[slot] = 0;
    this.#chargedBytes[slot] = IN_FLIGHT_BYTES + frame.body.length;
    this.connection.memory.add(useOf(request), this.#chargedBytes[slot]);
    this.#reads[slot] = isDeferrable(request) ? request : undefined;
    const { sampler } = this.#parts;
    const isSampled = sampler.isDue() && isDataRequest(request);
    this.#samples[slot] = isSampled ? recordRequest(sampler, "binary", request) : undefined;
    if (mustWait) this.#queuedReads.push({ request, slot });
    else this.#start(request, slot);
  }

  #start(request: ClientRequest, slot: number): void {
    this.#dispatch(request, slot);
    // A read that was answered at once must not widen the window, which is for the reads that wait.
    if (this.#ids[slot] === ANSWERED || this.#deferred.has(slot)) return;
    const keys = keysToRead(request);
    this.#windowKeys[slot] = keys;
    this.#window.add(keys);
  }

  #refusalOf(request: ClientRequest): ErrorResponse | undefined {
    const { kind } = request;
    // A forwarded user change skips validation and carries password hashes, so only a node may send one.
    if (kind === "changeUser" && request.forwarded) {
      return errorResponse("BAD_REQUEST", "only nodes forward a changeUser");
    }
    if (kind === "changes" && this.#watching >= WATCHING_MAX) return TOO_MANY_WATCHES;
    if (REQUEST_RULES[kind].isInternal === true) {
      return errorResponse("BAD_REQUEST", `only nodes send each other a ${kind}`);
    }
    const { access } = this.#parts;
    if (this.#identity.caller !== undefined || kind === "authenticate" || kind === "ping") return undefined;
    if (!access.areUsersKnown) return UNKNOWN_USERS;
    if (access.isOpen) return errorResponse("UNAUTHENTICATED", REMOTE_WITHOUT_LOGIN);
    return access.users.length === 0 ? NO_USERS : UNKNOWN_CLIENT;
  }

  async #authenticate({ user, password }: Authenticate): Promise<ClientResponse> {
    const { areUsersKnown } = this.#parts.access;
    const result = await this.#identity.logIn(user, password);
    if (result === "stale" || (result !== "done" && !areUsersKnown)) {
      this.connection.quit();
      return areUsersKnown ? STALE_TOKENS : UNKNOWN_USERS;
    }
    if (result !== "done") {
      const client = this.connection.remote;
      this.#parts.access.note({ reason: "auth", object: "authenticate", user, client });
    }
    // Close the connection after too many failures. Also close it after a temporary failure, so that the
    // requests that follow do not run as the previous user.
    if (this.#identity.hasFailed || result === "busy") this.connection.quit();
    if (result === "done") return { kind: "boolean", value: true };
    return result === "busy" ? LATER : WRONG;
  }

  #respond(requestId: number, found: ClientResponse): void {
    const response = found.kind === "error" ? errorForClients(found) : found;
    if (response.kind === "error") this.#parts.handler.countError?.(response.error);
    if (this.connection.isClosed) return;
    const { output } = this.connection;
    const start = output.length;
    try {
      encodeResponse(output, response, requestId);
    } catch (error) {
      output.truncate(start);
      encodeResponse(output, failureResponse(error, this.#parts.log), requestId);
    }
    this.connection.written();
  }

  #respondError(requestId: number, error: ErrorName, message: string): void {
    this.#respond(requestId, { kind: "error", error, message, leader: undefined });
  }

  /** Whether the output has room for another response that may be long. */
  #hasRoom(): boolean {
    const ahead = this.connection.unreadBytes + this.#deferred.expectedBytes;
    return ahead <= this.connection.replyBytesPause;
  }
}

/** The number of keys with which a request counts in a `ReadWindow`. Writes and waits for changes have 0. */
function keysToRead(request: ClientRequest): number {
  if (request.kind === "transaction") return writesOf(request).length === 0 ? itemsOf(request).length : 0;
  return request.kind !== "changes" && isRead(request) ? 1 : 0;
}

/** A request that waits for changes is in flight for as long as its client watches. */
function useOf(request: ClientRequest | undefined): Use {
  return request?.kind === "changes" ? USE.subscriptions : USE.requests;
}
