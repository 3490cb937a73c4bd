import type { EntryLocation } from "./group-log.ts";

/** The approximate memory overhead of an entry, in addition to its data. */
const LOCATION_BYTES = 256;

/**
 * Keeps the data of the newest log entries in memory, to send them to followers and to apply them. Older data
 * is read from the files.
 */
export class EntryCache {
  readonly #bytesMax: number;
  /** The entries whose data is in memory, oldest first. The elements before `#head` are already evicted. */
  #locations: EntryLocation[] = [];
  #head = 0;
  #bytes = 0;
  /** The newest entry that exceeds the whole cache. It would otherwise be read again at once. */
  #large: EntryLocation | undefined;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  add(location: EntryLocation): void {
    this.#locations.push(location);
    this.#bytes += location.length + LOCATION_BYTES;
  }

  releaseLarge(): void {
    if (this.#large !== undefined) this.#large.data = undefined;
    this.#large = undefined;
  }

  /**
   * Drops the oldest data until the cache is within its limit. Data that is not written to a file yet stays.
   */
  evict(): void {
    while (this.#bytes > this.#bytesMax && this.#head < this.#locations.length) {
      const location = this.#locations[this.#head]!;
      if (location.segment === undefined) break;
      if (location.length > this.#bytesMax) {
        this.releaseLarge();
        this.#large = location;
      } else location.data = undefined;
      this.#bytes -= location.length + LOCATION_BYTES;
      this.#head++;
    }
    if (this.#head > 4096 && this.#head * 2 > this.#locations.length) {
      this.#locations = this.#locations.slice(this.#head);
      this.#head = 0;
    }
  }
}
