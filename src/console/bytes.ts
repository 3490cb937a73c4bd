/** Keys and values as the API sends them, and as users read and type them. */
import { escapeBytes, quote, quoteIfNeeded, splitLine, unescapeText } from "../cli/quoting.ts";
import { fromUtf8, utf8 } from "../lib/bytes.ts";

/** Text, or bytes that are not UTF-8. */
export type JsonBytes = string | { readonly base64: string };

export const EDITABLE_BYTES_MAX = 256 * 1024;
const PREVIEW_BYTES = 200;
const PREVIEW_WORDS = 32;
/** Characters that cannot be seen, or not be told from a space; U+FFFD stands for invalid UTF-8. */
const INVISIBLE = /(?! )[\p{C}\p{Z}\ufffd]/u;
/** Emoji and some scripts have joiners between their characters. */
const JOINER = /(?<=\P{ASCII})(?:\u200c|\u200d)(?=\P{ASCII})/gu;
/**
 * Quotes are special only where plain text would not do: around nothing, a backslash, or a space at either
 * end.
 */
const QUOTED = /^"(?:| .*|.* |(?=.*\\).*)"$/s;
/**
 * A byte escape after an opening quote shows that escapes were meant, even if the closing quote is missing or
 * misplaced.
 */
const BEGINS_BINARY = /^".*\\x[\da-fA-F]{2}/s;
/** Any remains of the escaped form: a quote at either end, or a byte escape. */
const PARTLY_QUOTED = /^"|"$|\\x[\da-fA-F]{2}/;
/** A word of a well-formed command. The group is the text between double quotes. */
const WORD = /"((?:\\.|[^"\\])*)"|'(?:\\.|[^'\\])*'|\S+/gs;
const IN_QUOTES = /^".*"$/s;

export function bytesOf(json: JsonBytes): Uint8Array {
  return typeof json === "string" ? utf8(json) : Uint8Array.from(atob(json.base64), (it) => it.charCodeAt(0));
}

/** `equalBytes` needs `Buffer`, which browsers lack. */
export function isSame(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && a.every((byte, index) => byte === b[index]);
}

export function base64Of(bytes: Uint8Array): string {
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
}

export function percentEncode(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => {
    const character = String.fromCharCode(byte);
    return /[\w.:-]/.test(character) ? character : `%${byte.toString(16).padStart(2, "0")}`;
  }).join("");
}

/**
 * The bytes as one line: as they are if that is unambiguous, else in double quotes with the escapes of
 * redis-cli.
 */
export function lineOf(bytes: Uint8Array): string {
  const text = fromUtf8(bytes);
  return /^$|^ | $/.test(text) || isEscaped(text) || hasInvisible(text) ? quote(bytes) : text;
}

/**
 * Whether a typed line is read with quotes and escapes. In an edit, `original` is the line from
 * `editableLine`.
 */
export function isEscaped(line: string, original = ""): boolean {
  const text = line.trim();
  return IN_QUOTES.test(original) ? PARTLY_QUOTED.test(text) : QUOTED.test(text) || BEGINS_BINARY.test(text);
}

/**
 * The inverse of `lineOf` and, with `original`, of `editableLine`. Throws an error for the user if the
 * escaped form is malformed.
 */
export function parseLine(line: string, original = ""): Uint8Array {
  if (!isEscaped(line, original)) return utf8(line);
  const text = line.trim();
  if (!text.startsWith('"'))
    throw new Error("the text does not begin with the opening quote: type inside the quotes");
  const closing = text.replace(/\\./gs, "__").indexOf('"', 1);
  if (closing < 0) throw new Error("the closing quote is missing");
  if (closing < text.length - 1)
    throw new Error(
      'there is text after the closing quote: type inside the quotes, and write \\" to store a quote',
    );
  return parseEscapes(text.slice(1, -1));
}

/**
 * Like redis-cli, `unescapeText` drops the backslash of a malformed escape. This throws instead, so a typo
 * stores nothing.
 */
function parseEscapes(text: string): Uint8Array {
  for (const [found, malformed] of text.matchAll(/\\(?:x[\da-fA-F]{2}|["'\\abnrt]|(x\w{0,2}|.?))/gsu)) {
    if (malformed?.startsWith("x"))
      throw new Error(`the escape ${found} needs two hexadecimal digits, as in \\x0f`);
    if (malformed !== undefined) throw new Error(`unknown escape ${found} (write \\\\ to store a backslash)`);
  }
  return unescapeText(text);
}

/**
 * `lineOf` for an element that is edited. Quotes around the line are never part of the element, so an edit
 * cannot change their meaning.
 */
export function editableLine(bytes: Uint8Array): string {
  const line = lineOf(bytes);
  return IN_QUOTES.test(line) ? quote(bytes) : line;
}

/**
 * The escaped line after `pasted` has replaced the text between `before` and `after`, divided at the caret.
 * The caret stays inside the quotes, because text that is typed behind them would make the whole line
 * literal.
 */
export function lineWithPasted(
  before: string,
  pasted: string,
  after: string,
  original = "",
): [head: string, tail: string] {
  const escaped = (text: string): string => escapeBytes(utf8(text));
  const rest = before + after;
  if (!IN_QUOTES.test(rest.trim()) || !isEscaped(rest, original))
    return [`"${escaped(before + pasted)}`, `${escaped(after)}"`];
  const at = Math.min(Math.max(before.length, rest.indexOf('"') + 1), rest.lastIndexOf('"'));
  return [rest.slice(0, at) + escaped(pasted), rest.slice(at)];
}

/** Splits a line as the prompt does. Throws if the line or one of its escapes is malformed. */
export function parseWords(line: string): Uint8Array[] {
  const split = splitLine(line);
  if (split.kind === "malformed") throw new Error(split.message);
  for (const [, quoted] of line.matchAll(WORD)) if (quoted) parseEscapes(quoted);
  return split.words.map(({ bytes }) => bytes);
}

/** `lineOf`, shortened for a list. */
export function previewOf(bytes: Uint8Array): string {
  return shortened(bytes, lineOf);
}

/** A command or a stream entry as it would be typed, shortened for a list. */
export function previewOfWords(words: readonly Uint8Array[]): string {
  const shown = words.slice(0, PREVIEW_WORDS).map((word) => shortened(word, quoteIfNeeded));
  return `${shown.join(" ")}${words.length > PREVIEW_WORDS ? " …" : ""}`;
}

function shortened(bytes: Uint8Array, show: (bytes: Uint8Array) => string): string {
  if (bytes.length <= PREVIEW_BYTES) return show(bytes);
  let end = PREVIEW_BYTES;
  // Keeps the last character whole.
  while (end > PREVIEW_BYTES - 3 && bytes[end]! >> 6 === 0b10) end--;
  return `${show(bytes.subarray(0, end))}…`;
}

/** The content of a text area, which has only line feeds. */
export interface EditableText {
  readonly text: string;
  readonly hasEscapes: boolean;
  readonly lineEnd: "\n" | "\r\n";
}

/** Bytes that a text area would hide or change need escapes. */
export function editableText(bytes: Uint8Array): EditableText {
  const stored = fromUtf8(bytes);
  const lineEnd = stored.includes("\r\n") && !/(?<!\r)\n/.test(stored) ? "\r\n" : "\n";
  const text = stored.replaceAll(lineEnd, "\n");
  return hasInvisible(text.replace(/[\n\t]/g, " "))
    ? escapedText(bytes)
    : { text, hasEscapes: false, lineEnd };
}

export function escapedText(bytes: Uint8Array): EditableText {
  return { text: escapeBytes(bytes), hasEscapes: true, lineEnd: "\n" };
}

/** Throws an error for the user if an escape is malformed. */
export function bytesOfText({ text, hasEscapes, lineEnd }: EditableText): Uint8Array {
  return hasEscapes ? parseEscapes(text) : utf8(text.replaceAll("\n", lineEnd));
}

function hasInvisible(text: string): boolean {
  return INVISIBLE.test(text.replace(JOINER, ""));
}
