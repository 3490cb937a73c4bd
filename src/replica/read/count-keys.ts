/** Answers a `count` from the counters of a group, or from the engine's estimates. */

import type { Count, Counted, CountState } from "../../../protocol/client/count-messages.ts";
import { type ShardId, shardId } from "../../../protocol/ids.ts";
import { shardRange, shardsIn } from "../../../protocol/shard-range.ts";
import { seededRandom } from "../../lib/prng.ts";
import { addEstimate, emptyEstimate } from "../../storage/range-estimate.ts";
import type { GroupData } from "../state/group-data.ts";
import type { ReadTime } from "./read-transaction.ts";

export const COUNTED_ENTRIES_PER_SLICE = 4096;
/** The estimate of a shard takes about as long as reading this many entries. */
const ENTRIES_PER_ESTIMATE = 512;
const PLACE_SHARDS_PER_SLICE = 64;

/**
 * `undefined`: a key has expired by the clock but not by the log, so an entry must advance the log time
 * first.
 */
export function countKeys(data: GroupData, request: Count, time: Readonly<ReadTime>): Counted | undefined {
  const { keyspace, isExact, placeSeed } = request;
  if (placeSeed !== undefined) return countWithPlace(data, request, placeSeed);
  const overdueMs = time.checksClockExpiry ? time.clockMs : time.logMs;
  const budget = { entries: COUNTED_ENTRIES_PER_SLICE };
  const sum = emptyEstimate();
  const { counters } = data;
  const isBrief = isExact && request.consistency === "stale";
  let [leftMs, withExpiringFields] = [0, 0];
  let next = request.shard;
  let state: CountState = "done";
  for (const shard of countedShards(data, request)) {
    const counter = isBrief
      ? counters.useBriefly(shard, keyspace)
      : isExact
        ? counters.use(shard, keyspace)
        : counters.find(shard, keyspace);
    if (counter !== undefined && (isExact || counter.isComplete)) {
      if (isExact) state = counter.advance(time.logMs, overdueMs, budget);
      if (state !== "done") break;
      const expired = counter.expiredAt(time.logMs);
      if (isExact && counter.expiredAt(overdueMs) > expired) return undefined;
      addEstimate(sum, counter);
      sum.keys -= expired;
      leftMs += counter.deadlineSum - counter.expiring * time.clockMs;
      withExpiringFields += counter.withExpiringFields;
    } else if (budget.entries > 0) {
      addEstimate(sum, data.estimate(shard, keyspace));
      budget.entries = data.disk?.shouldYield ? 0 : budget.entries - ENTRIES_PER_ESTIMATE;
    } else {
      state = "paused";
      break;
    }
    next = shardId(shard + 1);
  }
  const [keys, expiring, bytes] = [whole(sum.keys), whole(sum.expiring), whole(sum.bytes)];
  const averageTtlMs = Math.min(whole(leftMs / Math.max(1, expiring)), Number.MAX_SAFE_INTEGER);
  const details = isBrief && !Number.isNaN(leftMs) ? { averageTtlMs, withExpiringFields } : undefined;
  return { kind: "counted", next, state, keys, expiring, bytes, details };
}

function countWithPlace(data: GroupData, request: Count, seed: number): Counted {
  const all = countedShards(data, request);
  const shards = all.slice(0, PLACE_SHARDS_PER_SLICE);
  const { keys, place } = data.randomPlace(shards, request.keyspace, seededRandom(seed));
  const next = shardId(request.shard + shards.length);
  return {
    kind: "counted",
    next,
    state: shards.length < all.length ? "paused" : "done",
    keys,
    expiring: 0,
    bytes: 0,
    place,
  };
}

/** The shards of the request that the group serves. */
export function countedShards(
  data: GroupData,
  { shard, shardEnd }: Pick<Count, "shard" | "shardEnd">,
): readonly ShardId[] {
  return shardsIn(shardRange(shard, Math.min(shardEnd, data.shards.end)));
}

/** Whether the count will scan keys. */
export function scansKeys(data: GroupData, request: Count): boolean {
  return (
    request.isExact &&
    countedShards(data, request).some((shard) => !data.counters.find(shard, request.keyspace)?.isComplete)
  );
}

function whole(estimate: number): number {
  return Math.max(0, Math.round(estimate));
}
