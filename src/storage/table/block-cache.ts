/**
 * The block cache: one limit in bytes for the blocks of all tables, with S3-FIFO as eviction policy (Yang,
 * Zhang, Qiu, Yue and Rashmi, "FIFO queues are all you need for cache eviction", SOSP 2023).
 *
 * A new block enters a small queue, a tenth of the cache. If it is used again before it reaches the end, it
 * moves to the main queue. Otherwise it is evicted, but remembered for a while; if it is read again in that
 * time, it enters the main queue directly. At the end of the main queue, a block that was used starts over.
 * So the blocks of a scan only pass through the small queue, and frequently read blocks stay.
 *
 * Once the cache has a certain size, a `get` caches its block only if that was read shortly before
 * (`admits`). Otherwise random reads would fill the cache with blocks that are rarely hit, and every garbage
 * collection would pause to mark the thousands of new ones.
 *
 * A table finds its cached blocks by number, in arrays of its own. A hit therefore needs no hashing and no
 * list operation; it only increments a counter.
 */
import { Block } from "./block.ts";
import { BlockMemory } from "./block-memory.ts";
import { GhostList } from "./ghost-list.ts";
import { ReadBuffer } from "./read-buffer.ts";

/** The cached values of one owner, by number. */
export class CacheOwner<Value> {
  slots: (CacheSlot<Value> | undefined)[] = [];
  /**
   * The values of the slots. A reader that gets a value from here does not wait until the processor has
   * fetched the slot, which it needs only to count the use.
   */
  values: (Value | undefined)[] = [];
  #count = 0;

  /** Called by the cache. */
  put(slot: CacheSlot<Value>): void {
    this.slots[slot.index] = slot;
    this.values[slot.index] = slot.value;
    this.#count++;
  }

  /** Called by the cache. */
  drop(index: number): void {
    this.slots[index] = undefined;
    this.values[index] = undefined;
    // Frees the arrays when the owner has nothing cached, so that the cache's limit also bounds them.
    if (--this.#count > 0) return;
    this.slots = [];
    this.values = [];
  }
}

/** A cached value and its place in a queue. */
export class CacheSlot<Value> {
  readonly value: Value;
  readonly bytes: number;
  readonly id: number;
  readonly owner: CacheOwner<Value>;
  readonly index: number;
  /** How often it was used since it entered its queue, up to `USES_MAX`. */
  uses = 0;
  queue: Queue | undefined;
  newer: AnySlot | undefined;
  older: AnySlot | undefined;

  constructor(value: Value, bytes: number, id: number, owner: CacheOwner<Value>, index: number) {
    this.value = value;
    this.bytes = bytes;
    this.id = id;
    this.owner = owner;
    this.index = index;
  }
}

/** A slot with a value of any type. */
type AnySlot = CacheSlot<unknown>;

export const USES_MAX = 3;

/** Which queue a new block enters: the small one, or the main one. */
export type Priority = "normal" | "high";

/** Estimated bookkeeping per block, in bytes. */
export const OVERHEAD_BYTES = 200;

/** Up to this size, the cache admits every block. */
const OPEN_BYTES = 32 * 1024 * 1024;
/** Beyond it, a block is admitted if it is read again before this many bytes of other blocks were refused. */
const RECENT_BYTES = 16 * 1024 * 1024;

export class BlockCache {
  /** The limit. If it falls, the next block that is cached evicts others. */
  capacityBytes: number;
  readonly #small = new Queue();
  readonly #main = new Queue();
  readonly #ghosts: GhostList;
  /** Created on demand, because small caches refuse nothing. */
  #refused: GhostList | undefined;
  /** For reading blocks that are not cached. */
  readonly readBuffer = new ReadBuffer();
  /** Memory for new data blocks. */
  readonly memory: BlockMemory;
  hits = 0;
  misses = 0;
  /** How often a `get` consulted a bloom filter, and how often the filter excluded the key. */
  filterChecks = 0;
  filterNegatives = 0;

  constructor(capacityBytes: number) {
    this.capacityBytes = capacityBytes;
    this.memory = new BlockMemory(capacityBytes / 16);
    // A data block has about 4 KiB, and nearly all blocks are in the main queue.
    this.#ghosts = new GhostList(Math.min(1 << 20, capacityBytes / 4096));
  }

  get bytes(): number {
    return this.#small.bytes + this.#main.bytes;
  }

  /** Whether a block of `bytes` that a `get` has missed should be cached. `id` is as for `add`. */
  admits(id: number, bytes: number): boolean {
    if (this.bytes <= OPEN_BYTES) return true;
    this.#refused ??= new GhostList(RECENT_BYTES / 2048);
    if (this.#refused.take(id, RECENT_BYTES / 1024)) return true;
    this.#refused.add(id, Math.ceil(bytes / 1024));
    return false;
  }

  /**
   * Caches `value` as number `index` of `owner`, evicting others, unless it is larger than the cache.
   * `bytes`: its size. `id`: a 32-bit hash that identifies the block. `high`: it enters the main queue.
   */
  add<Value>(
    owner: CacheOwner<Value>,
    index: number,
    value: Value,
    bytes: number,
    id: number,
    priority: Priority,
  ): void {
    const size = bytes + OVERHEAD_BYTES;
    if (size > this.capacityBytes) return;
    while (this.bytes + size > this.capacityBytes) this.#evict();
    const slot = new CacheSlot(value, size, id, owner, index);
    const known = this.#ghosts.take(id, Math.max(16, this.#main.length));
    (known || priority === "high" ? this.#main : this.#small).push(slot as AnySlot);
    owner.put(slot);
  }

  /** Removes all blocks of an owner. */
  removeOwner<Value>(owner: CacheOwner<Value>): void {
    for (const slot of owner.slots) if (slot !== undefined) this.#remove(slot as AnySlot);
  }

  #evict(): void {
    if (this.#main.length > 0 && this.#small.bytes <= this.capacityBytes / 10) this.#evictFromMain();
    else this.#evictFromSmall();
  }

  #evictFromSmall(): void {
    const slot = this.#small.oldest!;
    if (slot.uses > 1) {
      this.#small.remove(slot);
      slot.uses = 0;
      this.#main.push(slot);
    } else {
      this.#remove(slot);
      this.#ghosts.add(slot.id);
    }
  }

  #evictFromMain(): void {
    const slot = this.#main.oldest!;
    if (slot.uses > 0) {
      this.#main.remove(slot);
      slot.uses--;
      this.#main.push(slot);
    } else {
      this.#remove(slot);
    }
  }

  #remove(slot: AnySlot): void {
    slot.queue!.remove(slot);
    slot.owner.drop(slot.index);
    const { value } = slot;
    if (value instanceof Block && value.pins === 0) this.memory.give(value.bytes);
  }
}

/** A doubly linked queue, from which any slot can be removed. */
class Queue {
  length = 0;
  bytes = 0;
  oldest: AnySlot | undefined;
  #newest: AnySlot | undefined;

  push(slot: AnySlot): void {
    slot.queue = this;
    slot.older = this.#newest;
    if (this.#newest === undefined) this.oldest = slot;
    else this.#newest.newer = slot;
    this.#newest = slot;
    this.length++;
    this.bytes += slot.bytes;
  }

  remove(slot: AnySlot): void {
    if (slot.older === undefined) this.oldest = slot.newer;
    else slot.older.newer = slot.newer;
    if (slot.newer === undefined) this.#newest = slot.older;
    else slot.newer.older = slot.older;
    slot.older = undefined;
    slot.newer = undefined;
    slot.queue = undefined;
    this.length--;
    this.bytes -= slot.bytes;
  }
}
