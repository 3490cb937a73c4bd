/**
 * Splits a script into lines as it arrives. The encodings and line endings are those of `decodeText`, but
 * invalid bytes remain detectable.
 */
import { isUtf8 } from "node:buffer";
import { encodingOf } from "../lib/text-encoding.ts";

/**
 * A lone surrogate stands for invalid bytes: unlike U+FFFD, it cannot occur in valid text. `splitLine`
 * rejects it.
 */
const INVALID = "\ud800";

/** Marks the replacement characters of a lossy decoder as invalid input. */
export const markInvalid = (text: string): string => text.replaceAll("\ufffd", INVALID);

export async function* scriptLines(input: AsyncIterable<Uint8Array>): AsyncGenerator<string> {
  let encoding: ReturnType<typeof encodingOf> | undefined;
  let bytes: Buffer = Buffer.alloc(0);
  /** The code units of the incomplete line, one per character. */
  let line = "";
  let endsWithCr = false;
  const decode = (units: string): string =>
    (encoding === "utf-8" ? decodeUtf8(units) : units).replace(/^\ufeff+/, "");
  for await (const chunk of input) {
    bytes = Buffer.concat([bytes, chunk]);
    if (encoding !== "utf-8" && bytes.length < 2) continue;
    encoding ??= encodingOf(bytes);
    const whole = encoding === "utf-8" ? bytes : bytes.subarray(0, bytes.length & ~1);
    bytes = bytes.subarray(whole.length);
    if (encoding === "utf-16be") whole.swap16();
    const units = whole.toString(encoding === "utf-8" ? "latin1" : "utf16le");
    const [first, ...others] = (endsWithCr ? units.replace(/^\n/, "") : units).split(/\r\n?|\n/);
    endsWithCr = units.endsWith("\r");
    line += first;
    for (const next of others) {
      yield decode(line);
      line = next;
    }
  }
  if (bytes.length > 0) line += encoding === undefined ? markInvalid(bytes.toString()) : INVALID;
  if (line !== "") yield decode(line);
}

function decodeUtf8(units: string): string {
  const bytes = Buffer.from(units, "latin1");
  return isUtf8(bytes) ? bytes.toString() : markInvalid(bytes.toString());
}
