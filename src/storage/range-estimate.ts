/** Estimates how many keys a range has, from the metadata of tables and a few samples. */
import { compareBytes } from "../lib/bytes.ts";
import { xxh32 } from "../lib/hash.ts";
import { compareEntryKey, type Entry, SEQUENCE_MAX } from "./entry.ts";
import { endsBefore } from "./key-range.ts";
import type { Table } from "./table/table.ts";

/**
 * A key counts once for each table or memtable that has a version of it, and a tombstone cancels one version.
 */
export interface RangeEstimate {
  keys: number;
  /** Keys that expire. */
  expiring: number;
  /** Includes deleted and overwritten data. */
  bytes: number;
}

/**
 * The sample of a table ends at either limit. Its size in the file is known only in whole blocks, so it must
 * span several.
 */
const SAMPLE_ENTRIES_MAX = 2048;
const SAMPLE_BYTES_MAX = 64 * 1024;

export function emptyEstimate(): RangeEstimate {
  return { keys: 0, expiring: 0, bytes: 0 };
}

export function addEstimate(sum: RangeEstimate, part: Readonly<RangeEstimate>, weight = 1): void {
  sum.keys += part.keys * weight;
  sum.expiring += part.expiring * weight;
  sum.bytes += part.bytes * weight;
}

/** Adds an entry that stands for `weight` entries. */
export function addEntry(sum: RangeEstimate, entry: Entry, weight = 1): void {
  sum.keys += entry.tombstone ? -weight : weight;
  if (entry.tombstone) return;
  if (entry.expiresAt !== 0) sum.expiring += weight;
  sum.bytes += (entry.keyEnd - entry.keyStart + entry.valueEnd - entry.valueStart) * weight;
}

/**
 * The part of a table in [gte, lt). The entries outside of the range may be much shorter or longer than those
 * inside. So for a table that extends beyond the range, this reads some entries of the range, and scales them
 * to its size in the file. They begin at a pseudorandom place, so that the errors of many ranges cancel out,
 * even if all of them begin with unusual keys.
 */
export function estimateTable({ meta, reader }: Table, gte: Uint8Array, lt: Uint8Array): RangeEstimate {
  const endsInside = endsBefore(meta, lt);
  if (endsInside && compareBytes(gte, meta.smallestKey) <= 0) {
    const keys = meta.entries - meta.overwritten - 2 * meta.tombstones;
    // The file of a compressed table is shorter than its data.
    return { keys, expiring: meta.expiring, bytes: Math.max(meta.bytes, reader.properties.rawBytes) };
  }
  const [start, end] = [reader.bytesBefore(gte), reader.bytesBefore(lt)];
  const share = xxh32(gte, meta.number) / 2 ** 32;
  const isLong = end - start > 2 * SAMPLE_BYTES_MAX;
  const inside = isLong ? reader.keyBefore(start + share * (end - start - SAMPLE_BYTES_MAX)) : undefined;
  const first = inside !== undefined && compareBytes(inside, gte) > 0 ? inside : gte;
  const sample = emptyEstimate();
  const scaled = (sampleEnd: number, count: number): RangeEstimate => {
    const sum = emptyEstimate();
    addEstimate(sum, sample, (end - start) / (sampleEnd - reader.bytesBefore(first) || sample.bytes + count));
    return sum;
  };
  const cursor = reader.cursor();
  try {
    cursor.seek(first, SEQUENCE_MAX);
    for (let count = 0; cursor.valid && compareEntryKey(cursor.entry, lt) < 0; count++, cursor.next()) {
      const { entry } = cursor;
      if (count >= SAMPLE_ENTRIES_MAX || sample.bytes >= SAMPLE_BYTES_MAX)
        return scaled(reader.bytesBefore(entry.keyBytes.slice(entry.keyStart, entry.keyEnd)), count);
      addEntry(sample, entry);
    }
    return first === gte ? sample : scaled(end, 1);
  } finally {
    cursor.close();
  }
}
