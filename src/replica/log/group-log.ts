import type { LogIndex, Term } from "../../../protocol/ids.ts";
import { INDEX_ZERO, indexPlus, TERM_ZERO } from "../../../protocol/ids.ts";
import type { Entry } from "../../../protocol/peer/peer-messages.ts";
import { assert, broken } from "../../lib/assert.ts";
import { xxh32 } from "../../lib/hash.ts";
import type { Membership } from "../../raft/configuration.ts";
import type { HardState, LogFloor, LogReader } from "../../raft/types.ts";
import { NO_FLOOR } from "../../raft/types.ts";
import { LogDamageError } from "./log-errors.ts";
import type { Segment } from "./log-segment.ts";

export const EMPTY_HARD_STATE: HardState = { term: TERM_ZERO, votedFor: undefined, commit: INDEX_ZERO };

/** The location of one entry: in memory while `data` is set, in a file once `segment` is set. */
export interface EntryLocation {
  readonly term: Term;
  readonly kind: Entry["kind"];
  readonly length: number;
  /** XXH32 of the data, checked whenever the data is read from the file. */
  readonly checksum: number;
  data: Uint8Array | undefined;
  segment: Segment | undefined;
  offset: number;
}

/**
 * The members and the number of shards of a replica at an applied index. All later changes of either are
 * still in the log. So the replica can vote and campaign even if the engine has lost its state.
 */
export interface LogBase {
  readonly index: LogIndex;
  /** 0 for the system group. */
  readonly width: number;
  readonly membership: Membership;
}

/**
 * The log of one group, as its Raft core reads it: which entries it has and where they are. Only the log
 * store changes it. Compaction drops entries from the front, truncation from the back.
 */
export class GroupLog implements LogReader {
  hardState: HardState = EMPTY_HARD_STATE;
  /**
   * If this node once had another replica of this group, the index and term of that replica's last entry.
   * That replica may have acknowledged the entry, so this node must not vote for a candidate whose log ends
   * earlier.
   */
  floor: LogFloor = NO_FLOOR;
  /** Whether the engine may still hold the data of a removed replica of this group. */
  mustClear = false;
  /** Missing until the replica has stored its first base. */
  base: LogBase | undefined;
  #locations: EntryLocation[] = [];
  /**
   * The array index of the first entry in `#locations` that is not compacted. `compact` advances this index,
   * and only occasionally shortens the array.
   */
  #head = 0;
  #compactedIndex: LogIndex = INDEX_ZERO;
  #compactedTerm: Term = TERM_ZERO;
  readonly #beforeRead: ((bytes: number) => void) | undefined;

  /** `beforeRead` is called before an entry is read from its file, which blocks the event loop. */
  constructor(beforeRead?: (bytes: number) => void) {
    this.#beforeRead = beforeRead;
  }

  get firstIndex(): LogIndex {
    return indexPlus(this.#compactedIndex, 1);
  }

  get lastIndex(): LogIndex {
    return indexPlus(this.#compactedIndex, this.#locations.length - this.#head);
  }

  /** The last compacted entry; index 0 and term 0 in a new log. */
  get compacted(): { readonly index: LogIndex; readonly term: Term } {
    return { index: this.#compactedIndex, term: this.#compactedTerm };
  }

  term(index: LogIndex): Term | undefined {
    return index === this.#compactedIndex ? this.#compactedTerm : this.#locationAt(index)?.term;
  }

  bytesOf(index: LogIndex): number {
    return this.#locationAt(index)?.length ?? 0;
  }

  entries(low: LogIndex, high: LogIndex, bytesMax: number): Entry[] {
    const { firstIndex, lastIndex } = this;
    if (low < firstIndex) broken(`cannot read entries from ${low}: the log begins at ${firstIndex}`);
    if (high > lastIndex + 1) broken(`cannot read entries before ${high}: the log ends at ${lastIndex}`);
    const found: Entry[] = [];
    let bytes = 0;
    for (let index = low; index < high; index = indexPlus(index, 1)) {
      const location = this.#locationAt(index)!;
      bytes += location.length;
      if (bytes > bytesMax && found.length > 0) break;
      if (location.data === undefined) this.#beforeRead?.(location.length);
      found.push({
        index,
        term: location.term,
        kind: location.kind,
        data: location.data ?? readFromFile(location),
      });
    }
    return found;
  }

  configurations(): Entry[] {
    const found: Entry[] = [];
    for (let place = this.#head; place < this.#locations.length; place++) {
      const { kind, term, data } = this.#locations[place]!;
      if (kind !== "config") continue;
      const index = indexPlus(this.#compactedIndex, 1 + place - this.#head);
      found.push({ index, term, kind, data: data ?? readFromFile(this.#locations[place]!) });
    }
    return found;
  }

  /** The entries [low, high) without their data. */
  describe(
    low: LogIndex,
    high: LogIndex,
  ): { index: LogIndex; term: Term; kind: Entry["kind"]; bytes: number }[] {
    const found = [];
    for (let index = low; index < high; index = indexPlus(index, 1)) {
      const { term, kind, length } = this.#locationAt(index)!;
      found.push({ index, term, kind, bytes: length });
    }
    return found;
  }

  /**
   * Stores the entry at `index`, and drops any old entries from `index` on. The entry must not leave a gap.
   */
  put(index: LogIndex, location: EntryLocation): void {
    if (index <= this.#compactedIndex) {
      broken(`cannot write entry ${index}: the log is compacted up to ${this.#compactedIndex}`);
    }
    const place = this.#head + index - this.#compactedIndex - 1;
    if (place > this.#locations.length) {
      broken(`cannot write entry ${index}: the log ends at ${this.lastIndex}`);
    }
    this.#locations.length = place;
    this.#locations.push(location);
  }

  /** Drops the entries up to and including `index`, which must exist. */
  compact(index: LogIndex): void {
    if (index <= this.#compactedIndex) return;
    const last = this.#locationAt(index);
    assert(last !== undefined, `cannot compact up to ${index}: the log ends at ${this.lastIndex}`);
    this.#head += index - this.#compactedIndex;
    this.#compactedIndex = index;
    this.#compactedTerm = last.term;
    if (this.#head > 1024 && this.#head * 2 > this.#locations.length) {
      this.#locations = this.#locations.slice(this.#head);
      this.#head = 0;
    }
  }

  /**
   * At startup, replays a compaction that is recorded in the log file: drops the entries up to `index`.
   * Returns `false` if the entry at `index` exists with a term other than `term`.
   */
  begin(index: LogIndex, term: Term): boolean {
    if (index < this.#compactedIndex) return true;
    if (index === this.#compactedIndex) this.#compactedTerm = term;
    else if (index > this.lastIndex) this.restart(index, term);
    else if (this.term(index) === term) this.compact(index);
    else return false;
    return true;
  }

  /** Drops all entries. The next one is `index + 1`. */
  restart(index: LogIndex, term: Term): void {
    this.#locations = [];
    this.#head = 0;
    this.#compactedIndex = index;
    this.#compactedTerm = term;
  }

  /**
   * Drops the log of a removed replica. The term, the vote and the last position (`floor`) stay, because the
   * group's next replica on this node must honor the old one's votes and acknowledgements.
   */
  drop(floor: LogFloor): void {
    this.restart(INDEX_ZERO, TERM_ZERO);
    this.hardState = { ...this.hardState, commit: INDEX_ZERO };
    this.floor = floor;
    this.mustClear = true;
    this.base = undefined;
  }

  /**
   * The segment of the oldest entry. It is `undefined` if the log is empty or that entry is not written yet.
   */
  get oldestSegment(): Segment | undefined {
    return this.#locations[this.#head]?.segment;
  }

  /**
   * Returns the index of the last entry in any segment numbered below `segment`. If there is no such entry,
   * returns the index of the last compacted entry.
   */
  lastIndexBefore(segment: number): LogIndex {
    let low = this.#head;
    for (let high = this.#locations.length; low < high; ) {
      const middle = (low + high) >>> 1;
      if ((this.#locations[middle]!.segment?.number ?? Number.POSITIVE_INFINITY) < segment) low = middle + 1;
      else high = middle;
    }
    return indexPlus(this.#compactedIndex, low - this.#head);
  }

  #locationAt(index: LogIndex): EntryLocation | undefined {
    return index > this.#compactedIndex
      ? this.#locations[this.#head + index - this.#compactedIndex - 1]
      : undefined;
  }
}

function readFromFile(location: EntryLocation): Uint8Array {
  assert(location.segment !== undefined, "an entry is neither in memory nor in a file");
  const data = new Uint8Array(location.length);
  const read = location.segment.file.read(data, 0, location.length, location.offset);
  if (read !== location.length || xxh32(data) !== location.checksum) {
    throw new LogDamageError(
      `cannot read the Raft log: ${location.segment.path}, offset ${location.offset}: the entry of ${location.length} bytes there is damaged`,
    );
  }
  return data;
}
