/** Random values, which compression cannot shrink. */

import { createCipheriv } from "node:crypto";
import { MIB } from "../harness/usage.ts";

/**
 * Much larger than a block of the storage engine, so that compression finds no repetitions. It is the same in
 * every run, so a run can verify the data of an earlier one.
 */
const POOL = createCipheriv("aes-128-ctr", Buffer.alloc(16), Buffer.alloc(16)).update(Buffer.alloc(16 * MIB));
export const PAYLOAD_BYTES = 1000;

/** The result must not be changed. */
export function valueAt(index: number, length = PAYLOAD_BYTES): Uint8Array {
  const at = (index * length) % (POOL.length - length);
  return POOL.subarray(at, at + length);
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
