/** Keys and values in JSON: a string if the bytes are UTF-8, else `{"base64": "..."}`. */
import { isUtf8 } from "node:buffer";
import { utf8 } from "./bytes.ts";

export function bytesAsJson(bytes: Uint8Array): string | { readonly base64: string } {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  return isUtf8(buffer) ? buffer.toString() : { base64: buffer.toString("base64") };
}

/** The inverse of `bytesAsJson`; `undefined` for any other value. */
export function bytesFromJson(json: unknown): Uint8Array | undefined {
  if (typeof json === "string") return json.isWellFormed() ? utf8(json) : undefined;
  const base64 = (json as { readonly base64?: unknown } | null)?.base64;
  if (typeof base64 !== "string") return undefined;
  try {
    return Uint8Array.fromBase64(base64);
  } catch {
    return undefined;
  }
}
