/** Adds white space to canonical text, as the options INDENT, NEWLINE and SPACE of JSON.GET ask. */
import { copyBytes } from "../../lib/copy-bytes.ts";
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

/** The caller owns the result. Throws `JsonError` if it would be too large for a reply. */
export function formatJson(text: Uint8Array, layout: Layout, work: Work): Uint8Array {
  const output = new Uint8Array(formattedSize(text, layout, work));
  let length = 0;
  forEachPiece(text, layout, work, (bytes, start, end, times) => {
    for (let i = 0; i < times && end > start; i++, length += end - start)
      copyBytes(output, length, bytes, start, end);
  });
  return output;
}

/** The length of the result of `formatJson`. */
export function formattedSize(text: Uint8Array, layout: Layout, work: Work): number {
  let size = 0;
  forEachPiece(text, layout, work, (_bytes, start, end, times) => {
    size = checkedReplySize(size + (end - start) * times);
  });
  return size;
}

function forEachPiece(
  text: Uint8Array,
  { indent, newline, space }: Layout,
  work: Work,
  write: (bytes: Uint8Array, start: number, end: number, times: number) => void,
): void {
  let written = 0;
  for (let at = 0, depth = 0; at < text.length; ) {
    const byte = text[at]!;
    at = byte === QUOTE ? endOfString(text, at) : at + 1;
    const opens = byte === OPEN_OBJECT || byte === OPEN_ARRAY;
    const closes = text[at] === CLOSE_OBJECT || text[at] === CLOSE_ARRAY;
    // An empty array or object stays on its line.
    if (opens === closes && byte !== COMMA && byte !== COLON) continue;
    depth += Number(opens) - Number(closes);
    work.charge(at - written + space.length + newline.length + depth * indent.length);
    write(text, written, at, 1);
    written = at;
    if (byte === COLON) write(space, 0, space.length, 1);
    else {
      write(newline, 0, newline.length, 1);
      write(indent, 0, indent.length, depth);
    }
  }
  write(text, written, text.length, 1);
}
