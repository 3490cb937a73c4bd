import type { ReplySink } from "../client/request-handler.ts";
import type { GroupId, NodeId, Term } from "../ids.ts";
import type { ClientRequest } from "../messages.ts";
import type { GossipMessage } from "./gossip-messages.ts";
import type { ConfigurationReport, GroupMessage } from "./peer-messages.ts";

/**
 * A sequence of messages to one peer that stay in order. Messages of different streams may pass each other.
 * The stream of a group has its appends and snapshots.
 */
export type MessageStream =
  | GroupId
  | ReplicaStream
  | "requests"
  | "pops"
  | "reads"
  | "writeResponses"
  | "shortResponses"
  | "mediumResponses"
  | "longResponses";
/** The streams of leaderless keyspaces. */
export type ReplicaStream = "replicaMessages" | "largeRecords";

/** The other nodes, as shards use them. `src/peers/peers.ts` implements it. */
export interface PeerNetwork {
  /** Queues a message for `message.to`. It is dropped if there is no connection, or if too much is queued. */
  send(group: GroupId, message: GroupMessage): void;
  /**
   * Sends the queued messages, with one frame and one system call for each peer. Called once per turn of the
   * event loop.
   */
  flush(): void;
  /** Sends the queued messages and a ping to every peer, so that none of them finds this node silent. */
  keepAlive(): void;
  /**
   * Sends a request to `node`. If the connection breaks or the deadline passes, the answer is TIMEOUT
   * (writes) or UNAVAILABLE. `isRelayed`: if `node` can't execute it, it passes the request on to the leader
   * that it knows.
   */
  forward(
    node: NodeId,
    request: ClientRequest,
    sink: ReplySink,
    requestId: number,
    isRelayed?: boolean,
  ): void;
  /**
   * Sends messages of leaderless keyspaces to `node` at the end of the turn. They are lost if there is no
   * connection, or too much is queued.
   */
  sendToReplica(node: NodeId, body: Uint8Array, stream: ReplicaStream): void;
  /** The bytes that wait to be sent to `node`: all of them, or those that `stream` has had to queue. */
  queuedBytes(node: NodeId, stream?: MessageStream): number;
  /** The shortest recent round trip to `node`, or `undefined` if it is not known. */
  roundTripMs(node: NodeId): number | undefined;
  /**
   * Asks `node` at once for its terms in `groups`. The answer, if any, goes to `PeerListener.heardTerms`.
   * Returns `false` if there is no connection, or too much is queued.
   */
  probe(node: NodeId, id: number, groups: readonly GroupId[]): boolean;
  /** Reports the members of shards to `node`. The report is lost if there is no connection. */
  report(node: NodeId, reports: readonly ConfigurationReport[]): void;
  /**
   * How long this node has run without hearing from `node`. Its own stalls do not count. Each call makes
   * pings to `node` more frequent for a while, so the result is accurate only if this is called several times
   * a second.
   */
  silentMs(node: NodeId): number;
  /**
   * For how long a short message from `node` may have been on its way. That is infinite while a long frame
   * arrives. With `isAnswer`, it includes the way of the message that `node` answers.
   */
  lagMs(node: NodeId, isAnswer: boolean): number;
  /** The time since a message from `node` has arrived. Unlike `silentMs`, it causes no pings. */
  unheardMs(node: NodeId): number;
}

/** What a sender of bulk data needs to know about its links. */
export type PeerLinks = Pick<PeerNetwork, "queuedBytes" | "roundTripMs">;

/** The other nodes, as gossip uses them. */
export interface GossipNetwork {
  /**
   * Sends a message to `message.to` at once, on the one of its two connections that has little queued. If
   * neither has, the message is dropped, since it would arrive too late to be useful.
   */
  gossip(message: GossipMessage): void;
}

/** Receives messages and events from the network. */
export interface PeerListener {
  /**
   * Called for each message of a frame in order, in one turn of the event loop. The message was sent at
   * `sentMs` of this node's clock or later; negative infinity: that is not known.
   */
  received(group: GroupId, message: GroupMessage, sentMs: number): void;
  /** A peer reports the members of the shards that it leads. */
  reported(reports: readonly ConfigurationReport[]): void;
  /** The answer to a peer's probe: the term of this node's replica, or 0 if none may confirm a leader. */
  termOf(group: GroupId): Term;
  heardTerms(from: NodeId, id: number, terms: readonly Term[]): void;
  connected(node: NodeId): void;
  /** May be repeated without a `connected` in between. */
  disconnected(node: NodeId): void;
}
