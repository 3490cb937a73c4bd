/**
 * Top-K lists in RDB: k, width, depth, f64 decay, the string of buckets, the string of the heap's slots, and
 * a string for each name, which ends with a zero byte.
 *
 * The chunks of the buckets are followed by those of the heap. Such a chunk has the iterator `HEAP_ITERATOR`
 * plus its last slot, and has for each entry its u32 slot, fingerprint, count and length, and its name.
 */
import { ByteWriter } from "../../../protocol/cbor.ts";
import { bytesOfWords } from "../../data/sketches/sketch.ts";
import {
  decodeTopK,
  encodeTopK,
  type HeapEntry,
  sectionsOfTopK,
  TopK,
  type TopKHeader,
} from "../../data/sketches/top-k.ts";
import { CHUNK_BYTES_MAX } from "../../data/sparse-bits.ts";
import { xxh64 } from "../../lib/hash.ts";
import type { Resumable } from "../command.ts";
import { ArrayWriter, digestOfArray, endOf, readSection, storedArray } from "./array-chunks.ts";
import { viewOf } from "./byte-source.ts";
import type { ChunkCodec, RdbChunkWriter, StoredChunks } from "./chunk-codec.ts";
import {
  beginString,
  expectEncoding,
  readDouble,
  readUnsigned,
  unsupportedParameters,
  writeDouble,
  writeUnsigned,
} from "./module-items.ts";
import type { RdbInput } from "./primitives.ts";
import { BAD_POSITION, HEADER_ITERATOR, MODULE_TAG, malformed, type ValueChunk } from "./value.ts";

type Slot = readonly [slot: number, entry: HeapEntry];

const NOUN = "Top-K list";
const HEAP_ITERATOR = 2 ** 40;
/** In RDB, a slot is u32 fingerprint, u32 length of the name, an unused pointer, u32 count, and padding. */
const SLOT_BYTES = 24;
const ENTRY_BYTES = 16;

export const TOP_K_CODEC: ChunkCodec = {
  encoding: 0,
  readRdb: (input, encoding) => {
    expectEncoding(NOUN, encoding, 0, 0);
    const [k, width, depth] = [readUnsigned(input), readUnsigned(input), readUnsigned(input)];
    return readChunks(input, decode(encodeTopK({ k, width, depth, decay: readDouble(input) })));
  },
  rdbWriter: () => new TopKWriter(),
  open: (transaction, key) => storedOf(TopK.open(transaction, key)!),
  create: (transaction, key, header, deadline) =>
    storedOf(TopK.create(transaction, key, decode(header), deadline)),
  declaredBytes: (header) => declaredBytesOf(decode(header)),
  digest: (chunk) => {
    if (chunk.iterator < HEAP_ITERATOR) return digestOfArray(chunk);
    return slotsIn(chunk).reduce((sum, slot) => sum + xxh64(chunksOf([slot]).next().value!.data), 0n);
  },
};

function decode(header: Uint8Array): TopKHeader {
  return decodeTopK(header) ?? unsupportedParameters(NOUN);
}

function declaredBytesOf(settings: TopKHeader): number {
  return endOf(sectionsOfTopK(settings)) + SLOT_BYTES * settings.k;
}

function* readChunks(input: RdbInput, settings: TopKHeader): Generator<ValueChunk, void> {
  yield { iterator: HEADER_ITERATOR, data: encodeTopK(settings) };
  yield* readSection(input, sectionsOfTopK(settings)[0]!);
  yield* chunksOf(readSlots(input, settings.k));
  input.tagged(MODULE_TAG.end);
}

function* readSlots(input: RdbInput, k: number): Generator<Slot, void> {
  const heap = viewOf(input.tagged(MODULE_TAG.string).string().slice());
  if (heap.byteLength !== SLOT_BYTES * k) malformed("the heap has the wrong length");
  for (let slot = 0; slot < k; slot++) {
    const name = input.tagged(MODULE_TAG.string).string().slice(0, -1);
    const fingerprint = heap.getUint32(SLOT_BYTES * slot, true);
    const count = heap.getUint32(SLOT_BYTES * slot + 16, true);
    if (fingerprint !== 0 || count > 0 || name.length > 0) yield [slot, { fingerprint, count, name }];
  }
}

function* chunksOf(slots: Iterable<Slot>): Generator<ValueChunk, undefined> {
  const writer = new ByteWriter();
  let iterator = 0;
  for (const [slot, { fingerprint, count, name }] of slots) {
    if (writer.length > 0 && writer.length + name.length > CHUNK_BYTES_MAX)
      yield { iterator, data: writer.take() };
    writer.append(bytesOfWords(slot, fingerprint, count, name.length));
    writer.append(name);
    iterator = HEAP_ITERATOR + slot;
  }
  if (writer.length > 0) yield { iterator, data: writer.take() };
}

function slotsIn({ data }: ValueChunk, k = Number.POSITIVE_INFINITY): Slot[] {
  const view = viewOf(data);
  const slots: Slot[] = [];
  for (let at = 0; at < data.length; ) {
    const word = (index: number): number => view.getUint32(at + 4 * index, true);
    const start = at + ENTRY_BYTES;
    if (start > data.length || word(0) >= k || start + word(3) > data.length) malformed(BAD_POSITION);
    slots.push([word(0), { fingerprint: word(1), count: word(2), name: data.slice(start, start + word(3)) }]);
    at = start + word(3);
  }
  return slots;
}

/** RDB has all slots before the first name, so the heap is held in memory. */
class TopKWriter implements RdbChunkWriter {
  #k = 0;
  readonly #entries: (HeapEntry | undefined)[] = [];
  readonly #buckets = new ArrayWriter((header) => {
    const settings = decode(header);
    const { k, width, depth, decay } = settings;
    this.#k = k;
    const writeItems = (writer: ByteWriter, index: number): void => {
      if (index > 0) return;
      writeUnsigned(writer, k, width, depth);
      writeDouble(writer, decay);
    };
    return { sections: sectionsOfTopK(settings), writeItems };
  });

  *write(writer: ByteWriter, chunks: Iterable<ValueChunk>): Resumable {
    for (const chunk of chunks)
      if (chunk.iterator < HEAP_ITERATOR) yield* this.#buckets.write(writer, [chunk]);
      else for (const [slot, entry] of slotsIn(chunk, this.#k)) this.#entries[slot] = entry;
  }

  *end(writer: ByteWriter): Resumable {
    yield* this.#buckets.endArray(writer);
    const entries = Array.from({ length: this.#k }, (_, slot) => this.#entries[slot]);
    beginString(writer, SLOT_BYTES * entries.length);
    for (const entry of entries)
      yield writer.append(
        bytesOfWords(entry?.fingerprint ?? 0, entry?.name.length ?? 0, 0, 0, entry?.count ?? 0, 0),
      );
    for (const entry of entries) {
      beginString(writer, (entry?.name.length ?? 0) + 1);
      if (entry !== undefined) writer.append(entry.name);
      yield writer.u8(0);
    }
    writer.u8(MODULE_TAG.end);
  }
}

function storedOf(list: TopK): StoredChunks {
  const { settings } = list;
  const buckets = storedArray(list, sectionsOfTopK(settings), list.header());
  return {
    ...buckets,
    bytes: Math.max(declaredBytesOf(settings), list.bytes),
    chunkAfter: (iterator) => {
      const first = Math.min(settings.k, Math.max(0, iterator + 1 - HEAP_ITERATOR));
      return buckets.chunkAfter(iterator) ?? chunksOf(list.entries(first)).next().value;
    },
    load: (chunk) => {
      if (chunk.iterator < HEAP_ITERATOR) buckets.load(chunk);
      else for (const [slot, entry] of slotsIn(chunk, settings.k)) list.setEntry(slot, entry);
    },
  };
}
