import type { SizeLimits } from "../../../protocol/client/keyspaces.ts";
import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import { xxh32Of } from "../../lib/hash.ts";
import { keyspaceShardOf } from "../state/keyspace-shards.ts";

const BUCKET_BITS = 20;

/**
 * Records when each key was last read on this node, so that eviction can prefer keys that were not used
 * lately. Time is measured in revisions of the key's group.
 *
 * The hash table has a fixed size of 6 MiB, so one key may overwrite the cell of another. Eviction then
 * judges the overwritten key by its last write alone.
 */
export class RecentReads {
  readonly #limits: () => SizeLimits;
  /**
   * The hash table, allocated at the first read. The low bits of a key's hash are its index in both arrays.
   *
   * - `fingerprints`: the remaining bits of the hash plus one, or 0 for an empty cell.
   * - `revisions`: the low 32 bits of the revision at the last read.
   */
  #table: { readonly fingerprints: Uint16Array; readonly revisions: Uint32Array } | undefined;

  constructor(limits: () => SizeLimits) {
    this.#limits = limits;
  }

  tracks(keyspace: KeyspaceId | undefined): boolean {
    const limits = this.#limits();
    return limits.size > 0 && (limits.get(keyspace)?.whenFull ?? "refuse") !== "refuse";
  }

  /** Records a read of the key. `revision` is the current revision of the key's group. */
  record(shard: ShardId, keyspace: KeyspaceId | undefined, key: Uint8Array, revision: number): void {
    this.#table ??= {
      fingerprints: new Uint16Array(1 << BUCKET_BITS),
      revisions: new Uint32Array(1 << BUCKET_BITS),
    };
    const hash = hashOf(shard, keyspace, key);
    this.#table.fingerprints[bucketOf(hash)] = fingerprintOf(hash);
    this.#table.revisions[bucketOf(hash)] = revision;
  }

  /**
   * Returns the group's revision at the last read of the key, or 0 if unknown. `revision` is the group's
   * current revision.
   */
  lastRead(shard: ShardId, keyspace: KeyspaceId | undefined, key: Uint8Array, revision: number): number {
    const hash = hashOf(shard, keyspace, key);
    if (this.#table?.fingerprints[bucketOf(hash)] !== fingerprintOf(hash)) return 0;
    return revision - ((revision - this.#table.revisions[bucketOf(hash)]!) >>> 0);
  }
}

function hashOf(shard: ShardId, keyspace: KeyspaceId | undefined, key: Uint8Array): number {
  return xxh32Of(key, 0, key.length, keyspaceShardOf(shard, keyspace) >>> 0);
}

const bucketOf = (hash: number): number => hash & ((1 << BUCKET_BITS) - 1);
const fingerprintOf = (hash: number): number => (hash >>> BUCKET_BITS) + 1;
