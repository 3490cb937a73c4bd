import { bytesOfName, nameOfBytes } from "../lib/bytes.ts";
import { parseDouble } from "./arguments.ts";

/**
 * Like `parseDouble`, but the text may be empty, begin with spaces or end at a zero byte, as the bounds of
 * scores and the weights of SORT may. With `saturates`, a number beyond the range of a double becomes
 * infinity or 0.
 */
export function parseLenientDouble(bytes: Uint8Array, saturates: boolean): number | undefined {
  const strict = parseDouble(bytes);
  if (strict !== undefined) return strict;
  const text = nameOfBytes(bytes).split("\0", 1)[0]!;
  if (text === "") return 0;
  const trimmed = text.replace(/^[ \t-\r]+/, "");
  const value = saturates && /^[\d.e+-]+$/i.test(trimmed) ? Number(trimmed) : Number.NaN;
  return Number.isNaN(value) ? parseDouble(bytesOfName(trimmed)) : value;
}
