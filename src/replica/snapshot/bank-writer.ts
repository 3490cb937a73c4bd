import type { ShardId } from "../../../protocol/ids.ts";
import type { Engine, StoredEntry, TableImport, WriteBatch } from "../../storage/engine.ts";
import type { Bank, EngineKeys } from "../state/engine-keys.ts";

/**
 * Writes the entries of an arriving snapshot to one bank. They must come in the order of shards and keys.
 *
 * A large shard is imported as finished tables. The stream does not announce a shard's size, so the first
 * entries of each shard wait here until they are enough for an import. The entries of a smaller shard go
 * through the memtable, and so do those of a bank whose old data the engine has not removed yet.
 */
export class BankWriter {
  readonly #engine: Engine;
  readonly #keys: EngineKeys;
  readonly #bank: Bank;
  readonly #onProgress: () => void;
  readonly #batch: WriteBatch;
  #shard: ShardId | undefined;
  /** Where the entries of the current shard go, once that is decided. */
  #target: "import" | "memtable" | undefined;
  #import: TableImport | undefined;
  #hasImported = false;

  constructor(engine: Engine, keys: EngineKeys, bank: Bank, onProgress: () => void) {
    this.#engine = engine;
    this.#keys = keys;
    this.#bank = bank;
    this.#onProgress = onProgress;
    this.#batch = engine.newBatch();
  }

  /** See `TableImport.isBusy`. */
  get isBusy(): boolean {
    return this.#hasImported && this.#import!.isBusy;
  }

  add(shard: ShardId, key: Uint8Array, { value, expiresAt, revision, isCollection }: StoredEntry): void {
    if (shard !== this.#shard) {
      this.#endShard();
      this.#shard = shard;
    }
    this.#batch.put(this.#keys.in(shard, this.#bank, key), value, expiresAt, revision, isCollection);
  }

  /** Passes the added entries to the engine, unless the size of their shard is still in doubt. */
  write(): void {
    const batch = this.#batch;
    if (batch.count === 0) return;
    if (this.#target === undefined && batch.byteLength >= this.#engine.importBytesMin) {
      this.#import ??= this.#engine.beginImport(this.#onProgress);
      const isImported = this.#import.addRange(...this.#keys.span(this.#shard!, this.#bank));
      this.#target = isImported ? "import" : "memtable";
      this.#hasImported ||= isImported;
    }
    if (this.#target === undefined) return;
    if (this.#target === "import") this.#import!.write(batch);
    else this.#engine.writeUnlogged(batch);
    batch.clear();
  }

  /**
   * Writes the remaining entries. They are all in the engine when the promise resolves, or at once if there
   * is no promise. They are durable after the engine's next flush.
   */
  finish(): Promise<void> | undefined {
    this.#endShard();
    if (this.#hasImported) return this.#import!.finish();
    this.cancel();
    return undefined;
  }

  /** Discards an unfinished import. The caller must delete the other entries. */
  cancel(): void {
    this.#import?.cancel();
  }

  #endShard(): void {
    if (this.#batch.byteLength < this.#engine.importBytesMin) this.#target ??= "memtable";
    this.write();
    this.#target = undefined;
  }
}
