import { createHash } from "node:crypto";

export const SHA_DIGITS = 40;

/** A script, with the SHA-1 hash of its text. */
export interface Script {
  readonly sha: string;
  readonly text: Uint8Array;
}

export function scriptOf(text: Uint8Array): Script {
  return { sha: createHash("sha1").update(text).digest("hex"), text };
}
