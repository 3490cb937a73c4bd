/** How the messages between nodes encode lists of scripts, and lists of their hashes. */
import { ByteWriter, type CborReader } from "../../../../protocol/cbor.ts";
import { fromUtf8 } from "../../../lib/bytes.ts";
import { type Script, SHA_DIGITS, scriptOf } from "../../../redis/lua/script.ts";
import type { ScriptCache } from "../../../redis/lua/script-cache.ts";

/** A list of several scripts has at most this many bytes. */
const LIST_BYTES_MAX = 1024 * 1024;

/** Encodes the cached scripts among `hashes`. `rest` has the hashes that need another message. */
export function packScripts(
  scripts: ScriptCache,
  hashes: readonly string[],
): { readonly texts: Uint8Array; readonly rest: readonly string[] } {
  const writer = new ByteWriter(256);
  let at = 0;
  for (; at < hashes.length; at++) {
    const text = scripts.find(hashes[at]!)?.text;
    if (text === undefined) continue;
    if (writer.length > 0 && writer.length + text.length > LIST_BYTES_MAX) break;
    writer.bytes(text);
  }
  return { texts: writer.view(), rest: hashes.slice(at) };
}

/** The texts of the scripts are borrowed. */
export function* readScripts(reader: CborReader): Generator<Script, void> {
  while (reader.remaining > 0) yield scriptOf(reader.bytes());
}

export function readHashes(digits: Uint8Array): string[] {
  return Array.from({ length: digits.length / SHA_DIGITS }, (_, i) =>
    fromUtf8(digits.subarray(i * SHA_DIGITS, (i + 1) * SHA_DIGITS)),
  );
}
