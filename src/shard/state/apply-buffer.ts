import { BufferPool } from "../../data/buffer-pool.ts";
import type { Engine, WriteBatch } from "../../storage/engine.ts";

/** A batch is committed early at this size, so that its buffer stays small. */
const BATCH_BYTES_MAX = 16 * 1024 * 1024;

/** Batches the writes of applied entries for all shards of a node: the engine gets one batch per turn, not one per command. */
export class ApplyBuffer {
  /** For the values that an entry edits, and for the pages that a command reads. The node does one of each at a time. */
  readonly editBuffers = new BufferPool();
  readonly pageBuffers = new BufferPool();
  readonly #engine: Engine;
  readonly #batch: WriteBatch;

  constructor(engine: Engine) {
    this.#engine = engine;
    this.#batch = engine.newBatch();
  }

  /** See `WriteBatch.put`. */
  put(key: Uint8Array, value: Uint8Array, expiresAt = 0, revision = 0, isCollection = false): void {
    this.#batch.put(key, value, expiresAt, revision, isCollection);
    if (this.#batch.byteLength >= BATCH_BYTES_MAX) this.commit();
  }

  delete(key: Uint8Array): void {
    this.#batch.delete(key);
  }

  /** Deletes the keys in [gte, lt). Unless `isOccupied`, it first checks whether there are any, which sorts the memtable. */
  deleteRange(gte: Uint8Array, lt: Uint8Array, isOccupied = false): void {
    if (isOccupied) {
      this.#batch.deleteRange(gte, lt);
      return;
    }
    using found = this.reader().iterate({ gte, lt, limit: 1, keysOnly: true });
    if (found.next()) this.#batch.deleteRange(gte, lt);
  }

  /** Writes the batch to the engine. */
  commit(): void {
    if (this.#batch.count === 0) return;
    this.#engine.writeUnlogged(this.#batch);
    this.#batch.clear();
  }

  /** Commits the batch and returns the engine, so that a read sees all writes. */
  reader(): Pick<Engine, "getEntry" | "iterate" | "prepareScan" | "trace" | "snapshot"> {
    this.commit();
    return this.#engine;
  }
}
