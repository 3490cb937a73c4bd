import { compareEntryKey, Entry, SEQUENCE_MAX } from "../entry.ts";
import { type MemtableNodes, NODE_INTS } from "./memtable-nodes.ts";
import { NodeCursor, SortedNodes } from "./node-order.ts";

export const ESTIMATE_SAMPLES_MAX = 1024;
/** The samples are sorted again when the memtable has grown by this share. */
const UNSORTED_SHARE_MAX = 1 / 16;
const GOLDEN_RATIO = (1 + Math.sqrt(5)) / 2;

/**
 * The samples from which a memtable estimates ranges. A caller usually asks for the ranges of all shards. So
 * the samples are kept in key order, and each estimate reads only its own and those of the newest nodes.
 */
export class RangeSamples {
  readonly #data: MemtableNodes;
  #sorted: Int32Array = new Int32Array(0);
  /** The number of nodes that `#sorted` stands for. */
  #covered = 0;

  constructor(data: MemtableNodes) {
    this.#data = data;
  }

  /** Visits the samples in [gte, lt) of the memtable's `count` nodes. Each stands for `weight` entries. */
  visit(count: number, gte: Uint8Array, lt: Uint8Array, visit: (entry: Entry, weight: number) => void): void {
    const data = this.#data;
    if (count > this.#covered * (1 + UNSORTED_SHARE_MAX)) this.#sort(count);
    const weight = this.#covered / Math.max(1, this.#sorted.length);
    const cursor = new NodeCursor(data, new SortedNodes(data, this.#sorted));
    for (cursor.seek(gte, SEQUENCE_MAX); cursor.valid && compareEntryKey(cursor.entry, lt) < 0; cursor.next())
      visit(cursor.entry, weight);
    const newer = count - this.#covered;
    const samples = newer && Math.ceil(newer / weight);
    const entry = new Entry();
    for (let i = 0; i < samples; i++) {
      data.read(entry, this.#covered * NODE_INTS + sampledNode(i, samples, newer));
      if (compareEntryKey(entry, gte) >= 0 && compareEntryKey(entry, lt) < 0) visit(entry, newer / samples);
    }
  }

  #sort(count: number): void {
    const length = Math.min(count, ESTIMATE_SAMPLES_MAX);
    const nodes = Int32Array.from({ length }, (_, i) => sampledNode(i, length, count));
    this.#sorted = nodes.sort((a, b) => (this.#data.isNodeBefore(a, b) ? -1 : 1));
    this.#covered = count;
  }
}

/** The node of sample `i`, if `samples` are spread over the first `count` nodes. */
export function sampledNode(i: number, samples: number, count: number): number {
  // Vary the distance between samples. If two kinds of keys alternate, a fixed distance could sample only
  // one kind.
  const offset = samples === count ? 0 : (i * GOLDEN_RATIO) % 1;
  return (1 + Math.floor((i + offset) * (count / samples))) * NODE_INTS;
}
