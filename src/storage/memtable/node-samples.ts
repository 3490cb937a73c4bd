import { firstHead, keyHead } from "../key-heads.ts";
import { KEY_LENGTH, KEY_OFFSET, type MemtableNodes } from "./memtable-nodes.ts";

/** One in this many nodes is a sample. */
const SAMPLE_EVERY = 4;

/**
 * Starting points for a search in the skip list: a sorted sample of its nodes. For each sample, the four key
 * bytes after the prefix that all samples share are stored. These arrays take a few hundred kilobytes, so
 * they are faster to search than the skip list, where each hop reads two addresses in tens of megabytes.
 * Nodes that are added later are not sampled, and searches stay correct without them.
 */
export class NodeSamples {
  #nodes = new Int32Array(0);
  #heads = new Int32Array(0);
  #prefix = new Uint8Array(0);

  get byteLength(): number {
    return this.#nodes.length * 8;
  }

  /** Takes samples of the sorted nodes in `list`. */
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
   * Returns the last sampled node whose four stored bytes sort before the same bytes of `key[start, end)`.
   * Returns 0 if there is none, or if the key lacks the shared prefix.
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
