/**
 * Reuses the memory of memtables. Otherwise a busy store would leave tens of megabytes of garbage every
 * second, which the garbage collectors of two threads would have to find, and the system to clear and hand
 * out again page by page.
 *
 * Iterators that were opened before a flush may still read the flushed memtable. The pool does not track
 * which ones do: the memory waits until no iterator is open. If another memtable's memory is waiting already,
 * that one is left to the garbage collector.
 */
import { Memtable, type MemtableMemory } from "./memtable.ts";

export class MemtablePool {
  readonly #capacityBytes: number;
  #iterators = 0;
  /** Memory that is free, and memory that an iterator may still read. */
  #free: MemtableMemory | undefined;
  #retired: MemtableMemory | undefined;

  /** `capacityBytes`: length of a memtable before it must grow. */
  constructor(capacityBytes: number) {
    this.#capacityBytes = capacityBytes;
  }

  newMemtable(): Memtable {
    const memory = this.#free;
    this.#free = undefined;
    return new Memtable(this.#capacityBytes, memory);
  }

  /**
   * Takes the memory of a memtable that only iterators may still read. Values borrowed from it become
   * invalid.
   */
  retire({ memory }: Memtable): void {
    // Memory that had to grow for a large batch is not kept.
    if (memory.data.arena.length > this.#capacityBytes) return;
    if (this.#iterators === 0) this.#free = memory;
    else this.#retired = memory;
  }

  /** Called when an iterator is opened. */
  iteratorOpened(): void {
    this.#iterators++;
  }

  /** Called when an iterator is closed. */
  iteratorClosed(): void {
    if (--this.#iterators > 0 || this.#retired === undefined) return;
    this.#free ??= this.#retired;
    this.#retired = undefined;
  }
}
