/** What the connections to other nodes need from the node. */

import type { RequestHandler } from "../../protocol/client/request-handler.ts";
import type { ErrorName } from "../../protocol/errors.ts";
import type { NodeId } from "../../protocol/ids.ts";
import type { Candidacy } from "../../protocol/peer/candidacy.ts";
import type { GossipMessage } from "../../protocol/peer/gossip-messages.ts";
import type { PeerHello } from "../../protocol/peer/peer-messages.ts";
import type { PeerListener } from "../../protocol/peer/peer-network.ts";
import type { Env } from "../env/env.ts";
import type { ServerLimits } from "../net/limits.ts";
import type { TimeBudget } from "../time/time-budget.ts";

export interface PeersDependencies {
  readonly env: Pick<Env, "clock" | "random" | "transport" | "log">;
  readonly time: TimeBudget;
  readonly self: NodeId;
  /** The other nodes and their addresses, the most likely one first. Call `membersChanged` after a change. */
  readonly addresses: ReadonlyMap<NodeId, readonly PeerAddress[]>;
  /** The hello of this node, for each handshake. */
  readonly hello: () => PeerHello;
  /** Checks the hello of a node in `addresses`; `undefined` admits it. */
  readonly admit: (hello: PeerHello) => Refusal | undefined;
  /** Why a node that is not in `addresses` can't connect, or can't yet. */
  readonly refusalOfUnknown: (hello: PeerHello) => Refusal;
  /** `node` has admitted this node, which may still refuse it. */
  readonly wasAdmittedBy: (node: NodeId) => void;
  /** `node` has refused this node. Attempts to connect go on until `stop`. */
  readonly refused: (node: NodeId, error: ErrorName, message: string) => void;
  readonly listener: PeerListener;

  readonly heardGossip: (message: GossipMessage) => void;
  /**
   * Messages of leaderless keyspaces have come. The body is borrowed. Throws `ProtocolError` if they are
   * malformed.
   */
  readonly heardReplica: (from: NodeId, body: Uint8Array) => void;
  /** `node` has answered a ping of the time `askedMs` with its wall clock. */
  readonly heardClock?: (node: NodeId, wallMs: number, askedMs: number) => void;
  /** This node's candidacy, which must stay the same object until it changes; and those of the others. */
  readonly leading?: {
    readonly own: () => Candidacy | undefined;
    readonly heard: (node: NodeId, candidacy: Candidacy) => void;
  };
  /** The same for `FLAG_DAMAGED` and `FLAG_WANTS_REBUILD`. `heard` gets all flags of the last ping. */
  readonly damage?: {
    readonly flags: (to: NodeId) => number;
    readonly heard: (node: NodeId, flags: number) => void;
  };
  /** Connect only with TLS. Without it, nodes connect with TLS if both take it. */
  readonly requiresTls?: () => boolean;
  /** Why `node` at this IP address must prove its identity, or `undefined` if it need not. */
  readonly validateUnproven: (node: NodeId, ip: string) => string | undefined;
  /**
   * The secrets of the cluster, the one in use first: with them, nodes without certificates prove their
   * identity.
   */
  readonly secrets?: (() => readonly string[]) | undefined;
  /** Executes the requests that peers forward. */
  readonly handler: RequestHandler;
  readonly limits: ServerLimits;
}

export interface PeerAddress {
  readonly host: string;
  readonly port: number;
}

/** Why a peer is not admitted. */
export interface Refusal {
  readonly error: ErrorName;
  readonly message: string;
}
