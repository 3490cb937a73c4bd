import type { SizeLimits } from "../../../protocol/client/keyspaces.ts";
import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import { xxh32Of } from "../../lib/hash.ts";
import { keyspaceShardOf } from "../state/keyspace-shards.ts";

const BUCKET_BITS = 20;

/**
 * A hash table of when each key of an evicting keyspace was last read on this node. Time is measured in
 * revisions of the key's group. The table has a fixed size of 6 MiB, so a read may overwrite the cell of
 * another key. That other key then counts as last used at its last write.
 */
export class RecentReads {
  readonly #limits: () => SizeLimits;
  /**
   * The two arrays form the cells, and are allocated at the first read. The low bits of a key's hash select a
   * cell. Its fingerprint is the rest of the hash plus one, so that 0 marks an empty cell. Its revision is
   * cut to 32 bits.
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
