import { nameOfBytes } from "../../lib/bytes.ts";

/**
 * Converts keys to strings, for use in maps. The last result is cached, because a command uses one key
 * several times. Keys are never modified, so comparing the arrays by identity is enough.
 */
export class KeyNames {
  #key: Uint8Array | undefined;
  #name = "";

  of(key: Uint8Array): string {
    if (key !== this.#key) this.know(key, nameOfBytes(key));
    return this.#name;
  }

  /** Spares `of` the conversion of a key whose name the caller has. */
  know(key: Uint8Array, name: string): void {
    this.#key = key;
    this.#name = name;
  }

  /** The name of `key` if it is the cached one. */
  peek(key: Uint8Array): string | undefined {
    return key === this.#key ? this.#name : undefined;
  }

  /** A key may be a view of a large request, which should not stay in memory. */
  clear(): void {
    this.#key = undefined;
  }
}
