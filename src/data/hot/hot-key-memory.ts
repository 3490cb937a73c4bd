/**
 * Limits the hot keys of all groups of a node. They are cheap to decode again, so all are dropped at once.
 */
export class HotKeyMemory {
  readonly #bytesMax: number;
  readonly #users = new Set<{ clear(): void }>();
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Call it when a cache gets its first key. */
  join(user: { clear(): void }): void {
    this.#users.add(user);
  }

  leave(user: { clear(): void }): void {
    this.#users.delete(user);
  }

  /**
   * Memory that is freed earlier, as by a deletion, still counts until the next `trim` that drops the keys.
   */
  add(bytes: number): void {
    this.#bytes += bytes;
  }

  trim(): void {
    if (this.#bytes <= this.#bytesMax) return;
    this.#bytes = 0;
    for (const user of this.#users) user.clear();
  }
}
