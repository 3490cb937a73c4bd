/** The checksum of RDB: CRC-64 with the Jones polynomial, reflected. */

/** The low and the high half of each entry of the table. */
const CRC_LOW = new Uint32Array(256);
const CRC_HIGH = new Uint32Array(256);
for (let byte = 0; byte < 256; byte++) {
  let crc = BigInt(byte);
  for (let bit = 0; bit < 8; bit++) crc = (crc & 1n) === 1n ? (crc >> 1n) ^ 0x95ac9329ac4bc9b5n : crc >> 1n;
  CRC_LOW[byte] = Number(crc & 0xffff_ffffn);
  CRC_HIGH[byte] = Number(crc >> 32n);
}

/** `previous`: the checksum of the bytes before these. */
export function crc64(bytes: Uint8Array, previous = 0n): bigint {
  let low = Number(BigInt.asIntN(32, previous));
  let high = Number(BigInt.asIntN(32, previous >> 32n));
  for (let i = 0; i < bytes.length; i++) {
    const entry = (low ^ bytes[i]!) & 0xff;
    low = ((low >>> 8) | (high << 24)) ^ CRC_LOW[entry]!;
    high = (high >>> 8) ^ CRC_HIGH[entry]!;
  }
  return (BigInt(high >>> 0) << 32n) | BigInt(low >>> 0);
}
