import { xxh32 } from "../../lib/hash.ts";

/** The maximum number of keys that a shard tracks. */
const KEYS_MAX = 16_384;

/**
 * Tracks which keys have changed since a client watched them, for Redis' WATCH. The client gets a token,
 * which is checked at EXEC. Comparing revisions would miss a key that was created and deleted in between.
 *
 * The table is not replicated. If a token is checked on another node, or its key was evicted from the table,
 * the key counts as changed.
 */
export class WatchedKeys {
  /**
   * An upper bound on the revision of the shard's last deletion. A missing key has no revision of its own, so
   * a read reports this number instead, which lets the reader notice a deletion.
   */
  deletedAt = 0;
  /** Distinguishes the tokens of this replica from those of others. */
  readonly #id: string;
  #counter = 0;
  /**
   * By the hash of an engine key: the value of `#counter` at the key's last change. The least recently
   * watched key comes first. Entries outlive their clients, so they must be small. If two keys have the same
   * hash, a change of either fails the EXEC of both, which is safe.
   */
  readonly #changedAt = new Map<number, number>();
  /** Kept between evictions, because a new iterator would pass all deleted entries again. */
  #oldest: Iterator<number> | undefined;

  constructor(id: string) {
    this.#id = id;
  }

  /**
   * Starts to track a key, and returns the token that EXEC will check. `exists` says whether the key exists
   * now.
   */
  watch(engineKey: Uint8Array, exists: boolean): string {
    const hash = xxh32(engineKey) | 0;
    // Earlier changes of an untracked key are unknown, so treat it as changed just now.
    const changedAt = this.#changedAt.get(hash) ?? this.#counter;
    // An iterator that does not advance keeps every earlier version of the table in memory.
    if (this.#changedAt.delete(hash)) this.#oldest = undefined;
    this.#changedAt.set(hash, changedAt);
    if (this.#changedAt.size > KEYS_MAX) {
      this.#oldest ??= this.#changedAt.keys();
      this.#changedAt.delete(this.#oldest.next().value);
    }
    return `${exists ? "+" : "-"}${++this.#counter} ${this.#id}`;
  }

  /**
   * Whether the key is unchanged since `token` was issued. `exists` says whether the key exists now: a key
   * that existed at WATCH and has since expired counts as changed.
   */
  isUnchanged(engineKey: Uint8Array, exists: boolean, token: string): boolean {
    const [counter, id] = token.split(" ");
    if (id !== this.#id || (token.startsWith("+") && !exists)) return false;
    const changedAt = this.#changedAt.get(xxh32(engineKey) | 0);
    return changedAt !== undefined && changedAt < Number(counter!.slice(1));
  }

  changed(engineKey: Uint8Array): void {
    if (this.#changedAt.size === 0) return;
    const hash = xxh32(engineKey) | 0;
    if (this.#changedAt.has(hash)) this.#changedAt.set(hash, ++this.#counter);
  }

  /** Invalidates all tokens, because the state at `revision` was loaded, from a snapshot or at startup. */
  forget(revision: number): void {
    this.deletedAt = revision;
    this.#changedAt.clear();
    this.#oldest = undefined;
  }
}
