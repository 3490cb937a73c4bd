/** Explains a `get` step by step: shows operators where a key is, and why a read is slow. */
import { type Entry, isGone } from "./entry.ts";

/** What one place of the store knows about a key. `filtered`: its bloom filter rules the key out. */
export type KeyVerdict = "nothing" | "filtered" | "value" | "deleted" | "range deleted" | "expired";

/** One place that a `get` searches. */
export interface KeyTraceStep {
  readonly place: "memtable" | "sealed memtable" | "table";
  /** For a table: its level and file number. */
  readonly level?: number;
  readonly table?: number;
  readonly verdict: KeyVerdict;
}

/**
 * The places in the order of the search, up to the one that decides. For a key that does not exist, all of
 * them.
 */
export interface KeyTrace {
  readonly steps: readonly KeyTraceStep[];
  /** Length of the value; `undefined` if there is none. */
  readonly valueBytes: number | undefined;
  /** The time from which the value is gone, in milliseconds since the Unix epoch; 0: never. */
  readonly expiresAt: number;
}

/** Whether a `get` ends at a place with this verdict. */
export function settles(verdict: KeyVerdict): boolean {
  return verdict !== "nothing" && verdict !== "filtered";
}

/**
 * The verdict of a place, given its newest entry of the key and the sequence number of the newest range
 * tombstone over the key (0: none).
 */
export function verdictOf(entry: Entry | undefined, coveringSequence: number, now: number): KeyVerdict {
  if (entry === undefined) return coveringSequence === 0 ? "nothing" : "range deleted";
  if (!isGone(entry, coveringSequence, now)) return "value";
  if (entry.sequence < coveringSequence) return "range deleted";
  return entry.tombstone ? "deleted" : "expired";
}

/** The result of a search whose last step found `entry`. */
export function traceOf(steps: readonly KeyTraceStep[], entry: Entry | undefined): KeyTrace {
  if (entry === undefined || steps.at(-1)?.verdict !== "value") {
    return { steps, valueBytes: undefined, expiresAt: 0 };
  }
  return { steps, valueBytes: entry.valueEnd - entry.valueStart, expiresAt: entry.expiresAt };
}
