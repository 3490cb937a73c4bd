import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import { type ShardRange, shardsIn } from "../../../protocol/shard-range.ts";
import { concatBytes, prefixEnd } from "../../lib/bytes.ts";
import type { Engine, EngineIterator, Snapshot } from "../../storage/engine.ts";
import { iterateWhole } from "../state/chunks/whole-rows.ts";
import { type Bank, DATA_PREFIX_BYTES, type EngineKeys } from "../state/engine-keys.ts";

const BANK_OFFSET = DATA_PREFIX_BYTES - 1;

/**
 * One group's data in a snapshot of the engine. It stays readable if the group splits, receives a Raft
 * snapshot or leaves the node. It pins tables and memtables until each of its owners has released it.
 */
export class FrozenSpace {
  readonly shards: ShardRange;
  readonly #engine: Engine;
  readonly #keys: EngineKeys;
  readonly #bank: Bank;
  readonly #snapshot: Snapshot;
  #owners = 1;

  constructor(shards: ShardRange, engine: Engine, keys: EngineKeys, snapshot: Snapshot) {
    this.shards = shards;
    this.#engine = engine;
    this.#keys = keys;
    this.#bank = keys.bank(shards.first);
    this.#snapshot = snapshot;
  }

  /** Adds an owner. */
  share(): this {
    this.#owners++;
    return this;
  }

  release(): void {
    if (--this.#owners === 0) this.#snapshot.release();
  }

  /** Returns an iterator over all data of each shard, at the log time `now`. */
  iterate(now: number): EngineIterator[] {
    return shardsIn(this.shards).map((shard) => {
      const [gte, lt] = this.#keys.span(shard, this.#bank);
      return iterateWhole(this.#engine, { gte, lt, snapshot: this.#snapshot, now });
    });
  }

  /** Iterates over the values whose keys begin with `prefix`, from the key `start` on. */
  values(
    shard: ShardId,
    keyspace: KeyspaceId | undefined,
    prefix: Uint8Array,
    start: Uint8Array,
  ): EngineIterator {
    const [base] = this.#keys.keyspaceSpan(shard, keyspace);
    return this.#between(concatBytes([base, start]), prefixEnd(concatBytes([base, prefix]))!);
  }

  /** Iterates over the pages of the collection `id`, from the page number `first` on. */
  pages(shard: ShardId, keyspace: KeyspaceId | undefined, id: number, first: number): EngineIterator {
    const [, lt] = this.#keys.pageSpan(shard, keyspace, id);
    return this.#between(this.#keys.ofPage(shard, keyspace, id, first).slice(), lt);
  }

  /** The bounds name the bank that is active now, which may be the other one. */
  #between(gte: Uint8Array, lt: Uint8Array): EngineIterator {
    gte[BANK_OFFSET] = this.#bank;
    lt[BANK_OFFSET] = this.#bank;
    return iterateWhole(this.#engine, { gte, lt, snapshot: this.#snapshot });
  }
}
