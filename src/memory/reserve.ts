/** A holding must leave this fraction of its own size free in a reserve. */
const SPARE_PART = 1 / 2;

/**
 * Memory beyond the account, with which smaller requests pass the larger ones that have emptied it. Whatever
 * the number of clients with requests of one size, they leave room for a request of a third of that size.
 */
export class Reserve {
  /** All requests and replies of the holdings that use the reserve. */
  usedBytes = 0;
  readonly #maxBytes: number;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /** Whether a holding may grow to `bytes`, of which `countedBytes` are in the reserve already. */
  hasRoom(bytes: number, countedBytes: number): boolean {
    return this.usedBytes - countedBytes + (1 + SPARE_PART) * bytes <= this.#maxBytes;
  }
}
