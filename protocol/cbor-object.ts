/**
 * Whole objects as CBOR maps, by the library cbor-x. For rare messages: topology, status, hello.
 *
 * cbor-x accepts input that is dangerous from a stranger: tags that build objects, records, unlimited
 * recursion. So `decodeObject` checks the bytes first. It accepts null, booleans, numbers, text, byte
 * strings, arrays and maps with text keys, all with definite lengths and a bounded depth.
 */
// This entry is plain JavaScript. The main entry loads a native addon, which is no faster here.
import { Encoder } from "cbor-x/encode";
import { ProtocolError } from "./errors.ts";

/** Deepest nesting that is accepted. */
export const OBJECT_DEPTH_MAX = 16;

const KEPT_BYTES_MAX = 16 * 1024 * 1024;

const codec = new Encoder({
  useRecords: false,
  mapsAsObjects: true,
  variableMapSize: true,
  tagUint8Array: false,
});

/**
 * `value` as one CBOR item. It must be plain data without cycles. The result is borrowed until the next call.
 */
export function encodeObject(value: unknown): Uint8Array {
  const bytes = codec.encode(value);
  // The encoder would keep its buffer for good.
  if (bytes.length > KEPT_BYTES_MAX)
    (codec as unknown as { useBuffer(buffer: Buffer): void }).useBuffer(Buffer.allocUnsafe(8192));
  return bytes;
}

/**
 * The value of the single CBOR item in `bytes`. Throws `ProtocolError` (BAD_REQUEST) if it is not plain data.
 * Maps become objects; a key `__proto__` is renamed. The caller must check the fields (`schema.ts`).
 */
export function decodeObject(bytes: Uint8Array): unknown {
  const end = skipItem(bytes, 0, 0);
  if (end !== bytes.length) refuse(end, `${bytes.length - end} bytes after the last item`);
  try {
    return codec.decode(bytes);
  } catch (cause) {
    throw new ProtocolError(
      "BAD_REQUEST",
      `malformed body: ${cause instanceof Error ? cause.message : cause}`,
    );
  }
}

/** The end of the item that begins at `at`. */
function skipItem(bytes: Uint8Array, at: number, depth: number): number {
  if (at >= bytes.length) refuse(at, "the end of the input");
  if (depth > OBJECT_DEPTH_MAX) refuse(at, `more than ${OBJECT_DEPTH_MAX} levels`);
  const initial = bytes[at]!;
  const major = initial >> 5;
  const low = initial & 0x1f;
  if (major === 6) refuse(at, "a tag");
  if (low > 27) refuse(at, "an item without a length");
  const bodyAt = at + 1 + (low < 24 ? 0 : 1 << (low - 24));
  if (bodyAt > bytes.length) refuse(at, "the end of the input");
  if (major === 7) {
    // 20 to 22 are false, true and null; 25 to 27 are floating point numbers of 2, 4 and 8 bytes.
    if (!(low >= 20 && low <= 22) && low < 25) refuse(at, "a simple value other than false, true and null");
    return bodyAt;
  }
  if (major < 2) return bodyAt;
  const count = low < 24 ? low : readCount(bytes, at + 1, bodyAt);
  // An item has at least one byte, a pair of a map two.
  if (count * (major === 5 ? 2 : 1) > bytes.length - bodyAt) refuse(at, `a length of ${count}`);
  if (major < 4) return bodyAt + count;
  let next = bodyAt;
  for (let i = 0; i < count; i++) {
    if (major === 5) {
      if (next < bytes.length && bytes[next]! >> 5 !== 3) refuse(next, "a map key that is not text");
      next = skipItem(bytes, next, depth + 1);
    }
    next = skipItem(bytes, next, depth + 1);
  }
  return next;
}

function readCount(bytes: Uint8Array, from: number, to: number): number {
  let count = 0;
  for (let i = from; i < to; i++) count = count * 256 + bytes[i]!;
  return count;
}

function refuse(at: number, found: string): never {
  throw new ProtocolError("BAD_REQUEST", `malformed body: found ${found} at offset ${at}`);
}
