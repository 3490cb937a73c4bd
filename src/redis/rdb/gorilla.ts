/**
 * Decodes a compressed chunk of a time series. After the first sample, each has the change of the distance
 * between timestamps, and then the bits in which its value differs from the previous one. Bits are packed
 * from the lowest bit of each byte.
 */
import type { Sample } from "../../data/time-series/accumulator.ts";
import { malformed } from "./value.ts";

/** The width of a change, by the number of ones before it. */
const CHANGE_BITS = [0, 5, 8, 11, 15, 32, 64];

const valueBits = new BigUint64Array(1);
const values = new Float64Array(valueBits.buffer);

export function* decodeGorilla(
  bytes: Uint8Array,
  count: number,
  firstTime: bigint,
  firstValue: bigint,
): Generator<Sample, void> {
  let position = 0;
  const short = (width: number): number => {
    if (position + width > 8 * bytes.length) malformed("a chunk of samples ends early");
    let result = 0;
    for (let bit = 0; bit < width; bit++, position++)
      result |= ((bytes[position >>> 3]! >> (position & 7)) & 1) << bit;
    return result >>> 0;
  };
  const long = (width: number): bigint =>
    width <= 32 ? BigInt(short(width)) : BigInt(short(32)) | (BigInt(short(width - 32)) << 32n);
  let [time, distance, value] = [firstTime, 0n, firstValue];
  let [width, trailing] = [0, 32];
  for (let index = 0; index < count; index++) {
    if (index > 0) {
      let ones = 0;
      while (ones < CHANGE_BITS.length - 1 && short(1) === 1) ones++;
      if (ones > 0) distance += BigInt.asIntN(CHANGE_BITS[ones]!, long(CHANGE_BITS[ones]!));
      time += distance;
      if (short(1) === 1) {
        if (short(1) === 1) {
          const leading = short(5);
          width = short(6) + 1;
          trailing = 64 - leading - width;
        }
        value ^= long(width) << BigInt(trailing);
      }
    }
    valueBits[0] = value;
    yield { time, value: values[0]! };
  }
}
