import { readAttributes } from "../attributes.ts";
import type { Entry } from "../entry.ts";
import { OPERATION_HEADER_BYTES } from "../write-batch.ts";

/**
 * A memtable describes each entry with a _node_: this many consecutive integers in one array. The constants
 * below are the offsets of a node's fields. A node is identified by the index of its first integer, and 0
 * means no node.
 */
export const NODE_INTS = 8;
/**
 * Where the key starts in the arena, the memtable's byte buffer. The operation's header comes just before the
 * key, and the value just after.
 */
export const KEY_OFFSET = 0;
export const KEY_LENGTH = 1;
/** The length of the value, including metadata such as its expiry time. It is -1 for a tombstone. */
export const VALUE_LENGTH = 2;
export const SEQUENCE_LOW = 3;
export const SEQUENCE_HIGH = 4;
/** The node of the key's previous version. */
export const OLDER = 5;
/**
 * Two fields for the skip list. `NEXT` is the next node in sorted order (level 0). `TOWER` says where the
 * node's links of the higher levels are stored.
 */
export const NEXT = 6;
export const TOWER = 7;

const TWO_32 = 0x1_0000_0000;

/**
 * The two arrays of a memtable: the arena with the bytes of operations, and the nodes, which say where keys
 * and values are. Both are in shared memory. An array is replaced when it grows, so do not keep a reference
 * to it across an insertion.
 */
export class MemtableNodes {
  nodes: Int32Array;
  arena: Uint8Array;

  constructor(nodes: Int32Array, arena: Uint8Array) {
    this.nodes = nodes;
    this.arena = arena;
  }

  sequence(node: number): number {
    const { nodes } = this;
    return nodes[node + SEQUENCE_HIGH]! * TWO_32 + (nodes[node + SEQUENCE_LOW]! >>> 0);
  }

  hasKey(node: number, key: Uint8Array, start: number, end: number): boolean {
    const { nodes, arena } = this;
    if (nodes[node + KEY_LENGTH] !== end - start) return false;
    let at = nodes[node + KEY_OFFSET]!;
    for (let i = start; i < end; i++) if (arena[at++] !== key[i]) return false;
    return true;
  }

  isBefore(node: number, key: Uint8Array, start: number, end: number, sequence: number): boolean {
    const { nodes, arena } = this;
    const length = nodes[node + KEY_LENGTH]!;
    const keyLength = end - start;
    let a = nodes[node + KEY_OFFSET]!;
    let b = start;
    const common = a + Math.min(length, keyLength);
    while (a < common && arena[a] === key[b]) {
      a++;
      b++;
    }
    if (a < common) return arena[a]! < key[b]!;
    if (length !== keyLength) return length < keyLength;
    return this.sequence(node) > sequence;
  }

  /** Whether node `a` sorts before node `b`. Their keys share at least the first `shared` bytes. */
  isNodeBefore(a: number, b: number, shared = 0): boolean {
    const { nodes, arena } = this;
    const aLength = nodes[a + KEY_LENGTH]!;
    const bLength = nodes[b + KEY_LENGTH]!;
    let aAt = nodes[a + KEY_OFFSET]! + shared;
    let bAt = nodes[b + KEY_OFFSET]! + shared;
    const common = aAt - shared + Math.min(aLength, bLength);
    while (aAt < common && arena[aAt] === arena[bAt]) {
      aAt++;
      bAt++;
    }
    if (aAt < common) return arena[aAt]! < arena[bAt]!;
    if (aLength !== bLength) return aLength < bLength;
    return this.sequence(a) > this.sequence(b);
  }

  read(entry: Entry, node: number): void {
    const { nodes, arena } = this;
    const keyStart = nodes[node + KEY_OFFSET]!;
    const keyEnd = keyStart + nodes[node + KEY_LENGTH]!;
    const valueLength = nodes[node + VALUE_LENGTH]!;
    entry.keyBytes = arena;
    entry.keyStart = keyStart;
    entry.keyEnd = keyEnd;
    entry.sequence = this.sequence(node);
    entry.tombstone = valueLength < 0;
    entry.valueBytes = arena;
    entry.valueEnd = keyEnd + Math.max(valueLength, 0);
    entry.valueStart = readAttributes(arena, keyEnd, arena[keyStart - OPERATION_HEADER_BYTES]!, entry);
  }
}
