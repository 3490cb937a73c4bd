/** The stored form of an entry's fields and values: their number, and then each one behind its length. Both are LEB128 integers. */

/** Encodes the strings from the index `from` on. */
export function encodeFields(strings: readonly Uint8Array[], from = 0): Uint8Array {
  let size = varintBytes(strings.length - from);
  for (let i = from; i < strings.length; i++) size += varintBytes(strings[i]!.length) + strings[i]!.length;
  const encoded = new Uint8Array(size);
  let at = writeVarint(encoded, 0, strings.length - from);
  for (let i = from; i < strings.length; i++) {
    const string = strings[i]!;
    at = writeVarint(encoded, at, string.length);
    encoded.set(string, at);
    at += string.length;
  }
  return encoded;
}

/** Returns fields and values in turn. */
export function decodeFields(encoded: Uint8Array): Uint8Array[] {
  const strings: Uint8Array[] = [];
  const count = readVarint(encoded, 0);
  for (let at = varintBytes(count); strings.length < count; ) {
    const length = readVarint(encoded, at);
    at += varintBytes(length) + length;
    strings.push(encoded.slice(at - length, at));
  }
  return strings;
}

function varintBytes(value: number): number {
  return Math.ceil((32 - Math.clz32(value | 1)) / 7);
}

function writeVarint(out: Uint8Array, start: number, value: number): number {
  let at = start;
  let rest = value;
  for (; rest >= 0x80; rest >>>= 7) out[at++] = rest | 0x80;
  out[at] = rest;
  return at + 1;
}

function readVarint(bytes: Uint8Array, at: number): number {
  const byte = bytes[at]!;
  return byte < 0x80 ? byte : (byte & 0x7f) | (readVarint(bytes, at + 1) << 7);
}
