/**
 * Cuckoo filters in RDB. Their chunks are those of CF.SCANDUMP.
 *
 *     filter    = subfilters, buckets, items, deletions, bucket size, moves, expansion, subfilters, end
 *     subfilter = buckets, string of fingerprints
 *
 * Encodings below 4 have only the first three numbers, and the strings.
 */
import {
  CuckooFilter,
  type CuckooHeader,
  DEFAULT_CUCKOO,
  decodeCuckoo,
  encodeCuckoo,
  isValidCuckoo,
  sectionsOfCuckoo,
} from "../../data/sketches/cuckoo.ts";
import {
  type ArrayItems,
  ArrayWriter,
  digestOfArray,
  endOf,
  readSections,
  storedArray,
} from "./array-chunks.ts";
import type { ChunkCodec, StoredChunks } from "./chunk-codec.ts";
import { expectEncoding, readUnsigned, unsupportedParameters, writeUnsigned } from "./module-items.ts";
import { malformed } from "./value.ts";

const NOUN = "cuckoo filter";

export const CUCKOO_CODEC: ChunkCodec = {
  encoding: 4,
  readRdb: (input, encoding) => {
    expectEncoding(NOUN, encoding, 0, 4);
    const next = (): number => readUnsigned(input);
    const sizes = { subfilters: next(), buckets: next(), items: next() };
    const header =
      encoding < 4
        ? { ...DEFAULT_CUCKOO, ...sizes, deletions: 0 }
        : { ...sizes, deletions: next(), bucketSize: next(), moves: next(), expansion: next() };
    if (!isValidCuckoo(header)) unsupportedParameters(NOUN);
    return readSections(input, encodeCuckoo(header), sectionsOfCuckoo(header), ({ bytes }) => {
      if (encoding === 4 && next() * header.bucketSize !== bytes) malformed("a subfilter has the wrong size");
    });
  },
  rdbWriter: () => new ArrayWriter((header) => itemsOf(decode(header))),
  open: (transaction, key) => storedOf(CuckooFilter.open(transaction, key)!),
  create: (transaction, key, header, deadline) =>
    storedOf(CuckooFilter.create(transaction, key, decode(header), deadline)),
  declaredBytes: (header) => endOf(sectionsOfCuckoo(decode(header))),
  digest: digestOfArray,
  loadCommand: "CF.LOADCHUNK",
};

function itemsOf(header: CuckooHeader): ArrayItems {
  const { subfilters, buckets, items, deletions, bucketSize, moves, expansion } = header;
  const sections = sectionsOfCuckoo(header);
  return {
    sections,
    writeItems: (writer, index) => {
      if (index === 0)
        writeUnsigned(writer, subfilters, buckets, items, deletions, bucketSize, moves, expansion);
      if (index < subfilters) writeUnsigned(writer, sections[index]!.bytes / bucketSize);
    },
  };
}

function decode(header: Uint8Array): CuckooHeader {
  return decodeCuckoo(header) ?? unsupportedParameters(NOUN);
}

function storedOf(filter: CuckooFilter): StoredChunks {
  return storedArray(filter, sectionsOfCuckoo(filter.settings), filter.header());
}
