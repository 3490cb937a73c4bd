/**
 * RANDOMKEY. An LSM tree cannot find the nth key, so this chooses in two steps. The leaders choose a place
 * among their keys, which is only as precise as a block of a table. A scan then moves a random number of keys
 * forward from that place, so that each key can be the result.
 */
import type { Count, Counted, KeyPlace } from "../../../protocol/client/count-messages.ts";
import type { ShardId } from "../../../protocol/ids.ts";
import type { Scan } from "../../../protocol/messages.ts";
import type { ShardRange } from "../../../protocol/shard-range.ts";
import type { Random } from "../../lib/prng.ts";
import type { Scope, WriteReply } from "../translation.ts";
import { ALL_KEYS, type Scanning, scanRange } from "./scan.ts";

/** Among at most this many keys, a single scan chooses. */
const FEW_KEYS = 256;
/** The scan from a place moves by fewer keys than this. A block has at most about as many. */
const STEPS_MAX = 1000;
/** Without a place, as in a transaction, the choice is among this many keys at the beginning of a shard. */
const SHARD_KEYS_MAX = 10_000;

export function* randomKey(scope: Scope): Generator<Scan | Count, WriteReply, never> {
  const { random, features } = scope.node;
  const shards = scope.shards();
  const first = yield* chooseAmongFirst(shards.length === 1 ? shards[0] : undefined, FEW_KEYS, random);
  let key = first.isComplete ? first.key : undefined;
  if (!first.isComplete) {
    const ranges = features.isActive("randomPlaces") ? scope.countedRanges?.() : undefined;
    const place = yield* randomPlace(ranges ?? [], random);
    key = place && (yield* moveFrom(place, random));
    // The leaders choose no place if their samples miss all keys of the database.
    for (let i = 0, start = random.below(shards.length); key === undefined && i < shards.length; i++)
      ({ key } = yield* chooseAmongFirst(shards[(start + i) % shards.length], SHARD_KEYS_MAX, random));
  }
  return (reply) => (key === undefined ? reply.nullBulk() : reply.bulk(key));
}

/** Chooses evenly among the first `limit` keys. `isComplete`: there are no others. */
function* chooseAmongFirst(
  shard: ShardId | undefined,
  limit: number,
  random: Random,
): Scanning<{ readonly key: Uint8Array | undefined; readonly isComplete: boolean }> {
  let key: Uint8Array | undefined;
  let seen = 0;
  const last = yield* scanRange({ ...ALL_KEYS, shard, limit }, (entry) => {
    if (random.below(++seen) === 0) key = new Uint8Array(entry.key);
  });
  return { key, isComplete: last === undefined };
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
      if (place !== undefined && random.float() * total < keys)
        chosen = { shard: place.shard, start: new Uint8Array(place.start) };
      shard = next;
    }
  }
  return chosen;
}

/** Moves forward from a place by a random number of keys. The first key of the shard follows the last. */
function* moveFrom({ shard, start }: KeyPlace, random: Random): Scanning<Uint8Array | undefined> {
  const limit = 1 + random.below(STEPS_MAX);
  const keys: Uint8Array[] = [];
  for (const range of [
    { start, end: undefined },
    { start: ALL_KEYS.start, end: start },
  ]) {
    yield* scanRange(
      { ...range, shard, limit: limit - keys.length },
      ({ key }) => void keys.push(new Uint8Array(key)),
    );
    if (keys.length === limit) return keys.at(-1);
  }
  // The scan has seen the whole shard.
  return keys.length === 0 ? undefined : keys[random.below(keys.length)];
}
