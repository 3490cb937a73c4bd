/**
 * HTTP/1.1 on a connection of the node's own transport, so that limits, deadlines and certificates are those
 * of the main port. `Bun.serve` cannot limit its connections, and a process that runs out of file descriptors
 * ends.
 */
import type { Clock, Connection, Log } from "../../../env/env.ts";
import { concatBytes, utf8 } from "../../../lib/bytes.ts";
import { countGarbage } from "../../../lib/garbage.ts";
import type { Holder, Holding, MemoryAccount } from "../../../memory/memory-account.ts";
import { USE } from "../../../memory/uses.ts";
import type { ConnectionDependencies } from "../../../net/buffered-connection.ts";
import { CONNECTION_BYTES } from "../../../net/connection-memory.ts";
import type { ServerLimits } from "../../../net/limits.ts";
import type { ServerConnection } from "../../../net/server-connection.ts";
import { type Problem, problemResponse } from "../problem.ts";
import type { HttpRequest } from "./request.ts";
import { RequestParser } from "./request-parser.ts";
import { type BodyStream, encodeChunk, encodeResponse, type HttpResponse } from "./response.ts";

/** Answers the requests of one connection. */
export interface HttpSession {
  /** Never rejects. What it charges to `memory` is released when the response has been sent. */
  respond(request: HttpRequest, memory: Holding): Promise<HttpResponse>;
  /** Whether the connection may stay open after the current response. */
  mayContinue(): boolean;
}

/** Bounds how far the parser runs ahead of the request that is being served. */
const PARSE_BYTES = 16 * 1024;
/** A client that pauses for this long has stopped sending a refused body. */
const LINGER_MS = 2_000;
const EMPTY: Uint8Array = new Uint8Array(0);
const CONTINUE = utf8("HTTP/1.1 100 Continue\r\n\r\n");

/** Serves one request at a time, and stops reading while further input waits. */
export class HttpConnection implements ServerConnection, Holder {
  readonly enforcesTls = true;
  readonly #connection: Connection;
  readonly #session: HttpSession;
  readonly #clock: Clock;
  readonly #limits: ServerLimits;
  /** The first one is being served. */
  readonly #requests: HttpRequest[] = [];
  readonly #parser = new RequestParser((request) => this.#requests.push(request));
  #input = EMPTY;
  #malformed: Problem | undefined;
  #hasInputEnded = false;
  #isStopping = false;
  #phase: "idle" | "serving" | "lingering" | "closed" = "idle";
  /** Applies while the node waits for the client. */
  #deadlineMs: number;
  #lingerUntilMs = 0;
  #onDrained: (() => void) | undefined;
  readonly #log: Log;
  readonly #account: MemoryAccount;
  /** The holdings of the connection, and of the request that is being served. */
  readonly #memory: Holding;
  #requestMemory: Holding | undefined;
  /** All bytes that were received or passed to the socket. */
  #trafficBytes = 0;

  constructor(connection: Connection, session: HttpSession, node: ConnectionDependencies) {
    this.#connection = connection;
    this.#session = session;
    this.#clock = node.clock;
    this.#limits = node.limits;
    this.#log = node.log;
    this.#account = node.memory;
    this.#memory = node.memory.open(this);
    this.#memory.set(USE.connections, CONNECTION_BYTES);
    this.#deadlineMs = node.clock.nowMs() + node.limits.handshakeMsMax;
  }

  get movedBytes(): number {
    return this.#trafficBytes - this.queuedBytes;
  }

  get queuedBytes(): number {
    return this.#connection.queuedBytes;
  }

  get awaitsClient(): boolean {
    return this.#onDrained !== undefined || this.#requests[0]?.awaitsBody === true;
  }

  disconnect(reason: string): void {
    this.#log.warn("disconnected a client", { protocol: "HTTP", remote: this.#connection.remote, reason });
    this.#connection.destroy();
    this.closed();
  }

  received(bytes: Uint8Array): void {
    this.#trafficBytes += bytes.length;
    // The bytes are copied to a body, and again if earlier ones are still waiting.
    countGarbage(this.#input.length + bytes.length);
    this.#input = this.#input.length === 0 ? bytes : concatBytes([this.#input, bytes]);
    this.#advance();
  }

  drained(): void {
    this.#memory.set(USE.output, 0);
    this.#onDrained?.();
    this.#onDrained = undefined;
  }

  ended(): void {
    this.#hasInputEnded = true;
    this.#noteEnding();
    this.#advance();
  }

  closed(): void {
    if (this.#memory.isClosed) return;
    this.#phase = "closed";
    this.#parser.close();
    this.#memory.close();
    this.#requestMemory?.close();
    for (const request of this.#requests) request.hasLeft = true;
    this.#requests[0]?.endBody("truncated");
    this.#requests[0]?.close();
    this.drained();
  }

  sweep(nowMs: number): void {
    if (nowMs < this.#deadlineMs) return;
    if (this.#phase === "idle" || this.#phase === "lingering") this.#finish();
    else if (this.#onDrained !== undefined && this.#connection.slackBytes) {
      // The kernel may have room for the rest of the response, which the client can then read at any time.
      this.#connection.limitUnsent?.(0);
      this.#allow(LINGER_MS);
    } else if (this.awaitsClient) this.#connection.destroy();
  }

  stop(): void {
    this.#isStopping = true;
    this.#noteEnding();
    if (this.#phase === "idle" || this.#phase === "lingering") this.#finish();
  }

  #noteEnding(): void {
    const [request] = this.#requests;
    if (request === undefined || !(this.#hasInputEnded || this.#isStopping)) return;
    request.isEnding = true;
    request.hasLeft = this.#hasInputEnded;
    request.onEnding?.();
  }

  /** Parses the input that is needed now, and starts the next request. */
  #advance(): void {
    if (this.#phase === "closed") return;
    if (this.#phase === "lingering") {
      this.#linger();
      return;
    }
    const requests = this.#requests;
    while (this.#input.length > 0 && this.#malformed === undefined && (requests[0]?.awaitsBody ?? true)) {
      const input = this.#input;
      const fits = input.length <= PARSE_BYTES;
      this.#input = fits ? EMPTY : input.subarray(PARSE_BYTES);
      this.#malformed = this.#parser.parse(fits ? input : input.subarray(0, PARSE_BYTES));
    }
    this.#memory.set(USE.input, this.#input.length);
    if (this.#input.length > 0) this.#connection.pause();
    else this.#connection.resume();
    const isExhausted = this.#malformed !== undefined || (this.#hasInputEnded && this.#input.length === 0);
    if (isExhausted) requests.at(-1)?.endBody("truncated");
    if (requests[0]?.awaitsBody) this.#allow(this.#limits.stalledRequestMsMax);
    if (this.#phase === "serving") return;
    if (requests[0] !== undefined) void this.#serve(requests[0]);
    else if (isExhausted) this.#finish(this.#malformed);
  }

  async #serve(request: HttpRequest): Promise<void> {
    this.#phase = "serving";
    this.#noteEnding();
    let expectsContinue = request.isHttp11 && request.headers.has("expect");
    request.onAwaitsBody = () => {
      if (expectsContinue) this.#send(CONTINUE);
      expectsContinue = false;
      this.#advance();
    };
    const memory = this.#account.open(this);
    this.#requestMemory = memory;
    const response = await this.#session.respond(request, memory);
    const stream = response.body instanceof Uint8Array ? undefined : response.body;
    const hasLength = stream === undefined || stream.length !== undefined;
    const isChunked = !hasLength && request.isHttp11;
    const omitsBody = request.method === "HEAD";
    const keepsAlive =
      request.keepsAlive &&
      request.isComplete &&
      (hasLength || isChunked) &&
      !this.#isStopping &&
      this.#session.mayContinue();
    this.#send(encodeResponse(response, this.#clock.wallMs(), { keepsAlive, isChunked, omitsBody }));
    if (stream !== undefined && !omitsBody) await this.#sendStream(stream, isChunked);
    request.close();
    memory.close();
    if (this.#connection.queuedBytes > 0 || this.#requests.length > 1 || this.#input.length > 0)
      await this.#untilWritable();
    if (this.#phase !== "serving") return;
    if (!request.isComplete) {
      this.#lingerUntilMs = this.#clock.nowMs() + this.#limits.stalledRequestMsMax;
      return this.#linger();
    }
    if (!keepsAlive || this.#isStopping) return this.#finish();
    this.#requests.shift();
    this.#phase = "idle";
    this.#allow(this.#limits.stalledRequestMsMax);
    this.#advance();
  }

  #send(bytes: Uint8Array): void {
    this.#trafficBytes += bytes.length;
    this.#connection.send(bytes);
    this.#memory.set(USE.output, this.queuedBytes);
  }

  async #sendStream(stream: BodyStream, isChunked: boolean): Promise<void> {
    try {
      while (this.#phase === "serving") {
        const chunk = (await stream.next()) ?? EMPTY;
        this.#send(isChunked ? encodeChunk(chunk) : chunk);
        if (chunk.length === 0) return;
        await this.#untilWritable();
      }
    } catch {
      // The status has been sent, so only a reset can tell the client that the body is incomplete.
      this.#phase = "closed";
      this.#connection.destroy();
    }
  }

  /**
   * Yields even if the client reads fast, so that a long scan or pipeline does not block other connections.
   */
  #untilWritable(): Promise<void> {
    return new Promise((resolve) => {
      this.#allow(this.#limits.unreadReplyMsMax);
      if (this.#connection.queuedBytes > 0) this.#onDrained = resolve;
      else this.#clock.endOfTurn(resolve);
    });
  }

  /**
   * Discards the rest of a refused body, because many clients read the response only after they have sent
   * everything.
   */
  #linger(): void {
    this.#phase = "lingering";
    this.#input = EMPTY;
    this.#deadlineMs = Math.min(this.#lingerUntilMs, this.#clock.nowMs() + LINGER_MS);
    this.#connection.resume();
    if (this.#hasInputEnded) this.#finish();
  }

  #allow(ms: number): void {
    this.#deadlineMs = this.#clock.nowMs() + ms;
  }

  #finish(problem?: Problem): void {
    if (problem !== undefined) {
      const response = problemResponse(problem.code, problem.message);
      this.#connection.send(encodeResponse(response, this.#clock.wallMs(), { keepsAlive: false }));
    }
    this.#phase = "closed";
    this.#input = EMPTY;
    this.#connection.finish();
  }
}
