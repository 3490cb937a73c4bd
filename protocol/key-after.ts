import { prefixEnd } from "../src/lib/bytes.ts";
import { KEY_BYTES_MAX } from "./limits.ts";

/** The smallest legal key greater than `key`, as a copy; `undefined` if there is none. */
export function keyAfter(key: Uint8Array): Uint8Array | undefined {
  // No key begins with a key of the greatest length, except that key itself.
  if (key.length >= KEY_BYTES_MAX) return prefixEnd(new Uint8Array(key));
  const next = new Uint8Array(key.length + 1);
  next.set(key);
  return next;
}
