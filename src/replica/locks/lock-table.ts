import { errorResponse } from "../../../protocol/errors.ts";
import { type KeyspaceId, type ShardId, shardId } from "../../../protocol/ids.ts";
import {
  type BatchCommand,
  type BatchId,
  compareBatchIds,
  lockHashOf,
} from "../../../protocol/log/batch-commands.ts";

export const LOCKED = errorResponse(
  "BLOCKED",
  "a key is locked by a transaction across groups that cannot finish; nothing was done. flotilla doctor shows what it waits for",
);

interface ShardLocks {
  /**
   * The coordinator's batch that holds the shard's locks, or may take them next. The shard refuses earlier
   * batches, so that a delayed request cannot lock keys for a batch that has ended.
   */
  id: BatchId;
  /**
   * The log time at which the batch took its first lock in the shard. While the shard has no locks, this is
   * the log time of the last release.
   */
  sinceMs: number;
  /**
   * Maps a keyspace id (0 for `default`) to the hashes of its locked keys. The value `null` means that all
   * keys of the keyspace are locked.
   */
  readonly held: Map<number, Set<number> | null>;
}

export type PlainLocks = readonly (readonly [
  shard: number,
  generation: number,
  number: number,
  sinceMs: number,
  held: readonly (readonly [keyspace: number, hashes: readonly number[] | null])[],
])[];

/**
 * The locks that batches of the coordinator hold in the shards of a group. They are replicated state, so they
 * survive a failover. They have no timeout, and only a coordinator releases them: a participant can't know
 * whether the batch was committed, and must be able to apply its writes if it was.
 */
export class LockTable {
  /** Changes whenever locks may have been released. */
  releases = 0;
  /** The locks of each shard. Created on demand, because most clusters never lock a key. */
  #shards: Map<ShardId, ShardLocks> | undefined;
  #lockedShards = 0;

  get isEmpty(): boolean {
    return this.#lockedShards === 0;
  }

  /** The number of locks, and the log time of the oldest one. Returns `undefined` if there are no locks. */
  get summary(): { readonly count: number; readonly sinceMs: number } | undefined {
    if (this.isEmpty) return undefined;
    let count = 0;
    let oldestMs = Number.POSITIVE_INFINITY;
    for (const { held, sinceMs } of this.#shards!.values()) {
      for (const hashes of held.values()) count += hashes?.size ?? 1;
      if (held.size > 0) oldestMs = Math.min(oldestMs, sinceMs);
    }
    return { count, sinceMs: oldestMs };
  }

  /**
   * The last log time at which a batch began or ended in this group, or `undefined` if the group has never
   * heard from a coordinator.
   */
  get changedMs(): number | undefined {
    return this.#shards && Math.max(...Array.from(this.#shards.values(), ({ sinceMs }) => sinceMs));
  }

  /**
   * Whether the shard still accepts requests of the batch `id`. A shard refuses a batch that it has finished,
   * and any batch older than the latest one that it has seen. Without this check, a late `lockKeys` would
   * take locks that are never released, and a repeated `finishBatch` would apply the writes twice.
   */
  accepts(shard: ShardId, id: BatchId): boolean {
    const locks = this.#shards?.get(shard);
    return locks === undefined || compareBatchIds(id, locks.id) >= 0;
  }

  isHeldBy(shard: ShardId, id: BatchId): boolean {
    const locks = this.#shards?.get(shard);
    return locks !== undefined && locks.held.size > 0 && compareBatchIds(id, locks.id) === 0;
  }

  /** Whether any shard has locks of another batch. */
  isHeldByOther(id: BatchId): boolean {
    if (this.isEmpty) return false;
    return this.#shards!.values().some((locks) => locks.held.size > 0 && compareBatchIds(id, locks.id) !== 0);
  }

  hasKey(shard: ShardId, keyspace: KeyspaceId | undefined, key: Uint8Array): boolean {
    return this.hasAnyKey(shard, keyspace) && this.hasHash(shard, keyspace, lockHashOf(key));
  }

  hasHash(shard: ShardId, keyspace: KeyspaceId | undefined, hash: number): boolean {
    const hashes = this.#hashesIn(shard, keyspace);
    return hashes !== undefined && (hashes === null || hashes.has(hash));
  }

  hasAnyKey(shard: ShardId, keyspace: KeyspaceId | undefined): boolean {
    return this.#hashesIn(shard, keyspace) !== undefined;
  }

  hasAllKeys(shard: ShardId, keyspace: KeyspaceId | undefined): boolean {
    return this.#hashesIn(shard, keyspace) === null;
  }

  /** Applies a `lock` or an `unlock`. The leader has filtered out late and repeated ones before logging. */
  apply(command: BatchCommand, timeMs: number): void {
    if (command.kind === "lock") {
      for (const { shard, keyspace, hashes } of command.locks) {
        const { held } = this.#lock(shard, command.id, timeMs);
        const known = held.get(keyspace ?? 0);
        if (hashes === undefined) held.set(keyspace ?? 0, null);
        else if (known === undefined) held.set(keyspace ?? 0, new Set(hashes));
        else for (const hash of hashes) known?.add(hash);
      }
    } else if (command.kind === "unlock") {
      for (const shard of command.shards) this.#unlock(shard, command.id, timeMs);
    }
  }

  /** Gives up the shards from `at` on, and returns their locks. */
  splitOff(at: ShardId): PlainLocks {
    const all = this.dump();
    this.restore(all.filter(([shard]) => shard < at));
    return all.filter(([shard]) => shard >= at);
  }

  dump(): PlainLocks {
    return Array.from(this.#shards ?? [], ([shard, { id, sinceMs, held }]) => {
      const keyspaces = Array.from(held, ([keyspace, hashes]) => [keyspace, hashes && [...hashes]] as const);
      return [shard, id.generation, id.number, sinceMs, keyspaces];
    });
  }

  restore(plain: PlainLocks): void {
    this.releases++;
    this.#shards = plain.length === 0 ? undefined : new Map();
    this.#lockedShards = 0;
    for (const [shard, generation, number, sinceMs, keyspaces] of plain) {
      const held = new Map(keyspaces.map(([keyspace, hashes]) => [keyspace, hashes && new Set(hashes)]));
      this.#shards!.set(shardId(shard), { id: { generation, number }, sinceMs, held });
      if (held.size > 0) this.#lockedShards++;
    }
  }

  #hashesIn(shard: ShardId, keyspace: KeyspaceId | undefined): Set<number> | null | undefined {
    return this.#shards?.get(shard)?.held.get(keyspace ?? 0);
  }

  #lock(shard: ShardId, id: BatchId, timeMs: number): ShardLocks {
    if (this.isHeldBy(shard, id)) return this.#shards!.get(shard)!;
    const locks = this.#reset(shard, id, timeMs);
    this.#lockedShards++;
    return locks;
  }

  #unlock(shard: ShardId, { generation, number }: BatchId, timeMs: number): void {
    // Move on to the next batch number, so that `accepts` refuses this batch from now on.
    this.#reset(shard, { generation, number: number + 1 }, timeMs);
    this.releases++;
  }

  #reset(shard: ShardId, id: BatchId, sinceMs: number): ShardLocks {
    this.#shards ??= new Map();
    if (this.#shards.get(shard)?.held.size) this.#lockedShards--;
    const locks = { id, sinceMs, held: new Map() };
    this.#shards.set(shard, locks);
    return locks;
  }
}
