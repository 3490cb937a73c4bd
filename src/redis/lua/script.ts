import { createHash } from "node:crypto";

/** A script, with the SHA-1 hash of its text. */
export interface Script {
  readonly sha: string;
  readonly text: Uint8Array;
}

export function scriptOf(text: Uint8Array): Script {
  return { sha: createHash("sha1").update(text).digest("hex"), text };
}

/** Ends a script at once: Lua can't catch it. Nothing that the call has done may take effect. */
export class ScriptStopped extends Error {
  override readonly name = "ScriptStopped";
}
