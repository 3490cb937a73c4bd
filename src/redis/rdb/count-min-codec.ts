/**
 * Count-min sketches in RDB: width, depth, total, and the string of counters. Encoding 1 has the size of a
 * counter before the string.
 */
import {
  COUNTER_BYTES,
  CountMin,
  type CountMinHeader,
  decodeCountMin,
  encodeCountMin,
  sectionsOfCountMin,
} from "../../data/sketches/count-min.ts";
import { ArrayWriter, digestOfArray, endOf, readSections, storedArray } from "./array-chunks.ts";
import type { ChunkCodec, StoredChunks } from "./chunk-codec.ts";
import { expectEncoding, readUnsigned, unsupportedParameters, writeUnsigned } from "./module-items.ts";
import { MODULE_TAG, RdbError } from "./value.ts";

const NOUN = "count-min sketch";

export const COUNT_MIN_CODEC: ChunkCodec = {
  encoding: 0,
  readRdb: (input, encoding) => {
    expectEncoding(NOUN, encoding, 0, 1);
    const [width, depth] = [readUnsigned(input), readUnsigned(input)];
    const header = encodeCountMin({ width, depth, total: input.tagged(MODULE_TAG.unsigned).uint64() });
    if (encoding === 1 && readUnsigned(input) !== COUNTER_BYTES)
      throw new RdbError("unsupported", `the ${NOUN} has a CELL_SIZE other than 4, which is not supported`);
    return readSections(input, header, sectionsOfCountMin(decode(header)));
  },
  rdbWriter: () =>
    new ArrayWriter((bytes) => {
      const header = decode(bytes);
      return {
        sections: sectionsOfCountMin(header),
        writeItems: (writer, index) => {
          if (index === 0) writeUnsigned(writer, header.width, header.depth, header.total);
        },
      };
    }),
  open: (transaction, key) => storedOf(CountMin.open(transaction, key)!),
  create: (transaction, key, header, deadline) =>
    storedOf(CountMin.create(transaction, key, decode(header), deadline)),
  declaredBytes: (header) => endOf(sectionsOfCountMin(decode(header))),
  digest: digestOfArray,
};

function decode(header: Uint8Array): CountMinHeader {
  return decodeCountMin(header) ?? unsupportedParameters(NOUN);
}

function storedOf(sketch: CountMin): StoredChunks {
  return storedArray(sketch, sectionsOfCountMin(sketch), sketch.header());
}
