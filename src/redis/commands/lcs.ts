import { CommandError } from "../errors.ts";

/** A part that both strings have. */
interface Match {
  readonly inA: number;
  readonly inB: number;
  readonly length: number;
}

export interface CommonSubsequence {
  readonly length: number;
  readonly bytes: Uint8Array;
  /** The matches behind it, the last one first. */
  readonly matches: readonly Match[];
}

/** The maximum number of pairs of bytes to compare. Other clients wait meanwhile. */
const PAIRS_MAX = 32 * 1024 * 1024;

/** Of several longest ones it finds the same as Redis. Without `wantsBytes` only the length. */
export function longestCommonSubsequence(
  a: Uint8Array,
  b: Uint8Array,
  wantsBytes: boolean,
): CommonSubsequence {
  const width = b.length + 1;
  if ((a.length + 1) * width > PAIRS_MAX) {
    throw new CommandError("ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len");
  }
  /** At [i, j]: the length for the first i bytes of a and the first j of b. */
  const lengths = new Uint32Array((a.length + 1) * width);
  for (let i = 1; i <= a.length; i++) {
    const byte = a[i - 1];
    for (let j = 1, at = i * width + 1; j <= b.length; j++, at++) {
      lengths[at] =
        byte === b[j - 1] ? lengths[at - width - 1]! + 1 : Math.max(lengths[at - width]!, lengths[at - 1]!);
    }
  }
  const length = lengths[lengths.length - 1]!;
  const bytes = new Uint8Array(wantsBytes ? length : 0);
  const matches: Match[] = [];
  let left = bytes.length;
  let i = a.length;
  let j = b.length;
  while (left > 0) {
    if (a[i - 1] !== b[j - 1]) {
      if (lengths[(i - 1) * width + j]! > lengths[i * width + j - 1]!) i--;
      else j--;
      continue;
    }
    const end = i;
    while (left > 0 && a[i - 1] === b[j - 1]) {
      bytes[--left] = a[--i]!;
      j--;
    }
    matches.push({ inA: i, inB: j, length: end - i });
  }
  return { length, bytes, matches };
}
