/**
 * This folder keeps keyspaces within their size limits (`docs/internals/decisions/writes.md#size-limits`).
 * Each group enforces its share of a limit alone. Every replica counts the bytes, and the leader refuses
 * writes or logs evictions.
 *
 * For example, a write takes an evicting keyspace above its budget:
 *
 * 1. The write is applied, and the counters show the excess (`limited-keyspace.ts`).
 * 2. The leader samples keys at random places, and chooses those that were used least recently (`victims.ts`,
 *    `recent-reads.ts`).
 * 3. It logs their deletion. Meanwhile, further writes may add a little more, and then wait.
 */

import type { SizeLimits } from "../../../protocol/client/keyspaces.ts";
import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import { hasShard, type ShardRange, shardsIn, widthOf } from "../../../protocol/shard-range.ts";
import { shardOfSlot } from "../../../protocol/slots.ts";
import type { Random } from "../../lib/prng.ts";
import { unlessDamaged } from "../../storage/storage-error.ts";
import type { KeyLayout } from "../group-scope.ts";
import { COUNTED_ENTRIES_PER_SLICE } from "../read/count-keys.ts";
import type { GroupData } from "../state/group-data.ts";
import { keyspaceAt } from "../state/keyspace-shards.ts";
import { LimitedKeyspace } from "./limited-keyspace.ts";

export interface LimitSettings {
  /** The size limits. The map is replaced when a limit changes, so it can be compared by identity. */
  readonly limits: () => SizeLimits;
  /**
   * Whether the node has heard from the system group lately. If not, it must not evict, because an operator
   * may have raised or removed a limit.
   */
  readonly areCurrent: () => boolean;
  readonly random: Random;
  /** These two callbacks count refused writes and evictions for the statistics. */
  readonly refused: (keyspace: KeyspaceId | undefined) => void;
  readonly evicted: (keyspace: KeyspaceId | undefined) => void;
}

/**
 * Returns the shards of the group that can hold keys of the keyspace, and the fraction of the keyspace's size
 * limit that the group gets.
 */
export function shareOf(
  group: ShardRange,
  keyspace: KeyspaceId | undefined,
  { shards, slotOfKeyspace }: Pick<KeyLayout, "shards" | "slotOfKeyspace">,
): { readonly shards: readonly ShardId[]; readonly share: number } {
  const slot = keyspace && slotOfKeyspace(keyspace);
  if (slot === undefined) return { shards: shardsIn(group), share: widthOf(group) / shards };
  return { shards: [shardOfSlot(slot, shards)].filter((shard) => hasShard(group, shard)), share: 1 };
}

/** The keyspaces with a size limit in one replica. */
export class GroupLimits {
  readonly settings: LimitSettings;
  readonly data: GroupData;
  readonly #layout: KeyLayout;
  #keyspaces = new Map<KeyspaceId | undefined, LimitedKeyspace>();
  /** The limits and shards from which `#keyspaces` was built. It is rebuilt when either changes. */
  #limits: SizeLimits | undefined;
  #shards: ShardRange | undefined;

  constructor(data: GroupData, layout: KeyLayout, settings: LimitSettings) {
    this.data = data;
    this.#layout = layout;
    this.settings = settings;
  }

  get isEmpty(): boolean {
    return this.#current().size === 0;
  }

  get all(): Iterable<LimitedKeyspace> {
    return this.#current().values();
  }

  of(keyspace: KeyspaceId | undefined): LimitedKeyspace | undefined {
    const keyspaces = this.#current();
    return keyspaces.size === 0 ? undefined : keyspaces.get(keyspace);
  }

  /**
   * Does one slice of the scans that count the keys of a newly limited keyspace. Returns whether more slices
   * are needed.
   */
  count(): boolean {
    const budget = { entries: COUNTED_ENTRIES_PER_SLICE };
    for (const limited of this.all) if (unlessDamaged(() => limited.count(budget)) === false) return true;
    return false;
  }

  /** Discards the state that only a leader needs, and releases the writes that wait for room. */
  reset(): void {
    this.#limits = undefined;
    for (const limited of this.#keyspaces.values()) limited.releaseWrites();
    this.#keyspaces.clear();
  }

  #current(): ReadonlyMap<KeyspaceId | undefined, LimitedKeyspace> {
    const limits = this.settings.limits();
    const data = this.data;
    if (limits === this.#limits && data.shards === this.#shards) return this.#keyspaces;
    const earlier = this.#keyspaces;
    this.#keyspaces = new Map();
    for (const [keyspace, { bytes, whenFull }] of limits) {
      const { shards, share } = shareOf(data.shards, keyspace, this.#layout);
      if (shards.length === 0) continue;
      const part = { keyspace, shards, bytes: bytes * share, whenFull };
      this.#keyspaces.set(
        keyspace,
        new LimitedKeyspace(data, part, this.settings.random, earlier.get(keyspace)),
      );
    }
    [this.#limits, this.#shards] = [limits, data.shards];
    for (const limited of earlier.values()) limited.releaseWrites();
    data.counters.release((keyspaceShard) => !limits.has(keyspaceAt(keyspaceShard)));
    // Start counting at once, so that the size of a small keyspace is known before its next write.
    this.count();
    return this.#keyspaces;
  }
}
