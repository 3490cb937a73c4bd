import type { WriteResponse } from "../../protocol/log/effects.ts";

export const TRUE: WriteResponse = { kind: "boolean", value: true };
export const FALSE: WriteResponse = { kind: "boolean", value: false };

/** Returns a response with its own copy of `value`, which may be borrowed. */
export function copiedValue(value: Uint8Array | undefined): WriteResponse {
  return { kind: "value", value: value && new Uint8Array(value), ageMs: 0 };
}
