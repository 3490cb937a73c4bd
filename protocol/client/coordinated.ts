/**
 * A request whose keys may belong to several groups goes to the coordinator, which is the leader of shard 0.
 * Shard 0 therefore also holds the session that deduplicates the request's retries.
 *
 * On the wire, the request is wrapped in a frame of the type `COORDINATED`. Versions without a coordinator
 * refuse that frame type.
 */
import { type ShardId, shardId } from "../ids.ts";
import type { Batch, Call, Query } from "./data-messages.ts";
import type { TransactionRequest } from "./transaction-messages.ts";

export const COORDINATED = 92;
export const COORDINATOR_SHARD: ShardId = shardId(0);

export type AtomicRequest = Batch | TransactionRequest | Call | Query;

export function isAtomicRequest(request: { readonly kind: string }): request is AtomicRequest {
  const { kind } = request;
  return kind === "batch" || kind === "transaction" || kind === "call" || kind === "query";
}

/** Returns a copy of `request` that is marked to be routed to the coordinator. */
export function coordinated<Request extends { readonly kind: AtomicRequest["kind"] }>(
  request: Request,
): Request {
  return { ...request, isCoordinated: true };
}

/**
 * The coordinator stops adding requests to a batch once the batch's log record would have about this many
 * bytes. More requests would lock their keys in vain, because their writes would not fit into the record. The
 * same limit applies to a pipeline that is sent to the coordinator.
 */
export const BATCH_WEIGHT_MAX = 512 * 1024;
const KEY_WEIGHT = 80;

/**
 * Estimates the size of the log record for steps that have `bytes` bytes and declare `keys` keys in total.
 */
export function weightOf(bytes: number, keys: number): number {
  return bytes + KEY_WEIGHT * keys;
}
