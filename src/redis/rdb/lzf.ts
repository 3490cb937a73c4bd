import type { ByteSource } from "./byte-source.ts";
import { malformed } from "./value.ts";

/** A reference of three bytes stands for at most 264. */
export const LZF_RATIO_MAX = 88;
const RUN_BYTES_MAX = 264;
/** A reference reaches back at most this far. */
const WINDOW_BYTES = 8192;

/**
 * Expands LZF, which consists of literal runs and references to earlier output. The result must have `length`
 * bytes.
 */
export function decompress(packed: Uint8Array, length: number): Uint8Array {
  const result = new Uint8Array(length);
  let to = 0;
  for (let at = 0; at < packed.length; ) {
    const control = packed[at++]!;
    const isLiteral = control < 32;
    let count = isLiteral ? control + 1 : (control >> 5) + 2;
    const following = isLiteral ? count : count === 9 ? 2 : 1;
    if (at + following > packed.length) malformed("a compressed string ends too early");
    if (!isLiteral && count === 9) count += packed[at++]!;
    const end = to + count;
    if (end > length) malformed("a compressed string is longer than it declares");
    if (isLiteral) while (to < end) result[to++] = packed[at++]!;
    else {
      let from = to - ((control & 31) << 8) - packed[at++]! - 1;
      if (from < 0) malformed("a compressed string refers to bytes before its start");
      while (to < end) result[to++] = result[from++]!;
    }
  }
  return to === length ? result : malformed("a compressed string is shorter than it declares");
}

/** Like `decompress`, for a result that may exceed memory. Each part but the last has `partBytes`. */
export function* decompressInParts(
  packed: ByteSource,
  length: number,
  partBytes: number,
): Generator<Uint8Array, void> {
  // The current part follows the bytes that a reference can reach.
  const buffer = new Uint8Array(WINDOW_BYTES + partBytes + RUN_BYTES_MAX);
  let to = WINDOW_BYTES;
  let total = 0;
  while (packed.remaining > 0) {
    const control = packed.byte();
    const isLiteral = control < 32;
    let count = isLiteral ? control + 1 : (control >> 5) + 2;
    if (!isLiteral && count === 9) count += packed.byte();
    const distance = isLiteral ? 0 : ((control & 31) << 8) + packed.byte() + 1;
    if (distance > total) malformed("a compressed string refers to bytes before its start");
    total += count;
    if (total > length) malformed("a compressed string is longer than it declares");
    for (const end = to + count; to < end; to++)
      buffer[to] = isLiteral ? packed.byte() : buffer[to - distance]!;
    for (; to >= WINDOW_BYTES + partBytes; to -= partBytes) {
      yield buffer.slice(WINDOW_BYTES, WINDOW_BYTES + partBytes);
      buffer.copyWithin(0, partBytes, to);
    }
  }
  if (total < length) malformed("a compressed string is shorter than it declares");
  if (to > WINDOW_BYTES) yield buffer.slice(WINDOW_BYTES, to);
}
