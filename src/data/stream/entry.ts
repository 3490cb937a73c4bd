/**
 * The stored form of an entry's fields and values: their number, and then each one behind its length. Both
 * are LEB128 integers.
 */
import { copyBytes } from "../../lib/copy-bytes.ts";
import { readVarint, varintBytes, writeVarint } from "../../lib/varint.ts";
import type { ByteSink } from "../tree/fields.ts";
import { ID_BYTES, type StreamId } from "./id.ts";

/** Encodes the strings from the index `from` on. */
export function encodeFields(strings: readonly Uint8Array[], from = 0): Uint8Array {
  let size = varintBytes(strings.length - from);
  for (let i = from; i < strings.length; i++) size += varintBytes(strings[i]!.length) + strings[i]!.length;
  const encoded = new Uint8Array(size);
  let at = writeVarint(encoded, 0, strings.length - from);
  for (let i = from; i < strings.length; i++) {
    const string = strings[i]!;
    at = writeVarint(encoded, at, string.length);
    copyBytes(encoded, at, string, 0, string.length);
    at += string.length;
  }
  return encoded;
}

/** The number of fields plus the number of values. */
export function stringCountOf(encoded: Uint8Array, start = 0): number {
  return readVarint(encoded, start);
}

/** Returns fields and values in turn. */
export function decodeFields(encoded: Uint8Array): Uint8Array[] {
  const strings: Uint8Array[] = [];
  writeFields({ bulk: (bytes, start, end) => strings.push(bytes.slice(start, end)) }, encoded, 0);
  return strings;
}

/** Passes fields and values in turn to `sink`. Their stored form begins at the offset `start`. */
export function writeFields(sink: ByteSink, encoded: Uint8Array, start: number): void {
  const count = stringCountOf(encoded, start);
  for (let i = 0, at = start + varintBytes(count); i < count; i++) {
    const length = readVarint(encoded, at);
    at += varintBytes(length) + length;
    sink.bulk(encoded, at - length, at);
  }
}

/**
 * Decodes the keys and values of a stream's entries, as `Cursor.writeLeaf` writes them. `take` borrows the id
 * and the stored fields, which begin at the offset `start`.
 */
export function streamSink(take: (id: StreamId, encoded: Uint8Array, start: number) => void): ByteSink {
  const id = new Uint8Array(ID_BYTES);
  let isKey = false;
  return {
    bulk: (bytes, start, end) => {
      isKey = !isKey;
      if (isKey) copyBytes(id, 0, bytes, end! - ID_BYTES, end!);
      else take(id, bytes, start);
    },
  };
}
