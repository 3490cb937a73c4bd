/** Fits text into the width of a terminal. */

import { counted } from "../lib/counted.ts";
import { quote } from "./quoting.ts";

/** In UTF-8. */
const CHARACTER_BYTES_MAX = 4;
/** The continuation of a wrapped line is indented by this much at least. */
const INDENT_MIN = 2;

/**
 * Breaks lines that are wider than the terminal, between words. `undefined`: the text goes to a file, and
 * stays as it is.
 */
export function wrapped(text: string, columns: number | undefined): string {
  if (columns === undefined) return text;
  return text
    .split("\n")
    .map((line) => wrappedLine(line, columns))
    .join("\n");
}

function wrappedLine(line: string, columns: number): string {
  if (Bun.stringWidth(line) <= columns) return line;
  // In a list of names and facts, a fact goes on below its beginning.
  const name = /^\S+ {2,}/.exec(line)?.[0] ?? "";
  const indent = Math.max(name.length, INDENT_MIN);
  const lines = Bun.wrapAnsi(line.slice(name.length), Math.max(1, columns - indent)).split("\n");
  return name + lines.join(`\n${" ".repeat(indent)}`);
}

/** A key or value in quotes. If it is wider than `columns`, only its beginning, with its length. */
export function quoteWithin(bytes: Uint8Array, columns: number): string {
  const start = bytes.subarray(0, CHARACTER_BYTES_MAX * columns);
  const quoted = quote(start);
  const width = Bun.stringWidth(quoted);
  if (start.length === bytes.length && width <= columns) return quoted;
  const end = `…" (${counted(bytes.length, "byte")})`;
  return Bun.sliceAnsi(quoted, 0, Math.max(2, Math.min(width - 1, columns - end.length))) + end;
}
