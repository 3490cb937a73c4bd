/** The checksum of RDB: CRC-64 with the Jones polynomial, reflected. */

export const CHECKSUM_BYTES = 8;

/**
 * Eight lookup tables, so that `crc64` can process eight bytes at once ("slicing-by-8"). Table `n` is for a
 * byte that is followed by `n` more. Each value is stored as two 32-bit halves, the low one first.
 */
const TABLES = new Int32Array(8 * 512);
for (let byte = 0; byte < 256; byte++) {
  let low = byte;
  let high = 0;
  for (let table = 0; table < 8; table++) {
    for (let bit = 0; bit < 8; bit++) {
      const mask = -(low & 1);
      low = ((low >>> 1) | (high << 31)) ^ (mask & 0xac4bc9b5);
      high = (high >>> 1) ^ (mask & 0x95ac9329);
    }
    TABLES[512 * table + 2 * byte] = low;
    TABLES[512 * table + 2 * byte + 1] = high;
  }
}

/** To checksum data in parts, pass the checksum of the preceding parts as `previous`. */
export function crc64(bytes: Uint8Array, previous = 0n): bigint {
  const t = TABLES;
  let low = Number(BigInt.asIntN(32, previous));
  let high = Number(BigInt.asIntN(32, previous >> 32n));
  let i = 0;
  for (; i + 8 <= bytes.length; i += 8) {
    const a = 3584 + 2 * ((low ^ bytes[i]!) & 0xff);
    const b = 3072 + 2 * (((low >>> 8) ^ bytes[i + 1]!) & 0xff);
    const c = 2560 + 2 * (((low >>> 16) ^ bytes[i + 2]!) & 0xff);
    const d = 2048 + 2 * ((low >>> 24) ^ bytes[i + 3]!);
    const e = 1536 + 2 * ((high ^ bytes[i + 4]!) & 0xff);
    const f = 1024 + 2 * (((high >>> 8) ^ bytes[i + 5]!) & 0xff);
    const g = 512 + 2 * (((high >>> 16) ^ bytes[i + 6]!) & 0xff);
    const h = 2 * ((high >>> 24) ^ bytes[i + 7]!);
    low = t[a]! ^ t[b]! ^ t[c]! ^ t[d]! ^ t[e]! ^ t[f]! ^ t[g]! ^ t[h]!;
    high = t[a + 1]! ^ t[b + 1]! ^ t[c + 1]! ^ t[d + 1]! ^ t[e + 1]! ^ t[f + 1]! ^ t[g + 1]! ^ t[h + 1]!;
  }
  for (; i < bytes.length; i++) {
    const entry = 2 * ((low ^ bytes[i]!) & 0xff);
    low = ((low >>> 8) | (high << 24)) ^ t[entry]!;
    high = (high >>> 8) ^ t[entry + 1]!;
  }
  return (BigInt(high >>> 0) << 32n) | BigInt(low >>> 0);
}
