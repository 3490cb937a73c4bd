import { firstHead, keyHead } from "../key-heads.ts";
import { KEY_LENGTH, KEY_OFFSET, type MemtableNodes } from "./memtable-nodes.ts";

/** One in this many nodes is a sample. */
const SAMPLE_EVERY = 4;

/**
 * Starting points for searches in the skip list: every fourth node, in sorted order. A sample stores only
 * four bytes of its key, those after the prefix that all samples share. The samples are thus small, and a
 * binary search of them has far fewer CPU cache misses than a search of the skip list. Nodes that are
 * inserted later need not be sampled.
 */
export class NodeSamples {
  #nodes = new Int32Array(0);
  #heads = new Int32Array(0);
  #prefix = new Uint8Array(0);

  get byteLength(): number {
    return this.#nodes.length * 8;
  }

  /** Replaces the samples. `list` must be sorted. */
  take(source: MemtableNodes, list: Int32Array): void {
    const { nodes, arena } = source;
    const count = Math.floor(list.length / SAMPLE_EVERY);
    this.#nodes = new Int32Array(count);
    this.#heads = new Int32Array(count);
    if (count === 0) return;
    const first = list[SAMPLE_EVERY - 1]!;
    const last = list[count * SAMPLE_EVERY - 1]!;
    const firstAt = nodes[first + KEY_OFFSET]!;
    const lastAt = nodes[last + KEY_OFFSET]!;
    const end = Math.min(nodes[first + KEY_LENGTH]!, nodes[last + KEY_LENGTH]!);
    let prefix = 0;
    while (prefix < end && arena[firstAt + prefix] === arena[lastAt + prefix]) prefix++;
    this.#prefix = arena.slice(firstAt, firstAt + prefix);
    for (let i = 0; i < count; i++) {
      const node = list[(i + 1) * SAMPLE_EVERY - 1]!;
      const start = nodes[node + KEY_OFFSET]!;
      this.#nodes[i] = node;
      this.#heads[i] = keyHead(arena, start + prefix, start + nodes[node + KEY_LENGTH]!);
    }
  }

  /**
   * Returns a sampled node that sorts shortly before `key[start, end)`, as the starting point of a search.
   * Returns 0 if there is none, or if the key does not begin with the prefix that all samples share.
   */
  before(key: Uint8Array, start: number, end: number): number {
    const prefix = this.#prefix;
    const rest = start + prefix.length;
    if (rest > end) return 0;
    for (let i = 0; i < prefix.length; i++) if (key[start + i] !== prefix[i]) return 0;
    const sought = keyHead(key, rest, end);
    const heads = this.#heads;
    const low = firstHead(heads, 0, heads.length, sought);
    return low === 0 ? 0 : this.#nodes[low - 1]!;
  }
}
