/**
 * A Merkle tree over the records of one shard, kept up to date with each write. Two replicas compare their
 * roots, then the children of what differs, and so find the few keys that differ without sending the others.
 *
 * A node stands for the keys whose hash begins with its number, and is the exclusive or of the hashes of
 * their records. So a write changes one node a level, by the record's old and new hash, and the order of
 * writes does not matter. And two trees of different depth agree about the levels that both have. Hashes have
 * 64 bits, as two words of 32.
 */
import { assert } from "../../lib/assert.ts";

/** Each node has 16 children. */
const CHILD_BITS = 4;
export const CHILDREN = 1 << CHILD_BITS;
/** A million nodes at the last level take 8 MiB. */
export const DEPTH_MAX = 5;

export class HashTree {
  /** How many levels there are below the root. */
  readonly depth: number;
  /** By level, two words a node. */
  readonly #levels: readonly Uint32Array[];

  constructor(depth: number) {
    assert(depth >= 1 && depth <= DEPTH_MAX, `a hash tree of ${depth} levels`);
    this.depth = depth;
    this.#levels = Array.from(
      { length: depth + 1 },
      (_, level) => new Uint32Array(2 << (CHILD_BITS * level)),
    );
  }

  /** Adds the hash of a record to all nodes above it; the same once more takes it away. */
  toggle(keyHash: number, high: number, low: number): void {
    let node = nodeAt(this.depth, keyHash);
    for (let level = this.depth; level >= 0; level--) {
      const words = this.#levels[level]!;
      words[2 * node]! ^= high;
      words[2 * node + 1]! ^= low;
      node >>>= CHILD_BITS;
    }
  }

  /** The hashes of `nodes` of one level, two words each. */
  hashesOf(level: number, nodes: readonly number[]): Uint32Array {
    const words = this.#levels[level]!;
    const hashes = new Uint32Array(2 * nodes.length);
    for (const [at, node] of nodes.entries()) {
      hashes[2 * at] = words[2 * node]!;
      hashes[2 * at + 1] = words[2 * node + 1]!;
    }
    return hashes;
  }

  /** Those of `nodes` whose hashes are not the `theirs` of another replica. */
  differing(level: number, nodes: readonly number[], theirs: Uint32Array): number[] {
    assert(theirs.length === 2 * nodes.length, `${theirs.length} words for ${nodes.length} nodes`);
    const words = this.#levels[level]!;
    return nodes.filter(
      (node, at) => words[2 * node] !== theirs[2 * at] || words[2 * node + 1] !== theirs[2 * at + 1],
    );
  }

  /** The root as one number of 53 bits: the same as long as no record has changed. */
  get root(): number {
    const [high, low] = this.#levels[0] as unknown as readonly [number, number];
    return (high >>> 11) * 0x1_0000_0000 + low;
  }
}

/** The node of a level below which a key lies, by the first 32 bits of the key's hash. */
export function nodeAt(level: number, keyHash: number): number {
  return level === 0 ? 0 : keyHash >>> (32 - CHILD_BITS * level);
}

/** All children of `nodes`, one level further down. */
export function childrenOf(nodes: readonly number[]): number[] {
  return nodes.flatMap((node) => Array.from({ length: CHILDREN }, (_, child) => node * CHILDREN + child));
}
