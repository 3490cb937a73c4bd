import { startsWith } from "../../src/lib/bytes.ts";
import { slotOf } from "../slots.ts";
import type { KeyFilter } from "./feed-messages.ts";

const OPEN_BRACE = 0x7b;
const CLOSE_BRACE = 0x7d;

export function filterMatches(filter: KeyFilter, key: Uint8Array): boolean {
  return (filter.isPrefix || key.length === filter.key.length) && startsWith(key, filter.key);
}

/** The slot of all keys that the filter selects; `undefined`: they may have any slot. */
export function slotOfFilter({ key, isPrefix }: KeyFilter): number | undefined {
  const open = key.indexOf(OPEN_BRACE);
  const hasTag = open >= 0 && key.indexOf(CLOSE_BRACE, open) > open + 1;
  return hasTag || !isPrefix ? slotOf(key) : undefined;
}
