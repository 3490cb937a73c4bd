/**
 * Sorts a memtable's nodes by key. Sorting numbers is much faster than comparing keys, so the bytes after the
 * keys' shared prefix are packed into one 64-bit number per node. Nodes that tie are sorted again by the
 * bytes that follow. This is a radix sort with very large digits.
 */
import { KEY_LENGTH, KEY_OFFSET, type MemtableNodes, NODE_INTS } from "./memtable-nodes.ts";

/** Lists of up to this many nodes use insertion sort. */
const FEW = 12;
/** Number of keys sampled to guess the shared prefix. */
const SAMPLES = 64;

/** Returns `count` consecutive nodes, beginning with the node `first`, in sorted order. */
export function sortedNodes(source: MemtableNodes, first: number, count: number): Int32Array {
  const list = new Int32Array(count);
  for (let i = 0; i < count; i++) list[i] = first + i * NODE_INTS;
  if (count > FEW) new NodeSort(source, list).sort(0, count, 0);
  else sortFew(source, list, 0, count, 0);
  return list;
}

class NodeSort {
  readonly #source: MemtableNodes;
  readonly #list: Int32Array;
  readonly #numbers: BigUint64Array;
  /**
   * Each of `#numbers` as two 32-bit integers, the low half first (Bun runs only on little-endian machines).
   */
  readonly #halves: Uint32Array;
  readonly #copy: Int32Array;
  /** Whether the last `#pack` found a key that consists of the shared prefix only. */
  #isAnyEnding = false;

  constructor(source: MemtableNodes, list: Int32Array) {
    this.#source = source;
    this.#list = list;
    this.#numbers = new BigUint64Array(list.length);
    this.#halves = new Uint32Array(this.#numbers.buffer);
    this.#copy = new Int32Array(list.length);
  }

  /**
   * Sorts `list[start, end)`, which must be in insertion order. The first `known` bytes of its keys are
   * equal.
   */
  sort(start: number, end: number, known: number): void {
    let from = start;
    let shared = known;
    for (;;) {
      if (end - from <= FEW) {
        sortFew(this.#source, this.#list, from, end, shared);
        return;
      }
      shared = this.#pack(from, end, shared);
      if (!this.#isAnyEnding) break;
      // The nodes whose key is just the shared prefix are versions of one key, which sorts first. Move them
      // to the front and reverse them, so that the newest version comes first.
      const longer = this.#endingFirst(from, end, shared);
      this.#list.subarray(from, longer).reverse();
      from = longer;
    }
    this.#sortPacked(from, end, shared);
  }

  /**
   * Returns the length of the prefix that all keys share, and packs each key's next bytes into `#numbers`. To
   * save a pass over all keys, the prefix is first guessed from a sample.
   */
  #pack(start: number, end: number, known: number): number {
    const step = Math.max(1, Math.floor((end - start) / SAMPLES));
    const guess = this.#sharedBytes(start, end, known, step);
    if (this.#tryPack(start, end, known, guess)) return guess;
    const shared = this.#sharedBytes(start, end, known, 1);
    this.#tryPack(start, end, shared, shared);
    return shared;
  }

  #tryPack(start: number, end: number, known: number, shared: number): boolean {
    const { nodes, arena } = this.#source;
    const list = this.#list;
    const count = end - start;
    const mask = indexMask(count);
    const halves = this.#halves;
    const first = nodes[list[start]! + KEY_OFFSET]!;
    let isAnyEnding = false;
    for (let i = 0; i < count; i++) {
      const node = list[start + i]!;
      const offset = nodes[node + KEY_OFFSET]!;
      const rest = nodes[node + KEY_LENGTH]! - shared;
      if (rest <= 0) {
        if (rest < 0) return false;
        isAnyEnding = true;
      }
      for (let b = known; b < shared; b++) if (arena[offset + b] !== arena[first + b]) return false;
      const at = offset + shared;
      let high: number;
      let low: number;
      if (rest >= 8) {
        high = (arena[at]! << 24) | (arena[at + 1]! << 16) | (arena[at + 2]! << 8) | arena[at + 3]!;
        low = (arena[at + 4]! << 24) | (arena[at + 5]! << 16) | (arena[at + 6]! << 8) | arena[at + 7]!;
      } else {
        high = 0;
        low = 0;
        for (let b = 0; b < 4; b++) high = (high << 8) | (b < rest ? arena[at + b]! : 0);
        for (let b = 4; b < 8; b++) low = (low << 8) | (b < rest ? arena[at + b]! : 0);
      }
      halves[2 * (start + i)] = (low & ~mask) | i;
      halves[2 * (start + i) + 1] = high;
    }
    this.#isAnyEnding = isAnyEnding;
    return true;
  }

  #sortPacked(start: number, end: number, shared: number): void {
    const list = this.#list;
    const count = end - start;
    const mask = indexMask(count);
    const halves = this.#halves.subarray(2 * start, 2 * end);
    this.#numbers.subarray(start, end).sort();
    const copy = this.#copy;
    for (let i = start; i < end; i++) copy[i] = list[i]!;
    for (let i = 0; i < count; i++) list[start + i] = copy[start + (halves[2 * i]! & mask)]!;
    // Nodes with equal packed bytes are now adjacent. Sort each run of them by the rest of their keys. The
    // recursive call overwrites `#numbers` only within the run, so the numbers ahead stay valid.
    let group = 0;
    for (let i = 1; i <= count; i++) {
      if (
        i < count &&
        halves[2 * i + 1] === halves[2 * group + 1] &&
        ((halves[2 * i]! ^ halves[2 * group]!) & ~mask) === 0
      )
        continue;
      if (i - group > 1) this.sort(start + group, start + i, shared);
      group = i;
    }
  }

  #sharedBytes(start: number, end: number, known: number, step: number): number {
    const { nodes, arena } = this.#source;
    const list = this.#list;
    const first = nodes[list[start]! + KEY_OFFSET]!;
    let shared = nodes[list[start]! + KEY_LENGTH]!;
    for (let i = start + step; i < end && shared > known; i += step) {
      const offset = nodes[list[i]! + KEY_OFFSET]!;
      const most = Math.min(shared, nodes[list[i]! + KEY_LENGTH]!);
      let at = known;
      while (at < most && arena[first + at] === arena[offset + at]) at++;
      shared = at;
    }
    return shared;
  }

  /**
   * Moves the nodes whose keys are exactly `length` bytes long to the front, as a stable partition. Returns
   * the index of the first longer key.
   */
  #endingFirst(start: number, end: number, length: number): number {
    const { nodes } = this.#source;
    const list = this.#list;
    const copy = this.#copy;
    let ending = start;
    let others = 0;
    for (let i = start; i < end; i++) {
      const node = list[i]!;
      if (nodes[node + KEY_LENGTH] === length) list[ending++] = node;
      else copy[start + others++] = node;
    }
    if (ending > start) for (let i = 0; i < others; i++) list[ending + i] = copy[start + i]!;
    return ending;
  }
}

/**
 * Returns a bit mask that is wide enough for any index below `count`. The sorted numbers hold a node's index
 * in these low bits, and bytes of the node's key in the bits above.
 */
function indexMask(count: number): number {
  return 2 ** Math.ceil(Math.log2(count)) - 1;
}

/** Insertion sort of `list[start, end)`, whose keys have the first `shared` bytes in common. */
function sortFew(source: MemtableNodes, list: Int32Array, start: number, end: number, shared: number): void {
  for (let i = start + 1; i < end; i++) {
    const node = list[i]!;
    let at = i;
    while (at > start && source.isNodeBefore(node, list[at - 1]!, shared)) {
      list[at] = list[at - 1]!;
      at--;
    }
    list[at] = node;
  }
}
