/**
 * What a module type must provide so that DUMP, RESTORE, imports, exports and mirrors can move its values. A
 * value may exceed memory, so it travels as a header and chunks (`RdbChunks`). `chunk-codecs.ts` has the
 * table of all types.
 */
import type { ByteWriter } from "../../../protocol/cbor.ts";
import type { EventName } from "../../data/events.ts";
import type { Transaction } from "../../data/transaction.ts";
import type { Resumable } from "../command.ts";
import type { RdbInput } from "./primitives.ts";
import type { ValueChunk } from "./value.ts";

/** All functions throw `RdbError` for invalid input. */
export interface ChunkCodec {
  /** The encoding that `rdbWriter` writes. */
  readonly encoding: number;
  /** Reads what follows the module id. The call itself refuses an unsupported value. */
  readRdb(input: RdbInput, encoding: number): Iterable<ValueChunk>;
  rdbWriter(): RdbChunkWriter;
  /** The key exists. Throws `DataError` (WRONG_TYPE) if it has another type. */
  open(transaction: Transaction, key: Uint8Array): StoredChunks;
  /** Its `save` replaces whatever the key holds. */
  create(transaction: Transaction, key: Uint8Array, header: Uint8Array, deadline: number): StoredChunks;
  /** The bytes of an array that RDB holds in full, although the chunks leave out its zeros. */
  declaredBytes(header: Uint8Array): number;
  /**
   * A hash of a chunk or of the header. The sum over a value must not depend on its division into chunks.
   * Numbers that another server may round differently go to `addRounded` instead, with the hash of their
   * owner.
   */
  digest(chunk: ValueChunk, addRounded: (hash: bigint, numbers: readonly number[]) => void): bigint;
  /** A command of Redis that loads the same chunks, as `key iterator data`. */
  readonly loadCommand?: string;
  /** Set if Redis cannot load what `rdbWriter` writes: the commands that stand for a chunk or the header. */
  commandsForRedis?(key: Uint8Array, data: Uint8Array): readonly (readonly Uint8Array[])[];
}

/**
 * Writes what follows the module id. The chunks may come in several parts. Both methods yield often enough
 * that the caller can flush `writer`.
 */
export interface RdbChunkWriter {
  write(writer: ByteWriter, chunks: Iterable<ValueChunk>): Resumable;
  end(writer: ByteWriter): Resumable;
}

export interface StoredChunks {
  /** About how large the value is in RDB. */
  readonly bytes: number;
  readonly header: Uint8Array;
  /** A chunk has at most about 1 MiB. `undefined`: no chunk follows the one with this iterator. */
  chunkAfter(iterator: number): ValueChunk | undefined;
  /** Loading a chunk again changes nothing. */
  load(chunk: ValueChunk): void;
  save(event: EventName): void;
}
