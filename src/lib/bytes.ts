const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** The methods of `Buffer` behind its conversions. They also work on a plain `Uint8Array`. */
interface Latin1Methods {
  latin1Slice(this: Uint8Array, start: number, end: number): string;
  latin1Write(this: Uint8Array, text: string, at: number): number;
}

/** Up to this length, a loop copies faster than a native function. */
const LOOPED_BYTES_MAX = 24;

/** `text` as UTF-8. The caller owns the result. */
export function utf8(text: string): Uint8Array {
  return encoder.encode(text);
}

/**
 * Decodes UTF-8. Invalid bytes become U+FFFD. A leading byte order mark is kept, so use `decodeText` for text
 * files.
 */
export function fromUtf8(bytes: Uint8Array): string {
  return decoder.decode(bytes);
}

/**
 * Converts bytes to a string with one character per byte, for use as the key of a `Map`. Wrapping the bytes
 * in a `Buffer` first would take several times as long. This works only in Bun.
 */
export function nameOfBytes(bytes: Uint8Array): string {
  return nameOfSlice(bytes, 0, bytes.length);
}

/** `nameOfBytes` for `bytes[start, end)`, without a view of that range. */
export function nameOfSlice(bytes: Uint8Array, start: number, end: number): string {
  return (Buffer.prototype as Latin1Methods).latin1Slice.call(bytes, start, end);
}

/** The inverse of `nameOfBytes`. */
export function bytesOfName(name: string): Uint8Array {
  const bytes = new Uint8Array(name.length);
  writeName(bytes, 0, name);
  return bytes;
}

/** Writes one byte for each character to `target`, which must have room. Returns the offset after them. */
export function writeName(target: Uint8Array, at: number, name: string): number {
  if (name.length > LOOPED_BYTES_MAX) (Buffer.prototype as Latin1Methods).latin1Write.call(target, name, at);
  else for (let i = 0; i < name.length; i++) target[at + i] = name.charCodeAt(i);
  return at + name.length;
}

/** Unsigned lexicographic order: negative, zero or positive. All keys in Flotilla are in this order. */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  return Buffer.compare(a, b);
}

export function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && Buffer.compare(a, b) === 0;
}

/**
 * The smallest byte string greater than all that begin with `prefix`, or `undefined` if there is none
 * (`prefix` is empty or all 0xFF). A prefix scan covers [prefix, prefixEnd(prefix)).
 */
export function prefixEnd(prefix: Uint8Array): Uint8Array | undefined {
  let length = prefix.length;
  while (length > 0 && prefix[length - 1] === 0xff) length--;
  if (length === 0) return undefined;
  const end = new Uint8Array(length === prefix.length ? prefix : prefix.subarray(0, length));
  end[length - 1]! += 1;
  return end;
}

export function concatBytes(parts: readonly Uint8Array[]): Uint8Array {
  const joined = Buffer.concat(parts);
  // Return a plain `Uint8Array`, because callers expect `slice` to copy, and `Buffer.slice` does not.
  return new Uint8Array(joined.buffer, joined.byteOffset, joined.length);
}

export function startsWith(bytes: Uint8Array, prefix: Uint8Array): boolean {
  if (bytes.length < prefix.length) return false;
  for (let at = 0; at < prefix.length; at++) if (bytes[at] !== prefix[at]) return false;
  return true;
}
