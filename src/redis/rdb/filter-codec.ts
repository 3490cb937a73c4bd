/**
 * Converts a Bloom filter between RDB, its chunks (`RdbFilter`) and a stored key. No direction holds the
 * whole filter in memory. In RDB, the module id is followed by tagged items:
 *
 *     filter    = items, number of subfilters, options, expansion, subfilters, end
 *     subfilter = capacity, f64 error rate, hashes, f64 bits per item, bits, power, string of bits, items
 *
 * Encodings below 4 lack the expansion, and encoding 1 also lacks the options.
 */
import type { ByteWriter } from "../../../protocol/cbor.ts";
import { BloomFilter, GAP_BYTES_MAX } from "../../data/bloom/filter.ts";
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
import type { Transaction } from "../../data/transaction.ts";
import { equalBytes } from "../../lib/bytes.ts";
import type { Resumable } from "../command.ts";
import { CommandError } from "../errors.ts";
import { viewOf } from "./byte-source.ts";
import { type RdbInput, writeUint64 } from "./primitives.ts";
import { type FilterChunk, MODULE_TAG, malformed, RdbError, type RdbFilter } from "./value.ts";

const ZEROS = new Uint8Array(GAP_BYTES_MAX);
const BAD_LAYOUT = "the parameters of a Bloom filter are invalid";

/**
 * Begins to read a filter after its module id. Both this function and the iteration throw `RdbError`.
 *
 * RDB has the parameters between the bits, but the first chunk needs them all. So there are two passes.
 */
export function readFilter(input: RdbInput, encoding: number): RdbFilter {
  if (encoding < 1 || encoding > 4)
    throw new RdbError(
      "unsupported",
      `the Bloom filter has the encoding ${encoding}, which is not supported`,
    );
  return { type: "bloom", elements: readChunks(input, readLayout(input.ahead(), encoding)) };
}

function readLayout(input: RdbInput, encoding: number): Layout {
  const unsigned = (): number => input.tagged(MODULE_TAG.unsigned).count();
  const double = (): number => viewOf(input.tagged(MODULE_TAG.double).source.bytes(8)).getFloat64(0, true);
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

function* readChunks(input: RdbInput, layout: Layout): Generator<FilterChunk, void> {
  yield { iterator: 1, data: encodeLayout(layout) };
  let iterator = 1;
  for (let tag = input.count(); tag !== MODULE_TAG.end; tag = input.count()) {
    if (tag === MODULE_TAG.unsigned) input.count();
    else if (tag === MODULE_TAG.double) input.source.skip(8);
    else {
      for (const data of input.stringParts(ZEROS.length)) {
        iterator += data.length;
        if (!equalBytes(data, ZEROS.subarray(0, data.length))) yield { iterator, data };
      }
    }
  }
}

/**
 * Writes a filter after its module id, in encoding 4. The chunks may come in several parts. Both methods
 * throw `RdbError`, and yield often enough that the caller can flush `writer`.
 */
export class FilterWriter {
  #layout: Layout | undefined;
  /** The current subfilter, and the number of bytes that were written for all subfilters. */
  #index = 0;
  #offset = 0;

  *write(writer: ByteWriter, chunks: Iterable<FilterChunk>): Resumable {
    for (const chunk of chunks) {
      if (this.#layout === undefined) this.#begin(writer, layoutIn(chunk));
      else {
        const from = startOf(chunk);
        const fits = ({ start, bytes }: Subfilter) => from >= start && chunk.iterator - 1 <= start + bytes;
        if (from < this.#offset || chunk.data.length === 0 || !this.#layout.subfilters.some(fits))
          malformed("a chunk of a Bloom filter has an invalid position");
        yield* this.#fill(writer, from);
        this.#append(writer, chunk.data);
      }
      yield;
    }
  }

  *end(writer: ByteWriter): Resumable {
    yield* this.#fill(writer, bytesOf(this.#layout ?? malformed(BAD_LAYOUT)));
    writer.u8(MODULE_TAG.end);
  }

  #begin(writer: ByteWriter, layout: Layout): void {
    const { options, expansion, subfilters } = layout;
    this.#layout = layout;
    writeUnsigned(writer, totalOf(layout, "items"), subfilters.length, options, expansion);
    writeParameters(writer, subfilters[0]!);
  }

  /** Writes zeros up to the offset `end`. */
  *#fill(writer: ByteWriter, end: number): Resumable {
    while (this.#offset < end) {
      const { start, bytes } = this.#layout!.subfilters[this.#index]!;
      yield this.#append(writer, ZEROS.subarray(0, Math.min(end, start + bytes) - this.#offset));
    }
  }

  /** Writes bytes of the current subfilter. After its last byte, the next subfilter begins. */
  #append(writer: ByteWriter, data: Uint8Array): void {
    const { subfilters } = this.#layout!;
    const { start, bytes, items } = subfilters[this.#index]!;
    writer.append(data);
    this.#offset += data.length;
    if (this.#offset < start + bytes) return;
    writeUnsigned(writer, items);
    if (++this.#index < subfilters.length) writeParameters(writer, subfilters[this.#index]!);
  }
}

/** Writes the items that precede the bits of a subfilter, and the length of their string. */
function writeParameters(writer: ByteWriter, subfilter: Subfilter): void {
  writeUnsigned(writer, subfilter.capacity);
  writeDouble(writer, subfilter.errorRate);
  writeUnsigned(writer, subfilter.hashes);
  writeDouble(writer, subfilter.bitsPerItem);
  writeUnsigned(writer, 8 * subfilter.bytes, subfilter.power);
  writer.u8(MODULE_TAG.string);
  writeUint64(writer, BigInt(subfilter.bytes));
}

function writeUnsigned(writer: ByteWriter, ...values: readonly number[]): void {
  for (const value of values) {
    writer.u8(MODULE_TAG.unsigned);
    writeUint64(writer, BigInt(value));
  }
}

function writeDouble(writer: ByteWriter, value: number): void {
  const bytes = Buffer.alloc(8);
  bytes.writeDoubleLE(value);
  writer.u8(MODULE_TAG.double);
  writer.append(bytes);
}

/**
 * Throws `CommandError` if the filter has more than `bytesMax` bytes, including the zeros that are not
 * stored.
 */
export function loadFilter(transaction: Transaction, key: Uint8Array, bytesMax: number): RdbFilter {
  const filter = BloomFilter.open(transaction, key)!;
  const bytes = bytesOf(filter.layout);
  if (bytes > bytesMax) {
    throw new CommandError(
      `ERR the Bloom filter has ${bytes} bytes, at most ${bytesMax} can be serialized; use BF.SCANDUMP`,
    );
  }
  return { type: "bloom", elements: storedChunks(filter) };
}

function* storedChunks(filter: BloomFilter): Generator<FilterChunk, void> {
  yield { iterator: 1, data: encodeLayout(filter.layout) };
  for (let chunk = filter.readChunk(0); chunk !== undefined; chunk = filter.readChunk(chunk.end))
    yield { iterator: chunk.end + 1, data: chunk.data };
}

/** Reads all of a result of `readFilter`, and returns a filter that is not saved yet. */
export function buildFilter(
  transaction: Transaction,
  key: Uint8Array,
  value: RdbFilter,
  deadline: number,
): BloomFilter {
  const chunks = Iterator.from(value.elements);
  const filter = BloomFilter.create(transaction, key, layoutIn(chunks.next().value!), deadline);
  for (const chunk of chunks) filter.writeChunk(startOf(chunk), chunk.data);
  return filter;
}

function layoutIn({ iterator, data }: FilterChunk): Layout {
  return (iterator === 1 ? decodeLayout(data) : undefined) ?? malformed(BAD_LAYOUT);
}

function startOf({ iterator, data }: FilterChunk): number {
  return iterator - 1 - data.length;
}
