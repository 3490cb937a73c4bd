/** The table of the module types that travel in chunks, and their conversion from and to stored keys. */
import { type ChunkedType, KEY_TYPE_ROWS } from "../../../protocol/key-types.ts";
import type { Transaction } from "../../data/transaction.ts";
import { CommandError } from "../errors.ts";
import type { ChunkCodec, StoredChunks } from "./chunk-codec.ts";
import { COUNT_MIN_CODEC } from "./count-min-codec.ts";
import { CUCKOO_CODEC } from "./cuckoo-codec.ts";
import { FILTER_CODEC } from "./filter-codec.ts";
import { T_DIGEST_CODEC } from "./t-digest-codec.ts";
import { TIME_SERIES_CODEC } from "./time-series-codec.ts";
import { TOP_K_CODEC } from "./top-k-codec.ts";
import { HEADER_ITERATOR, headerIn, type RdbChunks, type ValueChunk } from "./value.ts";
import { VECTOR_SET_CODEC } from "./vector-sets-codec.ts";

export const CHUNK_CODECS: Readonly<Record<ChunkedType, ChunkCodec>> = {
  bloom: FILTER_CODEC,
  cuckoo: CUCKOO_CODEC,
  cms: COUNT_MIN_CODEC,
  topk: TOP_K_CODEC,
  tdigest: T_DIGEST_CODEC,
  timeseries: TIME_SERIES_CODEC,
  vectorset: VECTOR_SET_CODEC,
};

/** Throws `CommandError` if the value has more than `bytesMax` bytes in RDB. */
export function loadChunks(
  transaction: Transaction,
  key: Uint8Array,
  type: ChunkedType,
  bytesMax: number,
): RdbChunks {
  const stored = CHUNK_CODECS[type].open(transaction, key);
  if (stored.bytes <= bytesMax) return { type, elements: chunksOf(stored) };
  throw new CommandError(
    `ERR the ${KEY_TYPE_ROWS[type].noun[0]} has ${stored.bytes} bytes, at most ${bytesMax} can be serialized; use SCANDUMP`,
  );
}

function* chunksOf(stored: StoredChunks): Generator<ValueChunk, void> {
  let chunk: ValueChunk | undefined = { iterator: HEADER_ITERATOR, data: stored.header };
  for (; chunk !== undefined; chunk = stored.chunkAfter(chunk.iterator)) yield chunk;
}

/** Reads all chunks, and returns a value that is not saved yet. */
export function buildChunks(
  transaction: Transaction,
  key: Uint8Array,
  { type, elements }: RdbChunks,
  deadline: number,
): StoredChunks {
  const chunks = Iterator.from(elements);
  const stored = CHUNK_CODECS[type].create(transaction, key, headerIn(chunks.next().value), deadline);
  for (const chunk of chunks) stored.load(chunk);
  return stored;
}
