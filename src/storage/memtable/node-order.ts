import { Entry } from "../entry.ts";
import type { Cursor } from "../iterator/cursor.ts";
import { KEY_OFFSET, type MemtableNodes } from "./memtable-nodes.ts";

/**
 * The nodes of a memtable in sorted order. A `place` is a handle for one position in the order, like an
 * iterator. The place 0 means that there is no such position.
 */
export interface NodeOrder {
  first(): number;
  last(): number;
  next(place: number): number;
  previous(place: number): number;
  /**
   * Returns the place of the newest version of `key` whose sequence number is at most `sequence`. If there is
   * no such version, returns the first place with a greater key.
   */
  atOrAfter(key: Uint8Array, sequence: number): number;
  /** The last place whose key is below `key`. */
  before(key: Uint8Array): number;
  nodeAt(place: number): number;
}

/**
 * The nodes of a memtable as a sorted array, for the flush thread. That thread cannot use the skip list:
 * linking the list would modify the nodes, which are shared with the main thread.
 */
export class SortedNodes implements NodeOrder {
  readonly #source: MemtableNodes;
  readonly #list: Int32Array;

  constructor(source: MemtableNodes, list: Int32Array) {
    this.#source = source;
    this.#list = list;
  }

  first(): number {
    return this.next(0);
  }

  last(): number {
    return this.#list.length;
  }

  next(place: number): number {
    return place < this.#list.length ? place + 1 : 0;
  }

  previous(place: number): number {
    return place - 1;
  }

  atOrAfter(key: Uint8Array, sequence: number): number {
    return this.next(this.#countBefore(key, sequence));
  }

  before(key: Uint8Array): number {
    return this.#countBefore(key, Number.MAX_SAFE_INTEGER);
  }

  nodeAt(place: number): number {
    return this.#list[place - 1]!;
  }

  #countBefore(key: Uint8Array, sequence: number): number {
    let low = 0;
    let high = this.#list.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#source.isBefore(this.#list[middle]!, key, 0, key.length, sequence)) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

export class NodeCursor implements Cursor {
  valid = false;
  readonly entry = new Entry();
  #place = 0;
  /** Stores what `#touchNext` reads. If the result were unused, the compiler would remove those reads. */
  #touched = 0;
  readonly #source: MemtableNodes;
  readonly #order: NodeOrder;

  constructor(source: MemtableNodes, order: NodeOrder) {
    this.#source = source;
    this.#order = order;
  }

  seekToFirst(): void {
    this.#to(this.#order.first());
  }
  seekToLast(): void {
    this.#to(this.#order.last());
  }
  seek(key: Uint8Array, sequence: number): void {
    this.#to(this.#order.atOrAfter(key, sequence));
  }
  seekBefore(key: Uint8Array): void {
    this.#to(this.#order.before(key));
  }
  next(): void {
    this.#to(this.#order.next(this.#place));
    if (this.#place !== 0) this.#touchNext();
  }
  prev(): void {
    this.#to(this.#order.previous(this.#place));
  }
  /**
   * Prefetches the next entry's bytes, and the node after it, into the CPU cache. This speeds up scans,
   * because entries that are adjacent in key order are scattered in memory.
   */
  #touchNext(): void {
    const order = this.#order;
    const { nodes, arena } = this.#source;
    const next = order.next(this.#place);
    if (next === 0) return;
    const behind = order.next(next);
    this.#touched = arena[nodes[order.nodeAt(next) + KEY_OFFSET]!]!;
    if (behind !== 0) this.#touched += nodes[order.nodeAt(behind)]!;
  }

  #to(place: number): void {
    this.#place = place;
    this.valid = place !== 0;
    if (place !== 0) this.#source.read(this.entry, this.#order.nodeAt(place));
  }
}
