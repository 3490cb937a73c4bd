/** Reads the length or a range of a value, which for a long one is much cheaper than `KeyEntry.value`. */
import type { Splice } from "../lib/splices.ts";
import type { KeyEntry } from "./key-entry.ts";

/** A chunk of a long value merges with its neighbors once it is shorter than this. */
export const SMALL_CHUNK_BYTES = 4096;

export function lengthOf(entry: Pick<KeyEntry, "value" | "length">): number {
  return entry.length ?? entry.value.length;
}

/** The bytes in [start, end), as far as the value has them. They are borrowed like the value. */
export function partOf(entry: KeyEntry, start: number, end: number): Uint8Array {
  if (entry.part === undefined) return entry.value.subarray(start, end);
  const last = Math.min(end, lengthOf(entry));
  return start < last ? entry.part(start, last) : new Uint8Array(0);
}

/**
 * The value, for a copy that commands will edit. Unlike `entry.value`, it reads every chunk even if the value
 * is cached, because applying the edits must not meet damage.
 */
export function checkedValueOf(entry: KeyEntry): Uint8Array {
  return entry.lacksValue ? partOf(entry, 0, Number.POSITIVE_INFINITY) : entry.value;
}

/**
 * The bytes that a replica reads to apply a splice: those that it replaces, or else the byte beside which it
 * inserts. A splice that shortens the value may also merge its chunks with their neighbors.
 */
export function splicedPartOf(entry: KeyEntry, { offset, length, value }: Splice): Uint8Array {
  const margin = value.length < length ? SMALL_CHUNK_BYTES : 0;
  const start = Math.min(offset, lengthOf(entry) - 1) - margin;
  return partOf(entry, Math.max(0, start), offset + Math.max(1, length) + margin);
}

/** The bytes that a lookup counts as work. See `Transaction.get` for `needsValue`. */
export function bytesReadOf(entry: KeyEntry | undefined, needsValue: boolean): number {
  if (entry === undefined) return 0;
  if (!entry.lacksValue) return entry.value.length;
  return needsValue ? (entry.length ?? 0) : 0;
}

/** The value, unless it would take a further read. */
export function loadedValueOf(entry: KeyEntry | undefined): Uint8Array | undefined {
  return entry === undefined || entry.lacksValue ? undefined : entry.value;
}
