import { bytesOfName, equalBytes, nameOfBytes } from "../../lib/bytes.ts";

/** Most keys that a shard remembers. */
const KEYS_MAX = 16_384;

/**
 * Remembers which keys have changed since a client marked them, for Redis' WATCH. Every replica follows the keys that were marked on
 * its node, in memory only. A mark says nothing on another node, nor once its key is forgotten: then the key counts as changed.
 */
export class KeyMarks {
  /** Distinguishes the marks of this replica from those of others. */
  readonly #id: string;
  #counter = 0;
  /** By place in the engine: when the key last changed, as a value of the counter. The order is that of the last marks. */
  readonly #changedAt = new Map<string, number>();

  constructor(id: string) {
    this.#id = id;
  }

  /** Marks a key. `exists`: whether it does now. */
  markOf(place: Uint8Array, exists: boolean): string {
    const name = nameOfBytes(place);
    // An untracked key may have changed at any time, so every token issued so far is invalid for it.
    const changedAt = this.#changedAt.get(name) ?? this.#counter;
    this.#changedAt.delete(name);
    this.#changedAt.set(name, changedAt);
    if (this.#changedAt.size > KEYS_MAX) this.#changedAt.delete(this.#changedAt.keys().next().value!);
    return `${exists ? "+" : "-"}${++this.#counter} ${this.#id}`;
  }

  /** `exists`: whether the key does now. A key that has expired meanwhile has changed. */
  isUnchanged(place: Uint8Array, exists: boolean, mark: string): boolean {
    const [counter, id] = mark.split(" ");
    if (id !== this.#id || (mark.startsWith("+") && !exists)) return false;
    const changedAt = this.#changedAt.get(nameOfBytes(place));
    return changedAt !== undefined && changedAt < Number(counter!.slice(1));
  }

  /** The key is being changed. */
  changed(place: Uint8Array): void {
    if (this.#changedAt.size === 0) return;
    const name = nameOfBytes(place);
    if (this.#changedAt.has(name)) this.#changedAt.set(name, ++this.#counter);
  }

  /** The marked keys whose place begins with `prefix`. */
  *placesIn(prefix: Uint8Array): Iterable<Uint8Array> {
    for (const name of this.#changedAt.keys()) {
      const place = bytesOfName(name);
      if (equalBytes(place.subarray(0, prefix.length), prefix)) yield place;
    }
  }

  /** Anything may have changed. */
  forget(): void {
    this.#changedAt.clear();
  }
}
