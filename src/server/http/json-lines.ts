/**
 * Encodes results as JSON. Escapes can make the text six times as large as its data, so large results are
 * encoded while they are sent.
 */
import { utf8 } from "../../lib/bytes.ts";
import type { Part } from "./bodies.ts";

export const AT_ONCE_BYTES_MAX = 256 * 1024;
const CHUNK_CHARACTERS = 16 * 1024;

/** One line for each value. The values hold `dataBytes` of data, and contain no `undefined`. */
export function jsonLines(values: readonly unknown[], dataBytes: number): Part {
  if (dataBytes > AT_ONCE_BYTES_MAX) return chunksOf(values);
  return utf8(values.map((value) => `${JSON.stringify(value)}\n`).join(""));
}

function* chunksOf(values: readonly unknown[]): Generator<Uint8Array> {
  let text = "";
  function flush(): Uint8Array {
    const chunk = utf8(text);
    text = "";
    return chunk;
  }
  function* write(value: unknown): Generator<Uint8Array> {
    if (typeof value === "string" && value.length > CHUNK_CHARACTERS) {
      text += '"';
      // A surrogate pair that is split becomes two adjacent escapes, which denote the same character.
      for (let at = 0; at < value.length; at += CHUNK_CHARACTERS) {
        text += JSON.stringify(value.slice(at, at + CHUNK_CHARACTERS)).slice(1, -1);
        yield flush();
      }
      text += '"';
    } else if (typeof value === "object" && value !== null) {
      const isArray = Array.isArray(value);
      text += isArray ? "[" : "{";
      let separator = "";
      for (const [key, item] of isArray ? value.entries() : Object.entries(value)) {
        text += separator;
        separator = ",";
        if (!isArray) {
          yield* write(key);
          text += ":";
        }
        yield* write(item);
      }
      text += isArray ? "]" : "}";
    } else text += JSON.stringify(value);
    if (text.length >= CHUNK_CHARACTERS) yield flush();
  }
  for (const value of values) {
    yield* write(value);
    text += "\n";
  }
  yield flush();
}
