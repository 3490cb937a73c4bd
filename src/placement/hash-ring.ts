/**
 * A consistent-hash ring (Karger et al., "Consistent Hashing and Random Trees", 1997). Each node has many
 * points on it (virtual nodes), each group has one, and a group prefers the nodes whose points follow its
 * own. A new node takes arcs from all others and does not change their order for any group.
 */
import { xxh32Of } from "../lib/hash.ts";
import type { RingNode } from "./failure-domains.ts";

/** Points are 32-bit hashes. A point and its node make one number, which sorts fast. */
const CIRCLE = 2 ** 32;
const NODES_MAX = 2 ** 20;
const GROUP_SEED = 0x5ead;
const ENCODER = new TextEncoder();

/** Nodes are numbers, their places in the list. */
export class HashRing {
  readonly #nodes: number;
  /** `point * NODES_MAX + node`, ascending. */
  readonly #points: Float64Array;
  readonly #ranks = new Map<number, Uint16Array>();

  /** `virtualNodes` is the number of points of a node with weight 1. */
  constructor(nodes: readonly RingNode[], virtualNodes: number) {
    this.#nodes = nodes.length;
    const counts = nodes.map(({ weight }) => Math.max(1, Math.round(virtualNodes * weight)));
    this.#points = new Float64Array(counts.reduce((sum, count) => sum + count, 0));
    let at = 0;
    for (const [node, { id }] of nodes.entries()) {
      const name = ENCODER.encode(`${id} `);
      const bytes = new Uint8Array(name.length + 4);
      bytes.set(name);
      const view = new DataView(bytes.buffer);
      for (let i = 0; i < counts[node]!; i++) {
        view.setUint32(name.length, i, true);
        this.#points[at++] = xxh32Of(bytes, 0, bytes.length) * NODES_MAX + node;
      }
    }
    this.#points.sort();
  }

  /** The group's order of preference, as each node's rank in it; 0 is the nearest. */
  ranks(group: number): Uint16Array {
    const known = this.#ranks.get(group);
    if (known !== undefined) return known;
    const ranks = new Uint16Array(this.#nodes).fill(0xffff);
    const points = this.#points;
    let at = this.#after(groupPoint(group) * NODES_MAX);
    for (let rank = 0; rank < this.#nodes; at++) {
      if (at >= points.length) at = 0;
      const node = points[at]! % NODES_MAX;
      if (ranks[node] === 0xffff) ranks[node] = rank++;
    }
    this.#ranks.set(group, ranks);
    return ranks;
  }

  /** The part of the ring that each node owns: the arcs that end at its points. */
  ownership(): Float64Array {
    const owned = new Float64Array(this.#nodes);
    const points = this.#points;
    for (let at = 0; at < points.length; at++) {
      const point = Math.floor(points[at]! / NODES_MAX);
      const before = at > 0 ? Math.floor(points[at - 1]! / NODES_MAX) : this.#last() - CIRCLE;
      owned[points[at]! % NODES_MAX]! += (point - before) / CIRCLE;
    }
    return owned;
  }

  #last(): number {
    return Math.floor(this.#points[this.#points.length - 1]! / NODES_MAX);
  }

  /** The index of the first point at or after `point`. */
  #after(point: number): number {
    let low = 0;
    let high = this.#points.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#points[middle]! < point) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

function groupPoint(group: number): number {
  const bytes = new Uint8Array(4);
  new DataView(bytes.buffer).setUint32(0, group, true);
  return xxh32Of(bytes, 0, 4, GROUP_SEED);
}
