/**
 * A section is the set of keys with one prefix, such as a bank of a shard. A snapshot replaces whole
 * sections: it imports one, and deletes its neighbour. If each large section has tables of its own in the
 * last level, neither step rewrites other data. Small sections share tables, or a small store would have a
 * file for each.
 */
import { compareBytes, prefixEnd } from "../../lib/bytes.ts";
import { type KeyRange, rangeBetween } from "../key-range.ts";
import type { TableMeta } from "../manifest/manifest.ts";

export interface SectionLimits {
  /** The length of a section's prefix, or 0 if the store has no sections. */
  readonly sectionPrefixBytes: number;
  /** A section is large if it fills a table of this size. Only that much data is worth an import. */
  readonly largeSectionBytes: number;
}

/** The large sections, judged by `tables`, which are disjoint and in key order. */
export function largeSections(
  tables: readonly TableMeta[],
  { sectionPrefixBytes, largeSectionBytes }: SectionLimits,
): KeyRange[] {
  const sections: KeyRange[] = [];
  if (sectionPrefixBytes === 0) return sections;
  for (const { smallestKey, largestKey, bytes } of tables) {
    if (bytes < largeSectionBytes || smallestKey.length < sectionPrefixBytes) continue;
    const prefix = smallestKey.slice(0, sectionPrefixBytes);
    const end = prefixEnd(prefix);
    if (end === undefined || compareBytes(largestKey, end) >= 0) continue;
    const last = sections.at(-1);
    if (last === undefined || compareBytes(last.smallestKey, prefix) < 0)
      sections.push(rangeBetween(prefix, end));
  }
  return sections;
}
