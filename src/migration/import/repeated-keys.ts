import { quoteKey } from "../../../protocol/quote-key.ts";
import type { KeyItem } from "../items.ts";
import type { Job } from "../job.ts";

const KEYS_MAX = 1_000_000;
const SLOTS = 2 ** 21;
const NOTICES_MAX = 20;

/**
 * Reports the keys that a text file repeats. To bound its memory, it keeps only 64-bit hashes, and forgets
 * them after `KEYS_MAX` keys.
 */
export class RepeatedKeys {
  readonly #job: Job;
  /** A hash table with linear probing, in which line 0 marks a free slot. */
  readonly #hashes = new BigUint64Array(SLOTS);
  readonly #lines = new Float64Array(SLOTS);
  #keys = 0;
  #notices = 0;
  readonly #repeats = new WeakSet<KeyItem>();

  constructor(job: Job) {
    this.#job = job;
  }

  note(keyspace: string, item: KeyItem): void {
    const { key, line } = item;
    if (line === undefined) return;
    if (this.#keys === KEYS_MAX) {
      this.#lines.fill(0);
      this.#keys = 0;
    }
    const hash = Bun.hash.wyhash(key, Bun.hash.wyhash(keyspace));
    let slot = Number(BigInt.asUintN(32, hash)) % SLOTS;
    while (this.#lines[slot] !== 0 && this.#hashes[slot] !== hash) slot = (slot + 1) % SLOTS;
    if (this.#lines[slot] === 0) {
      this.#hashes[slot] = hash;
      this.#lines[slot] = line;
      this.#keys++;
      return;
    }
    this.#repeats.add(item);
    if (this.#notices < NOTICES_MAX)
      this.#job.warn(`line ${line} repeats the key of line ${this.#lines[slot]}: ${quoteKey(key)}`);
    if (this.#notices++ === NOTICES_MAX) this.#job.warn("further repeated keys are not listed");
  }

  /** Whether `note` has found this item to repeat a key. */
  has(item: KeyItem): boolean {
    return this.#repeats.has(item);
  }
}
