import { compareBytes, prefixEnd } from "../../lib/bytes.ts";
import { copyAttributes, hasExpired } from "../attributes.ts";
import type { EngineIterator, ScanRange } from "../engine.ts";
import { compareEntryKey, compareRanges, isGone, NO_BYTES, SEQUENCE_MAX } from "../entry.ts";
import type { TombstoneAggregator } from "../range-tombstones/tombstone-aggregator.ts";
import { invalid } from "../storage-error.ts";
import { assertBytes } from "../write-batch.ts";
import type { Cursor } from "./cursor.ts";
import { type EmptySpans, keyAfter } from "./empty-spans.ts";

/** The normalized bounds of a scan. `undefined`: open. */
export interface Bounds {
  readonly lower: Uint8Array | undefined;
  readonly lowerIncluded: boolean;
  readonly upper: Uint8Array | undefined;
  readonly upperIncluded: boolean;
}

/** Normalizes the bounds of a range. Throws `INVALID` for a contradictory combination. */
export function boundsOf(range: ScanRange): Bounds {
  const { gte, gt, lt, lte, prefix } = range;
  if (gte !== undefined && gt !== undefined) throw invalid("a scan has at most one of gte and gt");
  if (lt !== undefined && lte !== undefined) throw invalid("a scan has at most one of lt and lte");
  if (prefix !== undefined) {
    if (gte !== undefined || gt !== undefined || lt !== undefined || lte !== undefined)
      throw invalid("a scan with a prefix has no other bounds");
    return { lower: prefix, lowerIncluded: true, upper: prefixEnd(prefix), upperIncluded: false };
  }
  return {
    lower: gte ?? gt,
    lowerIncluded: gt === undefined,
    upper: lte ?? lt,
    upperIncluded: lt === undefined,
  };
}

/** A skip costs as much as some steps, so it is made only after this many deleted keys in a row. */
const KEYS_BEFORE_SKIP = 8;
/** In a run of keys that do not exist, the known empty spans are searched this often. A power of two. */
const KEYS_PER_LOOK = 16;
/** A run is worth remembering if a scan had to step over this many keys. */
const KEYS_REMEMBERED_MIN = 64;

/**
 * The state of a `RangeIterator`: not started, before the entry that `seek` found, at an entry, behind the
 * last one, or closed.
 */
type Place = 0 | 1 | 2 | 3 | 4;
const AT_START = 0;
const SOUGHT = 1;
const AT_ENTRY = 2;
const AT_END = 3;
const CLOSED = 4;

/** What a reader sees. */
export interface ReadView {
  readonly sequence: number;
  /** Values that expire at or before this time (milliseconds) are gone. */
  readonly now: number;
  /** The range tombstones of all sources; `undefined`: there are none. */
  readonly rangeTombstones: TombstoneAggregator | undefined;
  /** Where earlier scans have found no key. */
  readonly emptySpans: EmptySpans;
  readonly disk?: { readonly shouldYield: boolean } | undefined;
  /** Sees each error before the iterator throws it. */
  readonly onError?: (error: unknown) => void;
}

/**
 * The iterator that users see. It turns the merged entries into one value for each key: the newest version at
 * the reader's sequence number, unless that is a tombstone, expired, or covered by a range tombstone.
 */
export class RangeIterator implements EngineIterator {
  readonly #cursor: Cursor;
  readonly #bounds: Bounds;
  readonly #reverse: boolean;
  readonly #keysOnly: boolean;
  readonly #sequence: number;
  readonly #now: number;
  readonly #rangeTombstones: TombstoneAggregator | undefined;
  readonly #emptySpans: EmptySpans;
  readonly #disk: ReadView["disk"];
  readonly #onError: ReadView["onError"];
  readonly #release: () => void;
  readonly #limit: number;
  readonly #deletedKeysMax: number;
  #left: number;
  /** How many keys in a row a range tombstone has covered. */
  #covered = 0;
  /**
   * How many keys in a row do not exist, and how many of them this scan has stepped over since it last
   * skipped.
   */
  #gone = 0;
  #stepped = 0;
  /** Near the beginning of such a run: a key that does not exist. */
  #goneFrom: Uint8Array | undefined;
  /** The time from which the run is without keys; 0: at all times. */
  #goneAt = 0;
  #place: Place = AT_START;
  /** `seek` was called: the end of the range does not close the iterator. */
  #staysOpen = false;
  readonly keyStart = 0;
  keyBytes: Uint8Array = new Uint8Array(256);
  keyEnd = 0;
  valueBytes: Uint8Array = NO_BYTES;
  valueStart = 0;
  valueEnd = 0;
  expiresAt = 0;
  revision = 0;
  isCollection = false;
  isInterrupted = false;

  constructor(cursor: Cursor, range: ScanRange, bounds: Bounds, view: ReadView, release: () => void) {
    this.#cursor = cursor;
    this.#bounds = bounds;
    this.#reverse = range.reverse === true;
    this.#keysOnly = range.keysOnly === true;
    this.#sequence = view.sequence;
    this.#now = view.now;
    this.#rangeTombstones = view.rangeTombstones;
    this.#emptySpans = view.emptySpans;
    this.#limit = range.limit ?? Number.POSITIVE_INFINITY;
    this.#left = this.#limit;
    this.#deletedKeysMax = range.deletedKeysMax ?? Number.POSITIVE_INFINITY;
    this.#disk = view.disk;
    this.#onError = view.onError;
    this.#release = release;
  }

  get shouldYield(): boolean {
    return this.#disk?.shouldYield === true;
  }

  get key(): Uint8Array {
    return this.keyBytes.subarray(0, this.keyEnd);
  }

  get value(): Uint8Array {
    return this.valueBytes.subarray(this.valueStart, this.valueEnd);
  }

  next(): boolean {
    if (this.#place >= AT_END) return false;
    let found = false;
    let failed = true;
    try {
      found = this.#left > 0 && (this.#reverse ? this.#backward() : this.#forward());
      if (this.#gone > 0) this.#endRun();
      failed = false;
    } catch (error) {
      this.#onError?.(error);
      throw error;
    } finally {
      // After an error the iterator is closed.
      if (!found) this.#end(failed);
    }
    this.#left--;
    return found;
  }

  seek(key: Uint8Array): void {
    assertBytes(key, "a key");
    if (this.#place === CLOSED) throw invalid("can't seek a closed iterator");
    this.#staysOpen = true;
    this.#left = this.#limit;
    this.#covered = 0;
    this.isInterrupted = false;
    this.#forgetRun();
    this.#rangeTombstones?.forget();
    this.#place = SOUGHT;
    try {
      if (this.#reverse) this.#seekDownFrom(key);
      else this.#seekUpFrom(key);
    } catch (error) {
      this.#onError?.(error);
      this.close();
      throw error;
    }
  }

  /** Releases what it reads. The end of the scan does this too, unless `seek` was called. */
  close(): void {
    if (this.#place === CLOSED) return;
    this.#place = CLOSED;
    this.#forgetEntry();
    this.#release();
  }

  #end(failed: boolean): void {
    if (failed || !this.#staysOpen) {
      this.close();
    } else {
      this.#place = AT_END;
      this.#forgetEntry();
    }
  }

  #forgetEntry(): void {
    this.valueBytes = NO_BYTES;
    this.valueStart = 0;
    this.valueEnd = 0;
    if (!this.isInterrupted) this.keyEnd = 0;
  }

  [Symbol.dispose](): void {
    this.close();
  }

  #forward(): boolean {
    const cursor = this.#cursor;
    if (this.#place === AT_ENTRY) this.#skipKey();
    else if (this.#place === AT_START) this.#seekLower();
    this.#place = AT_ENTRY;
    while (cursor.valid) {
      if (this.#isAboveUpper()) return false;
      if (cursor.entry.sequence > this.#sequence) {
        cursor.next();
        continue;
      }
      this.#takeKey();
      if (!this.#isGone()) {
        this.#takeValue();
        return true;
      }
      this.#skipKey();
      if (this.#covered >= KEYS_BEFORE_SKIP && cursor.valid) this.#skipRange();
      if (this.#passGone()) return false;
    }
    return false;
  }

  /** Backward, a key's oldest version comes first, so the last visible one counts. */
  #backward(): boolean {
    const cursor = this.#cursor;
    if (this.#place === AT_START) this.#seekUpper();
    this.#place = AT_ENTRY;
    while (cursor.valid) {
      if (this.#isBelowLower()) return false;
      let seen = false;
      let taken = false;
      this.#takeKey();
      do {
        if (cursor.entry.sequence <= this.#sequence) {
          seen = !this.#isGone();
          if (seen) this.#takeValue();
          taken = seen;
        } else if (taken) {
          // Newer versions follow that this reader can't see. The value's bytes are valid for one more move
          // only, so copy them.
          this.#keepValue();
          taken = false;
        }
        cursor.prev();
      } while (cursor.valid && this.#isAtKey());
      if (seen) return true;
      if (this.#covered >= KEYS_BEFORE_SKIP && cursor.valid) this.#skipRange();
      if (this.#passGone()) return false;
    }
    return false;
  }

  #seekLower(): void {
    const { lower, lowerIncluded } = this.#bounds;
    if (lower === undefined) this.#cursor.seekToFirst();
    // Sequence -1 does not exist, and sorts behind all versions of the key.
    else this.#cursor.seek(lower, lowerIncluded ? SEQUENCE_MAX : -1);
  }

  #seekUpper(): void {
    const { upper, upperIncluded } = this.#bounds;
    if (upper === undefined) this.#cursor.seekToLast();
    else if (upperIncluded) this.#seekNotAbove(upper);
    else this.#cursor.seekBefore(upper);
  }

  #seekNotAbove(key: Uint8Array): void {
    this.#cursor.seekBefore(keyAfter(key));
  }

  #seekUpFrom(key: Uint8Array): void {
    const { lower } = this.#bounds;
    if (lower !== undefined && compareBytes(key, lower) <= 0) this.#seekLower();
    else this.#cursor.seek(key, SEQUENCE_MAX);
  }

  #seekDownFrom(key: Uint8Array): void {
    const { upper } = this.#bounds;
    if (upper !== undefined && compareBytes(key, upper) >= 0) this.#seekUpper();
    else this.#seekNotAbove(key);
  }

  #isAboveUpper(): boolean {
    const { upper, upperIncluded } = this.#bounds;
    if (upper === undefined) return false;
    const order = compareEntryKey(this.#cursor.entry, upper);
    return upperIncluded ? order > 0 : order >= 0;
  }

  #isBelowLower(): boolean {
    const { lower, lowerIncluded } = this.#bounds;
    if (lower === undefined) return false;
    const order = compareEntryKey(this.#cursor.entry, lower);
    return lowerIncluded ? order < 0 : order <= 0;
  }

  #isAtKey(): boolean {
    const { keyBytes, keyStart, keyEnd } = this.#cursor.entry;
    return compareRanges(this.keyBytes, 0, this.keyEnd, keyBytes, keyStart, keyEnd) === 0;
  }

  /** Moves to the next key. */
  #skipKey(): void {
    do this.#cursor.next();
    while (this.#cursor.valid && this.#isAtKey());
  }

  /** Whether the current entry, the newest visible one of its key, means that the key does not exist. */
  #isGone(): boolean {
    const { entry } = this.#cursor;
    if (hasExpired(entry, this.#now)) this.#goneAt = this.#now;
    const rangeTombstones = this.#rangeTombstones;
    if (rangeTombstones === undefined) return isGone(entry, 0, this.#now);
    const coveringSequence = rangeTombstones.newestOver(entry.keyBytes, entry.keyStart, entry.keyEnd);
    if (entry.sequence < coveringSequence) this.#covered++;
    else this.#covered = 0;
    return isGone(entry, coveringSequence, this.#now);
  }

  /** Skips the deleted range. Step by step, a scan would read all that was deleted. */
  #skipRange(): void {
    this.#covered = 0;
    this.#rangeTombstones!.skipRange();
  }

  /**
   * Called after the scan has passed a deleted or expired key. In a long run of such keys, the cursor jumps
   * over any span that an earlier scan has found empty. Returns true if the scan has stepped over so many of
   * these keys that it must be interrupted.
   */
  #passGone(): boolean {
    this.#stepped++;
    if (++this.#gone % KEYS_PER_LOOK !== KEYS_BEFORE_SKIP) return false;
    this.#goneFrom ??= this.keyBytes.slice(0, this.keyEnd);
    const cursor = this.#cursor;
    const span = this.#emptySpans.over(this.keyBytes, this.keyEnd, this.#sequence, this.#now);
    if (span === undefined || !cursor.valid) {
      this.isInterrupted =
        this.#stepped >= Math.max(KEYS_REMEMBERED_MIN, this.#deletedKeysMax) &&
        this.#emptySpans.accepts(this.#sequence);
      return this.isInterrupted;
    }
    this.#goneAt = Math.max(this.#goneAt, span.now);
    this.#stepped = 0;
    if (this.#reverse) cursor.seekBefore(span.start);
    else cursor.seek(span.end, SEQUENCE_MAX);
    return false;
  }

  /** The run has ended at the key that was taken last. That key may exist, so it is left out. */
  #endRun(): void {
    this.#emptySpans.passed += this.#gone;
    const from = this.#goneFrom;
    if (from !== undefined && this.#stepped >= KEYS_REMEMBERED_MIN) {
      const last = this.keyBytes.slice(0, this.keyEnd);
      const [start, end] = this.#reverse ? [keyAfter(last), from] : [from, last];
      this.#emptySpans.add({ start, end, sequence: this.#sequence, now: this.#goneAt });
    }
    this.#forgetRun();
  }

  #forgetRun(): void {
    this.#gone = 0;
    this.#stepped = 0;
    this.#goneFrom = undefined;
    this.#goneAt = 0;
  }

  #takeKey(): void {
    const { keyBytes, keyStart, keyEnd } = this.#cursor.entry;
    const length = keyEnd - keyStart;
    if (length > this.keyBytes.length) this.keyBytes = new Uint8Array(length * 2);
    const key = this.keyBytes;
    for (let i = 0; i < length; i++) key[i] = keyBytes[keyStart + i]!;
    this.keyEnd = length;
  }

  #keepValue(): void {
    this.valueBytes = this.valueBytes.slice(this.valueStart, this.valueEnd);
    this.valueEnd -= this.valueStart;
    this.valueStart = 0;
  }

  #takeValue(): void {
    copyAttributes(this.#cursor.entry, this);
    if (this.#keysOnly) return;
    const { valueBytes, valueStart, valueEnd } = this.#cursor.entry;
    this.valueBytes = valueBytes;
    this.valueStart = valueStart;
    this.valueEnd = valueEnd;
  }
}
