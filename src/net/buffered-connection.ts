/**
 * What the connections of clients and peers share, whatever their protocol: the handshake (`handshake.ts`),
 * one socket write per turn of the event loop (`flush-queue.ts`), backpressure (`backpressure.ts`), the
 * node's memory (`connection-memory.ts`), and the limits of a server (`limits.ts`).
 *
 * For example, a client sends three commands in one packet. `BufferedConnection` appends the bytes to the
 * protocol's input, and calls `handleNext` until no whole request is left. Each reply is appended to
 * `output`, and all replies of one turn leave together.
 */
import { ByteWriter } from "../../protocol/cbor.ts";
import { ProtocolError } from "../../protocol/errors.ts";
import type { Connection, Env } from "../env/env.ts";
import { LARGE_BUFFER_BYTES } from "../lib/large-buffers.ts";
import type { Holder, Holding, MemoryAccount } from "../memory/memory-account.ts";
import { WORK, type WorkKind } from "../time/kinds.ts";
import { LATE_MS } from "../time/time-budget.ts";
import { Backpressure } from "./backpressure.ts";
import { ConnectionMemory } from "./connection-memory.ts";
import { GIVE_UP_MS } from "./departures.ts";
import type { Flushable, FlushQueue } from "./flush-queue.ts";
import type { ServerLimits } from "./limits.ts";
import { failureResponse } from "./request-failure.ts";
import type { ServerConnection } from "./server-connection.ts";
import { UnfinishedRequest } from "./unfinished-request.ts";
import type { Writer } from "./write-gate.ts";

/**
 * What a protocol adds to a `BufferedConnection`: it reads requests from the input and writes replies to the
 * output.
 */
export interface ConnectionProtocol {
  /** The protocol's name in log messages. */
  readonly protocolName: string;
  /** Received bytes. A protocol may replace the buffer after a handshake. */
  readonly input: InputBuffer;
  /** Whether every request that was read has been answered. */
  readonly isIdle: boolean;
  /** Whether the connection is idle, has no input, and has nothing for `retryReads` or `sendQueued`. */
  readonly isAtRest?: boolean;
  /** Whether a request has been read but cannot start yet, for example until earlier requests finish. */
  readonly isBlocked: boolean;
  /** Whether the node may keep reading and buffering this client's requests while it cannot handle them. */
  readonly mayReadAhead?: boolean;
  /** Whether a blocking command such as `BLPOP` is waiting. The wait must end if the client disconnects. */
  readonly isWaiting?: boolean;
  /** Whether that wait may last, and is not merely the delay of a busy node. */
  readonly isStuck?: boolean;
  /** The number of running commands that are cancelled if the client disconnects. */
  readonly cancellable?: number;
  /** Whether further requests have to wait for those in flight. */
  isBusy(): boolean;
  /** Throws `ProtocolError` if `input` holds more bytes than this client is allowed to send. */
  checkInput(): void;
  /**
   * Returns a reason to close the connection once its requests are answered, or `undefined` if it may stay
   * open.
   */
  verdict(nowMs: number): string | undefined;
  /** Handles no further request, and closes the connection once those in flight are answered. */
  quit(): void;
  /** Called before new bytes are added to `input`. */
  receiving?(): void;
  /** Handles the next request in the input. Returns `false` if that request is incomplete or has to wait. */
  handleNext(): boolean;
  /** Charges the state that the connection keeps between requests, such as subscriptions. */
  chargeState?(): void;
  /** Frees the tables that an earlier burst of requests has enlarged. Called with each sweep. */
  trim(): void;
  /** Dispatches the requests that `handleNext` has queued. Called when no further request can be handled. */
  sendQueued?(): void;
  /** Called after the output was handed to the socket, which may have queued a part of it. */
  sent?(): void;
  /** Starts the reads that were put off, for example because the output was full, as far as there is room. */
  retryReads(): void;
  /**
   * Answers invalid input with an error. Then closes the connection, because it is unknown where the next
   * request begins.
   */
  refuse(error: ProtocolError): void;
  /** Called when the client has reset the connection. Returns whether its received requests still run. */
  outlivesClient?(): boolean;
  /**
   * Lets the protocol cancel the requests that wait because the node is busy, after `hasGivenUp` was set.
   * `includesInput`: the next request in the input is among them.
   */
  cancelWaiting?(includesInput: boolean): void;
  closed(): void;
}

/** Cuts a stream of bytes into requests: a `FrameReader` or a `RespReader`. */
export interface InputBuffer {
  /** Appends `bytes`, which the buffer owns from now on. */
  push(bytes: Uint8Array): void;
  /** Bytes that were not yet taken as requests. */
  readonly bufferedBytes: number;
  /** The memory that the incomplete request will take, as far as its headers tell. */
  readonly announcedBytes: number;
  /** Whether the current request is being discarded, so that its bytes do not count as buffered. */
  readonly isSkipping?: boolean;
}

export interface ConnectionDependencies extends Pick<Env, "clock" | "log"> {
  readonly limits: ServerLimits;
  readonly memory: MemoryAccount;
}

/**
 * Once the output has this size, it is sent without waiting for the end of the turn, so that its buffer can
 * be reused.
 */
const SEND_AT_BYTES = 256 * 1024;
const SHARED_BYTES_MIN = 4096;
/** Short broadcasts are charged to the account in pieces of this size, and replies from this size on. */
const UNCHARGED_BYTES = 2048;
/** Input of up to this size counts as `WORK.requests`, and so does not wait behind long pipelines. */
const SHORT_INPUT_BYTES = 4096;
/**
 * A connection that waits for the node keeps reading until it holds this much input. The node could otherwise
 * not notice that the client has given up.
 */
const WAITING_INPUT_BYTES = 256 * 1024;
/** What the input charges to the `TimeBudget`. */
const REQUEST_US = 1;
const BYTES_PER_US = 512;

/**
 * A client's connection. The node normally stops reading from it while too many requests are in flight, too
 * many replies are unread, or the next request waits for memory. A client that does not read its replies, or
 * stops in the middle of a request, is disconnected.
 */
export class BufferedConnection implements ServerConnection, Flushable, Writer, Holder {
  /** Replies that were not sent yet. Call `written` after writing to it. */
  readonly output = new ByteWriter();
  /** When the first request must have arrived, on the monotonic clock. A pause of the socket lifts it. */
  firstRequestDeadlineMs: number | undefined;
  /**
   * Whether the client has closed its sending side, or the connection is gone. After closing only its sending
   * side, the client may still read replies.
   */
  hasLeft = false;
  /** Whether the client has left after waiting for a reply; see `Departures`. */
  hasGivenUp = false;
  /** Whether the node has closed the connection with `disconnect`. No waiting request may start then. */
  isDisconnected = false;
  receivedBytes = 0;
  writeBytes = 0;
  extraBytes = 0;
  /** When bytes last arrived, on the monotonic clock. */
  lastReceivedMs: number;
  /** When the node last resumed reading, on the monotonic clock. Infinite while it does not read. */
  resumedMs = Number.NEGATIVE_INFINITY;
  readonly memory: Holding;
  readonly #connection: Connection;
  readonly #protocol: ConnectionProtocol;
  readonly #env: Pick<Env, "clock" | "log">;
  readonly #limits: ServerLimits;
  readonly #flushQueue: FlushQueue;
  readonly #backpressure: Backpressure;
  readonly #buffers: ConnectionMemory;
  readonly #unfinished: UnfinishedRequest;
  /**
   * In the phase `ending`, new input is ignored, but buffered requests are still handled. In `quitting`, no
   * further request is handled. In both phases, the connection closes once the requests in flight are
   * answered.
   */
  #phase: "open" | "ending" | "quitting" | "closed" = "open";
  /** Set while the connection has no socket, and runs its remaining requests without replies. */
  #onDone: (() => void) | undefined;
  #isQueued = false;
  #hasBroadcast = false;
  #isHandling = false;
  #isPaused = false;
  /** Whether the input waits for the time budget. */
  #hasMore = false;
  /** When the client was last heard, or reading was resumed, by the clock of `Departures`. */
  #heardMs = 0;
  /** Whether the input holds no complete request. */
  #needsBytes = true;

  /** `borrowed`: the holding to use, instead of one of its own. */
  constructor(
    connection: Connection,
    protocol: ConnectionProtocol,
    env: ConnectionDependencies,
    flushQueue: FlushQueue,
    borrowed?: Holding,
  ) {
    const { limits } = env;
    this.#connection = connection;
    this.#protocol = protocol;
    this.#env = env;
    this.#limits = limits;
    this.#flushQueue = flushQueue;
    this.#buffers = new ConnectionMemory(env.memory, this, this.resume, borrowed);
    this.memory = this.#buffers.holding;
    this.#backpressure = new Backpressure(connection, env.clock, limits);
    this.#unfinished = new UnfinishedRequest(limits.stalledRequestMsMax);
    this.lastReceivedMs = env.clock.nowMs();
  }

  /** `host:port` of the client. */
  get remote(): string {
    return this.#connection.remote;
  }

  /** Neither side has begun to close the connection. */
  get isOpen(): boolean {
    return this.#phase === "open";
  }

  /** Whether no further reply can reach the client. */
  get isClosed(): boolean {
    return this.#phase === "closed" || this.#onDone !== undefined;
  }

  /** Whether the connection is closed, or its client has left and may have stopped waiting for replies. */
  get isGone(): boolean {
    return this.isClosed || (this.hasLeft && this.#env.clock.nowMs() - this.lastReceivedMs >= GIVE_UP_MS);
  }

  /** Bytes of replies that wait for the operating system to take them. */
  get queuedBytes(): number {
    return this.#onDone === undefined ? this.#connection.queuedBytes : 0;
  }

  get sentBytes(): number {
    return this.#backpressure.sentBytes;
  }

  /** Whether the operating system has certainly taken the first `bytes` of all that was sent. */
  hasHandedOver(bytes: number): boolean {
    const beyond = this.sentBytes - this.queuedBytes - bytes;
    return beyond >= 0 && beyond >= (this.#connection.heldBytes ?? 0);
  }

  /**
   * Bytes of replies that the client has not read, those in `output` included. While there is memory, the
   * connection's `slackBytes` do not count.
   */
  get unreadBytes(): number {
    const { queuedBytes } = this;
    if (queuedBytes === 0 || this.memory.account.isShort) return this.output.length + queuedBytes;
    return this.output.length + Math.max(0, queuedBytes - (this.#connection.slackBytes ?? 0));
  }

  /** With more bytes of replies waiting, the connection produces no further ones. */
  get replyBytesPause(): number {
    const { account } = this.memory;
    const { replyBytesPause } = this.#limits;
    return account.isShort ? Math.min(account.smallBytes, replyBytesPause) : replyBytesPause;
  }

  /** Whether the client has so much to read that no request may start, and no long reply may continue. */
  get isCongested(): boolean {
    return !this.isClosed && this.unreadBytes > this.replyBytesPause;
  }

  get movedBytes(): number {
    return this.receivedBytes + this.sentBytes - this.queuedBytes;
  }

  get awaitsClient(): boolean {
    return this.queuedBytes > 0 || (this.#protocol.isIdle && !this.#isPaused);
  }

  get awaitsData(): boolean {
    return this.#protocol.isWaiting === true;
  }

  /** Bytes of a request that has not arrived completely. */
  get #unfinishedBytes(): number {
    return this.#needsBytes ? this.#protocol.input.bufferedBytes : 0;
  }

  received(bytes: Uint8Array): void {
    if (this.#phase !== "open") return;
    this.lastReceivedMs = this.#env.clock.nowMs();
    this.receivedBytes += bytes.length;
    this.#heardMs = this.#flushQueue.departures.at(this.lastReceivedMs);
    this.#protocol.receiving?.();
    this.#protocol.input.push(bytes);
    // Some clients send all their commands before they read any reply. Do not disconnect a client for unread
    // replies while it is still sending.
    if (this.#backpressure.isStalled && !this.#needsBytes && this.#mayReadAhead())
      this.#backpressure.extendDeadline();
    this.#handleRequests(false, bytes.length);
  }

  /**
   * Admits a write of `bytes`, and returns its start time. Returns `undefined` if too many bytes of writes
   * are in flight; the protocol must then keep the request, and try again in `handleNext`.
   */
  admitWrite(bytes: number): number | undefined {
    return this.#flushQueue.writes.admit(this, bytes);
  }

  /** Reports that a write has got its reply, which makes room for waiting writes. */
  releaseWrite(bytes: number, startedMs: number, hasSucceeded: boolean): void {
    this.#flushQueue.writes.release(this, bytes, startedMs, hasSucceeded);
  }

  /** Continues with the requests that have waited for the `WriteGate` or for memory. */
  readonly resume = (): void => this.#handleRequests(true);

  /** Like `resume`, for a request that has not had its turn yet. Many connections may be resumed together. */
  resumeInTurn(): void {
    const { time } = this.#flushQueue;
    if (this.#hasMore) return;
    this.#hasMore = !time.hasTime(this.#workKind);
    if (this.#hasMore) time.defer(this.#workKind, this.#takeTurn);
    else this.#handleRequests(true);
  }

  get #workKind(): WorkKind {
    return this.#protocol.input.bufferedBytes > SHORT_INPUT_BYTES ? WORK.pipelines : WORK.requests;
  }

  /** Lets the protocol give up what others may be waiting for. */
  onWait(): void {
    this.queueFlush();
  }

  drained(): void {
    this.#backpressure.isStalled = false;
    this.#handleRequests();
  }

  ended(): void {
    this.#noteDeparture();
    this.stop();
  }

  #noteDeparture(): void {
    // While the node pauses or ignores the input, it cannot tell when the client has sent its last bytes.
    if (this.isOpen && !this.hasLeft && !this.#isPaused)
      this.hasGivenUp = this.#flushQueue.departures.isLate(this.#heardMs);
    this.hasLeft = true;
  }

  stop(): void {
    if (this.#phase === "open") this.#phase = "ending";
    this.#handleRequests();
  }

  outlive(onDone: () => void): boolean {
    const protocol = this.#protocol;
    if (this.isClosed || (protocol.isIdle && protocol.input.bufferedBytes === 0)) return false;
    this.#onDone = onDone;
    this.#noteDeparture();
    if (!protocol.outlivesClient?.()) return false;
    this.memory.account.abandon(this.memory);
    this.stop();
    return true;
  }

  closed(): void {
    this.#close();
    this.#buffers.close();
    this.output.reset();
    this.#protocol.closed();
  }

  sweep(nowMs: number): void {
    // After `finish`, the last replies stay in memory until the client has read them.
    this.#chargeMemory();
    if (this.isClosed) return;
    this.#protocol.trim();
    if (this.#isPaused) this.#reviewPause();
    const isSkipping = this.#needsBytes && this.#protocol.input.isSkipping;
    const progressBytes = this.#isPaused ? 0 : isSkipping ? this.receivedBytes : this.#unfinishedBytes;
    const reason =
      this.#needsBytes && nowMs > (this.firstRequestDeadlineMs ?? Number.POSITIVE_INFINITY)
        ? "no complete request came in time"
        : (this.#backpressure.verdict() ?? this.#unfinished.verdict(nowMs, progressBytes));
    if (reason !== undefined) this.disconnect(reason);
    else if (this.#phase !== "quitting") this.#dismiss(this.#protocol.verdict(nowMs));
  }

  /**
   * Checks whether a paused connection may read again. The check is repeated periodically, because no event
   * announces that, for example, another connection has freed memory.
   */
  #reviewPause(): void {
    this.#pauseOrResume();
    if (!this.#isPaused) this.#backpressure.extendDeadline();
    else if (!this.#hasMore && this.#protocol.isStuck && !this.#mayReadAhead()) {
      // The commands behind a waiting `BLPOP` have filled the input buffer, so the node has stopped reading.
      // Without reading, the node cannot notice a disconnect, and might pop an element for a client that is
      // gone. So close the connection.
      this.hasLeft = true;
      this.#logEnd(`${this.#protocol.input.bufferedBytes} bytes of commands wait behind a blocked one`);
      this.#protocol.quit();
    }
  }

  #dismiss(reason: string | undefined): void {
    if (reason === undefined) return;
    if (this.#protocol.isIdle) {
      this.disconnect(reason);
      return;
    }
    this.#logEnd(reason);
    this.#protocol.quit();
  }

  /**
   * Call this after writing to `output`. The output is sent at the end of this turn of the event loop, or at
   * once if it is large.
   */
  written(): void {
    if (this.#phase === "closed") return;
    this.queueFlush();
    if (this.output.length >= UNCHARGED_BYTES) this.#outputGrew();
  }

  #outputGrew(): void {
    const { account } = this.memory;
    if (this.output.length >= (account.isShort ? account.smallBytes : SEND_AT_BYTES)) this.#send();
    else this.#chargeOutput();
  }

  /**
   * Sends a message that is no reply, and that never changes. Other connections may get the same array. If
   * they are many (`isBroadcast`), the message may wait for further ones.
   */
  push(message: Uint8Array, isBroadcast = false): void {
    if (this.isClosed) return;
    // Sharing takes a system call for each message, unless the message has to wait anyway.
    if (message.length < (this.queuedBytes > 0 ? SHARED_BYTES_MIN : LARGE_BUFFER_BYTES))
      this.output.append(message);
    else {
      this.#send();
      if (this.isClosed) return;
      this.#backpressure.send(message, true);
      if (this.queuedBytes > 0) this.#buffers.share(message, this.sentBytes);
    }
    this.memory.messageBytes += message.length;
    if (!isBroadcast) this.queueFlush();
    else if (!this.#hasBroadcast) this.#flushQueue.broadcasts.add(this.#sendBroadcast);
    this.#hasBroadcast ||= isBroadcast;
    // Updating the account takes longer than adding a short message. `#sendBroadcast` charges the rest.
    if (isBroadcast && this.output.length % UNCHARGED_BYTES >= message.length) return;
    this.#outputGrew();
    if (this.memory.backlogBytes > 0) this.memory.account.shed();
  }

  readonly #sendBroadcast = (): void => {
    this.#hasBroadcast = false;
    if (this.#phase === "closed") return;
    this.#send();
    // The output may have kept the client's requests waiting.
    if (this.#isPaused || !this.#needsBytes) this.#handleRequests();
  };

  queueFlush(): void {
    if (this.#isQueued) return;
    this.#isQueued = true;
    this.#flushQueue.add(this);
  }

  onFlush(): void {
    this.#isQueued = false;
    if (this.#phase === "closed") return;
    this.#send();
    // After most replies, nothing is left to do until the client's next request.
    if (this.#phase === "open" && this.#protocol.isAtRest === true) this.#pauseOrResume();
    else this.#handleRequests();
  }

  /** Handles no further request, and closes the connection once those in flight are answered. */
  quit(): void {
    if (this.#phase !== "closed") this.#phase = "quitting";
    this.queueFlush();
  }

  /** Sends the output, then closes. Requests in flight get no reply. */
  finish(): void {
    this.#send();
    // `#send` may have closed the connection already, because the client has left too many bytes unread.
    if (this.#phase === "closed") return;
    this.#close();
    this.#connection.finish();
  }

  /** Closes the connection at once. Replies that the client has not read are lost. */
  disconnect(reason: string): void {
    this.#logEnd(reason);
    this.isDisconnected = true;
    this.#close();
    this.#buffers.close();
    this.#connection.destroy();
  }

  #close(): void {
    if (this.#onDone !== undefined && this.#phase !== "closed") this.#env.clock.endOfTurn(this.#onDone);
    this.#phase = "closed";
    this.hasLeft = true;
    this.#flushQueue.writes.closed(this);
  }

  #logEnd(reason: string): void {
    const { protocolName: protocol } = this.#protocol;
    this.#env.log.warn("disconnected a client", { protocol, remote: this.#connection.remote, reason });
  }

  readonly #takeTurn = (waitedMs: number): void => {
    this.#hasMore = false;
    this.#flushQueue.time.recordWait(waitedMs);
    if (this.hasGivenUp && waitedMs >= LATE_MS && this.#phase === "ending")
      this.#protocol.cancelWaiting?.(true);
    this.#handleRequests(true);
  };

  /**
   * Handles the requests that have arrived, until none is left or the next one has to wait. If `isDue`, the
   * connection has waited for its turn, and the first request needs no time budget.
   */
  #handleRequests(isDue = false, newBytes = 0): void {
    // Ignore a recursive call, which happens when `handleNext` below replies synchronously.
    if (this.#isHandling || this.#phase === "closed") return;
    this.#isHandling = true;
    this.#needsBytes = false;
    const protocol = this.#protocol;
    const { time, writes } = this.#flushQueue;
    const kind = this.#workKind;
    const outer = time.enter(kind);
    try {
      time.charge(newBytes / BYTES_PER_US);
      this.#buffers.chargeInput(protocol.input.bufferedBytes);
      // Only a shortage makes the other charges matter before `#pauseOrResume` updates them.
      if (this.memory.account.isShort) this.#chargeMemory();
      protocol.retryReads();
      let handled = 0;
      for (; (this.#phase === "open" || this.#phase === "ending") && !this.#isBusy(); handled++) {
        const needsTime = protocol.input.bufferedBytes > 0 && !(isDue && handled === 0);
        if (needsTime && (this.#hasMore || !time.hasTime(kind))) {
          if (!this.#hasMore) time.defer(kind, this.#takeTurn);
          this.#hasMore = true;
          break;
        }
        const isHandled = protocol.handleNext();
        this.#needsBytes = !isHandled && !protocol.isBlocked;
        if (!this.#needsBytes) this.#buffers.parsed();
        if (!isHandled) break;
        time.charge(REQUEST_US);
      }
      if (handled > 0 || protocol.input.bufferedBytes === 0) this.firstRequestDeadlineMs = undefined;
      // Input that still waits for its turn may begin with the client's credentials.
      if (handled > 0 || !this.#hasMore) protocol.checkInput();
      // A bulk load that waits at the gate all by itself is no overload, and still runs.
      if (this.hasGivenUp)
        protocol.cancelWaiting?.(this.#phase === "ending" && writes.holds(this) && writes.waiting > 1);
    } catch (error) {
      if (error instanceof ProtocolError) protocol.refuse(error);
      // An unexpected exception leaves the connection in an unknown state, so close it.
      else this.disconnect(failureResponse(error, this.#env.log).message);
    } finally {
      // If the connection continues in the next turn, its further requests can still join the batch.
      if (!this.#hasMore || time.waiting(kind) > 1) protocol.sendQueued?.();
      this.#isHandling = false;
      time.leave(outer);
    }
    if (this.#isDone()) this.finish();
    this.#pauseOrResume();
  }

  #isBusy(): boolean {
    return this.#flushQueue.writes.holds(this) || this.#isFull();
  }

  #isFull(): boolean {
    const protocol = this.#protocol;
    if (protocol.isBusy() || this.isCongested) return true;
    // A request that was read has its memory already. A blocking command would not release any.
    return this.#buffers.isBusy && !protocol.isBlocked && !protocol.isWaiting;
  }

  #isDone(): boolean {
    if (this.#phase !== "ending" && this.#phase !== "quitting") return false;
    if (!this.#protocol.isIdle) return false;
    return this.#phase === "quitting" || !(this.#hasMore || this.#isBusy());
  }

  #pauseOrResume(): void {
    this.#chargeMemory();
    const pause = this.#phase === "open" && this.#mustPause();
    if (pause === this.#isPaused) return;
    this.#isPaused = pause;
    this.resumedMs = pause ? Number.POSITIVE_INFINITY : this.#env.clock.nowMs();
    if (pause) {
      this.firstRequestDeadlineMs = undefined;
      this.#connection.pause();
    } else {
      this.#heardMs = this.#flushQueue.departures.at(this.resumedMs);
      this.#connection.resume();
    }
  }

  #mustPause(): boolean {
    const { isBlocked, isWaiting, input } = this.#protocol;
    const { bufferedBytes } = input;
    // A paused socket does not report a disconnect.
    if (bufferedBytes === 0 && this.#protocol.cancellable) return false;
    const bytesMax = isWaiting ? this.#limits.replyBytesPause : this.replyBytesPause;
    const waitsForNode = this.#hasMore || this.#flushQueue.writes.holds(this);
    const hasEnough = waitsForNode
      ? bufferedBytes >= Math.min(bytesMax, WAITING_INPUT_BYTES)
      : (isBlocked || isWaiting) && bufferedBytes > bytesMax;
    if (hasEnough || this.#isFull())
      return !((this.#backpressure.isStalled || isWaiting) && this.#mayReadAhead());
    // A connection with a blocking command must notice its client's disconnect, so it cannot wait in line.
    if (!this.#needsBytes || bufferedBytes === 0 || isWaiting) return false;
    return !this.#buffers.mayReceive(bufferedBytes, input.announcedBytes);
  }

  #mayReadAhead(): boolean {
    const { mayReadAhead, input } = this.#protocol;
    return (
      mayReadAhead === true &&
      input.bufferedBytes < this.#limits.readAheadBytesMax &&
      this.#buffers.readAhead()
    );
  }

  /** Brings the account up to date. Call it only between requests. */
  #chargeMemory(): void {
    const protocol = this.#protocol;
    this.#buffers.chargeInput(protocol.input.bufferedBytes);
    this.#chargeOutput();
    protocol.chargeState?.();
    // Others must not wait for the end of a blocking command.
    if (this.memory.account.isShort && protocol.isWaiting) this.memory.repay();
    else this.memory.settle();
  }

  #chargeOutput(): void {
    const { queuedBytes } = this;
    this.#buffers.chargeOutput(this.output.length + queuedBytes, this.sentBytes - queuedBytes);
  }

  #send(): void {
    if (this.output.length === 0) return;
    if (this.#onDone === undefined) this.#backpressure.send(this.output.view());
    this.output.reset();
    this.#chargeOutput();
    if (this.queuedBytes > this.#limits.replyBytesMax) {
      this.disconnect(this.#backpressure.verdict() ?? "too many bytes of replies wait to be read");
    }
    this.#protocol.sent?.();
  }
}
