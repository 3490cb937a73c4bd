import { xxh128 } from "../../lib/xxh128.ts";
import type { Work } from "../work-meter.ts";

const LENGTH_BYTES = 8;

/**
 * The name that IDMPAUTO gives to the message with these fields and values, whatever the order of the pairs.
 * It equals that of Redis, so that imported records recognize a repeated message.
 */
export function messageNameOf(strings: readonly Uint8Array[], work: Work): Uint8Array {
  const sums = new BigUint64Array(2);
  const xors = new BigUint64Array(2);
  for (let i = 0; i + 1 < strings.length; i += 2) {
    const [field, value] = [strings[i]!, strings[i + 1]!];
    const pair = new Uint8Array(field.length + LENGTH_BYTES + value.length);
    pair.set(field);
    new DataView(pair.buffer).setUint32(field.length, field.length, true);
    pair.set(value, field.length + LENGTH_BYTES);
    work.chargeBytes(pair.length);
    for (const [half, bits] of xxh128(pair).entries()) {
      sums[half]! += bits;
      xors[half]! ^= bits;
    }
  }
  return new Uint8Array(
    sums.map((sum, half) => sum ^ (xors[1 - half]! << 1n) ^ (xors[1 - half]! >> 63n)).buffer,
  );
}
