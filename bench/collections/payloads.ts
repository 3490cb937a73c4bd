import { randomBytes } from "node:crypto";

/** Much larger than a block of the storage engine, so that compression finds no repetitions. */
const POOL_BYTES = 16 * 1024 * 1024;

/** Returns a function that gives each number its own random text of this length. */
export function payloadsOf(length: number): (index: number) => string {
  const pool = randomBytes(POOL_BYTES).toString("base64");
  return (index) => {
    const at = (index * length) % (pool.length - length);
    const suffix = `:${index}`;
    return pool.slice(at, at + length - suffix.length) + suffix;
  };
}
