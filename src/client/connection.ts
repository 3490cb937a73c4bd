/**
 * The client's connection to a node. It is opened for the first request, and after a failure reopened for the
 * next request. Requests are pipelined: those of one turn of the event loop are sent together, and responses
 * arrive in any order.
 *
 * A node whose process hangs or whose host is gone looks like a slow node. So the connection pings a node
 * that is silent while requests wait. After `quietMs` of silence, requests that another node can serve may be
 * sent there. After `silenceMs` the connection counts as lost.
 */

import { ByteWriter } from "../../protocol/cbor.ts";
import { encodeRequest } from "../../protocol/client/request-codec.ts";
import { decodeResponse } from "../../protocol/client/response-codec.ts";
import { type ErrorName, ProtocolError } from "../../protocol/errors.ts";
import { type Frame, FrameReader } from "../../protocol/frame.ts";
import { LARGE_FRAME_BYTES_MAX } from "../../protocol/limits.ts";
import type { Authenticate, ClientResponse } from "../../protocol/messages.ts";
import {
  encodePreamble,
  PROTOCOL_VERSION,
  PROTOCOL_VERSION_MAX,
  parsePreambleReply,
} from "../../protocol/preamble.ts";
import type { StepLimits } from "../../protocol/step-limits.ts";
import {
  type Clock,
  ConnectError,
  type Connection,
  type ConnectionHandler,
  type Timer,
  type Transport,
} from "../env/env.ts";
import { parseAddress } from "../lib/address.ts";
import { concatBytes } from "../lib/bytes.ts";
import type { PendingClientRequest } from "./pending-request.ts";

export interface ConnectionOwner {
  readonly limits: StepLimits;
  answered(pending: PendingClientRequest, response: ClientResponse): void;
  /** The connection failed. The node may have received the request only if `sent` is true. */
  undelivered(pending: PendingClientRequest, address: string, sent: boolean, error: Error): void;
  /**
   * The node has been silent for `quietMs`. The owner may remove the request from this connection with
   * `forget`, and send it to another node.
   */
  quiet(pending: PendingClientRequest, address: string): void;
  /** The node has pushed a new topology, because this client has subscribed to topology changes. */
  pushed(response: ClientResponse, address: string): void;
  unsendable(pending: PendingClientRequest, error: ProtocolError): void;
  /** Connecting failed, or the connection was lost. Afterwards, `undelivered` is called for each request. */
  unreachable(address: string): void;
}

/** A failure to connect that an immediate retry cannot fix, such as a refused connection. */
export interface ConnectFailure {
  readonly code: ErrorName;
  readonly message: string;
}

export const NOT_LISTENING: ConnectFailure = { code: "UNAVAILABLE", message: "connection refused" };

const UPGRADE_NODES = `This client needs protocol version ${PROTOCOL_VERSION}: upgrade nodes that are older than Flotilla 0.9.0, or use the client of their version`;

export interface ConnectionOptions {
  /** The timeout for connecting, including the exchange of the protocol's opening bytes. */
  readonly connectTimeoutMs: number;
  readonly quietMs: number;
  readonly silenceMs: number;
  /** The credentials that the client sends on each connection, or `undefined` if it does not authenticate. */
  readonly login?: Omit<Authenticate, "kind"> | undefined;
}

/** For this long after a connection failure, requests fail at once instead of causing a reconnect. */
const RECONNECT_AFTER_MS = 40;
/**
 * While an attempt to connect is unanswered, a parallel attempt starts at this interval. TCP retransmits a
 * lost SYN only after a second, and then backs off, so one attempt would notice late that the network works
 * again.
 */
const REDIAL_MS = 250;
/** The weight of the latest measurement in the average round trip time. */
const ROUND_TRIP_WEIGHT = 0.2;
const REST_MS = 1000;
const REQUEST_IDS = 2 ** 32;
/** The timeout for authentication is this multiple of `connectTimeoutMs`. */
const LOGIN_TIMES = 5;
/** The request id of the login. The ids of other requests begin at 1. */
const LOGIN_ID = 0;

export interface ConnectionEnv {
  readonly clock: Clock;
  readonly transport: Pick<Transport, "connect">;
}

export class NodeConnection implements ConnectionHandler {
  readonly address: string;
  readonly #options: ConnectionOptions;
  readonly #env: ConnectionEnv;
  readonly #owner: ConnectionOwner;
  #state: "none" | "connecting" | "authenticating" | "ready" | "closed" = "none";
  #connection: Connection | undefined;
  /** The parallel attempts to connect. When one succeeds, the others are closed. */
  #attempts: Connection[] = [];
  /** Requests to be sent when the connection is ready. */
  #waiting = new Set<PendingClientRequest>();
  #pending = new Map<number, PendingClientRequest>();
  #nextRequestId = 0;
  /** The request id under which the node pushes new topologies, or -1 without a subscription. */
  #subscriptionId = -1;
  readonly #writer = new ByteWriter();
  #flushing = false;
  #frames = new FrameReader(LARGE_FRAME_BYTES_MAX);
  #preambleReply: Uint8Array = new Uint8Array();
  #connectTimer: Timer | undefined;
  #redialTimer: Timer | undefined;
  #silenceTimer: Timer | undefined;
  /** How long the node has been silent while requests were waiting. */
  #silentMs = 0;
  /**
   * Set while all unanswered requests are watches, which may wait long for a key to change. The node is then
   * pinged less often, every `REST_MS`.
   */
  #isResting = false;
  #quiet = false;
  #wasReady = false;
  #queuedBytes = 0;
  #failedMs = Number.NEGATIVE_INFINITY;
  #roundTripMs: number | undefined;
  /** The request id of the read whose round-trip time is being measured, or -1 if there is none. */
  #measuredId = -1;
  #measuredMs = 0;
  #failure: Error = new Error("never tried");

  constructor(address: string, options: ConnectionOptions, env: ConnectionEnv, owner: ConnectionOwner) {
    this.address = address;
    this.#options = options;
    this.#env = env;
    this.#owner = owner;
  }

  /**
   * Whether the last attempt to connect failed, the connection was lost, or the node is silent. If so, the
   * client should prefer other nodes.
   */
  get isDown(): boolean {
    return this.#quiet || (this.#state !== "ready" && this.#failedMs !== Number.NEGATIVE_INFINITY);
  }

  /** Whether the address has ever accepted this client. */
  get wasReady(): boolean {
    return this.#wasReady;
  }

  /**
   * Set if the last attempt found that nothing listens at the address, or that the TLS settings or the
   * protocol versions of the two sides do not match.
   */
  get connectFailure(): ConnectFailure | undefined {
    const failure = this.#failure;
    if (this.#state !== "none") return undefined;
    if (
      failure instanceof ProtocolError &&
      (failure.error === "UNAUTHENTICATED" || failure.error === "UNSUPPORTED_VERSION")
    )
      return { code: failure.error, message: failure.message };
    if (!(failure instanceof ConnectError)) return undefined;
    if (failure.code === "EPROTO") return { code: "UNAVAILABLE", message: failure.message };
    return failure.code === "ECONNREFUSED" ? NOT_LISTENING : undefined;
  }

  /**
   * The moving average of the round-trip time of reads, including the time in the node's queues. It is
   * `undefined` before the first measurement.
   */
  get roundTripMs(): number | undefined {
    return this.#roundTripMs;
  }

  /** The number of unanswered requests, including those that were not sent yet. */
  get waiting(): number {
    return this.#pending.size + this.#waiting.size;
  }

  /** Tries to connect again if the connection was lost. `isDown` stays true until that succeeds. */
  revive(): void {
    if (this.#state === "none") this.#connect();
  }

  /**
   * Sends a request, after connecting if necessary. It may call the owner's `undelivered` or `unsendable` at
   * once.
   */
  send(pending: PendingClientRequest): void {
    if (this.#state === "none") this.#connect();
    if (this.#state === "ready") {
      pending.connection = this;
      this.#encode(pending);
    } else if (this.#state === "connecting" || this.#state === "authenticating") {
      pending.connection = this;
      this.#waiting.add(pending);
    } else {
      this.#owner.undelivered(pending, this.address, false, this.#failure);
    }
  }

  /** Whether the request was sent and is not answered. */
  has(pending: PendingClientRequest): boolean {
    return this.#pending.get(pending.requestId) === pending;
  }

  /** Stops tracking a request. If a response to it still arrives, the response is ignored. */
  forget(pending: PendingClientRequest): void {
    if (this.has(pending)) this.#pending.delete(pending.requestId);
    else this.#waiting.delete(pending);
    pending.connection = undefined;
  }

  /** Closes the connection permanently, without notifying the owner of unanswered requests. */
  close(): void {
    const wasReady = this.#state === "ready";
    this.#state = "closed";
    this.#failure = new Error("the client was closed");
    this.#stopTimers();
    const connection = this.#connection;
    this.#connection = undefined;
    this.#waiting = new Set();
    this.#pending.clear();
    if (wasReady) connection?.finish();
    else connection?.destroy();
    this.#dropAttempts();
  }

  opened(connection: Connection): void {
    if (!this.#attempts.includes(connection)) return;
    this.#attempts = this.#attempts.filter((other) => other !== connection);
    this.#dropAttempts();
    this.#connection = connection;
    connection.send(encodePreamble("client", PROTOCOL_VERSION, PROTOCOL_VERSION_MAX));
  }

  received(connection: Connection, bytes: Uint8Array): void {
    if (connection !== this.#connection) return;
    this.#silentMs = 0;
    this.#quiet = false;
    if (this.#state === "connecting") {
      const rest = this.#readPreambleReply(bytes);
      if (rest === undefined) return;
      this.#frames.push(rest);
    } else {
      this.#frames.push(bytes);
    }
    this.#readFrames();
  }

  closed(connection: Connection, error: Error | undefined): void {
    if (this.#attempts.includes(connection)) {
      this.#attempts = this.#attempts.filter((other) => other !== connection);
      if (this.#attempts.length > 0) return;
    } else if (connection !== this.#connection) return;
    this.#lost(error ?? new Error(`${this.address} closed the connection`));
  }

  #connect(): void {
    if (this.#env.clock.nowMs() - this.#failedMs < RECONNECT_AFTER_MS) return;
    const at = parseAddress(this.address);
    if (at === undefined) {
      this.#failure = new Error(`invalid address "${this.address}": use host:port`);
      return;
    }
    this.#state = "connecting";
    this.#frames = new FrameReader(LARGE_FRAME_BYTES_MAX);
    this.#preambleReply = new Uint8Array();
    this.#dial(at.host, at.port);
    this.#silenceTimer = this.#env.clock.timer(this.#options.quietMs, () => this.#becomeQuiet());
    this.#failConnectingAfter(this.#options.connectTimeoutMs);
  }

  #failConnectingAfter(ms: number): void {
    this.#connectTimer = this.#env.clock.timer(ms, () => {
      this.#abort(new Error(`no connection to ${this.address} in ${ms} ms`));
    });
  }

  #dial(host: string, port: number): void {
    this.#attempts.push(this.#env.transport.connect(host, port, this));
    this.#redialTimer = this.#env.clock.timer(REDIAL_MS, () => this.#dial(host, port));
  }

  #dropAttempts(): void {
    this.#redialTimer?.cancel();
    this.#redialTimer = undefined;
    const attempts = this.#attempts;
    this.#attempts = [];
    for (const attempt of attempts) attempt.destroy();
  }

  /**
   * Parses the node's reply to the preamble, and returns the bytes that follow the reply. Returns `undefined`
   * if the reply is incomplete or malformed, or if the node refuses the connection.
   */
  #readPreambleReply(bytes: Uint8Array): Uint8Array | undefined {
    const all = this.#preambleReply.length === 0 ? bytes : concatBytes([this.#preambleReply, bytes]);
    const reply = parsePreambleReply(all, 0);
    if (reply.kind === "incomplete") {
      this.#preambleReply = all;
      return undefined;
    }
    if (reply.kind === "malformed") {
      this.#abort(new Error(`${this.address} is not a Flotilla node: ${reply.message}`));
      return undefined;
    }
    if (reply.error !== undefined) {
      const advice = reply.error === "UNSUPPORTED_VERSION" ? `. ${UPGRADE_NODES}` : "";
      const message = `${this.address} refused the connection: ${reply.error}: ${reply.message}${advice}`;
      this.#abort(new ProtocolError(reply.error, message));
      return undefined;
    }
    if (this.#options.login === undefined) this.#ready();
    else this.#authenticate(this.#options.login);
    return all.subarray(reply.length);
  }

  #authenticate(login: Omit<Authenticate, "kind">): void {
    this.#state = "authenticating";
    // Checking a password can take a busy node a while, and another node would be no faster. So allow a
    // longer timeout, and stop the timer that would move the waiting requests to another node.
    this.#stopTimers();
    this.#failConnectingAfter(LOGIN_TIMES * this.#options.connectTimeoutMs);
    encodeRequest(this.#writer, { kind: "authenticate", ...login }, LOGIN_ID);
    this.#connection!.send(this.#writer.view());
    this.#writer.reset();
  }

  /**
   * Handles the response to the login. A retry cannot fix a wrong password, so in that case all waiting
   * requests fail with the node's error.
   */
  #readLogin(frame: Frame): void {
    const response = decodeResponse(frame);
    if (response.kind !== "error") {
      this.#ready();
      return;
    }
    const pendingRequests =
      response.error === "UNAUTHENTICATED" ? [...this.#waiting].filter(({ settled }) => !settled) : [];
    if (pendingRequests.length > 0) this.#waiting = new Set();
    this.#abort(new Error(`${this.address} refused the user: ${response.message}`));
    for (const pending of pendingRequests) this.#owner.answered(pending, response);
  }

  #ready(): void {
    this.#state = "ready";
    this.#wasReady = true;
    this.#failedMs = Number.NEGATIVE_INFINITY;
    this.#stopTimers();
    const pendingRequests = this.#waiting;
    this.#waiting = new Set();
    for (const pending of pendingRequests) if (!pending.settled) this.#encode(pending);
  }

  #encode(pending: PendingClientRequest): void {
    const requestId = this.#takeRequestId();
    try {
      encodeRequest(this.#writer, pending.request, requestId, 0, this.#owner.limits.commandBytesMax);
    } catch (error) {
      // Encoding can fail even for validated arguments, for example if the caller has since transferred their
      // buffer to a worker.
      this.#owner.unsendable(
        pending,
        error instanceof ProtocolError ? error : new ProtocolError("BAD_REQUEST", String(error)),
      );
      return;
    }
    pending.requestId = requestId;
    this.#pending.set(requestId, pending);
    // Only reads measure the round trip, since a write also waits for other nodes.
    if (this.#measuredId < 0 && "consistency" in pending.request) {
      this.#measuredId = requestId;
      this.#measuredMs = this.#env.clock.nowMs();
    }
    if (pending.request.kind === "topology" && pending.request.subscribe) this.#subscriptionId = requestId;
    this.#flushSoon();
    if (this.#silenceTimer === undefined || (this.#isResting && pending.request.kind !== "changes")) {
      this.#silenceTimer?.cancel();
      this.#silentMs = 0;
      this.#watchForSilence();
    }
  }

  #takeRequestId(): number {
    do {
      this.#nextRequestId = (this.#nextRequestId + 1) % REQUEST_IDS;
    } while (this.#pending.has(this.#nextRequestId) || this.#nextRequestId === this.#subscriptionId);
    return this.#nextRequestId;
  }

  #flushSoon(): void {
    if (this.#flushing) return;
    this.#flushing = true;
    this.#env.clock.endOfTurn(this.#flush);
  }

  readonly #flush = (): void => {
    this.#flushing = false;
    if (this.#state === "ready" && this.#writer.length > 0) this.#connection!.send(this.#writer.view());
    this.#writer.reset();
  };

  #readFrames(): void {
    // The owner may close this connection while it handles an answer.
    while ((this.#state === "ready" || this.#state === "authenticating") && this.#readFrame());
  }

  /**
   * Handles the next frame. Returns `false` if no complete frame has arrived, or if the frame is malformed.
   */
  #readFrame(): boolean {
    let pending: PendingClientRequest | undefined;
    let response: ClientResponse;
    try {
      const frame = this.#frames.next();
      if (frame === undefined) return false;
      if (this.#state === "authenticating") {
        this.#readLogin(frame);
        return true;
      }
      pending = this.#pending.get(frame.requestId);
      if (frame.requestId === this.#measuredId) this.#measured();
      // Ignore the response to a ping, or to a request that `forget` has removed.
      if (pending === undefined && frame.requestId !== this.#subscriptionId) return true;
      response = decodeResponse(frame);
      this.#pending.delete(frame.requestId);
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.#abort(new Error(`it sent a malformed frame: ${error.message}`, { cause: error }));
      return false;
    }
    if (pending === undefined) this.#owner.pushed(response, this.address);
    else this.#owner.answered(pending, response);
    return true;
  }

  #measured(): void {
    this.#measuredId = -1;
    const tookMs = this.#env.clock.nowMs() - this.#measuredMs;
    const before = this.#roundTripMs ?? tookMs;
    this.#roundTripMs = before + ROUND_TRIP_WEIGHT * (tookMs - before);
  }

  #watchForSilence(): void {
    const { quietMs, silenceMs } = this.#options;
    const intervalMs = Math.min(quietMs, silenceMs) / 2;
    // A watcher's request stays unanswered until a key changes, so silence is normal: ping less often.
    this.#isResting = this.#silentMs === 0 && !this.#quiet && this.#hasOnlyWatchers();
    this.#silenceTimer = this.#env.clock.timer(this.#isResting ? REST_MS : intervalMs, () => {
      this.#silenceTimer = undefined;
      if (this.#pending.size === 0 && !this.#quiet) return;
      if (!this.#isResting && this.#silentMs === 0 && this.#hasOnlyWatchers()) {
        this.#watchForSilence();
        return;
      }
      const queuedBytes = this.#connection!.queuedBytes;
      // If the send queue has shrunk, the node is receiving and counts as alive. Otherwise add one interval,
      // not the elapsed time, so that a pause of this process is not mistaken for silence of the node.
      if (queuedBytes < this.#queuedBytes) this.#silentMs = 0;
      else this.#silentMs += intervalMs;
      this.#queuedBytes = queuedBytes;
      if (this.#silentMs >= silenceMs) {
        this.#abort(new Error(`nothing was heard from it for ${Math.round(this.#silentMs)} ms`));
        return;
      }
      encodeRequest(this.#writer, { kind: "ping" }, this.#takeRequestId());
      this.#flushSoon();
      this.#watchForSilence();
      if (this.#silentMs >= quietMs) this.#becomeQuiet();
    });
  }

  #hasOnlyWatchers(): boolean {
    for (const { request } of this.#pending.values()) if (request.kind !== "changes") return false;
    return this.#pending.size > 0;
  }

  #becomeQuiet(): void {
    this.#quiet = true;
    for (const pending of [...this.#waiting, ...this.#pending.values()])
      this.#owner.quiet(pending, this.address);
  }

  #abort(error: Error): void {
    const connection = this.#connection;
    this.#lost(error);
    connection?.destroy();
  }

  #lost(error: Error): void {
    this.#failedMs = this.#env.clock.nowMs();
    this.#quiet = false;
    this.#state = "none";
    this.#failure = error;
    this.#connection = undefined;
    this.#subscriptionId = -1;
    this.#measuredId = -1;
    this.#roundTripMs = undefined;
    this.#stopTimers();
    this.#dropAttempts();
    this.#writer.reset();
    const waiting = this.#waiting;
    const sent = this.#pending;
    this.#waiting = new Set();
    this.#pending = new Map();
    this.#owner.unreachable(this.address);
    for (const pending of waiting) {
      if (!pending.settled) this.#owner.undelivered(pending, this.address, false, error);
    }
    for (const pending of sent.values()) this.#owner.undelivered(pending, this.address, true, error);
  }

  #stopTimers(): void {
    this.#connectTimer?.cancel();
    this.#silenceTimer?.cancel();
    this.#connectTimer = undefined;
    this.#silenceTimer = undefined;
  }
}
