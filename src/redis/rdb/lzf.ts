import { malformed } from "./value.ts";

/** A reference of three bytes stands for at most 264. */
export const LZF_RATIO_MAX = 88;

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
