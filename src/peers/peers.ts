/**
 * The connections to the other nodes. Every node connects to every other one, so each pair has two
 * connections. Over its outgoing connection (`outgoing-peer.ts`) a node sends Raft messages and forwards
 * requests. Over an incoming one (`incoming-peer.ts`) it receives them, and replies. So each node monitors
 * and reopens the connection on which it sends, and two nodes that connect to each other simultaneously need
 * not agree on which connection to keep. Gossip uses either connection.
 */

import type { ReplySink } from "../../protocol/client/request-handler.ts";
import { errorResponse } from "../../protocol/errors.ts";
import type { GroupId, NodeId } from "../../protocol/ids.ts";
import type { ClientRequest, QueueStatus } from "../../protocol/messages.ts";
import type { GossipMessage } from "../../protocol/peer/gossip-messages.ts";
import type { ConfigurationReport, GroupMessage, PeerHello } from "../../protocol/peer/peer-messages.ts";
import type {
  GossipNetwork,
  MessageStream,
  PeerNetwork,
  ReplicaStream,
} from "../../protocol/peer/peer-network.ts";
import type { Connection, Timer } from "../env/env.ts";
import { assert } from "../lib/assert.ts";
import { FlushQueue } from "../net/flush-queue.ts";
import { assertServerLimits } from "../net/limits.ts";
import { RefusalLog } from "../net/refusal-log.ts";
import type { PeerAcceptor, ServerConnection } from "../net/server-connection.ts";
import { Duplicates } from "./duplicates.ts";
import { IncomingPeer } from "./incoming-peer.ts";
import { OutgoingPeer, type OutgoingStatus } from "./outgoing-peer.ts";
import type { PeersDependencies, Refusal } from "./peers-dependencies.ts";

export interface Peers extends PeerNetwork, GossipNetwork, PeerAcceptor {
  start(): void;
  /** Connects to the new nodes in `addresses`, and disconnects from those that are gone. */
  membersChanged(): void;
  /** Closes all connections. Pending forwarded requests get an error, as after a lost connection. */
  stop(): void;
  /** The state of each outgoing connection, sorted by node id. */
  status(): OutgoingStatus[];
  /** The longest send queue (in bytes) and the most unanswered forwarded requests of any one peer. */
  readonly queues: readonly QueueStatus[];
  /** The memory of the queues to all peers, and of the requests that they have forwarded. */
  readonly heldBytes: number;
  /** Pings all connected nodes now. */
  ping(): void;
  /** Tells all nodes, including those that connect later, whether this node is ready for clients. */
  setServing(isServing: boolean): void;
  /**
   * Whether `node`, which may be this one, has said on its current connection that it is ready for clients.
   */
  isServing(node: NodeId): boolean;
  isConnected(node: NodeId): boolean;
  /** The handshake message (hello) of `node`, or `undefined` if it is not connected. */
  helloOf(node: NodeId): PeerHello | undefined;
  /**
   * Whether `node` is connected, and has proven its identity with a certificate or with the cluster's secret.
   */
  isProven(node: NodeId): boolean;
  /** Raft messages that were dropped because a peer was not connected, or its queue was full. */
  readonly droppedMessages: number;
}

export function createPeers(deps: PeersDependencies): Peers {
  assertServerLimits(deps.limits);
  assert(!deps.addresses.has(deps.self), `${deps.self} can't be its own peer`);
  return new PeerSet(deps);
}

class PeerSet implements Peers {
  readonly #deps: PeersDependencies;
  readonly #refusals: RefusalLog;
  readonly #flushQueue: FlushQueue;
  readonly #outgoing = new Map<NodeId, OutgoingPeer>();
  #droppedByClosed = 0;
  #isStarted = false;
  #isServing = false;
  /** The newest incoming connection of each node. */
  readonly #incoming = new Map<NodeId, IncomingPeer>();
  #sweepTimer: Timer | undefined;

  constructor(deps: PeersDependencies) {
    const duplicates = new Duplicates(deps.env.clock);
    const admit = (hello: PeerHello): Refusal | undefined => {
      const [incoming, outgoing] = [this.#incoming.get(hello.node)?.hello, this.#outgoing.get(hello.node)];
      return duplicates.validate(hello, { incoming, outgoing }) ?? deps.admit(hello);
    };
    this.#deps = { ...deps, admit };
    this.#refusals = new RefusalLog(deps.env);
    this.#flushQueue = new FlushQueue(deps.env.clock, deps.time);
    this.membersChanged();
  }

  membersChanged(): void {
    const { addresses } = this.#deps;
    for (const [node, peer] of this.#outgoing) {
      const current = addresses.get(node);
      if (current === undefined || peer.useAddresses(current)) continue;
      // The peer has a new address. Close the connection to the old one; the loop below connects to the new
      // one.
      this.#outgoing.delete(node);
      this.#droppedByClosed += peer.droppedMessages;
      peer.stop();
    }
    for (const node of [...addresses.keys()].sort()) {
      if (this.#outgoing.has(node)) continue;
      const peer = new OutgoingPeer(node, addresses.get(node)!, this.#deps, this.#flushQueue);
      this.#outgoing.set(node, peer);
      peer.setServing(this.#isServing);
      if (this.#isStarted) peer.start();
    }
    for (const [node, peer] of this.#outgoing) {
      if (addresses.has(node)) continue;
      this.#outgoing.delete(node);
      this.#droppedByClosed += peer.droppedMessages;
      peer.stop();
      this.#incoming.get(node)?.replace();
      this.#incoming.delete(node);
    }
  }

  start(): void {
    this.#isStarted = true;
    for (const peer of this.#outgoing.values()) peer.start();
    this.#scheduleSweep();
  }

  stop(): void {
    this.#isStarted = false;
    this.#sweepTimer?.cancel();
    for (const peer of this.#outgoing.values()) peer.stop();
    for (const incoming of this.#incoming.values()) incoming.leave();
  }

  status(): OutgoingStatus[] {
    const nowMs = this.#deps.env.clock.nowMs();
    const nodes = [...this.#outgoing.keys()].sort();
    return nodes.map((node) => this.#outgoing.get(node)!.status(nowMs));
  }

  get heldBytes(): number {
    let bytes = 0;
    for (const peer of this.#outgoing.values()) bytes += peer.queuedBytes();
    for (const peer of this.#incoming.values()) bytes += peer.heldBytes;
    return bytes;
  }

  get queues(): readonly QueueStatus[] {
    const { limits } = this.#deps;
    let [bytes, requests] = [0, 0];
    for (const peer of this.#outgoing.values()) {
      bytes = Math.max(bytes, peer.queuedBytes());
      requests = Math.max(requests, peer.forwards);
    }
    return [
      { name: "peerMessages", unit: "bytes", used: bytes, max: limits.peerQueuedBytesMax },
      { name: "peerForwards", unit: "requests", used: requests, max: limits.peerForwardsMax },
    ];
  }

  get droppedMessages(): number {
    let sum = this.#droppedByClosed;
    for (const peer of this.#outgoing.values()) sum += peer.droppedMessages;
    return sum;
  }

  send(group: GroupId, message: GroupMessage): void {
    // Drop the message if this node does not know the receiver's address, as when the receiver has just
    // joined or left the cluster.
    const peer = this.#outgoing.get(message.to);
    if (peer === undefined) this.#droppedByClosed++;
    else peer.send(group, message);
  }

  flush(): void {
    for (const peer of this.#outgoing.values()) peer.flush();
  }

  keepAlive(): void {
    for (const peer of this.#outgoing.values()) peer.keepAlive();
    for (const incoming of this.#incoming.values()) incoming.keepAlive();
  }

  forward(node: NodeId, request: ClientRequest, sink: ReplySink, requestId: number, isRelayed = false): void {
    const peer = this.#outgoing.get(node);
    if (peer === undefined) {
      sink.reply(requestId, errorResponse("UNAVAILABLE", `this node has no connection to ${node}`));
    } else peer.forward(request, sink, requestId, isRelayed);
  }

  probe(node: NodeId, id: number, groups: readonly GroupId[]): boolean {
    return this.#outgoing.get(node)?.probe(id, groups) === true;
  }

  gossip(message: GossipMessage): void {
    const isSent = this.#outgoing.get(message.to)?.gossip(message) ?? false;
    if (!isSent) this.#incoming.get(message.to)?.gossip(message);
  }

  sendToReplica(node: NodeId, body: Uint8Array, stream: ReplicaStream): void {
    this.#outgoing.get(node)?.sendToReplica(body, stream);
  }

  queuedBytes(node: NodeId, stream?: MessageStream): number {
    return this.#outgoing.get(node)?.queuedBytes(stream) ?? 0;
  }

  roundTripMs(node: NodeId): number | undefined {
    return this.#outgoing.get(node)?.roundTripMs;
  }

  report(node: NodeId, reports: readonly ConfigurationReport[]): void {
    this.#outgoing.get(node)?.report(reports);
  }

  ping(): void {
    for (const peer of this.#outgoing.values()) peer.ping();
  }

  setServing(isServing: boolean): void {
    this.#isServing = isServing;
    for (const peer of this.#outgoing.values()) peer.setServing(isServing);
  }

  isServing(node: NodeId): boolean {
    return node === this.#deps.self ? this.#isServing : this.#incoming.get(node)?.isServing === true;
  }

  unheardMs(node: NodeId): number {
    return this.#outgoing.get(node)?.unheardMs ?? Number.POSITIVE_INFINITY;
  }

  lagMs(node: NodeId, isAnswer: boolean): number {
    const outgoing = this.#outgoing.get(node);
    if (outgoing === undefined || this.#incoming.get(node)?.isWithinFrame) return Number.POSITIVE_INFINITY;
    return isAnswer ? outgoing.unansweredMs : outgoing.unheardMs;
  }

  isConnected(node: NodeId): boolean {
    return this.#outgoing.get(node)?.isConnected === true;
  }

  helloOf(node: NodeId): PeerHello | undefined {
    return this.#outgoing.get(node)?.hello;
  }

  isProven(node: NodeId): boolean {
    return this.#outgoing.get(node)?.isProven === true;
  }

  silentMs(node: NodeId): number {
    return this.#outgoing.get(node)?.silentMs ?? Number.POSITIVE_INFINITY;
  }

  accept(connection: Connection): ServerConnection {
    let hasLateMessages = false;
    return new IncomingPeer(connection, this.#deps, this.#flushQueue, this.#refusals, {
      admitted: (incoming, node) => {
        // A peer opens only one connection to this node. If it connects again, its previous connection is
        // dead.
        this.#incoming.get(node)?.replace();
        this.#incoming.set(node, incoming);
        this.#outgoing.get(node)?.dates.reset();
        this.#outgoing.get(node)?.connectNow();
      },
      heard: (node, bytes) => this.#outgoing.get(node)?.heard(bytes),
      sent: (node, bytes) => {
        const outgoing = this.#outgoing.get(node);
        if (outgoing !== undefined) outgoing.traffic.sentBytes += bytes;
      },
      dateOf: (node, header) => {
        const outgoing = this.#outgoing.get(node);
        hasLateMessages = outgoing?.isConnected === false;
        return outgoing?.dates.received(header) ?? Number.NEGATIVE_INFINITY;
      },
      left: (incoming, node) => {
        if (this.#incoming.get(node) !== incoming) return;
        this.#incoming.delete(node);
        this.#deps.time.pauses.heard(node, false);
        // Report the loss of the peer a second time. The first report, when the outgoing connection broke,
        // started elections in the groups that the peer led. But late messages on this incoming connection
        // may have made the peer seem alive, and cancelled those elections.
        if (hasLateMessages && this.#isStarted && !this.isConnected(node))
          this.#deps.listener.disconnected(node);
      },
    });
  }

  #scheduleSweep(): void {
    this.#sweepTimer = this.#deps.env.clock.timer(this.#deps.limits.sweepMs, () => {
      this.#scheduleSweep();
      for (const peer of this.#outgoing.values()) peer.sweep();
    });
  }
}
