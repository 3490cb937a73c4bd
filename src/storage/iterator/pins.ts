/** A snapshot or an open iterator: it reads the store at this sequence number. */
export interface Pin {
  readonly sequence: number;
}

/** Tracks the sequence numbers at which snapshots and open iterators read. */
export class Pins {
  readonly #pins = new Set<Pin>();
  #newestCount = 0;
  #newest = -1;

  /**
   * The highest sequence number at which a snapshot or iterator reads, or -1 if there is none. No reader sees
   * a version with a higher number, so the memtable may overwrite such a version.
   */
  get newest(): number {
    return this.#newest;
  }

  add(pin: Pin): void {
    this.#pins.add(pin);
    this.#count(pin);
  }

  remove(pin: Pin): void {
    if (!this.#pins.delete(pin) || pin.sequence < this.#newest || --this.#newestCount > 0) return;
    this.#newest = -1;
    for (const other of this.#pins) this.#count(other);
  }

  #count({ sequence }: Pin): void {
    if (sequence < this.#newest) return;
    this.#newestCount = sequence === this.#newest ? this.#newestCount + 1 : 1;
    this.#newest = sequence;
  }
}
