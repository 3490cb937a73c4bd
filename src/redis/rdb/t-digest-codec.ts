/**
 * T-digests in RDB, which holds them compressed:
 *
 *     f64 compression, min, max; capacity, merged centroids, other centroids, compressions;
 *     f64 merged weight, other weight; f64 means; f64 weights
 *
 * The header is the f64 compression. The only other chunk has f64 min, max and compressions, and the
 * centroids.
 */
import type { ByteWriter } from "../../../protocol/cbor.ts";
import { type Centroid, weightOf } from "../../data/sketches/centroids.ts";
import { bytesOfDoubles, doublesOf, isWhole } from "../../data/sketches/sketch.ts";
import {
  CENTROID_BYTES,
  COMPRESSION_MAX,
  capacityOf,
  decodeCentroids,
  encodeCentroids,
  TDigest,
  WEIGHT_MAX,
} from "../../data/sketches/t-digest.ts";
import { concatBytes, utf8 } from "../../lib/bytes.ts";
import { xxh64 } from "../../lib/hash.ts";
import type { Resumable } from "../command.ts";
import type { ChunkCodec, RdbChunkWriter, StoredChunks } from "./chunk-codec.ts";
import {
  expectEncoding,
  readDouble,
  readUnsigned,
  unsupportedParameters,
  writeDouble,
  writeUnsigned,
} from "./module-items.ts";
import type { RdbInput } from "./primitives.ts";
import { BAD_POSITION, HEADER_ITERATOR, headerIn, MODULE_TAG, malformed, type ValueChunk } from "./value.ts";

interface Content {
  readonly min: number;
  readonly max: number;
  readonly compressions: number;
  readonly centroids: readonly Centroid[];
}

const NOUN = "t-digest";
const CONTENT_ITERATOR = 2;
const FIGURES_BYTES = 24;
const BAD_CENTROIDS = "the centroids of a t-digest are invalid";

export const T_DIGEST_CODEC: ChunkCodec = {
  encoding: 0,
  readRdb: (input, encoding) => {
    expectEncoding(NOUN, encoding, 0, 0);
    const data = bytesOfDoubles([readDouble(input)]);
    return [{ iterator: HEADER_ITERATOR, data }, chunkOf(readContent(input, compressionIn(data)))];
  },
  rdbWriter: () => new DigestWriter(),
  open: (transaction, key) => storedOf(TDigest.open(transaction, key)!),
  create: (transaction, key, header, deadline) =>
    storedOf(TDigest.create(transaction, key, compressionIn(header), deadline)),
  declaredBytes: () => 0,
  // Redis compresses a digest whenever it is read. So two copies agree only in what compression preserves.
  digest: (chunk) => {
    if (chunk.iterator === HEADER_ITERATOR) return xxh64(chunk.data);
    const { min, max, centroids } = contentIn(chunk, COMPRESSION_MAX);
    const sum = centroids.reduce((total, { mean, weight }) => total + (mean - min) * weight, 0);
    return xxh64(utf8([min, max, weightOf(centroids), sum.toPrecision(6)].join()));
  },
};

function compressionIn(header: Uint8Array): number {
  const [compression = 0] = doublesOf(header);
  return isWhole(compression, 1, COMPRESSION_MAX) ? compression : unsupportedParameters(NOUN);
}

function readContent(input: RdbInput, compression: number): Content {
  const [min, max] = [readDouble(input), readDouble(input)];
  const [, length, unmerged, compressions] = Array.from({ length: 4 }, () => readUnsigned(input));
  readDouble(input);
  readDouble(input);
  if (length! > capacityOf(compression)) malformed(BAD_CENTROIDS);
  const means = Array.from({ length: length! }, () => readDouble(input));
  const centroids = means.map((mean) => ({ mean, weight: readDouble(input) }));
  input.tagged(MODULE_TAG.end);
  // Redis does not merge a single value, and so does not save its centroid.
  if (length === 0 && unmerged === 1) centroids.push({ mean: min, weight: 1 });
  return { min, max, compressions: compressions!, centroids };
}

function chunkOf({ min, max, compressions, centroids }: Content): ValueChunk {
  const data = concatBytes([bytesOfDoubles([min, max, compressions]), encodeCentroids(centroids)]);
  return { iterator: CONTENT_ITERATOR, data };
}

function contentIn({ iterator, data }: ValueChunk, compression: number): Content {
  if (iterator !== CONTENT_ITERATOR || data.length % CENTROID_BYTES !== 8) malformed(BAD_POSITION);
  const [min = Number.NaN, max = Number.NaN, compressions = 0] = doublesOf(data.subarray(0, FIGURES_BYTES));
  // Rounding may have put two means out of order.
  const centroids = decodeCentroids(data.subarray(FIGURES_BYTES)).sort((a, b) => a.mean - b.mean);
  const isValid =
    [min, max].every(Number.isFinite) &&
    isWhole(compressions, 0, Number.MAX_SAFE_INTEGER) &&
    centroids.length < capacityOf(compression) &&
    centroids.every(({ mean, weight }) => Number.isFinite(mean) && isWhole(weight, 1, WEIGHT_MAX)) &&
    weightOf(centroids) <= WEIGHT_MAX;
  return isValid ? { min, max, compressions, centroids } : malformed(BAD_CENTROIDS);
}

class DigestWriter implements RdbChunkWriter {
  readonly #chunks: ValueChunk[] = [];

  *write(_writer: ByteWriter, chunks: Iterable<ValueChunk>): Resumable {
    for (const chunk of chunks) {
      if (this.#chunks.push(chunk) > CONTENT_ITERATOR) malformed(BAD_POSITION);
      yield;
    }
  }

  *end(writer: ByteWriter): Resumable {
    const [header, content = malformed(BAD_CENTROIDS)] = this.#chunks;
    const compression = compressionIn(headerIn(header));
    const { min, max, compressions, centroids } = contentIn(content, compression);
    for (const value of [compression, min, max]) writeDouble(writer, value);
    writeUnsigned(writer, capacityOf(compression), centroids.length, 0, compressions);
    for (const value of [weightOf(centroids), 0]) writeDouble(writer, value);
    for (const { mean } of centroids) yield writeDouble(writer, mean);
    for (const { weight } of centroids) yield writeDouble(writer, weight);
    writer.u8(MODULE_TAG.end);
  }
}

function storedOf(digest: TDigest): StoredChunks {
  const { state } = digest;
  return {
    bytes: CENTROID_BYTES * (state.merged + state.unmerged),
    header: bytesOfDoubles([state.compression]),
    chunkAfter: (iterator) => {
      if (iterator !== HEADER_ITERATOR) return undefined;
      const compressions = state.compressions + (state.unmerged > 0 ? 1 : 0);
      return chunkOf({ ...state, compressions, centroids: digest.distribution().centroids });
    },
    load: (chunk) => {
      const { centroids, ...figures } = contentIn(chunk, state.compression);
      digest.replace(centroids);
      Object.assign(state, figures);
    },
    save: (event) => digest.save(event),
  };
}
