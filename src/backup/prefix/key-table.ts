import { concatBytes, fromUtf8, utf8 } from "../../lib/bytes.ts";
import type { ScratchFile, ScratchMap } from "./scratch-file.ts";

/** Precedes each key in the map, because a key may be empty. */
const MARK = Uint8Array.of(0);

/** Any number of keys, each with an optional text. The table must not change during an iteration. */
export class KeyTable {
  size = 0;
  readonly #map: ScratchMap;

  constructor(file: ScratchFile) {
    this.#map = file.createMap();
  }

  get(key: Uint8Array): string | undefined {
    const entry = this.size === 0 ? undefined : this.#map.get(concatBytes([MARK, key]));
    return entry && fromUtf8(entry.value);
  }

  has(key: Uint8Array): boolean {
    return this.get(key) !== undefined;
  }

  set(key: Uint8Array, text = ""): void {
    if (!this.has(key)) this.size++;
    this.#map.put(concatBytes([MARK, key]), utf8(text));
  }

  delete(key: Uint8Array): void {
    if (!this.has(key)) return;
    this.size--;
    this.#map.delete(concatBytes([MARK, key]));
  }

  /** In ascending order. */
  *keys(): Generator<Uint8Array, void> {
    for (const [key] of this.#map.entries(MARK)) yield key;
  }
}
