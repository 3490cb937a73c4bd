import type { ShardId } from "../../../protocol/ids.ts";
import { xxh64 } from "../../lib/hash.ts";
import { LostChunk } from "../../replica/state/chunks/chunk-reader.ts";
import { iterateWhole } from "../../replica/state/chunks/whole-rows.ts";
import { DATA_PREFIX_BYTES, spanOfValuesAndPages } from "../../replica/state/engine-keys.ts";
import type { GroupData } from "../../replica/state/group-data.ts";
import { GrowingBytes } from "../../storage/encoding.ts";
import type { Engine, EngineIterator, Snapshot } from "../../storage/engine.ts";
import { BLOCKED, type Job } from "../../time/background-work.ts";

/** Rows are collected up to this size, and hashed with one call. The digest depends on this number. */
const CHUNK_BYTES = 64 * 1024;
/** A short row takes more CPU time than its bytes suggest, so each row counts as this much longer. */
const ROW_BYTES = 256;
const HASHED_BYTES_PER_US = 1024;
const SORTED_ENTRIES = 512;
const SORT_US = 100;

/**
 * Hashes the values and pages that a shard had at the moment of construction. Replicas of different versions
 * compare the results, so the hash must never change. It covers whole values, because their chunks differ
 * between replicas.
 */
export class ShardHash {
  /** Is set once all rows are hashed. */
  digest: bigint | undefined;
  readonly #engine: Engine;
  readonly #data: GroupData;
  readonly #snapshot: Snapshot;
  readonly #span: readonly [gte: Uint8Array, lt: Uint8Array];
  readonly #chunk = new GrowingBytes();
  #rows: EngineIterator | undefined;
  #hash = 0n;
  #isClosed = false;

  constructor(engine: Engine, data: GroupData, shard: ShardId) {
    this.#engine = engine;
    this.#data = data;
    this.#snapshot = data.snapshot();
    this.#span = spanOfValuesAndPages(shard, data.bank);
  }

  /** Hashes about `bytesMax` more bytes, and returns their number. Throws as the engine's iterators do. */
  *advance(bytesMax: number): Job<number> {
    while (this.#rows === undefined && !this.#isClosed) {
      const [gte, lt] = this.#span;
      if (!this.#data.prepareScan(SORTED_ENTRIES)) yield SORT_US;
      else this.#rows = iterateWhole(this.#engine, { gte, lt, snapshot: this.#snapshot });
    }
    let bytes = 0;
    while (bytes < bytesMax && !this.#isClosed) {
      const rows = this.#rows!;
      if (!rows.next()) {
        this.digest = xxh64(this.#chunk.view(), this.#hash);
        break;
      }
      // Such a value comes from an old command. It expires without a log entry, at a time that differs by
      // node.
      if (rows.revision !== 0 || rows.expiresAt === 0) this.#addUnlessLost(rows);
      const rowBytes = ROW_BYTES + rows.keyEnd - rows.keyStart + rows.valueEnd - rows.valueStart;
      bytes += rowBytes;
      yield rows.shouldYield ? BLOCKED : rowBytes / HASHED_BYTES_PER_US;
    }
    return bytes;
  }

  close(): void {
    this.#isClosed = true;
    this.#rows?.close();
    this.#snapshot.release();
  }

  /** A replica that has lost a chunk must differ from the others, instead of having no digest. */
  #addUnlessLost(row: EngineIterator): void {
    try {
      this.#add(row);
    } catch (error) {
      if (!(error instanceof LostChunk)) throw error;
    }
  }

  #add(row: EngineIterator): void {
    const chunk = this.#chunk;
    const valueBytes = row.valueEnd - row.valueStart;
    chunk.u32(row.keyEnd - row.keyStart);
    chunk.u32(valueBytes);
    chunk.u64(row.expiresAt);
    chunk.u64(row.revision);
    chunk.u8(Number(row.isCollection));
    chunk.append(row.keyBytes, row.keyStart + DATA_PREFIX_BYTES, row.keyEnd);
    if (valueBytes < CHUNK_BYTES) chunk.append(row.valueBytes, row.valueStart, row.valueEnd);
    else this.#hash = xxh64(row.value, this.#hash);
    if (chunk.length < CHUNK_BYTES) return;
    this.#hash = xxh64(chunk.view(), this.#hash);
    chunk.length = 0;
  }
}
