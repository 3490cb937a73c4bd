import { Heap } from "../../lib/heap.ts";
import type { Sieve } from "./vector-column.ts";

/** Collects the rows that may be among the `count` nearest of all columns that a search scans. */
export class Candidates implements Sieve {
  readonly isExact: boolean;
  limit = Number.POSITIVE_INFINITY;
  readonly #count: number;
  /** The lowest upper bounds so far, with the highest on top. */
  readonly #uppers = new Heap<number>((a, b) => b - a);
  readonly #rows: { readonly row: number; readonly lower: number }[] = [];

  constructor(count: number, isExact: boolean) {
    this.#count = count;
    this.isExact = isExact;
  }

  add(row: number, lower: number, upper: number): void {
    this.#rows.push({ row, lower });
    if (upper < this.limit) this.lowerTo(keepLowest(this.#uppers, this.#count, upper));
  }

  lowerTo(limit: number): void {
    this.limit = Math.min(this.limit, limit);
  }

  /** Yields the rows of the last column, from the most promising one on, while they are within the limit. */
  *take(): Generator<number, void> {
    const rows = this.#rows.splice(0).filter(({ lower }) => lower <= this.limit);
    for (const { row, lower } of rows.sort((a, b) => Number(a.lower > b.lower) - Number(a.lower < b.lower))) {
      if (lower > this.limit) return;
      yield row;
    }
  }
}

/** Keeps the lowest `count` numbers. Returns the highest of them once there are enough, or else infinity. */
export function keepLowest(heap: Heap<number>, count: number, number: number): number {
  heap.add(number);
  if (heap.size > count) heap.takeTop();
  return heap.size < count ? Number.POSITIVE_INFINITY : heap.top!;
}
