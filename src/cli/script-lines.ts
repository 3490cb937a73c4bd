/**
 * Splits a script into lines as it arrives. The encodings and line endings are those of `decodeText`, but
 * invalid bytes remain detectable.
 */
import { encodingOf } from "../lib/text-encoding.ts";

/**
 * A lone surrogate stands for invalid bytes: unlike U+FFFD, it cannot occur in valid text. `splitLine`
 * rejects it.
 */
const INVALID = "\ud800";

/** Marks the replacement characters of a lossy decoder as invalid input. */
export const markInvalid = (text: string): string => text.replaceAll("\ufffd", INVALID);

export async function* scriptLines(input: AsyncIterable<Uint8Array>): AsyncGenerator<string> {
  let line = "";
  let endsWithCr = false;
  const finished = (): string => markInvalid(line.replace(/^\ufeff+/, ""));
  for await (const text of decoded(input)) {
    if (text === "") continue;
    const [first, ...others] = (endsWithCr ? text.replace(/^\n/, "") : text).split(/\r\n?|\n/);
    endsWithCr = text.endsWith("\r");
    line += first;
    for (const next of others) {
      yield finished();
      line = next;
    }
  }
  if (line !== "") yield finished();
}

async function* decoded(input: AsyncIterable<Uint8Array>): AsyncGenerator<string> {
  let decoder: TextDecoder | undefined;
  /** The encoding is known only after two bytes. */
  let waiting = Buffer.alloc(0);
  for await (const chunk of input) {
    waiting = Buffer.concat([waiting, chunk]);
    if (decoder === undefined && waiting.length < 2) continue;
    decoder ??= new TextDecoder(encodingOf(waiting));
    yield decoder.decode(waiting, { stream: true });
    waiting = Buffer.alloc(0);
  }
  yield (decoder ?? new TextDecoder()).decode(waiting);
}
