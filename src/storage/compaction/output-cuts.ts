import { compareRanges } from "../entry.ts";
import type { BelowTable } from "./compaction-plan.ts";

/** Keys between two checks. The bound is a rough one, and a check costs a comparison. */
const KEYS_PER_LOOK = 16;

/**
 * Decides where a merge should end a table early: at given boundaries, and where the table overlaps too much
 * of the level below its output. All of that would be rewritten when the table is merged down.
 */
export class OutputCuts {
  readonly #below: readonly BelowTable[];
  readonly #bytesMax: number;
  readonly #boundaries: readonly Uint8Array[];
  /** The first boundary that no key has reached yet. */
  #boundary = 0;
  #index = 0;
  /** Bytes of the tables below, up to `#index`, that the current table overlaps. */
  #bytes = 0;
  #sinceLook = 0;

  /** `below` and `boundaries` are in key order. No table gets keys from both sides of a boundary. */
  constructor(below: readonly BelowTable[], bytesMax: number, boundaries: readonly Uint8Array[] = []) {
    this.#boundaries = boundaries;
    this.#below = below;
    this.#bytesMax = bytesMax;
  }

  /** Whether the table should end before the key `bytes[start, end)`. Called for each new key, in order. */
  cutsBefore(bytes: Uint8Array, start: number, end: number): boolean {
    if (this.passesBoundary(bytes, start, end)) return true;
    if (++this.#sinceLook < KEYS_PER_LOOK) return false;
    this.#sinceLook = 0;
    const below = this.#below;
    while (this.#index < below.length) {
      const { largestKey, bytes: length } = below[this.#index]!;
      if (compareRanges(largestKey, 0, largestKey.length, bytes, start, end) >= 0) break;
      this.#bytes += length;
      this.#index++;
    }
    if (this.#bytes <= this.#bytesMax) return false;
    this.#bytes = 0;
    return true;
  }

  /** Whether a boundary lies after the previous key, and at or before the key `bytes[start, end)`. */
  passesBoundary(bytes: Uint8Array, start: number, end: number): boolean {
    const before = this.#boundary;
    for (; this.#boundary < this.#boundaries.length; this.#boundary++) {
      const boundary = this.#boundaries[this.#boundary]!;
      if (compareRanges(boundary, 0, boundary.length, bytes, start, end) > 0) break;
    }
    return this.#boundary > before;
  }

  /** A table has ended for another reason. */
  ended(): void {
    this.#bytes = 0;
  }
}
