/**
 * The two wire types of Protocol Buffers that etcd's messages use: integers, and bytes or nested messages.
 */

const VARINT = 0;
const BYTES = 2;

/** Encodes a field: an integer, or the concatenation of `parts`. */
export function field(number: number, ...parts: [number] | Uint8Array[]): Uint8Array {
  const [first] = parts;
  if (typeof first === "number") return Buffer.from([number * 8 + VARINT, ...varint(first)]);
  const bytes = parts as Uint8Array[];
  const length = bytes.reduce((sum, part) => sum + part.length, 0);
  return Buffer.concat([Buffer.from([number * 8 + BYTES, ...varint(length)]), ...bytes]);
}

/** The last value of each field of a message. */
export function decodeFields(message: Uint8Array): Map<number, bigint | Uint8Array> {
  const fields = new Map<number, bigint | Uint8Array>();
  let at = 0;
  const readVarint = (): bigint => {
    let value = 0n;
    for (let shift = 0n; ; shift += 7n) {
      const byte = message[at++]!;
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
  };
  while (at < message.length) {
    const tag = Number(readVarint());
    const value = readVarint();
    const end = tag % 8 === BYTES ? at + Number(value) : at;
    fields.set(tag >> 3, tag % 8 === BYTES ? message.subarray(at, end) : value);
    at = end;
  }
  return fields;
}

function varint(value: number): number[] {
  return value < 0x80 ? [value] : [0x80 + (value % 0x80), ...varint(Math.floor(value / 0x80))];
}
