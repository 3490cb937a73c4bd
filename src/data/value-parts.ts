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
 * Reads the applied chunks from which the bytes in [start, end) stem, or else the last chunk. Unlike
 * `partOf`, it uses no copy of the value. Returns `undefined` if the value has no chunks.
 */
export function storedPartOf(entry: KeyEntry, start: number, end: number): Uint8Array | undefined {
  if (entry.storedPart !== undefined) return entry.storedPart(start, end);
  return entry.lacksValue ? entry.value : undefined;
}

/**
 * Reads the chunks that a replica needs to apply a splice: those with the bytes that it replaces, or else
 * with the byte beside which it inserts. A splice that shortens the value may also merge them with their
 * neighbors.
 */
export function splicedPartOf(entry: KeyEntry, { offset, length, value }: Splice): Uint8Array | undefined {
  const margin = value.length < length ? SMALL_CHUNK_BYTES : 0;
  return storedPartOf(entry, Math.max(0, offset - margin), offset + Math.max(1, length) + margin);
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
