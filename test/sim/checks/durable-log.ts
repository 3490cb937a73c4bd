/**
 * The part of a machine's Raft log that survives any power loss: synced records in segments whose names are
 * durable. It is read with the decoders of the file format, without the log store. The checks compare what a
 * node promises to others (votes, acknowledgements) with it.
 */
import type { Term } from "../../../protocol/ids.ts";
import { readItems } from "../../../src/replica/log/log-items.ts";
import {
  faultOfRecord,
  faultOfRecordHeader,
  isWholeLogHeader,
  LOG_HEADER_BYTES,
  payloadLength,
  RECORD_HEADER_BYTES,
  recordSalt,
} from "../../../src/storage/log/record-format.ts";
import type { MemoryFileSystem } from "../../support/memory-fs.ts";

const DIRECTORY = "/data/raft-log";
const SEGMENT = /^(\d{12})\.log$/;

/** The durable log of one group. */
export class DurableGroup {
  term = 0;
  votedFor: string | undefined;
  hasBase = false;
  /** The last entry of earlier replicas of the group on this disk. */
  floor: { readonly index: number; readonly term: number } = { index: 0, term: 0 };
  /** The last compacted entry, and its term if it is known. */
  compacted = 0;
  #compactedTerm: number | undefined = 0;
  /** The terms of the entries after it. */
  readonly #terms: number[] = [];

  get lastIndex(): number {
    return this.compacted + this.#terms.length;
  }

  /** `undefined` if it is not known. */
  get lastTerm(): number | undefined {
    return this.termOf(this.lastIndex);
  }

  /** The term of the entry at `index`, or `undefined` if the log does not have it. */
  termOf(index: number): number | undefined {
    return index === this.compacted ? this.#compactedTerm : this.#terms[index - this.compacted - 1];
  }

  put(index: number, term: number): void {
    // Earlier segments were deleted, so entries are missing here, or were missing and are overwritten now.
    const overwritesGap = this.#compactedTerm === undefined && index <= this.compacted;
    if (overwritesGap || index > this.lastIndex + 1) this.restart(index - 1, undefined);
    if (index <= this.compacted) return;
    this.#terms.length = index - this.compacted - 1;
    this.#terms.push(term);
  }

  /**
   * Removes all entries up to `index`, whose term is `term`. If the log has another term there, it removes
   * the rest as well.
   */
  compact(index: number, term: number): void {
    if (index < this.compacted) return;
    if (index === this.compacted || this.termOf(index) === term) {
      this.#terms.splice(0, index - this.compacted);
      this.compacted = index;
      this.#compactedTerm = term;
    } else this.restart(index, term);
  }

  restart(index: number, term: number | undefined): void {
    this.#terms.length = 0;
    this.compacted = index;
    this.#compactedTerm = term;
  }
}

/** The durable logs of all groups on one disk. A machine needs a new one for each disk and each process. */
export class DurableLog {
  readonly #disk: MemoryFileSystem;
  readonly #groups = new Map<number, DurableGroup>();
  /** By segment: the bytes that were read, and the end of the last whole record. */
  readonly #read = new Map<string, { bytes: Uint8Array | undefined; tail: number }>();
  /** The disk's count of syncs at the last read. */
  #syncs = -1;

  constructor(disk: MemoryFileSystem) {
    this.#disk = disk;
  }

  /** The durable log of a group now. */
  group(group: number): DurableGroup {
    this.#refresh();
    return this.#groupOf(group);
  }

  /** Whether the log has entries of the system group, and stores the members of all its groups. */
  get hasBases(): boolean {
    return (
      this.group(0).lastIndex > 0 &&
      this.#groups.values().every(({ hasBase, lastIndex }) => hasBase || lastIndex === 0)
    );
  }

  #groupOf(group: number): DurableGroup {
    let found = this.#groups.get(group);
    if (found === undefined) {
      found = new DurableGroup();
      this.#groups.set(group, found);
    }
    return found;
  }

  /** Reads what has become durable since the last read. */
  #refresh(): void {
    if (this.#syncs === this.#disk.syncs) return;
    this.#syncs = this.#disk.syncs;
    const files = this.#disk.durableFiles(DIRECTORY);
    for (const name of [...files.keys()].sort()) {
      const number = SEGMENT.exec(name)?.[1];
      if (number === undefined) continue;
      const { bytes, size } = files.get(name)!;
      const known = this.#read.get(name) ?? { bytes: undefined, tail: 0 };
      if (known.bytes === bytes) continue;
      known.bytes = bytes;
      if (known.tail === 0 && isWholeLogHeader(bytes.subarray(0, size))) known.tail = LOG_HEADER_BYTES;
      if (known.tail > 0) known.tail = this.#readRecords(bytes, size, known.tail, Number(number));
      this.#read.set(name, known);
    }
  }

  /** Reads whole records from `tail` on. Returns where they end. */
  #readRecords(bytes: Uint8Array, size: number, tail: number, number: number): number {
    const salt = recordSalt(number);
    let at = tail;
    while (at + RECORD_HEADER_BYTES <= size) {
      if (faultOfRecordHeader(bytes, at, at, salt) !== undefined) break;
      const end = at + RECORD_HEADER_BYTES + payloadLength(bytes, at);
      if (end > size || faultOfRecord(bytes, at, end, salt) !== undefined) break;
      readItems(bytes.subarray(at + RECORD_HEADER_BYTES, end), 0, {
        entry: (group, index, { term }) => this.#groupOf(group).put(index, term),
        hardState: (group, { term, votedFor }) => {
          const log = this.#groupOf(group);
          // A promise of a later term stays valid, also when a new replica starts in an earlier one.
          if (term < log.term) return;
          log.term = term;
          log.votedFor = votedFor;
        },
        compacted: (group, index, term: Term) => this.#groupOf(group).compact(index, term),
        restarted: (group, index, term: Term) => this.#groupOf(group).restart(index, term),
        base: (group) => {
          this.#groupOf(group).hasBase = true;
        },
        dropped: (group, floor, cleared) => {
          const log = this.#groupOf(group);
          log.floor = floor;
          if (!cleared) log.restart(0, 0);
        },
      });
      at = end;
    }
    return at;
  }
}
