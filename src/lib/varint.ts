/** Encodes unsigned integers below 2^32 in LEB128: 7 bits per byte, lowest bits first, in at most 5 bytes. */

/** Writes `value` at offset `at`, and returns the offset after it. */
export function writeVarint(bytes: Uint8Array, at: number, value: number): number {
  let rest = value >>> 0;
  let offset = at;
  while (rest >= 0x80) {
    bytes[offset++] = (rest & 0x7f) | 0x80;
    rest >>>= 7;
  }
  bytes[offset++] = rest;
  return offset;
}

export function readVarint(bytes: Uint8Array, at: number): number {
  let value = 0;
  let offset = at;
  for (let shift = 0; shift < 35; shift += 7) {
    const byte = bytes[offset++]!;
    value |= (byte & 0x7f) << shift;
    if (byte < 0x80) break;
  }
  return value >>> 0;
}

export function varintBytes(value: number): number {
  return Math.ceil((32 - Math.clz32(value | 1)) / 7);
}
