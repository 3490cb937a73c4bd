/** Makes users' text safe for logs, error messages and terminals. */

/** Characters that control a terminal, break a line or change the direction of text. */
const CONTROL = /[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu;

/** Writes control characters as `\u001b`. JSON stays valid. */
export function escapeControls(text: string): string {
  return text.replace(CONTROL, escapeCharacter);
}

export function escapeCharacter(character: string): string {
  return `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
}

/** Truncates `text` after `lengthMax` characters, and says how many were omitted. */
export function shorten(text: string, lengthMax = 256): string {
  if (text.length <= lengthMax) return text;
  // A slice would keep the whole text in memory.
  const start = Buffer.from(text.slice(0, lengthMax)).toString();
  return `${start}... (${text.length - lengthMax} more characters)`;
}

/** `JSON.stringify` for a terminal. It alone escapes only the control characters below U+0020. */
export function printableJson(value: unknown): string {
  return escapeControls(JSON.stringify(value));
}
