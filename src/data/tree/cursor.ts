import type { ByteSink } from "./fields.ts";
import type { Path } from "./path.ts";

/**
 * Iterates over consecutive items of a tree. The tree must not change meanwhile, but the returned bytes stay
 * valid if it does.
 */
export class Cursor {
  readonly #path: Path | undefined;
  readonly #step: 1 | -1;
  readonly #count: number;
  #visited = 0;

  /** `path`: the first item; `undefined` if `count` is 0. */
  constructor(path: Path | undefined, count: number, step: 1 | -1) {
    this.#path = path;
    this.#count = count;
    this.#step = step;
  }

  /** Moves to the next item; the first call moves to the first one. `false`: there is none. */
  next(): boolean {
    if (this.#visited === this.#count) return false;
    if (this.#visited++ > 0) this.#path!.move(this.#step);
    return true;
  }

  /** The current key without its first `skip` bytes. */
  key(skip = 0): Uint8Array {
    return this.#path!.key(skip);
  }

  value(): Uint8Array {
    return this.#path!.value();
  }

  /** Faster than `value`, for replies with many values. */
  writeValue(sink: ByteSink): void {
    this.#path!.writeValue(sink);
  }

  hasKey(key: Uint8Array): boolean {
    return this.#path!.hasKey(key);
  }
}
