/**
 * A request whose keys may belong to several groups goes to the coordinator, which is the leader of shard 0.
 * Its stamp belongs to a session of that shard. On the wire, a frame of the type `COORDINATED` holds the
 * request's own type and body, so earlier versions refuse it.
 */
import { type ShardId, shardId } from "../ids.ts";
import type { Batch, Call, Query } from "./data-messages.ts";
import type { TransactionRequest } from "./transaction-messages.ts";

export const COORDINATED = 92;
export const COORDINATOR_SHARD: ShardId = shardId(0);

/** The requests that can use several keys atomically. */
export type AtomicRequest = Batch | TransactionRequest | Call | Query;

export function isAtomicRequest(request: { readonly kind: string }): request is AtomicRequest {
  const { kind } = request;
  return kind === "batch" || kind === "transaction" || kind === "call" || kind === "query";
}

export function isCoordinated(request: object): boolean {
  return (request as { readonly isCoordinated?: true }).isCoordinated === true;
}

/** A copy of `request` for the coordinator. */
export function coordinated<Request extends { readonly kind: AtomicRequest["kind"] }>(
  request: Request,
): Request {
  return { ...request, isCoordinated: true };
}

/**
 * The coordinator's batches, and the pipelines that nodes send to it, end at this weight. A larger batch
 * would lock keys for steps that do not fit into its log record.
 */
export const BATCH_WEIGHT_MAX = 512 * 1024;
const KEY_WEIGHT = 80;

/** About the size of the log record of steps with so many bytes and declared keys. */
export function weightOf(bytes: number, keys: number): number {
  return bytes + KEY_WEIGHT * keys;
}
