import type { ByteWriter } from "../../protocol/cbor.ts";
import { decodeForwarded } from "../../protocol/client/request-codec.ts";
import type { ReplySink, Routing } from "../../protocol/client/request-handler.ts";
import { isWrite } from "../../protocol/client/request-kinds.ts";
import { isDeferrable } from "../../protocol/client/request-memory.ts";
import { decodeResponse, encodeResponse, RESPONSE_TYPES } from "../../protocol/client/response-codec.ts";
import { type ErrorName, errorResponse, ProtocolError } from "../../protocol/errors.ts";
import { FLAG_FORWARDED, FLAG_RELAY, type Frame, FrameReader } from "../../protocol/frame.ts";
import type { GroupId, NodeId } from "../../protocol/ids.ts";
import { HELLO_BYTES_MAX, LARGE_FRAME_BYTES_MAX } from "../../protocol/limits.ts";
import type { ClientRequest, ClientResponse } from "../../protocol/messages.ts";
import { type Candidacy, decodeCandidacy } from "../../protocol/peer/candidacy.ts";
import { FrameParts } from "../../protocol/peer/frame-parts.ts";
import { decodeGossip } from "../../protocol/peer/gossip-codec.ts";
import type { GossipMessage } from "../../protocol/peer/gossip-messages.ts";
import {
  decodeBundle,
  decodeReports,
  encodeChallenge,
  encodeHello,
  encodePeerPong,
  FLAG_PAUSING,
  FLAG_SERVING,
  NO_PING,
  PEER_TYPES,
} from "../../protocol/peer/peer-codec.ts";
import type { GroupMessage, PeerHello } from "../../protocol/peer/peer-messages.ts";
import type { MessageStream } from "../../protocol/peer/peer-network.ts";
import { decodeProbe, encodeTerms } from "../../protocol/peer/probe-codec.ts";
import type { Connection } from "../env/env.ts";
import { RunningTime } from "../lib/running-time.ts";
import type { Flushable, FlushQueue } from "../net/flush-queue.ts";
import type { RefusalLog } from "../net/refusal-log.ts";
import { failureResponse } from "../net/request-failure.ts";
import type { ServerConnection } from "../net/server-connection.ts";
import { WORK } from "../time/kinds.ts";
import { ForwardedReads } from "./forwarded-reads.ts";
import { checkHello, expectHello, validateProof } from "./peer-hello.ts";
import { PeerOutput } from "./peer-output.ts";
import { isProof, newChallenge, proofOf } from "./peer-proof.ts";
import type { PeersDependencies } from "./peers-dependencies.ts";

/** Smaller requests in flight count as having this size, which saves remembering theirs. */
const LARGE_REQUEST_BYTES = 1024;
const SHORT_RESPONSE_BYTES = 16 * 1024;
const MEDIUM_RESPONSE_BYTES = 512 * 1024;

export interface IncomingPeerEvents {
  admitted(incoming: IncomingPeer, node: NodeId): void;
  heard(node: NodeId, bytes: number): void;
  sent(node: NodeId, bytes: number): void;
  /**
   * Returns the earliest time, on this node's clock, at which `node` can have sent the frame with `header`.
   */
  dateOf(node: NodeId, header: number): number;
  left(incoming: IncomingPeer, node: NodeId): void;
}

/**
 * A connection that another node opened. It brings Raft messages and forwarded requests, and carries the
 * responses back.
 *
 * Reading never pauses, because a heartbeat must not wait behind a slow scan. Two other measures limit the
 * load: requests beyond `peerForwardsMax` get OVERLOADED, and reads of long values wait for room in the
 * output.
 */
export class IncomingPeer implements ServerConnection, ReplySink, Flushable {
  /** Whether the peer's last ping said that it is ready for clients. */
  isServing = false;
  readonly #connection: Connection;
  readonly #deps: PeersDependencies;
  readonly #refusals: RefusalLog;
  readonly #flushQueue: FlushQueue;
  readonly #events: IncomingPeerEvents;
  readonly #reads: ForwardedReads;
  readonly #output: PeerOutput;
  readonly #writer: ByteWriter;
  /** The responses to writes keep their order, because the peer infers from it which writes it may retry. */
  readonly #ordered: ReplySink = { reply: (id, response) => this.reply(id, response, "writeResponses") };
  readonly #deliver: (group: GroupId, message: GroupMessage) => void;
  #reader = new FrameReader(HELLO_BYTES_MAX);
  readonly #parts = new FrameParts();
  /** The peer's handshake message. It is `undefined` until this node has accepted the peer. */
  #hello: PeerHello | undefined;
  /**
   * The random challenge that this node has sent. The peer must answer it in a second hello, to prove that it
   * knows the cluster's secret.
   */
  #challenge: string | undefined;
  #isProven = false;
  /** The last candidacy on this connection, and the flags of the last ping. */
  #candidacy: Candidacy | undefined;
  #pingFlags = 0;
  #inFlight = 0;
  /** The sizes of the large requests in flight, by their id. */
  readonly #largeRequests = new Map<number, number>();
  #isQueued = false;
  #stopping = false;
  #closed = false;
  readonly #running: RunningTime;
  readonly #acceptedMs: number;
  /** The running time at which bytes last arrived. */
  #heardMs = 0;
  /** The Raft messages being decoded were sent at this time or later, by this node's monotonic clock. */
  #dateMs = 0;

  constructor(
    connection: Connection,
    deps: PeersDependencies,
    flushQueue: FlushQueue,
    refusals: RefusalLog,
    events: IncomingPeerEvents,
  ) {
    this.#connection = connection;
    this.#deps = deps;
    this.#flushQueue = flushQueue;
    this.#refusals = refusals;
    this.#events = events;
    this.#output = new PeerOutput(deps.time.pauses.largeBytes, (bytes) => {
      if (this.#node !== undefined) events.sent(this.#node, bytes);
    });
    this.#writer = this.#output.writer;
    this.#output.reset(connection);
    this.#reads = new ForwardedReads(this, deps.env.clock, deps.limits);
    this.#deliver = (group, message) => deps.listener.received(group, message, this.#dateMs);
    this.#acceptedMs = deps.env.clock.nowMs();
    this.#running = new RunningTime(this.#acceptedMs, deps.limits.sweepGapMsMax);
  }

  get hello(): PeerHello | undefined {
    return this.#closed ? undefined : this.#hello;
  }

  get #node(): NodeId | undefined {
    return this.#hello?.node;
  }

  get unreadBytes(): number {
    return this.#output.queuedBytes;
  }

  /** The memory of the peer's requests and their responses. */
  get heldBytes(): number {
    let bytes = this.unreadBytes + this.#reader.bufferedBytes + this.#parts.announcedBytes;
    for (const size of this.#largeRequests.values()) bytes += size - LARGE_REQUEST_BYTES;
    return bytes + this.#inFlight * LARGE_REQUEST_BYTES;
  }

  /** Whether only a part of some frame has arrived. */
  get isWithinFrame(): boolean {
    return this.#reader.bufferedBytes + this.#parts.announcedBytes > 0;
  }

  received(bytes: Uint8Array): void {
    if (this.#closed) return;
    if (this.#node !== undefined) {
      this.#heardMs = this.#running.at(this.#deps.env.clock.nowMs());
      this.#events.heard(this.#node, bytes.length);
    }
    const outer = this.#deps.time.enter(WORK.peers);
    try {
      this.#reader.push(bytes);
      for (;;) {
        const frame = this.#closed ? undefined : this.#reader.next();
        if (frame === undefined) break;
        if (this.#node === undefined) this.#readHello(frame);
        else this.#read(frame, this.#node);
      }
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.#refuse(error.error, error.message);
    } finally {
      this.#deps.time.leave(outer);
    }
  }

  reply(requestId: number, response: ClientResponse, stream?: MessageStream): void {
    this.#inFlight--;
    this.#largeRequests.delete(requestId);
    if (this.#closed) return;
    const start = this.#writer.length;
    encodeResponse(this.#writer, response, requestId);
    if (this.#writer.length - start > LARGE_FRAME_BYTES_MAX) {
      this.#writer.truncate(start);
      const message = `a response between nodes may have at most ${LARGE_FRAME_BYTES_MAX} bytes`;
      encodeResponse(this.#writer, errorResponse("TOO_LARGE", message), requestId);
    }
    this.#output.assign(stream ?? streamOfResponse(this.#writer.length - start), start);
    this.#mark();
    this.#leaveIfDone();
  }

  /** Sends a gossip message at once, or drops it if too many bytes are already queued on the connection. */
  gossip(message: GossipMessage): void {
    if (!this.#closed) this.#output.gossip(message, this.#deps.limits.gossipQueuedBytesMax);
  }

  /**
   * Sends an unsolicited pong while this node is too busy to read pings, so that the peer does not consider
   * the connection dead.
   */
  keepAlive(): void {
    if (this.#closed) return;
    encodePeerPong(this.#writer, NO_PING, this.#deps.env.clock.wallMs());
    this.#send();
    this.#connection.writeQueued?.();
    this.#mark();
  }

  onFlush(): void {
    this.#isQueued = false;
    this.drained();
  }

  drained(): void {
    this.#send();
    if (!this.#closed) this.#reads.resume();
  }

  /** Called when the peer has closed its side of the connection. It expects no more responses. */
  ended(): void {
    this.#finish();
  }

  closed(): void {
    this.#closed = true;
    this.#output.reset();
    if (this.#node !== undefined) this.#events.left(this, this.#node);
  }

  sweep(nowMs: number): void {
    if (this.#closed) return;
    const { limits } = this.#deps;
    this.#reads.expire(nowMs);
    this.#running.tick(nowMs);
    if (this.#node !== undefined && this.#deps.time.pauses.excuses(this.#node))
      this.#heardMs = this.#running.at(nowMs);
    // Before the peer is admitted, the timeout runs from the start of the connection. Afterwards it runs from
    // the peer's last bytes, because even an idle peer sends pings.
    const silentMs =
      this.#node === undefined ? nowMs - this.#acceptedMs : this.#running.at(nowMs) - this.#heardMs;
    const silentMsMax = this.#node === undefined ? limits.peerHandshakeMsMax : limits.peerSilentMsMax;
    const reason =
      silentMs > silentMsMax
        ? `nothing was heard for ${Math.round(silentMs)} ms`
        : (this.#faultOfBacklog() ?? this.#faultOfProof());
    if (reason === undefined) return;
    this.#deps.env.log.warn("closed the connection of a silent or slow peer", {
      node: this.#node,
      remote: this.#connection.remote,
      reason,
    });
    this.#closed = true;
    this.#connection.destroy();
  }

  #faultOfBacklog(): string | undefined {
    const { replyBytesMax } = this.#deps.limits;
    const { ordinaryBytes } = this.#output;
    if (ordinaryBytes <= replyBytesMax) return undefined;
    return `${ordinaryBytes} bytes of responses wait to be read, at most ${replyBytesMax} may`;
  }

  /**
   * Returns a reason to close the connection if the peer never proved its identity, and proof is now
   * required. The cluster starts to require proof when its first user is created.
   */
  #faultOfProof(): string | undefined {
    return this.#node && validateProof(this.#deps, this.#node, this.#connection, this.#isProven);
  }

  /**
   * Refuses new requests, and closes the connection when the pending ones are answered. Raft messages still
   * arrive.
   */
  stop(): void {
    this.#stopping = true;
    this.#leaveIfDone();
  }

  /** Sends the buffered responses, and closes the connection. */
  leave(): void {
    this.#output.flushAll();
    this.#finish();
  }

  /** Closes the connection because the peer has opened a new one, or has left the cluster. */
  replace(): void {
    this.#closed = true;
    this.#connection.destroy();
  }

  #readHello(frame: Frame): void {
    const hello = expectHello(frame);
    if (this.#connection.encryption === undefined && this.#mustChallenge(hello)) return;
    const refusal = checkHello(this.#deps, hello, this.#connection, this.#isProven);
    if (refusal !== undefined) {
      this.#refuse(refusal.error, refusal.message);
      return;
    }
    if (this.#reader.bufferedBytes > 0) {
      throw new ProtocolError("BAD_REQUEST", "the peer sent data before the response to its hello");
    }
    this.#reader = new FrameReader(LARGE_FRAME_BYTES_MAX);
    this.#hello = hello;
    this.#output.admitted();
    encodeHello(this.#writer, this.#deps.hello());
    this.#send();
    this.#events.admitted(this, hello.node);
    this.#events.heard(hello.node, 0);
  }

  /**
   * Checks that the peer knows the cluster's secret, which takes two hellos:
   *
   * 1. For the first hello, sends a challenge and returns `true`. The caller must not admit the peer yet.
   * 2. For the second hello, checks the peer's answer to the challenge and returns `false`.
   *
   * If either node has no secret, returns `false` at once, and the peer stays unproven.
   */
  #mustChallenge({ node, challenge, proof }: PeerHello): boolean {
    const { env, secrets, self } = this.#deps;
    const known = secrets?.() ?? [];
    if (this.#challenge !== undefined) {
      this.#isProven = isProof(known, node, self, this.#challenge, proof ?? "");
      return false;
    }
    if (challenge === undefined || known.length === 0) return false;
    this.#challenge = newChallenge(env.random);
    const answer = proofOf(known[0]!, self, node, challenge);
    encodeChallenge(this.#writer, { challenge: this.#challenge, proof: answer });
    this.#send();
    return true;
  }

  /** Passes on what the last ping said. The peer announces every change in a ping. */
  #heardState(node: NodeId): void {
    if (this.#candidacy !== undefined) this.#deps.leading?.heard(node, this.#candidacy);
    this.#deps.damage?.heard(node, this.#pingFlags);
  }

  #read(frame: Frame, node: NodeId): void {
    switch (frame.type) {
      case PEER_TYPES.raft:
        this.#heardState(node);
        this.#dateMs = this.#events.dateOf(node, frame.requestId);
        decodeBundle(frame, node, this.#deps.self, this.#deliver);
        return;
      case PEER_TYPES.probe: {
        const terms = decodeProbe(frame).map((group) => this.#deps.listener.termOf(group));
        encodeTerms(this.#writer, frame.requestId, terms);
        // Reads wait for this answer, so it must not wait for the end of the turn.
        this.#send();
        return;
      }
      case PEER_TYPES.gossip:
        this.#deps.heardGossip(decodeGossip(frame, node, this.#deps.self));
        return;
      case PEER_TYPES.ping:
        if (frame.body.length > 0) this.#candidacy = decodeCandidacy(frame.body);
        this.#pingFlags = frame.flags;
        this.#heardState(node);
        this.#deps.time.pauses.heard(node, (frame.flags & FLAG_PAUSING) !== 0);
        this.isServing = (frame.flags & FLAG_SERVING) !== 0;
        encodePeerPong(this.#writer, frame.requestId, this.#deps.env.clock.wallMs());
        this.#mark();
        return;
      case PEER_TYPES.replicas:
        this.#deps.heardReplica(node, frame.body);
        return;
      case PEER_TYPES.part: {
        this.#deps.time.pauses.expect(this.#parts.lengthOf(frame));
        const whole = this.#parts.add(frame);
        if (whole !== undefined) this.#read(whole, node);
        return;
      }
      case PEER_TYPES.report:
        this.#deps.listener.reported(decodeReports(frame));
        return;
      case RESPONSE_TYPES.error:
        this.#refusedBy(frame, node);
        return;
      default:
        this.#execute(frame);
    }
  }

  #execute(frame: Frame): void {
    if ((frame.flags & FLAG_FORWARDED) === 0) {
      throw new ProtocolError("BAD_REQUEST", `a frame of type ${frame.type} is not marked as forwarded`);
    }
    this.#inFlight++;
    if (this.#inFlight > this.#deps.limits.peerForwardsMax) {
      this.#answerError(
        frame.requestId,
        "OVERLOADED",
        `too many requests of ${this.#node} are pending; try again`,
      );
      return;
    }
    if (this.#stopping) {
      this.#answerError(
        frame.requestId,
        "SHUTTING_DOWN",
        `${this.#deps.self} is stopping and has not executed the request; try again`,
      );
      return;
    }
    let request: ClientRequest;
    try {
      request = decodeForwarded(frame, this.#node!);
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.#answerError(frame.requestId, error.error, error.message);
      return;
    }
    const { flags, requestId } = frame;
    const routing = (flags & FLAG_RELAY) === 0 ? "redirect" : "relay";
    if (frame.body.length > LARGE_REQUEST_BYTES) this.#largeRequests.set(requestId, frame.body.length);
    if (isDeferrable(request))
      this.#reads.run(request, (read, sink) => this.#dispatch(read, sink, requestId, routing));
    else this.#dispatch(request, isWrite(request) ? this.#ordered : this, requestId, routing);
  }

  #dispatch(request: ClientRequest, sink: ReplySink, requestId: number, routing: Routing): void {
    try {
      this.#deps.handler.execute(request, sink, requestId, routing);
    } catch (error) {
      sink.reply(requestId, failureResponse(error, this.#deps.env.log));
    }
  }

  #answerError(requestId: number, error: ErrorName, message: string): void {
    this.#ordered.reply(requestId, { kind: "error", error, message, leader: undefined });
  }

  /** Handles the error with which the peer refuses this node's hello. */
  #refusedBy(frame: Frame, node: NodeId): void {
    const response = decodeResponse(frame);
    if (response.kind !== "error") return;
    this.#finish();
    this.#deps.refused(node, response.error, response.message);
  }

  #refuse(error: ErrorName, message: string): void {
    const facts = { node: this.#node, remote: this.#connection.remote, error, reason: message };
    // A starting node briefly refuses all peers with UNAVAILABLE, which deserves no warning.
    if (error === "UNAVAILABLE") this.#deps.env.log.debug("refused a peer for now", facts);
    else this.#refusals.warn("refused a peer", facts);
    encodeResponse(this.#writer, { kind: "error", error, message, leader: undefined }, 0);
    this.#send();
    this.#finish();
  }

  #leaveIfDone(): void {
    if (!this.#stopping || this.#closed || this.#inFlight > 0) return;
    if (this.#node !== undefined) {
      // Tell the peer that this node is stopping. Every executed request has been answered by now, so the
      // peer can safely retry the rest elsewhere. This message must not pass those responses.
      this.#output.flushAll();
      const message = `${this.#deps.self} is stopping`;
      encodeResponse(this.#writer, { kind: "error", error: "SHUTTING_DOWN", message, leader: undefined }, 0);
    }
    this.leave();
  }

  #send(): void {
    if (this.#closed) return;
    this.#output.flush();
    if (this.#output.canContinue) this.#mark();
  }

  #finish(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#connection.finish();
  }

  #mark(): void {
    if (this.#isQueued) return;
    this.#isQueued = true;
    this.#flushQueue.add(this);
  }
}

/** A response waits only behind others of a similar length. */
function streamOfResponse(bytes: number): MessageStream {
  if (bytes <= SHORT_RESPONSE_BYTES) return "shortResponses";
  return bytes <= MEDIUM_RESPONSE_BYTES ? "mediumResponses" : "longResponses";
}
