import type { Engine, EngineIterator, KeySpan, SkipOptions, Snapshot } from "../storage/engine.ts";
import { unlessDamaged } from "../storage/storage-error.ts";

/** A scan. `value` is borrowed, and `undefined` for a key that is to be left out. */
export interface Rows extends Pick<EngineIterator, "next" | "key" | "shouldYield">, Disposable {
  readonly value: Uint8Array | undefined;
}

/**
 * The rows of a damaged engine that a lookup can read. A scan that skips a block may find an older version of
 * a key whose deletion was in that block. So the scan supplies only the keys. Each value comes from a lookup,
 * which fails rather than return an older version.
 *
 * `next` also stops at unreadable keys, so that the caller can pause: a lost table may hide millions.
 */
export class ReadableRows implements Rows {
  value: Uint8Array | undefined;
  /** Whether the scan has found a row whose lookup met damage. That row may be the key's latest version. */
  hasLeftOut = false;
  readonly #engine: Engine;
  readonly #snapshot: Snapshot;
  readonly #keys: EngineIterator;

  constructor(engine: Engine, span: KeySpan & Pick<SkipOptions, "onDamagedIndex">) {
    this.#engine = engine;
    this.#snapshot = engine.snapshot();
    this.#keys = engine.iterate({ ...span, snapshot: this.#snapshot, skipsDamage: true });
  }

  get key(): Uint8Array {
    return this.#keys.key;
  }

  get shouldYield(): boolean {
    return this.#keys.shouldYield === true;
  }

  next(): boolean {
    if (!this.#keys.next()) return false;
    const value = unlessDamaged(() => this.#engine.getSync(this.key, this.#snapshot) ?? null);
    this.hasLeftOut ||= value === undefined;
    this.value = value ?? undefined;
    return true;
  }

  [Symbol.dispose](): void {
    this.#keys.close();
    this.#snapshot.release();
  }
}
