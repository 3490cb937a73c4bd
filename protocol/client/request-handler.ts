import type { ErrorName } from "../errors.ts";
import type { ShardId } from "../ids.ts";
import type { Call, ClientRequest, ClientResponse, Get } from "../messages.ts";
import type { DirectQuery } from "./direct-query.ts";

/**
 * Receives the answers to requests. There is one for each connection, so that a request needs no closure. The
 * response and its bytes are borrowed during the call. Each request is answered exactly once, unless its
 * connection closes first.
 */
export interface ReplySink {
  reply(requestId: number, response: ClientResponse): void;
  /**
   * The sender awaits each write's response before it sends a write that must follow it. So a retry cannot
   * reorder its writes.
   */
  readonly ordersWrites?: boolean;
  /**
   * The sender repeats a read that has failed with `RESPONSE_DROPPED`, once it has memory for the response.
   */
  readonly defersReads?: boolean;
  /**
   * Asked before a waiting request is sent. `true`: its client has left, and the request fails instead.
   * `isDelayed`: it has waited for a leader. Other requests may come from a client that does not wait for
   * responses, but expects its writes to be applied. `mayHaveRun`: the outcome of an earlier attempt is
   * unknown.
   */
  withdraws?(requestId: number, isDelayed: boolean, mayHaveRun?: boolean): boolean;
  /**
   * Asked before a write with an unknown outcome fails with TIMEOUT. `true`: its client prefers to wait for
   * the outcome, so the node keeps trying to learn it.
   */
  isPatient?(requestId: number): boolean;
  /**
   * Asked when a write in this node's session of `shard` fails with TIMEOUT. Returns a fence if the sender
   * must learn when that write can no longer be applied.
   */
  fence?(shard: ShardId): Fence | undefined;
}

/** An empty call that takes over the sequence number of a write, and the receiver of its response. */
export interface Fence extends ReplySink {
  readonly request: Call;
}

/**
 * Executes requests. The caller must not change a request's bytes before the answer. Answers come in any
 * order, during the call or in a later turn of the event loop.
 */
export interface RequestHandler {
  execute(request: ClientRequest, sink: ReplySink, requestId: number, routing: Routing): void;
  /**
   * The answer to a read of one key, if it is at hand. Borrowed until the next call. `undefined`, or no such
   * method: use `execute`, unless the request's `waiter` has begun to wait.
   */
  answerAtOnce?(request: Get | DirectQuery): ClientResponse | undefined;
  /**
   * Counts an error that a client receives. Connections report errors, so that successful requests cost
   * nothing.
   */
  countError?(error: ErrorName): void;
}

/**
 * What a node does with a request that another node must execute. `forward`: it sends the request there
 * (Redis clients), and waits while there is no leader. `redirect`: it answers NOT_LEADER and names the leader
 * (binary protocol, and requests that were already forwarded). `relay`: it passes the request on if it knows
 * a leader, for a node that does not reach one.
 */
export type Routing = "forward" | "redirect" | "relay";
