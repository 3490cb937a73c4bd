import type { EntrySlot } from "./group-log.ts";

/** The approximate memory overhead of an entry, in addition to its data. */
const SLOT_BYTES = 256;

/**
 * Keeps the data of the newest log entries in memory, to send them to followers and to apply them. Older data
 * is read from the files.
 */
export class EntryCache {
  readonly #bytesMax: number;
  /** Slots with data in memory, oldest first. Those before `#head` are evicted. */
  #slots: EntrySlot[] = [];
  #head = 0;
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  add(slot: EntrySlot): void {
    this.#slots.push(slot);
    this.#bytes += slot.length + SLOT_BYTES;
  }

  /**
   * Drops the oldest data until the cache is within its limit. Data that is not written to a file yet stays.
   */
  evict(): void {
    while (this.#bytes > this.#bytesMax && this.#head < this.#slots.length) {
      const slot = this.#slots[this.#head]!;
      if (slot.segment === undefined) break;
      slot.data = undefined;
      this.#bytes -= slot.length + SLOT_BYTES;
      this.#head++;
    }
    if (this.#head > 4096 && this.#head * 2 > this.#slots.length) {
      this.#slots = this.#slots.slice(this.#head);
      this.#head = 0;
    }
  }
}
