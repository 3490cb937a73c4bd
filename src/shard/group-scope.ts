import { errorResponse } from "../../protocol/errors.ts";
import type { KeyspaceId, ShardId } from "../../protocol/ids.ts";
import { KEY_BYTES_MAX } from "../../protocol/limits.ts";
import { hasShard, type ShardRange, shardsIn, widthOf } from "../../protocol/shard-range.ts";
import { shardOfSlot, slotOf } from "../../protocol/slots.ts";
import { DataError } from "../data/errors.ts";
import type { ShardScope } from "../data/transaction.ts";

/** How the cluster maps keys to shards. */
export interface KeyLayout {
  readonly shards: number;
  /** The slot of all keys of a colocated keyspace; `undefined` for others. */
  readonly slotOfKeyspace: (keyspace: KeyspaceId) => number | undefined;
}

/** Released clients retry UNAVAILABLE with the same stamp. They would not retry a new error code. */
export const SHARD_MOVED = errorResponse(
  "UNAVAILABLE",
  "the shard has just moved to another group; nothing was done, try again",
);

/** Decides which shards the transactions of a group may use. See `ShardScope`. */
export class GroupScope implements ShardScope {
  home: ShardId;
  /** Whether the transaction has done something that would fail after a split. */
  needsPin = false;
  readonly #group: { readonly shards: ShardRange };
  #clusterShards = 0;
  /** The shard of all keys, if they need no hashing. */
  #onlyShard: ShardId | undefined;
  #stepShard: ShardId | undefined;
  /** A command asks for the shard of one key several times. */
  #lastKey: Uint8Array | undefined;
  #lastShard: ShardId;

  constructor(group: { readonly shards: ShardRange }) {
    this.#group = group;
    this.home = group.shards.first;
    this.#lastShard = this.home;
  }

  /** Starts a transaction. Without `layout`, the router has verified that the request uses only `home`. */
  begin(home: ShardId, keyspace: KeyspaceId | undefined, layout: KeyLayout | undefined): void {
    this.home = home;
    this.needsPin = false;
    this.#stepShard = home;
    this.#lastKey = undefined;
    this.#clusterShards = layout?.shards ?? 0;
    const isColocated = keyspace !== undefined && layout?.slotOfKeyspace(keyspace) !== undefined;
    this.#onlyShard = isColocated || this.#clusterShards <= 1 ? home : undefined;
  }

  shardOf(key: Uint8Array): ShardId {
    if (this.#onlyShard !== undefined) return this.#onlyShard;
    if (key !== this.#lastKey) this.#lastShard = shardOfSlot(slotOf(key), this.#clusterShards);
    this.#lastKey = key;
    return this.#lastShard;
  }

  holds(shard: ShardId): boolean {
    return hasShard(this.#group.shards, shard);
  }

  get holdsAll(): boolean {
    return this.#onlyShard !== undefined || widthOf(this.#group.shards) === this.#clusterShards;
  }

  confine(shard: ShardId | undefined): void {
    this.#stepShard = shard;
  }

  use(shard: ShardId): ShardId {
    if (!this.holds(shard)) throw crossShard();
    if (shard !== this.#stepShard && this.#stepShard !== undefined) this.#span();
    return shard;
  }

  useAll(): readonly ShardId[] {
    if (this.#onlyShard !== undefined) return [this.#onlyShard];
    this.#span();
    return shardsIn(this.#group.shards);
  }

  /** Returns the shard of a key. Throws `DataError` if the current step cannot use the key. */
  useKey(key: Uint8Array): ShardId {
    if (key.length > KEY_BYTES_MAX) {
      throw new DataError("TOO_LARGE", `a key has ${key.length} bytes, at most ${KEY_BYTES_MAX} are allowed`);
    }
    return this.#onlyShard ?? this.use(this.shardOf(key));
  }

  /** In one of several groups, two shards would work together only until the next split separates them. */
  #span(): void {
    if (!this.holdsAll) throw crossShard();
    if (this.#stepShard !== undefined) this.needsPin = true;
  }
}

function crossShard(): DataError {
  return new DataError(
    "CROSS_SHARD",
    "the cluster has several groups, so the keys of an atomic operation must belong to one shard; give them the same {hash tag}, or use a colocated keyspace or a cluster with --groups 1",
  );
}
