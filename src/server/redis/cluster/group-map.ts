import type { ShardId } from "../../../../protocol/ids.ts";
import { type ShardRange, shardRange } from "../../../../protocol/shard-range.ts";
import { shardOfSlot, slotOf } from "../../../../protocol/slots.ts";

/** Stands for a group number when the keys may belong to several groups. */
export const SEVERAL_GROUPS = -1;

/**
 * Maps keys to Raft groups, numbered from 0. The map may be outdated: keys that it shows in one group may
 * have been separated by a split. But keys in different groups stay apart, because groups never merge.
 */
export class GroupMap {
  readonly count: number;
  readonly #groupOfShard: Uint16Array;

  /**
   * `firstShards` holds the first shard of each group, in ascending order. The default is one group per
   * shard.
   */
  constructor(shards: number, firstShards: readonly number[] = Array.from({ length: shards }, (_, i) => i)) {
    this.count = firstShards.length;
    this.#groupOfShard = new Uint16Array(shards);
    for (const [group, first] of firstShards.entries())
      this.#groupOfShard.fill(group, first, firstShards[group + 1]);
  }

  /** Joins consecutive shards of the same group into ranges. `shards` must be in ascending order. */
  rangesOf(shards: readonly ShardId[]): readonly ShardRange[] {
    const ranges: ShardRange[] = [];
    for (const shard of shards) {
      const continues =
        ranges.at(-1)?.end === shard && this.#groupOfShard[shard] === this.#groupOfShard[shard - 1];
      ranges.push(shardRange(continues ? ranges.pop()!.first : shard, shard + 1));
    }
    return ranges;
  }

  shardsOf(group: number): ShardRange {
    return shardRange(this.#groupOfShard.indexOf(group), this.#groupOfShard.lastIndexOf(group) + 1);
  }

  groupOfKey(key: Uint8Array): number {
    return this.count === 1 ? 0 : this.#groupOfShard[shardOfSlot(slotOf(key), this.#groupOfShard.length)]!;
  }

  /**
   * Returns the group that holds all `keys`, or `SEVERAL_GROUPS`. A command without keys, such as FLUSHDB,
   * counts as using every group.
   */
  groupOfKeys(keys: readonly Uint8Array[]): number {
    if (this.count === 1) return 0;
    if (keys.length === 0) return SEVERAL_GROUPS;
    const group = this.groupOfKey(keys[0]!);
    return keys.every((key) => this.groupOfKey(key) === group) ? group : SEVERAL_GROUPS;
  }
}

export const ONE_GROUP = new GroupMap(1);
