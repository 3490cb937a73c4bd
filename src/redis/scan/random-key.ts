/**
 * RANDOMKEY. An LSM tree cannot find the nth key, so this chooses in two steps. The leaders choose a place
 * among their keys, which is only as precise as a block of a table. A scan then moves a random number of keys
 * forward from that place, so that each key can be the result.
 */
import type { Count, Counted, KeyPlace } from "../../../protocol/client/count-messages.ts";
import type { ShardId } from "../../../protocol/ids.ts";
import type { KeyValue, Scan } from "../../../protocol/messages.ts";
import type { ShardRange } from "../../../protocol/shard-range.ts";
import type { Random } from "../../lib/prng.ts";
import type { Scope, WriteReply } from "../translation.ts";
import { ALL_KEYS, type Scanning, scanRange } from "./scan.ts";

/** The scan from a place moves by fewer keys than this. A block has at most about as many. */
const STEPS_MAX = 1000;
/** Without a place, the choice is among this many keys at the beginning of a shard. */
const SHARD_KEYS_MAX = 500;
/** After this many empty shards, the database probably has few keys, so one scan of all shards follows. */
const EMPTY_SHARDS_MAX = 4;

export function* randomKey(scope: Scope): Generator<Scan | Count, WriteReply, never> {
  const { random } = scope.node;
  const ranges = scope.listedRanges?.();
  const place = ranges === undefined ? scope.randomPlace?.(random) : yield* randomPlace(ranges, random);
  // A leader chooses no place if the database is too small for its samples.
  const key =
    (place && (yield* moveFrom(place, random))) ?? (yield* chooseInFirstShard(scope.shards(), random));
  return (reply) => (key === undefined ? reply.nullBulk() : reply.bulk(key));
}

/** Starts at a random shard, and chooses in the first one that has keys. */
function* chooseInFirstShard(shards: readonly ShardId[], random: Random): Scanning<Uint8Array | undefined> {
  const first = random.below(shards.length);
  let chosen: Uint8Array | undefined;
  let seen = 0;
  for (let i = 0; i < Math.min(shards.length, EMPTY_SHARDS_MAX + 1) && seen === 0; i++) {
    const shard = i < EMPTY_SHARDS_MAX ? shards[(first + i) % shards.length] : undefined;
    yield* scanRange({ ...ALL_KEYS, shard, limit: SHARD_KEYS_MAX }, ({ key }) => {
      if (random.below(++seen) === 0) chosen = new Uint8Array(key);
    });
  }
  return chosen;
}

/** Takes the place of one response, with a chance in proportion to the keys that the response covers. */
function* randomPlace(
  ranges: readonly ShardRange[],
  random: Random,
): Generator<Count, KeyPlace | undefined, Counted> {
  let chosen: KeyPlace | undefined;
  let total = 0;
  for (const { first, end } of ranges) {
    for (let shard = first; shard < end; ) {
      const placeSeed = random.below(2 ** 32);
      const { keys, place, next } = yield {
        kind: "count",
        shard,
        shardEnd: end,
        isExact: false,
        placeSeed,
        consistency: "linearizable",
      };
      total += keys;
      if (random.float() * total < keys)
        chosen = place && { shard: place.shard, start: new Uint8Array(place.start) };
      shard = next;
    }
  }
  return chosen;
}

/** Moves forward from a place by a random number of keys. The first key of the shard follows the last. */
function* moveFrom({ shard, start }: KeyPlace, random: Random): Scanning<Uint8Array | undefined> {
  const limit = 1 + random.below(STEPS_MAX);
  let seen = 0;
  let chosen: Uint8Array | undefined;
  // If the scan sees the whole shard, each of its keys has the same chance.
  const visit = ({ key }: KeyValue): undefined => {
    if (++seen === limit || random.below(seen) === 0) chosen = new Uint8Array(key);
  };
  for (const range of [
    { start, end: undefined },
    { start: ALL_KEYS.start, end: start },
  ]) {
    if (seen < limit) yield* scanRange({ ...range, shard, limit: limit - seen }, visit);
  }
  return chosen;
}
