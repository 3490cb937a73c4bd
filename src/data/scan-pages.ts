/** The size of a scan's pages, and how the pages of several shards or groups merge into one. */
import type { CollectionType } from "../../protocol/key-types.ts";
import type { KeyValue } from "../../protocol/messages.ts";
import { compareBytes } from "../lib/bytes.ts";
import { Heap } from "../lib/heap.ts";
import { typeOf } from "./collection-header.ts";
import type { KeyEntry, ScanPage } from "./transaction.ts";

/**
 * A page ends here, long before the limits of the protocol: a node reads one page without a pause, and other
 * clients wait meanwhile.
 */
export const PAGE_ENTRIES_MAX = 1000;
export const PAGE_BYTES_MAX = 512 * 1024;

/**
 * How many entries to request for one of `parts` equal parts of a scan of `limit` entries. Keys are spread
 * evenly by their hash, so twice a part's share and a few more almost always suffice; otherwise the answer
 * ends early. Requesting `limit` from each would waste most.
 */
export function partLimit(limit: number, parts: number): number {
  const most = Math.min(limit, PAGE_ENTRIES_MAX);
  const spare = Math.min(PART_SPARE_ENTRIES, Math.ceil(SPARE_ENTRIES_MAX / parts));
  return Math.min(most, spare + Math.ceil((2 * most) / parts));
}

const PART_SPARE_ENTRIES = 64;
/** For all parts together. Otherwise a page of 100 keys from 1024 groups would read more than 65,000. */
const SPARE_ENTRIES_MAX = 8192;

const NO_VALUE = new Uint8Array(0);

/** A collection in a scan with types. Its metadata never reaches a client. */
export function collectionEntry(key: Uint8Array, entry: KeyEntry): KeyValue {
  return { key, value: NO_VALUE, type: typeOf(entry) as CollectionType };
}

interface Part {
  readonly entries: readonly KeyValue[];
  /** Further keys follow. */
  readonly more: boolean;
}

interface Cursor {
  readonly part: Part;
  at: number;
}

const keyAt = ({ part, at }: Cursor): Uint8Array => part.entries[at]!.key;

/**
 * Merges sorted parts. If a part is incomplete, the result ends at its last key, since its next keys are not
 * known.
 */
export function mergeParts(parts: readonly Part[], limit: number): ScanPage {
  const heap = new Heap<Cursor>((a, b) => compareBytes(keyAt(a), keyAt(b)));
  for (const part of parts) if (part.entries.length > 0) heap.add({ part, at: 0 });
  const most = Math.min(limit, PAGE_ENTRIES_MAX);
  const entries: KeyValue[] = [];
  let bytes = 0;
  for (let first = heap.top; first !== undefined; first = heap.top) {
    if (entries.length === most || bytes >= PAGE_BYTES_MAX) return { kind: "entries", entries, more: true };
    const { part } = first;
    const entry = part.entries[first.at++]!;
    entries.push(entry);
    bytes += entry.key.length + entry.value.length;
    if (first.at < part.entries.length) heap.topChanged();
    else if (part.more) return { kind: "entries", entries, more: true };
    else heap.takeTop();
  }
  return { kind: "entries", entries, more: false };
}
