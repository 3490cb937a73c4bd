import type { SizeLimits } from "../../../protocol/client/keyspaces.ts";
import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import { xxh32Of } from "../../lib/hash.ts";
import { keyspaceShardOf } from "../state/keyspace-shards.ts";

const SLOT_BITS = 20;

/**
 * When the keys of evicting keyspaces were last read on this node, in revisions of their groups. The table
 * has a fixed size of 6 MiB, so a read may replace the record of another key. That key then counts as last
 * used at its last write.
 */
export class RecentReads {
  readonly #limits: () => SizeLimits;
  /**
   * By slot: the rest of the key's hash plus one, and the lower 32 bits of the revision. Allocated at the
   * first read.
   */
  #table: { readonly fingerprints: Uint16Array; readonly revisions: Uint32Array } | undefined;

  constructor(limits: () => SizeLimits) {
    this.#limits = limits;
  }

  tracks(keyspace: KeyspaceId | undefined): boolean {
    const limits = this.#limits();
    return limits.size > 0 && (limits.get(keyspace)?.whenFull ?? "refuse") !== "refuse";
  }

  /** `revision`: the current one of the key's group. */
  record(shard: ShardId, keyspace: KeyspaceId | undefined, key: Uint8Array, revision: number): void {
    this.#table ??= {
      fingerprints: new Uint16Array(1 << SLOT_BITS),
      revisions: new Uint32Array(1 << SLOT_BITS),
    };
    const hash = hashOf(shard, keyspace, key);
    this.#table.fingerprints[slotOf(hash)] = fingerprintOf(hash);
    this.#table.revisions[slotOf(hash)] = revision;
  }

  /** The revision at the last read of a key; 0: unknown. `revision`: the current one. */
  lastRead(shard: ShardId, keyspace: KeyspaceId | undefined, key: Uint8Array, revision: number): number {
    const hash = hashOf(shard, keyspace, key);
    if (this.#table?.fingerprints[slotOf(hash)] !== fingerprintOf(hash)) return 0;
    return revision - ((revision - this.#table.revisions[slotOf(hash)]!) >>> 0);
  }
}

function hashOf(shard: ShardId, keyspace: KeyspaceId | undefined, key: Uint8Array): number {
  return xxh32Of(key, 0, key.length, keyspaceShardOf(shard, keyspace) >>> 0);
}

const slotOf = (hash: number): number => hash & ((1 << SLOT_BITS) - 1);
const fingerprintOf = (hash: number): number => (hash >>> SLOT_BITS) + 1;
