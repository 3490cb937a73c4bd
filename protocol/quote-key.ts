const SHOWN_BYTES_MAX = 48;

const strictUtf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const escaped = (character: string): string => `\\x${character.charCodeAt(0).toString(16).padStart(2, "0")}`;

/**
 * The beginning of a key, quoted for a message: text where the key is UTF-8, otherwise byte by byte. Control
 * characters are escaped.
 */
export function quoteKey(key: Uint8Array): string {
  // A key whose buffer was transferred is empty, and its `subarray` throws.
  if (key.length === 0) return '""';
  const shown = key.subarray(0, SHOWN_BYTES_MAX);
  let text: string;
  try {
    text = strictUtf8.decode(shown).replace(/\p{Cc}/gu, escaped);
  } catch {
    text = Array.from(shown, (byte) => String.fromCharCode(byte))
      .join("")
      .replace(/[^ -~]/g, escaped);
  }
  return `"${text}${key.length > SHOWN_BYTES_MAX ? "..." : ""}"`;
}
