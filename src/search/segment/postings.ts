import { varintBytes, writeVarint } from "../../lib/varint.ts";
import { grown, SEGMENT_ROWS_MAX } from "./arrays.ts";

/**
 * The place and the length of a term's list. `LAST` has its last row, and above `ROW_BITS` the count in that
 * row.
 */
const [START, LENGTH, LAST, FACTS] = [0, 1, 2, 3];
const ROW_BITS = Math.log2(SEGMENT_ROWS_MAX);
const COUNT_MAX = 2 ** (31 - ROW_BITS) - 1;

/**
 * For each term of a `Dictionary`, the places at which it occurs. Each occurrence is two varints: the
 * distance from the previous row, and the position of the word in its document. All lists share one array. A
 * list moves to the end of that array whenever it outgrows a power of two.
 */
export class Postings {
  #facts = new Int32Array(0);
  #lists = new Uint8Array(0);
  #end = 0;
  #termEnd = 0;

  get bytes(): number {
    return this.#facts.byteLength + this.#lists.length;
  }

  /** Rows must ascend, and so must the positions within a row. Returns the count of the term in the row. */
  add(term: number, row: number, position: number): number {
    if (term >= this.#termEnd) {
      this.#termEnd = term + 1;
      if (FACTS * this.#termEnd > this.#facts.length) this.#facts = grown(this.#facts, FACTS * this.#termEnd);
    }
    const facts = this.#facts;
    const at = FACTS * term;
    const length = facts[at + LENGTH]!;
    const distance = row - (facts[at + LAST]! & (SEGMENT_ROWS_MAX - 1));
    const count = distance > 0 ? 1 : Math.min(COUNT_MAX, (facts[at + LAST]! >> ROW_BITS) + 1);
    const needed = length + varintBytes(distance) + varintBytes(position);
    if (length === 0 || needed > roomFor(length)) {
      const start = facts[at + START]!;
      if (this.#end + roomFor(needed) > this.#lists.length)
        this.#lists = grown(this.#lists, this.#end + roomFor(needed));
      if (length > 0) this.#lists.copyWithin(this.#end, start, start + length);
      facts[at + START] = this.#end;
      this.#end += roomFor(needed);
    }
    writeVarint(this.#lists, writeVarint(this.#lists, facts[at + START]! + length, distance), position);
    facts[at + LENGTH] = needed;
    facts[at + LAST] = (count << ROW_BITS) | row;
    return count;
  }

  /** The reader stays valid while further occurrences are added, but does not see them. */
  read(term: number): PostingReader {
    const start = this.#facts[FACTS * term + START]!;
    return new PostingReader(this.#lists, start, start + this.#facts[FACTS * term + LENGTH]!);
  }

  /** Frees the unused room. No `add` may follow. */
  trim(): void {
    const facts = this.#facts.slice(0, FACTS * this.#termEnd);
    const old = this.#lists;
    let bytes = 0;
    for (let at = 0; at < facts.length; at += FACTS) bytes += facts[at + LENGTH]!;
    const lists = new Uint8Array(bytes);
    for (let at = 0, to = 0; at < facts.length; at += FACTS) {
      const start = facts[at + START]!;
      facts[at + START] = to;
      for (let from = start; from < start + facts[at + LENGTH]!; from++) lists[to++] = old[from]!;
    }
    [this.#facts, this.#lists] = [facts, lists];
  }
}

function roomFor(length: number): number {
  return 1 << (32 - Math.clz32((length - 1) | 3));
}

export class PostingReader {
  row = 0;
  position = 0;
  /** The size of the list, as a measure of the work to read it. */
  readonly bytes: number;
  readonly #lists: Uint8Array;
  readonly #end: number;
  #at: number;

  constructor(lists: Uint8Array, start: number, end: number) {
    this.#lists = lists;
    this.#at = start;
    this.#end = end;
    this.bytes = end - start;
  }

  next(): boolean {
    if (this.#at === this.#end) return false;
    this.row += this.#varint();
    this.position = this.#varint();
    return true;
  }

  #varint(): number {
    let value = 0;
    for (let shift = 0, byte = 0x80; byte >= 0x80; shift += 7) {
      byte = this.#lists[this.#at++]!;
      value |= (byte & 0x7f) << shift;
    }
    return value;
  }
}
