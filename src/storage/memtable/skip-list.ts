/**
 * A skip list over a memtable's nodes (Pugh, "Skip Lists: A Probabilistic Alternative to Balanced Trees",
 * 1990), for scans. New nodes are linked only when a scan needs them.
 *
 * A write does not link its node. Entries are scattered in memory, so the search for the node's position
 * would be most of the cost of the write. A scan sorts the new nodes first, and then links them in order.
 * Each search starts at the previous node, and so visits far fewer nodes than a search from the head.
 */
import { KEY_LENGTH, KEY_OFFSET, type MemtableNodes, NEXT, NODE_INTS, TOWER } from "./memtable-nodes.ts";
import type { NodeOrder } from "./node-order.ts";
import { NodeSamples } from "./node-samples.ts";
import { sortedNodes } from "./node-sort.ts";

const HEIGHT_MAX = 12;
/**
 * Node 0 is the head of the list. No link points to the head, so a link with the value 0 marks the end of a
 * level.
 */
const HEAD = 0;
/** The first free index in `#towers`. The indexes before it hold the head's links above level 0. */
const FIRST_TOWER = HEIGHT_MAX - 1;
/** If the number of new nodes exceeds this fraction of the linked nodes, the whole list is rebuilt. */
const REBUILD_FROM = 1 / 4;
/**
 * A search first tries a shortcut: it starts at a nearby node from `#samples`, and follows at most this many
 * links. If it has not reached the key by then, it does a normal search from the head.
 */
const STEPS_FROM_SAMPLE = 24;

export class SkipList implements NodeOrder {
  readonly #source: MemtableNodes;
  /** The links of level 1 and above, for the nodes that have them. */
  #towers = new Int32Array(256);
  #towersUsed = FIRST_TOWER;
  #height = 1;
  /**
   * The number of nodes that are linked into the skip list. These are the memtable's oldest nodes. Later
   * ones wait for `update`.
   */
  #linked = 0;
  readonly #samples = new NodeSamples();
  #random = 0x2545f491;
  /** For each level, the last node before the position at which the next new node is linked. */
  readonly #before = new Int32Array(HEIGHT_MAX);

  constructor(source: MemtableNodes) {
    this.#source = source;
    // Reset the head's links, because the memory may be reused from another memtable.
    source.nodes[HEAD + NEXT] = 0;
    source.nodes[HEAD + TOWER] = 0;
  }

  get byteLength(): number {
    return (this.#towersUsed - FIRST_TOWER) * 4 + this.#samples.byteLength;
  }

  get linked(): number {
    return this.#linked;
  }

  /** Links those of the memtable's first `count` nodes that are not in the skip list yet. */
  update(count: number): void {
    const waiting = count - this.#linked;
    if (waiting === 0) return;
    const rebuild = waiting > this.#linked * REBUILD_FROM;
    const from = rebuild ? 0 : this.#linked;
    const list = sortedNodes(this.#source, (from + 1) * NODE_INTS, count - from);
    if (rebuild) this.#linkAll(list);
    else this.#linkAmong(list);
    this.#linked = count;
  }

  first(): number {
    return this.#source.nodes[HEAD + NEXT]!;
  }

  last(): number {
    let at = HEAD;
    for (let level = this.#height - 1; level >= 0; level--) {
      for (let next = this.#next(at, level); next !== 0; next = this.#next(at, level)) at = next;
    }
    return at;
  }

  next(node: number): number {
    return this.#source.nodes[node + NEXT]!;
  }

  previous(node: number): number {
    const { nodes, arena } = this.#source;
    const keyStart = nodes[node + KEY_OFFSET]!;
    return this.#lastBefore(
      arena,
      keyStart,
      keyStart + nodes[node + KEY_LENGTH]!,
      this.#source.sequence(node),
    );
  }

  atOrAfter(key: Uint8Array, sequence: number): number {
    return this.next(this.#lastBefore(key, 0, key.length, sequence));
  }

  before(key: Uint8Array): number {
    return this.#lastBefore(key, 0, key.length, Number.MAX_SAFE_INTEGER);
  }

  nodeAt(place: number): number {
    return place;
  }

  #next(node: number, level: number): number {
    const { nodes } = this.#source;
    return level === 0 ? nodes[node + NEXT]! : this.#towers[nodes[node + TOWER]! + level - 1]!;
  }

  #link(node: number, next: number, level: number): void {
    const { nodes } = this.#source;
    if (level === 0) nodes[node + NEXT] = next;
    else this.#towers[nodes[node + TOWER]! + level - 1] = next;
  }

  /** Returns the last node that sorts before the entry with the key `key[start, end)` and this `sequence`. */
  #lastBefore(key: Uint8Array, start: number, end: number, sequence: number): number {
    let at = this.#samples.before(key, start, end);
    if (at !== HEAD) {
      for (let step = 0; step < STEPS_FROM_SAMPLE; step++) {
        const next = this.#next(at, 0);
        if (next === 0 || !this.#source.isBefore(next, key, start, end, sequence)) return at;
        at = next;
      }
      at = HEAD;
    }
    // `known` is the last node that was found to sort after the key. If the search meets that node again on a
    // lower level, it can skip the comparison.
    let known = 0;
    for (let level = this.#height - 1; level >= 0; level--) {
      for (;;) {
        const next = this.#next(at, level);
        if (next === 0 || next === known) break;
        if (!this.#source.isBefore(next, key, start, end, sequence)) {
          known = next;
          break;
        }
        at = next;
      }
    }
    return at;
  }

  /** Rebuilds the skip list. `list` must hold all nodes in sorted order. */
  #linkAll(list: Int32Array): void {
    this.#samples.take(this.#source, list);
    this.#towers.fill(0, 0, FIRST_TOWER);
    this.#towersUsed = FIRST_TOWER;
    this.#height = 1;
    const last = this.#before.fill(HEAD);
    for (const node of list) {
      const height = this.#newTower(node);
      for (let level = 0; level < height; level++) {
        this.#link(last[level]!, node, level);
        last[level] = node;
      }
    }
    this.#link(last[0]!, 0, 0);
  }

  /** Inserts the nodes of `list`, which is sorted, among the linked nodes. */
  #linkAmong(list: Int32Array): void {
    const before = this.#before;
    const top = this.#height - 1;
    before.fill(HEAD);
    this.#search(list[0]!, HEAD, top);
    for (let i = 0; ; ) {
      const node = list[i]!;
      const height = this.#newTower(node);
      for (let level = 0; level < height; level++) {
        this.#link(node, this.#next(before[level]!, level), level);
        this.#link(before[level]!, node, level);
        before[level] = node;
      }
      if (++i === list.length) return;
      this.#searchOnwards(list[i]!);
    }
  }

  /**
   * Advances `#before` from the previously linked node to the predecessors of `node`, which must sort later.
   * The two nodes are usually close, so the search climbs only as many levels as it needs.
   */
  #searchOnwards(node: number): void {
    const before = this.#before;
    let level = 0;
    let at = HEAD;
    for (; level < this.#height; level++) {
      const next = this.#next(before[level]!, level);
      if (next === 0 || !this.#source.isNodeBefore(next, node)) break;
      at = next;
    }
    if (level > 0) this.#search(node, at, level - 1);
  }

  /**
   * For each level from `level` down to 0, stores the predecessor of `node` in `#before`. The search starts
   * at `from`, which must sort before `node`.
   */
  #search(node: number, from: number, level: number): void {
    const before = this.#before;
    let at = from;
    let known = 0;
    for (let l = level; l >= 0; l--) {
      for (;;) {
        const next = this.#next(at, l);
        if (next === 0 || next === known) break;
        if (!this.#source.isNodeBefore(next, node)) {
          known = next;
          break;
        }
        at = next;
      }
      before[l] = at;
    }
  }

  /** Chooses a node's height and allocates its links. */
  #newTower(node: number): number {
    const height = this.#randomHeight();
    if (height > this.#height) this.#height = height;
    if (height === 1) return 1;
    const tower = this.#towersUsed;
    this.#towersUsed += height - 1;
    if (this.#towersUsed > this.#towers.length) {
      const larger = new Int32Array(this.#towers.length * 2);
      larger.set(this.#towers);
      this.#towers = larger;
    }
    this.#towers.fill(0, tower, this.#towersUsed);
    this.#source.nodes[node + TOWER] = tower;
    return height;
  }

  /**
   * A height from 1 to 12, each a quarter as likely as the one before. A fixed seed is enough: the list needs
   * no real randomness.
   */
  #randomHeight(): number {
    let x = this.#random;
    x ^= x << 13;
    x ^= x >>> 17;
    x ^= x << 5;
    this.#random = x;
    let height = 1;
    while (height < HEIGHT_MAX && (x & 3) === 0) {
      height++;
      x >>>= 2;
    }
    return height;
  }
}
