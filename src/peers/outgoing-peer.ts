import type { ByteWriter } from "../../protocol/cbor.ts";
import { ticketOf } from "../../protocol/client/local-pipeline.ts";
import { encodeRequest } from "../../protocol/client/request-codec.ts";
import type { ReplySink } from "../../protocol/client/request-handler.ts";
import { bytesOfRequest, isDeferrable } from "../../protocol/client/request-memory.ts";
import { decodeResponse, encodeResponse, RESPONSE_TYPES } from "../../protocol/client/response-codec.ts";
import { type ErrorName, ProtocolError } from "../../protocol/errors.ts";
import { FLAG_FORWARDED, FLAG_RELAY, type Frame, FrameReader } from "../../protocol/frame.ts";
import type { GroupId, NodeId } from "../../protocol/ids.ts";
import { LARGE_FRAME_BYTES_MAX } from "../../protocol/limits.ts";
import type { ClientRequest, PeerStatus } from "../../protocol/messages.ts";
import type { Candidacy } from "../../protocol/peer/candidacy.ts";
import { FrameParts } from "../../protocol/peer/frame-parts.ts";
import { decodeGossip } from "../../protocol/peer/gossip-codec.ts";
import type { GossipMessage } from "../../protocol/peer/gossip-messages.ts";
import {
  appendMessage,
  beginBundle,
  decodeChallenge,
  decodePeerPong,
  encodeHello,
  encodeLoneEntry,
  encodePeerPing,
  encodeReplicaFrame,
  encodeReports,
  endBundle,
  FLAG_PAUSING,
  FLAG_SERVING,
  NO_PING,
  PEER_TYPES,
} from "../../protocol/peer/peer-codec.ts";
import type {
  AppendRequest,
  ConfigurationReport,
  GroupMessage,
  PeerHello,
  SnapshotPart,
} from "../../protocol/peer/peer-messages.ts";
import type { MessageStream, ReplicaStream } from "../../protocol/peer/peer-network.ts";
import { decodeTerms, encodeProbe } from "../../protocol/peer/probe-codec.ts";
import { encodePreamble, parsePreambleReply } from "../../protocol/preamble.ts";
import type { Connection, ConnectionHandler, Timer } from "../env/env.ts";
import { formatAddress } from "../lib/address.ts";
import { concatBytes } from "../lib/bytes.ts";
import { RunningTime } from "../lib/running-time.ts";
import type { Flushable, FlushQueue } from "../net/flush-queue.ts";
import { WORK } from "../time/kinds.ts";
import { ForwardTable } from "./forward-table.ts";
import { MessageDates } from "./message-dates.ts";
import { checkHello, expectHello } from "./peer-hello.ts";
import { PeerOutput } from "./peer-output.ts";
import { isProof, newChallenge, proofOf } from "./peer-proof.ts";
import type { PeerAddress, PeersDependencies } from "./peers-dependencies.ts";
import { RoundTrips } from "./round-trips.ts";

const SLOW_RESPONSE_MS = 1000;

/** How long this node pings the peer more often after a caller has read `OutgoingPeer.silentMs`. */
const WATCHED_MS = 1_000;
/**
 * A peer is pinged at least this often, because its pong carries its wall-clock time, which this node
 * compares with its own.
 */
const CLOCK_MS = 2_000;

/**
 * The connection that this node opens to another one. It reconnects with exponential backoff. Pings detect a
 * silent peer (a cut cable, a stopped process), for which TCP alone would take many minutes.
 */
export class OutgoingPeer implements ConnectionHandler, Flushable {
  readonly #node: NodeId;
  /** The peer's addresses, which are tried one after another, starting at `#addressIndex`. Never empty. */
  #addresses: readonly PeerAddress[];
  #addressIndex = 0;
  readonly #deps: PeersDependencies;
  readonly #flushQueue: FlushQueue;
  readonly #output: PeerOutput;
  readonly #writer: ByteWriter;
  readonly #forwards: ForwardTable;
  readonly dates: MessageDates;
  /** The bytes on this connection, and on those that the peer has opened. */
  readonly traffic = { sentBytes: 0, receivedBytes: 0 };
  /** When this node sent the last ping that got a response. */
  confirmedAliveMs = Number.NEGATIVE_INFINITY;
  #phase: "idle" | "waiting" | "connecting" | "preamble" | "hello" | "ready" | "stopped" = "idle";
  #connection: Connection | undefined;
  #reader = new FrameReader(LARGE_FRAME_BYTES_MAX);
  /** When the large response that is arriving began. */
  #largeSinceMs: number | undefined;
  /** The bytes received so far of the peer's reply to the preamble, which opens every connection. */
  #preambleReply: Uint8Array = new Uint8Array(0);
  #parts = new FrameParts();
  #roundTrips = new RoundTrips();
  #hello: PeerHello | undefined;
  #isServing = false;
  /** What the last ping on this connection said. */
  #announced: Candidacy | undefined;
  #announcedFlags = 0;
  /** The random challenge in this node's hello. Empty if none was sent, or the peer has answered it. */
  #challenge = "";
  /**
   * Whether the peer has answered the challenge correctly, which proves that it knows the cluster's secret.
   */
  #knowsSecret = false;
  /** Whether the peer is known to accept TLS connections. */
  #takesTls = false;
  /** Where the unfinished frame of Raft messages starts in `#writer`, or -1 if there is none. */
  #bundleStart = -1;
  #isQueued = false;
  #dropped = 0;
  #reconnectTimer: Timer | undefined;
  #retryMs: number;
  /** The start of the current attempt to connect. */
  #startedMs = 0;
  /** When bytes last arrived on this connection. */
  #connectionHeardMs = 0;
  #pongMs = Number.NEGATIVE_INFINITY;
  /** When bytes last arrived from the admitted peer, on this connection or on the one that it opened. */
  #nodeHeardMs: number | undefined;
  /** Silence is measured on this clock, so that a stall of this node does not count. */
  readonly #running: RunningTime;
  /** `#nodeHeardMs` in running time. */
  #nodeSilentSinceMs = Number.NEGATIVE_INFINITY;
  /** The running time up to which a pause has excused the silence of the node. */
  #excusedMs = Number.NEGATIVE_INFINITY;
  /** The running time at which the peer last sent bytes on this connection, or read a part of a backlog. */
  #connectionSilentSinceMs = 0;
  /** At the last periodic check: how many of the sent bytes were still in the send queue. */
  #queuedBytes = 0;
  /** At the last periodic check: how many of the sent bytes the operating system had taken. */
  #takenBytes = 0;
  #pingedMs = 0;
  /** The request id of the last ping. */
  #pingNumber = 0;
  /** When `silentMs` was last read. Each read makes this node ping the peer more often for `WATCHED_MS`. */
  #askedMs = Number.NEGATIVE_INFINITY;
  /** The running time at which the current period of frequent pings began. */
  #watchedSinceMs = 0;
  /** The last logged reason for a failure. Repeated failures with the same reason are not logged again. */
  #loggedReason = "";

  #disconnectedSinceMs = 0;

  constructor(
    node: NodeId,
    addresses: readonly PeerAddress[],
    deps: PeersDependencies,
    flushQueue: FlushQueue,
  ) {
    this.#node = node;
    this.#addresses = addresses;
    this.#deps = deps;
    this.#flushQueue = flushQueue;
    this.#output = new PeerOutput(deps.time.pauses.largeBytes, (bytes) => {
      this.traffic.sentBytes += bytes;
    });
    this.#writer = this.#output.writer;
    this.#forwards = new ForwardTable(node, deps.limits);
    this.dates = new MessageDates(deps.env);
    this.#retryMs = deps.limits.reconnectMsMin;
    this.#running = new RunningTime(deps.env.clock.nowMs(), deps.limits.sweepGapMsMax);
  }

  /**
   * Replaces the peer's addresses. Returns `false`, and changes nothing, if the address in use is not among
   * the new ones. The caller must then open a new connection.
   */
  useAddresses(addresses: readonly PeerAddress[]): boolean {
    const { host, port } = this.#address;
    const index = addresses.findIndex((other) => other.host === host && other.port === port);
    if (index < 0) return false;
    this.#addresses = addresses;
    this.#addressIndex = index;
    return true;
  }

  get #address(): PeerAddress {
    return this.#addresses[this.#addressIndex]!;
  }

  get droppedMessages(): number {
    return this.#dropped;
  }

  start(): void {
    if (this.#phase !== "idle") return;
    this.#disconnectedSinceMs = this.#deps.env.clock.nowMs();
    this.#connect();
  }

  stop(): void {
    const wasReady = this.#phase === "ready";
    this.#endBundle();
    this.#output.flushAll();
    this.#phase = "stopped";
    this.#reconnectTimer?.cancel();
    this.#dropConnection("finish");
    if (wasReady) this.#deps.listener.disconnected(this.#node);
  }

  status(nowMs: number): OutgoingStatus {
    const { roundTripMs } = this;
    return {
      id: this.#node,
      address: formatAddress(this.#address),
      connected: this.#phase === "ready",
      lastHeardMs: this.#nodeHeardMs === undefined ? null : Math.round(nowMs - this.#nodeHeardMs),
      ...(roundTripMs !== undefined && { roundTripMs: Math.round(roundTripMs * 100) / 100 }),
      ...this.traffic,
    };
  }

  get roundTripMs(): number | undefined {
    return this.#roundTrips.shortestMs;
  }

  /**
   * How long nothing has arrived from the peer, on either connection. Stalls of this node do not count.
   *
   * Reading this property makes this node ping the peer more often for the next `WATCHED_MS`. Time before
   * these frequent pings began does not count as silence, because a healthy peer may send nothing unless it
   * is pinged.
   */
  get silentMs(): number {
    const nowMs = this.#deps.env.clock.nowMs();
    const runningMs = this.#running.at(nowMs);
    if (!this.#isWatched(nowMs)) this.#watchedSinceMs = runningMs;
    this.#askedMs = nowMs;
    if (this.#nodeHeardMs === undefined) return Number.POSITIVE_INFINITY;
    this.#excusePause(runningMs);
    return runningMs - Math.max(this.#nodeSilentSinceMs, this.#watchedSinceMs, this.#excusedMs);
  }

  /** Like `silentMs`, but causes no pings, and includes pauses and the time in which pings were rare. */
  get unheardMs(): number {
    return this.#running.at(this.#deps.env.clock.nowMs()) - this.#nodeSilentSinceMs;
  }

  /** The time since the peer has last answered a ping. */
  get unansweredMs(): number {
    return this.#deps.env.clock.nowMs() - this.#pongMs;
  }

  /** Tells the peer whether this node is ready for clients, now and on each later connection. */
  setServing(isServing: boolean): void {
    if (isServing === this.#isServing) return;
    this.#isServing = isServing;
    this.ping();
  }

  /** Records that bytes have arrived from the admitted peer, on either connection. */
  heard(bytes: number, nowMs = this.#deps.env.clock.nowMs()): void {
    this.traffic.receivedBytes += bytes;
    this.#nodeHeardMs = nowMs;
    this.#nodeSilentSinceMs = this.#running.at(nowMs);
  }

  /** Reconnects without waiting for the backoff, because the peer is known to be up. */
  connectNow(): void {
    if (this.#phase !== "waiting") return;
    this.#reconnectTimer?.cancel();
    this.#connect();
  }

  get isConnected(): boolean {
    return this.#phase === "ready";
  }

  get hello(): PeerHello | undefined {
    return this.isConnected ? this.#hello : undefined;
  }

  /** Whether the peer has proven its identity, by its TLS certificate or by knowing the cluster's secret. */
  get isProven(): boolean {
    return this.#phase === "ready" && (this.#knowsSecret || this.#connection?.encryption !== undefined);
  }

  /** The bytes that wait to be sent: all of them, or those in the queue of `stream`. */
  queuedBytes(stream?: MessageStream): number {
    return stream === undefined ? this.#output.queuedBytes : this.#output.bytesOf(stream);
  }

  /** Forwarded requests without an answer. */
  get forwards(): number {
    return this.#forwards.size;
  }

  /**
   * Adds a message to the frame that the next flush sends. Drops it if there is no connection, or the queue
   * is full.
   */
  send(group: GroupId, message: GroupMessage): void {
    // An empty append must stay behind the earlier ones too, or the follower would reject it.
    const isStreamed = message.kind === "append" || message.kind === "snapshotPart";
    if (this.#phase !== "ready" || this.#full(!isStreamed)) {
      this.#dropped++;
      return;
    }
    const dataBytes = isStreamed ? dataBytesOf(message) : 0;
    if (message.kind === "append" && message.entries.length === 1 && this.#output.isLarge(dataBytes)) {
      this.#sendLargeEntry(group, message);
      return;
    }
    if (isStreamed && !this.#output.isDirect(dataBytes)) {
      this.#deps.time.pauses.expect(dataBytes);
      this.#endBundle();
      this.#announce();
      const start = beginBundle(this.#writer, this.dates.header());
      appendMessage(this.#writer, group, message);
      endBundle(this.#writer, start);
      this.#assign(group, start);
      return;
    }
    if (this.#bundleStart < 0) {
      this.#announce();
      this.#bundleStart = beginBundle(this.#writer, this.dates.header());
    }
    appendMessage(this.#writer, group, message);
    if (this.#writer.length - this.#bundleStart >= this.#deps.limits.peerBundleBytes) this.#endBundle();
    this.#mark();
  }

  /** Other large frames count here, or a lagging peer would keep an entry of each group in memory. */
  #sendLargeEntry(group: GroupId, message: AppendRequest): void {
    if (this.#output.queuedBytes > this.#deps.limits.peerQueuedBytesMax) {
      this.#dropped++;
      return;
    }
    this.#deps.time.pauses.expect(dataBytesOf(message));
    this.#announce();
    this.#output.addLarge(group, encodeLoneEntry(this.dates.header(), group, message));
    this.#mark();
  }

  /** Returns `false`, and sends nothing, if there is no connection or its queue is too full for gossip. */
  gossip(message: GossipMessage): boolean {
    return this.isConnected && this.#output.gossip(message, this.#deps.limits.gossipQueuedBytesMax);
  }

  /** Forwards a request to the peer. `sink` gets the peer's response, or an error. */
  forward(request: ClientRequest, sink: ReplySink, requestId: number, isRelayed: boolean): void {
    if (this.#phase !== "ready") {
      refuse(sink, requestId, "UNAVAILABLE", `${this.#node} is not connected; try again`);
      return;
    }
    if (this.#full() || this.#forwards.full) {
      refuse(sink, requestId, "OVERLOADED", `too many requests wait for ${this.#node}; try again`);
      return;
    }
    this.#deps.time.pauses.expect(bytesOfRequest(request));
    this.#endBundle();
    const start = this.#writer.length;
    const flags = isRelayed ? FLAG_FORWARDED | FLAG_RELAY : FLAG_FORWARDED;
    const wireId = this.#forwards.nextId();
    try {
      encodeRequest(this.#writer, request, wireId, flags, LARGE_FRAME_BYTES_MAX);
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      refuse(sink, requestId, error.error, error.message);
      return;
    }
    this.#forwards.add(wireId, request, sink, requestId, this.#deps.env.clock.nowMs());
    this.#assign(streamOf(request), start);
  }

  /** Sends a message of a leaderless keyspace. Drops it if there is no connection, or the queue is full. */
  sendToReplica(body: Uint8Array, stream: ReplicaStream): void {
    if (this.#phase !== "ready" || this.#full()) return;
    this.#endBundle();
    const start = this.#writer.length;
    encodeReplicaFrame(this.#writer, body);
    this.#assign(stream, start);
  }

  probe(id: number, groups: readonly GroupId[]): boolean {
    if (this.#phase !== "ready" || this.#full(true)) return false;
    this.#endBundle();
    encodeProbe(this.#writer, id, groups);
    this.flush();
    return true;
  }

  ping(): void {
    if (this.#phase === "ready") this.#ping(this.#deps.env.clock.nowMs());
  }

  /**
   * Sends reports of the current members of groups. Drops them if there is no connection, or the queue is
   * full.
   */
  report(reports: readonly ConfigurationReport[]): void {
    if (this.#phase !== "ready" || this.#full(true)) return;
    this.#endBundle();
    encodeReports(this.#writer, reports);
    this.#mark();
  }

  flush(): void {
    this.#endBundle();
    this.#output.flush();
    if (this.#output.canContinue) this.#mark();
  }

  keepAlive(): void {
    this.ping();
    this.#connection?.writeQueued?.();
    this.#mark();
  }

  drained(connection: Connection): void {
    if (connection === this.#connection) this.flush();
  }

  onFlush(): void {
    this.#isQueued = false;
    this.flush();
  }

  sweep(): void {
    const nowMs = this.#deps.env.clock.nowMs();
    this.#running.tick(nowMs);
    const { limits, time } = this.#deps;
    // The peer has timeouts of its own, and may be waiting for a third node.
    this.#forwards.expire(time.pauses.startedBefore(limits.forwardMsMax));
    if (this.#phase === "ready") {
      const runningMs = this.#running.at(nowMs);
      this.#noticeProgress(this.#connection!.queuedBytes, runningMs);
      this.#excusePause(runningMs);
      const silentMs = runningMs - this.#connectionSilentSinceMs;
      if (silentMs > limits.peerSilentMsMax) {
        this.#lose(`nothing was heard for ${Math.round(silentMs)} ms`);
        return;
      }
      this.#announce();
      const pingMs = this.#isWatched(nowMs) ? limits.peerPingMs : limits.peerIdlePingMs;
      const sincePingMs = nowMs - this.#pingedMs;
      const isDue = nowMs - this.#connectionHeardMs >= pingMs && sincePingMs >= pingMs;
      // Pongs show whether a pausing peer needs its excuse.
      if (isDue || sincePingMs >= CLOCK_MS || time.pauses.excuses(this.#node)) this.#ping(nowMs);
    } else if (this.#connection !== undefined && nowMs - this.#startedMs > limits.peerHandshakeMsMax) {
      this.#lose(`no response within ${limits.peerHandshakeMsMax} ms (${this.#phase})`);
    }
  }

  opened(connection: Connection): void {
    if (connection !== this.#connection) return;
    this.#phase = "preamble";
    connection.send(encodePreamble("peer"));
  }

  received(connection: Connection, bytes: Uint8Array): void {
    if (connection !== this.#connection) return;
    const outer = this.#deps.time.enter(WORK.peers);
    try {
      let rest: Uint8Array | undefined = bytes;
      if (this.#phase === "preamble") rest = this.#readPreambleReply(bytes);
      if (rest === undefined || this.#connection === undefined) return;
      this.#connectionHeardMs = this.#deps.env.clock.nowMs();
      // Until the peer's hello, the bytes may come from another node that has taken over the address.
      if (this.#phase === "ready") this.heard(bytes.length, this.#connectionHeardMs);
      this.#connectionSilentSinceMs = this.#running.at(this.#connectionHeardMs);
      this.#reader.push(rest);
      // Handling a frame may end the connection.
      while (this.#connection === connection) {
        const frame = this.#reader.next();
        if (frame === undefined) break;
        if (this.#phase === "hello") this.#readHello(frame);
        else this.#read(frame);
      }
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.#lose(error.message);
    } finally {
      this.#deps.time.leave(outer);
    }
  }

  ended(connection: Connection): void {
    if (connection === this.#connection) this.#lose("the other side closed the connection");
  }

  closed(connection: Connection, error: Error | undefined): void {
    if (connection === this.#connection) this.#lose(error?.message ?? "the connection was closed");
  }

  #connect(): void {
    this.#phase = "connecting";
    this.#startedMs = this.#deps.env.clock.nowMs();
    this.#queuedBytes = 0;
    this.#reader = new FrameReader(LARGE_FRAME_BYTES_MAX);
    this.#largeSinceMs = undefined;
    this.#preambleReply = new Uint8Array(0);
    const { host, port } = this.#address;
    const isEncrypted = this.#deps.requiresTls?.() === true || this.#takesTls;
    this.#connection = this.#deps.env.transport.connect(host, port, this, isEncrypted);
    this.#output.reset(this.#connection);
  }

  /** Whether the connection is not encrypted, though this node has a certificate. */
  get #couldEncrypt(): boolean {
    return this.#connection?.encryption === undefined && this.#deps.env.transport.certificate !== undefined;
  }

  /** Closes the unencrypted connection, and opens one with TLS. */
  #encrypt(): void {
    this.#takesTls = true;
    this.#dropConnection("destroy");
    this.#connect();
  }

  /**
   * Returns the bytes that follow the peer's reply to the preamble, or `undefined` if that reply is
   * incomplete, malformed or a refusal.
   */
  #readPreambleReply(bytes: Uint8Array): Uint8Array | undefined {
    const seen = this.#preambleReply.length === 0 ? bytes : concatBytes([this.#preambleReply, bytes]);
    const reply = parsePreambleReply(seen, 0);
    if (reply.kind === "incomplete") {
      this.#preambleReply = seen;
      return undefined;
    }
    if (reply.kind === "malformed") {
      this.#lose(reply.message);
      return undefined;
    }
    if (reply.error !== undefined) {
      this.#refusedBy(reply.error, reply.message);
      return undefined;
    }
    this.#phase = "hello";
    this.#sayHello();
    return seen.subarray(reply.length);
  }

  #sayHello(): void {
    const { env, hello, secrets } = this.#deps;
    const hasSecret = secrets !== undefined && this.#connection?.encryption === undefined;
    this.#challenge = hasSecret ? newChallenge(env.random) : "";
    this.#knowsSecret = false;
    const own = { ...hello(), to: this.#node };
    encodeHello(this.#writer, hasSecret ? { ...own, challenge: this.#challenge } : own);
    this.flush();
  }

  /**
   * Checks the peer's proof that it knows the cluster's secret, and answers the peer's challenge with this
   * node's own proof. The peer sends its hello after that.
   */
  #answerChallenge(frame: Frame): void {
    const { hello, secrets, self } = this.#deps;
    const { challenge, proof } = decodeChallenge(frame);
    const known = secrets?.() ?? [];
    if (this.#challenge === "" || known.length === 0) {
      throw new ProtocolError("BAD_REQUEST", "a challenge came without a reason");
    }
    this.#knowsSecret = isProof(known, this.#node, self, this.#challenge, proof);
    this.#challenge = "";
    encodeHello(this.#writer, {
      ...hello(),
      to: this.#node,
      proof: proofOf(known[0]!, self, this.#node, challenge),
    });
    this.flush();
  }

  #readHello(frame: Frame): void {
    if (frame.type === PEER_TYPES.challenge) {
      this.#answerChallenge(frame);
      return;
    }
    if (frame.type === RESPONSE_TYPES.error) {
      const response = decodeResponse(frame);
      if (response.kind === "error") this.#refusedBy(response.error, response.message);
      return;
    }
    const hello = expectHello(frame);
    if (hello.node === this.#node) this.#deps.wasAdmittedBy(this.#node);
    if (hello.takesTls === true && this.#couldEncrypt) {
      this.#encrypt();
      return;
    }
    const refusal =
      hello.node === this.#node
        ? checkHello(this.#deps, hello, this.#connection!, this.#knowsSecret)
        : ({
            error: "WRONG_CLUSTER",
            message: `the node at ${formatAddress(this.#address)} is ${hello.node}, not ${this.#node}`,
          } as const);
    if (refusal !== undefined) {
      encodeResponse(this.#writer, { kind: "error", ...refusal, leader: undefined }, 0);
      this.flush();
      this.#lose(`refused: ${refusal.message}`, "finish");
      return;
    }
    this.#phase = "ready";
    this.heard(0, this.#connectionHeardMs);
    this.#hello = hello;
    this.#output.admitted();
    this.#announced = undefined;
    this.#retryMs = this.#deps.limits.reconnectMsMin;
    this.#loggedReason = "";
    if (this.#isServing) this.ping();
    this.#deps.env.log.info("connected to a peer", {
      node: this.#node,
      address: this.#connection?.remote,
      isEncrypted: this.#connection?.encryption !== undefined,
    });
    this.ping();
    this.#deps.listener.connected(this.#node);
  }

  /** On a slow link, a large response outlasts the timeouts, so this node pauses until it has arrived. */
  #receiveLarge(bytes: number, isComplete: boolean): void {
    const nowMs = this.#deps.env.clock.nowMs();
    const sinceMs = this.#largeSinceMs ?? nowMs;
    this.#largeSinceMs = isComplete ? undefined : sinceMs;
    if (nowMs > sinceMs + SLOW_RESPONSE_MS) this.#deps.time.pauses.expect(bytes);
  }

  #read(frame: Frame): void {
    if (frame.type === PEER_TYPES.part) {
      const bytes = this.#parts.lengthOf(frame);
      const whole = this.#parts.add(frame);
      if (bytes > this.#deps.time.pauses.largeBytes) this.#receiveLarge(bytes, whole !== undefined);
      if (whole !== undefined) this.#read(whole);
      return;
    }
    if (frame.type === PEER_TYPES.terms) {
      this.#deps.listener.heardTerms(this.#node, frame.requestId, decodeTerms(frame));
      return;
    }
    if (frame.type === PEER_TYPES.pong) {
      if (frame.requestId !== NO_PING) this.#pongMs = this.#connectionHeardMs;
      this.#roundTrips.answered(frame.requestId, this.#connectionHeardMs);
      if (frame.requestId === this.#pingNumber) {
        this.confirmedAliveMs = this.#pingedMs;
        this.#deps.heardClock?.(this.#node, decodePeerPong(frame), this.#pingedMs);
      }
      return;
    }
    if (frame.type === PEER_TYPES.gossip) {
      this.#deps.heardGossip(decodeGossip(frame, this.#node, this.#deps.self));
      return;
    }
    const response = decodeResponse(frame);
    if (response.kind === "error" && frame.requestId === 0) {
      if (response.error === "SHUTTING_DOWN")
        this.#forwards.refuseAll(`${this.#node} is stopping and has not executed the request; try again`);
      this.#lose(`${this.#node} closed the connection: ${response.message}`);
      return;
    }
    this.#forwards.answer(frame.requestId, response);
  }

  #refusedBy(error: ErrorName, message: string): void {
    if (error === "UNAUTHENTICATED" && this.#couldEncrypt) {
      this.#encrypt();
      return;
    }
    this.#retryMs = this.#deps.limits.reconnectMsMax;
    this.#lose(`${this.#node} refused this node: ${message}`);
    this.#deps.refused(this.#node, error, message);
  }

  /** Closes the connection, and reconnects after a pause. */
  #lose(reason: string, how: "finish" | "destroy" = "destroy"): void {
    const wasReady = this.#phase === "ready";
    const { env, limits, listener } = this.#deps;
    const nowMs = env.clock.nowMs();
    if (wasReady) this.#disconnectedSinceMs = nowMs;
    else {
      this.#addressIndex = (this.#addressIndex + 1) % this.#addresses.length;
      // The peer may have restarted without a certificate, so stop assuming that it accepts TLS.
      this.#takesTls = false;
    }
    // Nodes that start together cannot connect for a moment, so warn only if the failures persist.
    const isWorthLogging = wasReady || nowMs >= this.#disconnectedSinceMs + limits.peerSilentMsMax;
    if (isWorthLogging && reason !== this.#loggedReason) {
      env.log.warn(wasReady ? "lost the connection to a peer" : "cannot connect to a peer", {
        node: this.#node,
        reason,
      });
      this.#loggedReason = reason;
    }
    this.#phase = "waiting";
    // Jitter keeps the nodes of a cluster from connecting all at the same moment.
    const retryMs = this.#retryMs * (0.5 + env.random.float() / 2);
    this.#retryMs = Math.min(this.#retryMs * 2, limits.reconnectMsMax);
    this.#reconnectTimer = env.clock.timer(retryMs, () => {
      if (this.#phase === "waiting") this.#connect();
    });
    this.#dropConnection(how);
    if (!wasReady) return;
    this.#deps.time.pauses.heard(this.#node, false);
    listener.disconnected(this.#node);
  }

  /**
   * With `finish`, bytes that were already written to the socket are still delivered. `destroy` discards
   * them.
   */
  #dropConnection(how: "finish" | "destroy"): void {
    const connection = this.#connection;
    this.#connection = undefined;
    this.#output.reset();
    this.#bundleStart = -1;
    this.#parts = new FrameParts();
    this.#roundTrips = new RoundTrips();
    if (how === "finish") connection?.finish();
    else connection?.destroy();
    this.#forwards.failAll("the connection was lost");
  }

  #assign(stream: MessageStream, start: number): void {
    this.#output.assign(stream, start);
    this.#mark();
  }

  /**
   * Counts the peer as alive if a backlog in the send queue is moving. On a very slow link, even a ping
   * waits for long.
   *
   * Sent bytes prove nothing if there was no backlog: the operating system accepts bytes even for a dead peer
   * until the socket's buffer is full.
   */
  #noticeProgress(queuedBytes: number, runningMs: number): void {
    const takenBytes = this.#output.sentBytes - queuedBytes;
    if (this.#queuedBytes > 0 && takenBytes > this.#takenBytes) this.#connectionSilentSinceMs = runningMs;
    this.#queuedBytes = queuedBytes;
    this.#takenBytes = takenBytes;
  }

  #excusePause(runningMs: number): void {
    if (!this.#deps.time.pauses.excuses(this.#node)) return;
    this.#connectionSilentSinceMs = runningMs;
    this.#excusedMs = runningMs;
  }

  #isWatched(nowMs: number): boolean {
    return nowMs - this.#askedMs <= WATCHED_MS;
  }

  #ping(nowMs: number): void {
    this.#pingedMs = nowMs;
    this.#pingNumber = (this.#pingNumber + 1) % 2 ** 32;
    this.#roundTrips.sent(this.#pingNumber, nowMs);
    this.#endBundle();
    const { isPausing } = this.#deps.time.pauses;
    const state = (this.#isServing ? FLAG_SERVING : 0) | (isPausing ? FLAG_PAUSING : 0);
    const candidacy = this.#deps.leading?.own();
    const news = candidacy !== this.#announced ? candidacy : undefined;
    this.#announced = candidacy;
    this.#announcedFlags = this.#damageFlags();
    encodePeerPing(this.#writer, this.#pingNumber, this.#announcedFlags | state, news);
    this.flush();
  }

  /**
   * Sends a ping if this node's candidacy or damage has changed, so that the peer learns of it before the
   * next Raft message.
   */
  #announce(): void {
    if (this.#deps.leading?.own() !== this.#announced || this.#damageFlags() !== this.#announcedFlags)
      this.ping();
  }

  #damageFlags(): number {
    return this.#deps.damage?.flags(this.#node) ?? 0;
  }

  #endBundle(): void {
    if (this.#bundleStart < 0) return;
    endBundle(this.#writer, this.#bundleStart);
    this.#bundleStart = -1;
  }

  /** Full streams do not stop urgent messages, because lost heartbeats would cause elections. */
  #full(isUrgent = false): boolean {
    return (
      (isUrgent ? this.#output.urgentBytes : this.#output.ordinaryBytes) >
      this.#deps.limits.peerQueuedBytesMax
    );
  }

  #mark(): void {
    if (this.#isQueued) return;
    this.#isQueued = true;
    this.#flushQueue.add(this);
  }
}

/** A pop passes other requests, because its client could leave while it waits behind them. */
function streamOf(request: ClientRequest): MessageStream {
  if (isDeferrable(request)) return "reads";
  return request.kind === "call" && ticketOf(request) !== undefined ? "pops" : "requests";
}

function dataBytesOf(message: AppendRequest | SnapshotPart): number {
  if (message.kind === "snapshotPart") return message.data.length;
  let bytes = 0;
  for (const { data } of message.entries) bytes += data.length;
  return bytes;
}

function refuse(sink: ReplySink, requestId: number, error: ErrorName, message: string): void {
  sink.reply(requestId, { kind: "error", error, message, leader: undefined });
}

export type OutgoingStatus = Omit<PeerStatus, "state">;
