/** Adds white space to canonical text, as the options INDENT, NEWLINE and SPACE of JSON.GET ask. */
import { ByteWriter } from "../../../protocol/cbor.ts";
import type { Work } from "../work-meter.ts";
import {
  CLOSE_ARRAY,
  CLOSE_OBJECT,
  COLON,
  COMMA,
  checkedReplySize,
  endOfString,
  OPEN_ARRAY,
  OPEN_OBJECT,
  QUOTE,
} from "./text.ts";

export interface Layout {
  /** Begins each line, once for each level. */
  readonly indent: Uint8Array;
  readonly newline: Uint8Array;
  /** Follows each colon. */
  readonly space: Uint8Array;
}

/**
 * The caller owns the result. Throws `JsonError` if it would be too large for a reply about the document with
 * the text `whole`.
 */
export function formatJson(
  text: Uint8Array,
  { indent, newline, space }: Layout,
  work: Work,
  whole?: Uint8Array,
): Uint8Array {
  const output = new ByteWriter(undefined, (bytes) => checkedReplySize(bytes, whole));
  let written = 0;
  for (let at = 0, depth = 0; at < text.length; ) {
    const byte = text[at]!;
    at = byte === QUOTE ? endOfString(text, at) : at + 1;
    const opens = byte === OPEN_OBJECT || byte === OPEN_ARRAY;
    const closes = text[at] === CLOSE_OBJECT || text[at] === CLOSE_ARRAY;
    // An empty array or object stays on its line.
    if (opens === closes && byte !== COMMA && byte !== COLON) continue;
    depth += Number(opens) - Number(closes);
    work.chargeBytes(at - written + space.length + newline.length + depth * indent.length);
    output.appendRange(text, written, at);
    written = at;
    output.append(byte === COLON ? space : newline);
    if (byte !== COLON && indent.length > 0) for (let i = 0; i < depth; i++) output.append(indent);
  }
  output.appendRange(text, written, text.length);
  checkedReplySize(output.length, whole);
  const formatted = output.copy();
  output.reset();
  return formatted;
}
