import { type ShardRange, shardsIn } from "../../../protocol/shard-range.ts";
import type { Engine, EngineIterator, Snapshot, WriteBatch } from "../../storage/engine.ts";
import { unlessDamaged } from "../../storage/storage-error.ts";
import type { Bank, EngineKeys } from "../state/engine-keys.ts";
import { BankWriter } from "./bank-writer.ts";
import { FrozenSpace } from "./frozen-space.ts";

interface Group {
  readonly shards: ShardRange;
  writeBack(): void;
}

/**
 * One group's data in the node's engine.
 *
 * The space has two banks, of which one is active. A snapshot is received into the inactive bank, so a failed
 * transfer leaves the data as it was. Then the group switches banks, and the old bank is cleared. Which bank
 * is active is stored with the applied index, so a crash leaves either the old state or the new one.
 */
export class GroupSpace {
  readonly #group: Group;
  readonly #engine: Engine;
  readonly #keys: EngineKeys;
  #writer: BankWriter | undefined;

  constructor(group: Group, engine: Engine, keys: EngineKeys) {
    this.#group = group;
    this.#engine = engine;
    this.#keys = keys;
  }

  get shards(): ShardRange {
    return this.#group.shards;
  }

  get bank(): Bank {
    return this.#keys.bank(this.shards.first);
  }

  use(bank: Bank): void {
    this.#keys.use(this.shards, bank);
  }

  switchBank(): void {
    this.use(this.#inactive);
  }

  /** Whether a snapshot has begun to arrive since the last `clearInactive`. */
  get hasReceived(): boolean {
    return this.#writer !== undefined;
  }

  /**
   * Deletes all keys in the inactive bank: a partly received snapshot, or the data that a snapshot has
   * replaced. This is expensive, because looking for the keys sorts the memtable.
   */
  clearInactive(): void {
    this.#writer?.cancel();
    this.#writer = undefined;
    let batch: WriteBatch | undefined;
    for (const shard of shardsIn(this.shards)) {
      const [gte, lt] = this.#keys.span(shard, this.#inactive);
      using found = this.#engine.iterate({ gte, lt, limit: 1, keysOnly: true });
      if (unlessDamaged(() => found.next()) === false) continue;
      batch ??= this.#engine.newBatch();
      batch.deleteRange(gte, lt);
    }
    if (batch !== undefined) this.#engine.writeUnlogged(batch);
  }

  /**
   * Returns an iterator over each shard's data in `snapshot`, at the log time `now`. The keys include their
   * prefix of `DATA_PREFIX_BYTES`.
   */
  iterate(snapshot: Snapshot, now: number): EngineIterator[] {
    return shardsIn(this.shards).map((shard) => {
      const [gte, lt] = this.#keys.span(shard, this.bank);
      return this.#engine.iterate({ gte, lt, snapshot, now });
    });
  }

  snapshot(): Snapshot {
    this.#group.writeBack();
    return this.#engine.snapshot();
  }

  /** Call this method only between turns. */
  freeze(): FrozenSpace {
    return new FrozenSpace(this.shards, this.#engine, this.#keys, this.snapshot());
  }

  /**
   * Clears the inactive bank, and returns the writer that fills it with a snapshot. The next `clearInactive`
   * ends that writer. See `Engine.beginImport` for `onProgress`.
   */
  receive(onProgress: () => void): BankWriter {
    this.clearInactive();
    this.#writer = new BankWriter(this.#engine, this.#keys, this.#inactive, onProgress);
    return this.#writer;
  }

  /** Whether the engine should get no more data now, because it has stalled writes or is read-only. */
  get isFull(): boolean {
    return this.#engine.pressure === "stop" || this.isReadOnly;
  }

  get isReadOnly(): boolean {
    return this.#engine.readOnlyReason !== undefined;
  }

  get #inactive(): Bank {
    return this.bank === 0 ? 1 : 0;
  }
}
