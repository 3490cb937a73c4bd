/**
 * Remembers where scans have found nothing but deleted and expired entries, so that the next scan skips them.
 * Otherwise, finding the first key of a queue would mean stepping over all keys that were deleted from the
 * queue and are not compacted yet.
 *
 * A span says: a reader at `sequence` or later, and at the time `now` or later, finds no key in [start, end).
 * A put within a span splits the span. Spans are only in memory, and only the newest are kept.
 */
import { compareBytes, equalBytes } from "../../lib/bytes.ts";
import { readU32 } from "../encoding.ts";
import { compareRanges } from "../entry.ts";
import { OPERATION_DELETE, OPERATION_DELETE_RANGE, OPERATION_HEADER_BYTES } from "../write-batch.ts";

export interface EmptySpan {
  readonly start: Uint8Array;
  readonly end: Uint8Array;
  readonly sequence: number;
  /**
   * The span is empty only from this time on, in milliseconds, because keys in it had to expire first. The
   * time is 0 if the span has only deleted keys.
   */
  readonly now: number;
}

/**
 * The maximum number of spans. Every put searches them. But a scan that needs more spans than this replaces
 * each before it meets it again, and it needs one for each shard, and one more for each key between deleted
 * ones.
 */
export const SPANS_MAX = 2048;

export class EmptySpans {
  #spans: EmptySpan[] = [];
  /** The total number of deleted or expired keys that scans have stepped over. */
  passed = 0;
  /** The sequence number of the newest write. */
  #newest: number;

  constructor(newest: number) {
    this.#newest = newest;
  }

  get all(): readonly EmptySpan[] {
    return this.#spans;
  }

  /**
   * Whether a scan that reads at `sequence` may `add` a span. A write after `sequence` could have put a key
   * into the span, so only a scan of the newest data may.
   */
  accepts(sequence: number): boolean {
    return sequence === this.#newest;
  }

  /**
   * Returns the span around `key[0, keyEnd)` that a reader at `sequence` and the time `now` may skip, if any.
   */
  over(key: Uint8Array, keyEnd: number, sequence: number, now: number): EmptySpan | undefined {
    const span = this.#spans[this.#firstBehind(key, 0, keyEnd)];
    if (span === undefined || sequence < span.sequence || now < span.now) return undefined;
    return compareRanges(span.start, 0, span.start.length, key, 0, keyEnd) <= 0 ? span : undefined;
  }

  /**
   * Adds a span that a reader has found empty, and joins it with the spans that it touches. The span is
   * ignored if there were writes after the reader's sequence number, because they may have put keys into it.
   */
  add(found: EmptySpan): void {
    if (!this.accepts(found.sequence) || compareBytes(found.start, found.end) >= 0) return;
    let { start, end, now } = found;
    const spans = this.#spans;
    let first = this.#firstBehind(start, 0, start.length);
    if (first > 0 && equalBytes(spans[first - 1]!.end, start)) first--;
    let next = first;
    for (; next < spans.length && compareBytes(spans[next]!.start, end) <= 0; next++) {
      const span = spans[next]!;
      if (compareBytes(span.start, start) < 0) start = span.start;
      if (compareBytes(span.end, end) > 0) end = span.end;
      now = Math.max(now, span.now);
    }
    this.#replace(first, next - first, [{ start, end, sequence: found.sequence, now }]);
  }

  /**
   * Must be called for each written batch, so that no span hides a new key. The batch's `count` operations
   * begin at `bytes[at]`, and the last one has the sequence number `newest`.
   */
  written(bytes: Uint8Array, at: number, count: number, newest: number): void {
    this.#newest = newest;
    if (this.#spans.length === 0) return;
    let next = at;
    for (let i = 0; i < count; i++) {
      const kind = bytes[next]!;
      const keyStart = next + OPERATION_HEADER_BYTES;
      const keyEnd = keyStart + readU32(bytes, next + 1);
      next = keyEnd + readU32(bytes, next + 5);
      if (kind !== OPERATION_DELETE && kind !== OPERATION_DELETE_RANGE) this.#cutAt(bytes, keyStart, keyEnd);
    }
  }

  /** Like `written`, for an edit. It may give a later deadline to a key that a scan has found expired. */
  edited(key: Uint8Array, newest: number): void {
    this.#newest = newest;
    if (this.#spans.length > 0) this.#cutAt(key, 0, key.length);
  }

  /** Forgets all spans, because keys have appeared without `written`. `newest` is a new sequence number. */
  clear(newest: number): void {
    this.#newest = newest;
    this.#spans = [];
  }

  /** Splits the span that contains the key `bytes[start, end)`, because that key now exists. */
  #cutAt(bytes: Uint8Array, start: number, end: number): void {
    const index = this.#firstBehind(bytes, start, end);
    const span = this.#spans[index];
    if (span === undefined || compareRanges(span.start, 0, span.start.length, bytes, start, end) > 0) return;
    const key = bytes.slice(start, end);
    const behind = keyAfter(key);
    const parts: EmptySpan[] = [];
    if (compareBytes(span.start, key) < 0) parts.push({ ...span, end: key });
    if (compareBytes(behind, span.end) < 0) parts.push({ ...span, start: behind });
    this.#replace(index, 1, parts);
  }

  /** Forgets the older half of the spans if there are too many, so that most puts need not look for them. */
  #replace(first: number, count: number, spans: readonly EmptySpan[]): void {
    this.#spans.splice(first, count, ...spans);
    if (this.#spans.length <= SPANS_MAX) return;
    const newer = new Set(this.#spans.toSorted((a, b) => a.sequence - b.sequence).slice(-SPANS_MAX / 2));
    this.#spans = this.#spans.filter((span) => newer.has(span));
  }

  /** The index of the first span that ends after the key `bytes[start, end)`. */
  #firstBehind(bytes: Uint8Array, start: number, end: number): number {
    const spans = this.#spans;
    let low = 0;
    let high = spans.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const last = spans[middle]!.end;
      if (compareRanges(last, 0, last.length, bytes, start, end) <= 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/** The next possible key: `key` and a zero byte. */
export function keyAfter(key: Uint8Array): Uint8Array {
  const next = new Uint8Array(key.length + 1);
  next.set(key);
  return next;
}
