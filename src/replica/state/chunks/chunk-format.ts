/**
 * The rows of a value that is stored in chunks (`docs/internals/formats/long-values.md`). Numbers are
 * big-endian.
 *
 *     head      = FF, u8 whether the value is a document, u32 length
 *     directory = for each chunk, in the order of the value: u48 number, u32 offset of its end
 *
 * The head takes the place of the value, and has its deadline and revision. The engine flags it as a
 * collection, so no string can be mistaken for it, and no type of collection has the number FF.
 */
import { readUint, writeUint } from "../../../lib/big-endian.ts";
import { CHUNK_NUMBER_BYTES } from "../engine-keys.ts";

export interface Head {
  readonly length: number;
  /** Whether the value is a JSON document, which counts as a collection, instead of a string. */
  readonly isCollection: boolean;
}

export interface Chunk {
  /** Names the chunk's row. It says nothing about the order of the chunks. */
  readonly number: number;
  /** The chunk has the bytes in [start, end) of the value. */
  readonly start: number;
  readonly end: number;
}

const HEAD_MARK = 0xff;
const OFFSET_BYTES = 4;
export const ITEM_BYTES = CHUNK_NUMBER_BYTES + OFFSET_BYTES;

export function encodeHead({ length, isCollection }: Head): Uint8Array {
  const head = new Uint8Array(2 + OFFSET_BYTES);
  head[0] = HEAD_MARK;
  head[1] = Number(isCollection);
  writeUint(head, 2, OFFSET_BYTES, length);
  return head;
}

/** Decodes the value that begins at `start`. Returns `undefined` if it is no head. */
export function headOf(isFlagged: boolean, bytes: Uint8Array, start = 0): Head | undefined {
  if (!isFlagged || bytes[start] !== HEAD_MARK) return undefined;
  return { length: readUint(bytes, start + 2, OFFSET_BYTES), isCollection: bytes[start + 1] === 1 };
}

export function encodeDirectory(chunks: readonly Omit<Chunk, "start">[]): Uint8Array {
  const directory = new Uint8Array(chunks.length * ITEM_BYTES);
  let at = 0;
  for (const { number, end } of chunks)
    at = writeUint(directory, writeUint(directory, at, CHUNK_NUMBER_BYTES, number), OFFSET_BYTES, end);
  return directory;
}

/**
 * The chunks with the bytes in [start, end). There is at least one: an empty range has the chunk at its
 * start, and a range beyond the value has the last chunk.
 */
export function chunksIn(directory: Uint8Array, start = 0, end = Number.POSITIVE_INFINITY): Chunk[] {
  const chunks: Chunk[] = [];
  let index = indexAt(directory, start);
  let at = index === 0 ? 0 : endAt(directory, index - 1);
  do {
    const number = readUint(directory, index * ITEM_BYTES, CHUNK_NUMBER_BYTES);
    const next = endAt(directory, index++);
    chunks.push({ number, start: at, end: next });
    at = next;
  } while (at < end && index * ITEM_BYTES < directory.length);
  return chunks;
}

/** The position in the directory of the chunk with the byte at `offset`, or else of the last chunk. */
export function indexAt(directory: Uint8Array, offset: number): number {
  let low = 0;
  for (let high = directory.length / ITEM_BYTES - 1; low < high; ) {
    const middle = (low + high) >>> 1;
    if (endAt(directory, middle) > offset) high = middle;
    else low = middle + 1;
  }
  return low;
}

/** A number above those of all chunks. */
export function nextNumberIn(directory: Uint8Array): number {
  let highest = 0;
  for (let at = 0; at < directory.length; at += ITEM_BYTES)
    highest = Math.max(highest, readUint(directory, at, CHUNK_NUMBER_BYTES));
  return highest + 1;
}

function endAt(directory: Uint8Array, index: number): number {
  return readUint(directory, index * ITEM_BYTES + CHUNK_NUMBER_BYTES, OFFSET_BYTES);
}
