/** Compares a key in two stores. */
import { type Aspect, type Comparison, type Content, differenceOf as ofContents } from "../difference.ts";
import type { StoredKey } from "./store.ts";

export { type Aspect, type Comparison, differingLibraries } from "../difference.ts";

export async function differenceOf(
  a: StoredKey | undefined,
  b: StoredKey | undefined,
  comparison: Comparison,
): Promise<Aspect | undefined> {
  return ofContents(a && contentOf(a), b && contentOf(b), comparison);
}

function contentOf(stored: StoredKey): Content {
  const value = "open" in stored ? stored.open() : ({ type: "parts", parts: stored.pages() } as const);
  return { value, expiresAtMs: stored.deadlineMs };
}
