/**
 * The stored form of an entry's fields and values: their number, and then each one behind its length. Both
 * are LEB128 integers.
 */
import { copyBytes } from "../../lib/copy-bytes.ts";
import { readVarint, varintBytes, writeVarint } from "../../lib/varint.ts";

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
export function stringCountOf(encoded: Uint8Array): number {
  return readVarint(encoded, 0);
}

/** Returns fields and values in turn. */
export function decodeFields(encoded: Uint8Array): Uint8Array[] {
  const strings: Uint8Array[] = [];
  const count = stringCountOf(encoded);
  for (let at = varintBytes(count); strings.length < count; ) {
    const length = readVarint(encoded, at);
    at += varintBytes(length) + length;
    strings.push(encoded.slice(at - length, at));
  }
  return strings;
}
