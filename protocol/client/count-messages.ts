/** The request with which nodes count keys for DBSIZE, INFO and RANDOMKEY, and its response. */
import type { ShardId } from "../ids.ts";
import type { Consistency, InKeyspace } from "./data-messages.ts";

/**
 * Counts the keys of the shards from `shard` up to `shardEnd` (excluded), as far as the group of `shard` gets
 * in one short step.
 */
export interface Count extends InKeyspace {
  readonly kind: "count";
  readonly shard: ShardId;
  readonly shardEnd: ShardId;
  /**
   * An exact count starts counters. Otherwise the replica uses those that it has, and estimates the other
   * shards. The counters of an exact count that is `stale` end after some writes, and the response has
   * `details`.
   */
  readonly isExact: boolean;
  /**
   * Asks for a random `place`, which is chosen with this seed. Only `keys` is then estimated, and roughly.
   */
  readonly placeSeed?: number | undefined;
  readonly consistency: Consistency;
}

/**
 * Why a count has ended. `done`: it has reached the end of the range or of the group. `paused`: the step is
 * over, and the replica keeps its progress. `needsScan`: the next shard has a key that expires without a
 * mutation, so the caller must scan it.
 */
export const COUNT_STATES = ["done", "paused", "needsScan"] as const;
export type CountState = (typeof COUNT_STATES)[number];

/** The sums for the shards from that of the request up to `next` (excluded). */
export interface Counted {
  readonly kind: "counted";
  readonly next: ShardId;
  readonly state: CountState;
  readonly keys: number;
  /**
   * The keys with a deadline, and the size of all keys and values. Both include expired keys that are still
   * stored.
   */
  readonly expiring: number;
  readonly bytes: number;
  /** For a request with `placeSeed`, unless there are too few keys for the samples. */
  readonly place?: KeyPlace | undefined;
  /** Missing if a counter does not know them, or if the replica runs 0.9.0. */
  readonly details?: CountDetails | undefined;
}

export interface CountDetails {
  /** The average time that is left to the keys with a deadline. */
  readonly averageTtlMs: number;
  /** The hashes in which a field has a deadline. */
  readonly withExpiringFields: number;
}

/** A position among the keys of a shard. `start` need not be a key. */
export interface KeyPlace {
  readonly shard: ShardId;
  readonly start: Uint8Array;
}
