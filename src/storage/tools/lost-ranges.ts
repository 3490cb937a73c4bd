/** The keys that the damaged parts of a table may have held. */
import { compareBytes, concatBytes } from "../../lib/bytes.ts";
import type { TableMeta } from "../manifest/manifest.ts";
import { entriesOf, lastKeyOf } from "./data-block.ts";
import type { TablePart } from "./table-survey.ts";

/** Keys from `gte` up to, but not including, `lt`. Without `lt`, all further keys. */
export interface KeyInterval {
  readonly gte: Uint8Array;
  readonly lt: Uint8Array | undefined;
}

/** Keys of which a repair loses entries. */
export interface LostRange extends KeyInterval {
  /** The level of the damaged table. */
  readonly level: number;
  /** The lost entries have sequence numbers above `newerThan`, and up to `largestSequence`. */
  readonly newerThan: number;
  readonly largestSequence: number;
}

type Bounds = Pick<TableMeta, "smallestKey" | "largestKey">;

export function isInside({ gte, lt }: KeyInterval, key: Uint8Array): boolean {
  return compareBytes(key, gte) >= 0 && (lt === undefined || compareBytes(key, lt) < 0);
}

/**
 * The bounds of an interval in words, such as `after "a" up to "b"`. An empty or missing bound is left out.
 */
export function showBounds({ gte, lt }: KeyInterval, show: (key: Uint8Array) => string): string {
  // A bound that ends with a zero byte is the successor of a key.
  const bound = (key: Uint8Array, word: string, wordOfPredecessor: string): string =>
    key.at(-1) === 0 ? `${wordOfPredecessor} ${show(key.subarray(0, -1))}` : `${word} ${show(key)}`;
  return [gte.length > 0 && bound(gte, "from", "after"), lt && bound(lt, "before", "up to")]
    .filter(Boolean)
    .join(" ");
}

/** All keys of a table, or all keys if its bounds are unknown. */
export function wholeTable(bounds: Bounds | undefined): KeyInterval {
  return { gte: bounds?.smallestKey ?? new Uint8Array(0), lt: bounds && successorOf(bounds.largestKey) };
}

/** The intervals of the data blocks that a survey of a table cannot read. */
export function lostIntervals(parts: Iterable<TablePart>, bounds: Bounds | undefined): KeyInterval[] {
  const whole = wholeTable(bounds);
  const intervals: KeyInterval[] = [];
  /** The keys from here on are behind the last readable block. */
  let behind = whole.gte;
  /** Damage since that block, and the highest key that it may have held. */
  let open: { readonly upTo: Uint8Array | undefined } | undefined;
  let hasEnd = false;
  const close = (next: Uint8Array | undefined): void => {
    if (open !== undefined) intervals.push({ gte: behind, lt: open.upTo ? successorOf(open.upTo) : next });
    open = undefined;
  };
  for (const part of parts) {
    if (part.kind === "damage" && part.part === "data") open = part;
    else if (part.kind === "damage" && part.part === "unknown") open = { upTo: undefined };
    else if (part.kind === "footer" || part.kind === "properties") hasEnd = true;
    else if (part.kind === "data") {
      close(entriesOf(part.block).next().value!.key);
      behind = successorOf(lastKeyOf(part.block));
    }
  }
  // A file may have been truncated exactly between two blocks.
  if (!hasEnd) open = { upTo: undefined };
  close(whole.lt);
  return intervals;
}

function successorOf(key: Uint8Array): Uint8Array {
  return concatBytes([key, Uint8Array.of(0)]);
}
