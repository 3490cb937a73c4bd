/**
 * The bytes of `text` in every combination of encoding, byte order mark and line ending that editors produce.
 */
export function savedForms(text: string): Buffer[] {
  return ["\n", "\r\n", "\r"]
    .map((ending) => text.replaceAll("\n", ending))
    .flatMap((lines) => [lines, `\ufeff${lines}`])
    .flatMap((form) => [
      Buffer.from(form),
      Buffer.from(form, "utf16le"),
      Buffer.from(form, "utf16le").swap16(),
    ]);
}
