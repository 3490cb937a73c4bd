/**
 * Remembers which keys change while scripts are in flight, because only a script's result tells which keys it
 * has read.
 */
const KEYS_MAX = 10_000;

export class RecentChanges {
  /** By key: the number of its last change. */
  readonly #changes = new Map<string, number>();
  #count = 0;
  /** The changes up to this number may concern any key. */
  #forgotten = 0;
  #scripts = 0;

  /** Returns the mark for `hasChanged`, which is valid until `end`. */
  begin(): number {
    this.#scripts++;
    return this.#count;
  }

  end(): void {
    if (--this.#scripts === 0) this.#changes.clear();
  }

  add(key: string): void {
    if (this.#scripts === 0) return;
    if (this.#changes.size >= KEYS_MAX) this.addAll();
    this.#changes.set(key, ++this.#count);
  }

  addAll(): void {
    this.#changes.clear();
    this.#forgotten = ++this.#count;
  }

  hasChanged(key: string, mark: number): boolean {
    return (this.#changes.get(key) ?? this.#forgotten) > mark;
  }
}
