/**
 * Bloom filters (Bloom 1970): a few bits per key that say "not here" for certain, or "perhaps". With 10 bits
 * per key, the false positive rate is about 1 %. Each key sets a few bits, the probes, at positions derived
 * from its hash. A lookup tests the same bits. If one is clear, the key was never added; if all are set,
 * other keys may have set them.
 *
 * The filters are blocked (Putze, Sanders and Singler 2007): all bits of a key are in one line of 64 bytes,
 * so a lookup touches one cache line of the processor. The price is a slightly higher false positive rate,
 * because some lines get more keys than others.
 *
 *     filter = lines of 64 bytes, u8 number of probes (bit b of a line is bit b mod 8 of its byte b div 8)
 */
import { xxh32Of } from "../../lib/hash.ts";

export const LINE_BYTES = 64;
const LINE_BITS = LINE_BYTES * 8;

/** The hash under which a filter stores the key `bytes[start, end)`: XXH32 with seed 0. */
export function bloomHash(bytes: Uint8Array, start = 0, end = bytes.length): number {
  return xxh32Of(bytes, start, end);
}

/** Length in bytes of a filter for `count` keys. */
export function bloomBytes(count: number, bitsPerKey: number): number {
  return Math.max(1, Math.ceil((count * bitsPerKey) / LINE_BITS)) * LINE_BYTES + 1;
}

/** Writes the filter for the first `count` of `hashes` to `target` at `at`. The bytes there must be zero. */
export function writeBloom(
  target: Uint8Array,
  at: number,
  hashes: Uint32Array,
  count: number,
  bitsPerKey: number,
): void {
  const bytes = bloomBytes(count, bitsPerKey);
  const lines = (bytes - 1) / LINE_BYTES;
  // The best number of probes for an unblocked filter is `bitsPerKey` × ln 2. Use slightly fewer, because
  // some lines are fuller than others.
  const probes = Math.max(1, Math.min(16, Math.floor(bitsPerKey * Math.LN2 * 0.9)));
  for (let i = 0; i < count; i++) {
    const hash = hashes[i]!;
    const line = at + lineOf(hash, lines) * LINE_BYTES;
    let bits = firstBits(hash);
    for (let probe = 0; probe < probes; probe++) {
      const bit = bits >>> 23;
      target[line + (bit >>> 3)]! |= 1 << (bit & 7);
      bits = Math.imul(bits, 0x9e3779b9);
    }
  }
  target[at + bytes - 1] = probes;
}

/**
 * Returns `false` if the key with this hash is certainly not in the filter. The filter has `lines` lines and
 * begins at `start`. `probes` is the number of bits that each key sets, which the filter stores in its last
 * byte.
 */
export function bloomMayContain(
  bytes: Uint8Array,
  start: number,
  lines: number,
  probes: number,
  hash: number,
): boolean {
  const line = start + lineOf(hash, lines) * LINE_BYTES;
  let bits = firstBits(hash);
  for (let probe = 0; probe < probes; probe++) {
    const bit = bits >>> 23;
    if ((bytes[line + (bit >>> 3)]! & (1 << (bit & 7))) === 0) return false;
    bits = Math.imul(bits, 0x9e3779b9);
  }
  return true;
}

/** Chooses the filter's 64-byte line for a key, by scaling the 32-bit hash to the range [0, lines). */
function lineOf(hash: number, lines: number): number {
  return ((hash * lines) / 0x1_0000_0000) | 0;
}

/** Scrambles the hash. The top 9 bits of the result select one of the 512 bits in the key's line. */
function firstBits(hash: number): number {
  return Math.imul(hash ^ (hash >>> 15), 0x85ebca6b);
}
