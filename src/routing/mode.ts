import type { ParticipantRequest } from "../../protocol/client/participant-requests.ts";
import type { ReplySink } from "../../protocol/client/request-handler.ts";
import { errorResponse } from "../../protocol/errors.ts";
import type { NodeId, ShardId } from "../../protocol/ids.ts";
import type { ClientResponse, ErrorResponse, ReadRequest, WriteRequest } from "../../protocol/messages.ts";
import type { ShardRange } from "../../protocol/shard-range.ts";

/** A request for the data of one shard. */
export type ShardRequest = WriteRequest | ReadRequest | ParticipantRequest;

export type Forward = (shard: ShardId, request: ShardRequest, sink: ReplySink, requestId: number) => void;

/** The router serves scans of this node's snapshots, so a mode only gets scans of missing ones. */
export const SNAPSHOT_GONE = errorResponse(
  "SNAPSHOT_GONE",
  "the snapshot has expired, or the shard's leader has changed",
);

/**
 * How a keyspace is replicated. `Forwarder` asks the mode which node should execute a request, and has the
 * mode execute it on that node. Each keyspace has one mode; `raft-mode.ts` is the `raft` one.
 */
export interface Mode {
  /** The shards whose requests go to the same node as those of `shard`, as far as this node knows. */
  groupOf(shard: ShardId): ShardRange;
  /** The node to send the shard's requests to, as far as this node knows; `undefined`: there is none now. */
  nodeFor(shard: ShardId): NodeId | undefined;
  /** While `nodeFor` names no node: one that may know more, and can pass requests on. */
  relayFor(shard: ShardId): NodeId | undefined;
  /**
   * Learns that `node` refused a request for the shard; `hint` is the node that it named instead, if it named
   * one.
   */
  refused(shard: ShardId, node: NodeId, hint: NodeId | undefined): void;
  /**
   * The answer, if this node has it at hand and needs to ask no other node. Borrowed until the next call into
   * the engine.
   */
  answerAtOnce(shard: ShardId, request: ShardRequest): ClientResponse | undefined;
  /**
   * Whether this node can complete the request by itself, so that it never has to be sent to another node.
   */
  canAnswerHere(shard: ShardId, request: ShardRequest): boolean;
  /**
   * Executes the request on this node. If another node must do that, the answer is NOT_LEADER. After
   * NOT_LEADER, UNAVAILABLE and SHUTTING_DOWN nothing was done, so the request may be sent again.
   * `forward` takes the request back, if this node turns out to be unable to complete it.
   */
  execute(shard: ShardId, request: ShardRequest, sink: ReplySink, requestId: number, forward?: Forward): void;
  /**
   * Called before a request goes to another node. Returns the limit that it has given to this attempt, if any
   * (`protocol/client/causal-clock.ts`).
   */
  sending(request: ShardRequest, shard: ShardId): number | undefined;
  /** Called with that node's answer, or with an error in place of an answer that will not come. */
  answered(limit: number | undefined, response: ClientResponse): void;
  /** Whether the request must be sent in a session of this node, so that a retry cannot apply it twice. */
  needsSession(shard: ShardId, request: ShardRequest): boolean;
  /** Without a leader, a node completes its requests even after `nodeFor` has moved on to another node. */
  readonly hasLeader: boolean;
  /** The answer to a request that waited too long for `nodeFor` to name a node. */
  unavailable(shard: ShardId): ErrorResponse;
}
