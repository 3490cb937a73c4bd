/**
 * Gossip messages. `gossip-codec.ts` turns them into frames and back; `src/gossip` sends and handles them.
 *
 * There are three kinds of facts, and a newer fact replaces an older one in whatever order they arrive. So
 * nodes that have received the same facts have the same view.
 */
import type { NodeId, ShardId, Term } from "../ids.ts";

/** Of two facts with the same incarnation, the one whose state comes later in this list wins. */
export const MEMBER_STATES = ["alive", "suspect", "dead", "left"] as const;
/**
 * `alive`: the node answers; `suspect`: it did not answer a ping, and has some time to refute that; `dead`:
 * it did not refute it; `left`: it announced that it stops.
 */
export type MemberState = (typeof MEMBER_STATES)[number];

/** The state of a node. The node refutes a suspicion by raising its incarnation, which no other node does. */
export interface MemberFact {
  readonly node: NodeId;
  readonly state: MemberState;
  readonly incarnation: number;
  /** The nodes that suspect it independently; empty in the other states. */
  readonly suspectedBy: readonly NodeId[];
}

export const DISK_STATES = ["ok", "full"] as const;

/** A node's load and resources. */
export interface NodeLoad {
  /** The number of shards that it holds, and how many of them it leads. */
  readonly shards: number;
  readonly leaders: number;
  /** The size of its tables and memtables. */
  readonly dataBytes: number;
  readonly requestsPerSecond: number;
  /** `full`: it accepts no writes. */
  readonly disk: (typeof DISK_STATES)[number];
  /** When its process started, in milliseconds since the Unix epoch, by its own clock. */
  readonly startedAtMs: number;
  /** Of Flotilla; at most 64 characters. */
  readonly version: string;
}

/**
 * A node's report of its load. The newer one has the higher incarnation or, with the same incarnation, the
 * higher version.
 */
export interface LoadFact {
  readonly node: NodeId;
  readonly incarnation: number;
  readonly version: number;
  readonly load: NodeLoad;
}

/** A shard's leader, as it announced itself. There is one leader per term, so the higher term is newer. */
export interface LeaderHint {
  readonly shard: ShardId;
  readonly term: Term;
  readonly leader: NodeId;
}

export interface GossipFacts {
  readonly members: readonly MemberFact[];
  readonly loads: readonly LoadFact[];
  readonly leaders: readonly LeaderHint[];
}

/** `from` and `to` are implied by the connection on the wire. */
interface Envelope extends GossipFacts {
  readonly from: NodeId;
  readonly to: NodeId;
  /** The sender's incarnation. */
  readonly incarnation: number;
}

/** Asks the receiver for an `ack` with the same sequence number. */
export interface GossipPing extends Envelope {
  readonly kind: "ping";
  readonly sequence: number;
}
/** Answers a ping. Also answers a `pingRequest`, if its target has answered. */
export interface GossipAck extends Envelope {
  readonly kind: "ack";
  readonly sequence: number;
}
/**
 * Answers a `pingRequest` whose target has not answered. It shows that the silence is not the fault of the
 * sender's network.
 */
export interface GossipNack extends Envelope {
  readonly kind: "nack";
  readonly sequence: number;
}
/** Asks the receiver to ping `target`, and to forward its ack. */
export interface GossipPingRequest extends Envelope {
  readonly kind: "pingRequest";
  readonly sequence: number;
  readonly target: NodeId;
}
/** A part of all facts that the sender knows. `ask`: the receiver should send its own facts. */
export interface GossipSync extends Envelope {
  readonly kind: "sync";
  readonly ask: boolean;
}

export type GossipMessage = GossipPing | GossipAck | GossipNack | GossipPingRequest | GossipSync;
