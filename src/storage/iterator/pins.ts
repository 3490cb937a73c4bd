/** A snapshot or an open iterator: it reads the store at this sequence number. */
export interface Pin {
  readonly sequence: number;
}

/** The sequence numbers that are being read at. */
export class Pins {
  readonly #pins = new Set<Pin>();
  /** The number of pins at `#newest`. A merged scan opens many iterators there. */
  #newestCount = 0;
  #newest = -1;

  /** The newest pinned sequence number; -1 if there is none. A memtable may overwrite versions above it. */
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
