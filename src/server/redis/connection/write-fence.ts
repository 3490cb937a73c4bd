/**
 * Keeps a write that has got TIMEOUT from overwriting the later writes of its connection.
 *
 * For example, `SET k 1` is stuck on its way to the leader, and gets TIMEOUT. The forwarding queue then sends
 * an empty call with the sequence number of that SET. The leader executes whichever arrives first, and takes
 * the other for a retry. So once the empty call has its response, the SET can no longer apply. Until then,
 * the connection's `SET k 2` is refused, and so waits as in any outage.
 */
import type { Fence } from "../../../../protocol/client/request-handler.ts";
import { errorResponse } from "../../../../protocol/errors.ts";
import type { ShardId } from "../../../../protocol/ids.ts";
import type { Call } from "../../../../protocol/messages.ts";
import { shardOfSlot, slotOf } from "../../../../protocol/slots.ts";
import { utf8 } from "../../../lib/bytes.ts";
import { HEADER_BYTES, localCall } from "./local-call.ts";

export const FENCED = errorResponse(
  "UNAVAILABLE",
  "an earlier write of this connection has timed out, and may still be applied; nothing was done",
);

/**
 * Returns the fence for a write in the session of `shard`. The queue gives it up when `isWanted` returns
 * `false`, and calls `done` in any case.
 */
export function fenceOf(shard: ShardId, shards: number, isWanted: () => boolean, done: () => void): Fence {
  const pipeline = { database: undefined, scripts: [], steps: [], bytes: HEADER_BYTES };
  return {
    request: localCall(keyIn(shard, shards), pipeline, 2, undefined) as Call,
    reply: done,
    isPatient: isWanted,
    withdraws: () => !isWanted(),
    ordersWrites: true,
  };
}

/** The leader finds the session of a call by the call's key. */
function keyIn(shard: ShardId, shards: number): Uint8Array {
  for (let number = 0; ; number++) {
    const key = utf8(String(number));
    if (shardOfSlot(slotOf(key), shards) === shard) return key;
  }
}
