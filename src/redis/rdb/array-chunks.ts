/** Chunks of an array of bytes that has many zeros, as in a filter or a sketch. See `ValueChunk`. */
import type { ByteWriter } from "../../../protocol/cbor.ts";
import type { EventName } from "../../data/events.ts";
import { GAP_BYTES_MAX, type Section, type SparseBits } from "../../data/sparse-bits.ts";
import { equalBytes } from "../../lib/bytes.ts";
import { xxh64 } from "../../lib/hash.ts";
import type { Resumable } from "../command.ts";
import type { RdbChunkWriter, StoredChunks } from "./chunk-codec.ts";
import { beginString } from "./module-items.ts";
import type { RdbInput } from "./primitives.ts";
import {
  BAD_POSITION,
  HEADER_ITERATOR,
  headerIn,
  MODULE_TAG,
  malformed,
  NO_HEADER,
  type ValueChunk,
} from "./value.ts";

const ZEROS = new Uint8Array(GAP_BYTES_MAX);

/** In RDB, each section of the array is a string. */
export interface ArrayItems {
  readonly sections: readonly Section[];
  /** Writes the items that precede the section with this index, or that follow the last one. */
  writeItems(writer: ByteWriter, index: number): void;
}

export class ArrayWriter implements RdbChunkWriter {
  readonly #itemsOf: (header: Uint8Array) => ArrayItems;
  #items: ArrayItems | undefined;
  /** The current section, and the number of bytes that were written for all sections. */
  #index = 0;
  #offset = 0;

  constructor(itemsOf: (header: Uint8Array) => ArrayItems) {
    this.#itemsOf = itemsOf;
  }

  *write(writer: ByteWriter, chunks: Iterable<ValueChunk>): Resumable {
    for (const chunk of chunks) {
      if (this.#items === undefined) {
        this.#items = this.#itemsOf(headerIn(chunk));
        this.#beginSection(writer);
      } else {
        yield* this.#fill(writer, offsetOf(chunk, this.#items.sections, this.#offset));
        this.#append(writer, chunk.data);
      }
      yield;
    }
  }

  *end(writer: ByteWriter): Resumable {
    yield* this.endArray(writer);
    writer.u8(MODULE_TAG.end);
  }

  /** Like `end`, if the caller writes further items. */
  *endArray(writer: ByteWriter): Resumable {
    yield* this.#fill(writer, endOf((this.#items ?? malformed(NO_HEADER)).sections));
  }

  #beginSection(writer: ByteWriter): void {
    const section = this.#items!.sections[this.#index];
    this.#items!.writeItems(writer, this.#index);
    if (section !== undefined) beginString(writer, section.bytes);
  }

  /** Writes zeros up to the offset `end`. */
  *#fill(writer: ByteWriter, end: number): Resumable {
    while (this.#offset < end) {
      const { start, bytes } = this.#items!.sections[this.#index]!;
      yield this.#append(writer, ZEROS.subarray(0, Math.min(end, start + bytes) - this.#offset));
    }
  }

  #append(writer: ByteWriter, data: Uint8Array): void {
    const { start, bytes } = this.#items!.sections[this.#index]!;
    writer.append(data);
    this.#offset += data.length;
    if (this.#offset < start + bytes) return;
    this.#index++;
    this.#beginSection(writer);
  }
}

export function storedArray(
  value: { readonly bits: SparseBits; save(event: EventName): void },
  sections: readonly Section[],
  header: Uint8Array,
): StoredChunks {
  return {
    bytes: endOf(sections),
    header,
    chunkAfter: (iterator) => {
      const chunk = value.bits.readChunk(sections, iterator - 1);
      return chunk && { iterator: chunk.end + 1, data: chunk.data };
    },
    load: (chunk) => value.bits.write(offsetOf(chunk, sections, 0), chunk.data),
    save: (event) => value.save(event),
  };
}

export function endOf(sections: readonly Section[]): number {
  const { start, bytes } = sections.at(-1)!;
  return start + bytes;
}

/** Throws unless the chunk lies within one section, and not before `offsetMin`. */
function offsetOf({ iterator, data }: ValueChunk, sections: readonly Section[], offsetMin: number): number {
  const from = iterator - 1 - data.length;
  return from >= offsetMin && isInSection(sections, from, data.length) ? from : malformed(BAD_POSITION);
}

/** Whether a range is not empty, and lies within one section. */
export function isInSection(sections: readonly Section[], from: number, length: number): boolean {
  return length > 0 && sections.some(({ start, bytes }) => from >= start && from + length <= start + bytes);
}

/** Reads the rest of a value. `readItems` reads what precedes the string of a section. */
export function* readSections(
  input: RdbInput,
  header: Uint8Array,
  sections: readonly Section[],
  readItems?: (section: Section) => void,
): Generator<ValueChunk, void> {
  yield { iterator: HEADER_ITERATOR, data: header };
  for (const section of sections) {
    readItems?.(section);
    yield* readSection(input, section);
  }
  input.tagged(MODULE_TAG.end);
}

/** Reads the tagged string of a section. */
export function* readSection(input: RdbInput, { start, bytes }: Section): Generator<ValueChunk, void> {
  if ((yield* readArray(input.tagged(MODULE_TAG.string), start)) !== start + bytes)
    malformed("an array has the wrong length");
}

/** Reads a string whose bytes begin at `start` in the array, and returns the offset of their end. */
export function* readArray(input: RdbInput, start: number): Generator<ValueChunk, number> {
  let end = start;
  for (const data of input.stringParts(ZEROS.length)) {
    end += data.length;
    if (!equalBytes(data, ZEROS.subarray(0, data.length))) yield { iterator: end + 1, data };
  }
  return end;
}

/** Does not depend on whether chunks of zeros are left out. */
export function digestOfArray({ iterator, data }: ValueChunk): bigint {
  if (iterator === HEADER_ITERATOR) return xxh64(data);
  const start = iterator - data.length;
  let sum = 0;
  let total = 0n;
  for (let at = 0; at < data.length; at++) {
    if (data[at] === 0) continue;
    const mixed = Math.imul(Math.imul(start + at, 0x9e37_79b1) ^ data[at]!, 0x85eb_ca6b);
    sum += Math.imul(mixed ^ (mixed >>> 15), 0xc2b2_ae35) >>> 0;
    if (sum < 2 ** 52) continue;
    total += BigInt(sum);
    sum = 0;
  }
  return total + BigInt(sum);
}
