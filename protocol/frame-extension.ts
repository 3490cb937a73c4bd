/**
 * The content of a frame's extension field: a CBOR map of optional fields. A receiver ignores the fields that
 * it does not know, so a new field needs neither a flag bit nor a protocol version.
 */
import { decodeObject, encodeObject } from "./cbor-object.ts";
import { number, optional, type RecordOf, record } from "./schema.ts";

export interface FrameExtension extends RecordOf<typeof fields> {}
const fields = {
  /** With an error: the number of its reason (`error-reasons.ts`). */
  reason: optional(number),
};
const schema = record<FrameExtension>(fields);

export function encodeExtension(extension: FrameExtension): Uint8Array {
  return encodeObject(extension);
}

/** Throws `ProtocolError` (BAD_REQUEST). */
export function decodeExtension(bytes: Uint8Array): FrameExtension {
  return schema(decodeObject(bytes), "extension");
}
