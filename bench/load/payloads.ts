/** Random values, which compression cannot shrink. */

import { randomBytes } from "node:crypto";
import { MIB } from "../harness/usage.ts";

/** Much larger than a block of the storage engine, so that compression finds no repetitions. */
const POOL = randomBytes(16 * MIB);
export const PAYLOAD_BYTES = 1000;

/** The result must not be changed. */
export function valueAt(index: number): Uint8Array {
  const at = (index * PAYLOAD_BYTES) % (POOL.length - PAYLOAD_BYTES);
  return POOL.subarray(at, at + PAYLOAD_BYTES);
}

/** Returns a function that gives each number its own random text of this length. */
export function payloadsOf(length: number): (index: number) => string {
  const pool = POOL.toString("base64");
  return (index) => {
    const at = (index * length) % (pool.length - length);
    const suffix = `:${index}`;
    return pool.slice(at, at + length - suffix.length) + suffix;
  };
}
