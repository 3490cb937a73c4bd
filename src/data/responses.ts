import type { WriteResponse } from "../../protocol/log/effects.ts";

export const TRUE: WriteResponse = { kind: "boolean", value: true };
export const FALSE: WriteResponse = { kind: "boolean", value: false };

/** A response that owns a copy of a borrowed value. */
export function copiedValue(value: Uint8Array | undefined): WriteResponse {
  return { kind: "value", value: value && new Uint8Array(value), ageMs: 0 };
}
