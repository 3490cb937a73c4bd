/**
 * Decodes a text file: drops byte order marks (concatenated files have several), and converts CRLF and CR to
 * `\n`. Invalid bytes become U+FFFD, so that a Latin-1 comment does not make a file unusable.
 */
export function decodeText(bytes: Uint8Array): string {
  return new TextDecoder(encodingOf(bytes))
    .decode(bytes)
    .replace(/\r\n?/g, "\n")
    .replace(/^\ufeff+/gm, "");
}

/**
 * The encoding of a text file that begins with `start`: UTF-8, or UTF-16 as some editors and shells of
 * Windows write it, with or without a byte order mark. The decoder leaves the mark out.
 */
export function encodingOf([first, second]: Uint8Array): "utf-8" | "utf-16le" | "utf-16be" {
  // In UTF-16, one of the two bytes of a Latin letter is zero.
  if ((first === 0xff && second === 0xfe) || second === 0) return "utf-16le";
  if ((first === 0xfe && second === 0xff) || first === 0) return "utf-16be";
  return "utf-8";
}
