/**
 * Reads what a batch needs of the keys that it has locked. The results are copies, unless a function says
 * otherwise.
 */

import type { Found, KeyNeed, Need } from "../../../protocol/client/participant-requests.ts";
import { keyAfter } from "../../../protocol/key-after.ts";
import { headerBytesOf, typeOf, usageOf } from "../../data/collection-header.ts";
import type { KeyEntry } from "../../data/transaction.ts";
import { referencesIn } from "../../data/tree/references.ts";
import { checkedValueOf } from "../../data/value-parts.ts";
import type { Overlay } from "../write/overlay.ts";

type Of<Union, Kind> = Extract<Union, { readonly kind: Kind }>;

/**
 * Queues, logs and streams change at their ends, and a page that is split or merged involves its neighbor.
 */
const PAGES_PER_END = 2;
/** A scan ends after the page with which it reaches this size. */
const SCAN_BYTES = 1024 * 1024;

/** The result for a key with this entry. It may borrow the value of a string. */
export function foundKey(
  overlay: Overlay,
  need: KeyNeed,
  entry: KeyEntry | undefined,
  unchanged: readonly boolean[],
): Found {
  if (entry === undefined) return { kind: "key", entry, unchanged, pages: [] };
  const { expiresAt, revision, isCollection } = entry;
  if (need.kind === "head" && !isCollection) return { kind: "head", expiresAt, revision, unchanged };
  if (need.kind === "head" && typeOf(entry) === "json")
    return { kind: "documentHead", expiresAt, revision, unchanged };
  const value = checkedValueOf(entry);
  if (need.kind === "head" || !isCollection)
    return { kind: "key", entry: { value, expiresAt, revision, isCollection }, unchanged, pages: [] };
  const copy = { value: new Uint8Array(value), expiresAt, revision, isCollection };
  return { kind: "key", entry: copy, unchanged, pages: outerPages(overlay, need, copy) };
}

/**
 * The outermost pages at both ends of each level of a collection's tree. They save the coordinator a round
 * trip for each level.
 */
function outerPages(
  overlay: Overlay,
  { shard, keyspace }: Need,
  { value: metadata }: KeyEntry,
): Of<Found, "key">["pages"] {
  const { id, treePages } = usageOf(metadata);
  if (treePages === 0) return [];
  const pages: { page: number; value: Uint8Array }[] = [];
  for (let level = childrenIn(metadata, headerBytesOf(metadata)); level.length > 0; ) {
    const outer = new Set([...level.slice(0, PAGES_PER_END), ...level.slice(-PAGES_PER_END)]);
    level = [];
    for (const page of outer) {
      const value = new Uint8Array(overlay.getPage(shard, keyspace, id, page));
      pages.push({ page, value });
      level.push(...childrenIn(value, 0));
    }
  }
  return pages;
}

/**
 * `undefined`: the page does not exist, because its keyspace was dropped or the group was recovered since the
 * batch has read its parent.
 */
export function readPage(
  overlay: Overlay,
  { shard, keyspace, id, page }: Of<Need, "page">,
): Found | undefined {
  const value = overlay.findPage(shard, keyspace, id, page);
  return value && { kind: "page", value: new Uint8Array(value) };
}

/** `logMs`: the group's log time. */
export function readScan(overlay: Overlay, need: Of<Need, "scan">, logMs: number): Found {
  const { shard, keyspace, limit, keysOnly } = need;
  const entries: Of<Found, "scan">["entries"][number][] = [];
  let bytes = 0;
  let start: Uint8Array | undefined = need.start;
  while (start !== undefined && entries.length < limit && bytes < SCAN_BYTES) {
    const range = {
      start,
      end: undefined,
      limit: limit - entries.length,
      keysOnly,
      withTypes: true,
    } as const;
    const page = overlay.scan(shard, keyspace, range, Math.max(need.nowMs, logMs));
    for (const { key, value, type = "string" } of page.entries) {
      entries.push({ key, value, type });
      bytes += key.length + value.length;
    }
    start = page.more ? keyAfter(entries.at(-1)!.key) : undefined;
  }
  return { kind: "scan", entries, more: start !== undefined };
}

function childrenIn(stored: Uint8Array, start: number): number[] {
  const isLeaf = stored[start] === 0;
  if (isLeaf) return [];
  return referencesIn(stored, start).flatMap(({ page, overflowBytes }) =>
    overflowBytes === undefined ? page : [],
  );
}
