/** Answers a `count` that asks for a random place among the keys. */
import type { Count, Counted } from "../../../protocol/client/count-messages.ts";
import { type ShardId, shardId } from "../../../protocol/ids.ts";
import { seededRandom } from "../../lib/prng.ts";
import type { KeyLottery } from "../../storage/key-lottery.ts";
import { prefixBytesOf } from "../state/engine-keys.ts";
import type { GroupData } from "../state/group-data.ts";
import { countedShards } from "./count-keys.ts";

/** Bounds the time for which one request occupies the node. */
const SHARDS_PER_SLICE = 64;

export function randomPlace(data: GroupData, request: Count): Counted {
  const { keyspace } = request;
  const random = seededRandom(request.placeSeed!);
  const shards = countedShards(data, request);
  let chosen: { readonly shard: ShardId; readonly lottery: KeyLottery } | undefined;
  let keys = 0;
  let done = 0;
  for (const shard of shards) {
    const lottery = data.keyLottery(shard, keyspace, "keys", random);
    keys += lottery.total;
    if (random.float() * keys < lottery.total) chosen = { shard, lottery };
    if (++done === SHARDS_PER_SLICE || data.disk?.shouldYield) break;
  }
  const start = chosen?.lottery.draw()?.subarray(prefixBytesOf(keyspace)) ?? new Uint8Array(0);
  return {
    kind: "counted",
    next: shardId(request.shard + done),
    state: done === shards.length ? "done" : "paused",
    keys: Math.ceil(keys),
    expiring: 0,
    bytes: 0,
    place: chosen && { shard: chosen.shard, start },
  };
}
