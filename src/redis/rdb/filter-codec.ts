/**
 * Converts a Bloom filter between RDB, its chunks (`RdbChunks`) and a stored key. No direction holds the
 * whole filter in memory. In RDB, the module id is followed by tagged items:
 *
 *     filter    = items, number of subfilters, options, expansion, subfilters, end
 *     subfilter = capacity, f64 error rate, hashes, f64 bits per item, bits, power, string of bits, items
 *
 * Encodings below 4 lack the expansion, and encoding 1 also lacks the options.
 */
import type { ByteWriter } from "../../../protocol/cbor.ts";
import { BloomFilter } from "../../data/bloom/filter.ts";
import {
  bytesOf,
  decodeLayout,
  encodeLayout,
  HALVINGS_MAX,
  type Layout,
  type Subfilter,
  totalOf,
  validated,
} from "../../data/bloom/layout.ts";
import { type ArrayItems, ArrayWriter, digestOfArray, readArray, storedArray } from "./array-chunks.ts";
import type { ChunkCodec, StoredChunks } from "./chunk-codec.ts";
import { expectEncoding, readDouble, readUnsigned, writeDouble, writeUnsigned } from "./module-items.ts";
import type { RdbInput } from "./primitives.ts";
import { HEADER_ITERATOR, MODULE_TAG, malformed, type ValueChunk } from "./value.ts";

const BAD_LAYOUT = "the parameters of a Bloom filter are invalid";

export const FILTER_CODEC: ChunkCodec = {
  encoding: 4,
  // RDB has the parameters between the bits, but the header needs them all. So there are two passes.
  readRdb: (input, encoding) => {
    expectEncoding("Bloom filter", encoding, 1, 4);
    return readChunks(input, readLayout(input.ahead(), encoding));
  },
  rdbWriter: () => new ArrayWriter(itemsOf),
  open: (transaction, key) => storedChunksOf(BloomFilter.open(transaction, key)!),
  create: (transaction, key, header, deadline) =>
    storedChunksOf(BloomFilter.create(transaction, key, layoutIn(header), deadline)),
  declaredBytes: (header) => bytesOf(layoutIn(header)),
  digest: digestOfArray,
  loadCommand: "BF.LOADCHUNK",
};

function readLayout(input: RdbInput, encoding: number): Layout {
  const unsigned = (): number => readUnsigned(input);
  const double = (): number => readDouble(input);
  const total = unsigned();
  const count = unsigned();
  if (count > HALVINGS_MAX) malformed(BAD_LAYOUT);
  const options = encoding >= 2 ? unsigned() : 0;
  const expansion = encoding >= 4 ? unsigned() : 2;
  const subfilters: Subfilter[] = [];
  for (let start = 0; subfilters.length < count; ) {
    const parameters = {
      capacity: unsigned(),
      errorRate: double(),
      hashes: unsigned(),
      bitsPerItem: double(),
    };
    const bytes = unsigned() / 8;
    const power = unsigned();
    if (input.tagged(MODULE_TAG.string).skipString() !== bytes) malformed(BAD_LAYOUT);
    subfilters.push({ ...parameters, start, bytes, power, items: unsigned() });
    start += bytes;
  }
  input.tagged(MODULE_TAG.end);
  const layout = validated({ options, expansion, subfilters });
  return layout !== undefined && totalOf(layout, "items") === total ? layout : malformed(BAD_LAYOUT);
}

function* readChunks(input: RdbInput, layout: Layout): Generator<ValueChunk, void> {
  yield { iterator: HEADER_ITERATOR, data: encodeLayout(layout) };
  let offset = 0;
  for (let tag = input.count(); tag !== MODULE_TAG.end; tag = input.count()) {
    if (tag === MODULE_TAG.unsigned) input.count();
    else if (tag === MODULE_TAG.double) input.source.skip(8);
    else offset = yield* readArray(input, offset);
  }
}

function itemsOf(header: Uint8Array): ArrayItems {
  const layout = layoutIn(header);
  const { options, expansion, subfilters } = layout;
  const writeItems = (writer: ByteWriter, index: number): void => {
    if (index === 0) writeUnsigned(writer, totalOf(layout, "items"), subfilters.length, options, expansion);
    else writeUnsigned(writer, subfilters[index - 1]!.items);
    const subfilter = subfilters[index];
    if (subfilter === undefined) return;
    writeUnsigned(writer, subfilter.capacity);
    writeDouble(writer, subfilter.errorRate);
    writeUnsigned(writer, subfilter.hashes);
    writeDouble(writer, subfilter.bitsPerItem);
    writeUnsigned(writer, 8 * subfilter.bytes, subfilter.power);
  };
  return { sections: subfilters, writeItems };
}

function storedChunksOf(filter: BloomFilter): StoredChunks {
  return storedArray(filter, filter.layout.subfilters, encodeLayout(filter.layout));
}

function layoutIn(header: Uint8Array): Layout {
  return decodeLayout(header) ?? malformed(BAD_LAYOUT);
}
