/**
 * The matches of a search, and their order. Leaders and the node that merges their lists use the same one.
 */
import type { ShardId } from "../../protocol/ids.ts";
import { Heap } from "../lib/heap.ts";
import type { Job } from "../time/background-work.ts";
import type { SortValues } from "./aggregate/steps.ts";
import { bytesOfValue } from "./aggregate/values.ts";

/** A string is a byte string. A missing value comes last in both directions. */
export type SortValue = number | string | undefined;

/** The most results that a search may skip and return together. */
export const RESULTS_MAX = 1_000_000;

/**
 * Up to this offset, each group sends all its candidates with their content. Beyond it, the groups first send
 * only their order, so that they read just the documents of the page.
 */
export const SINGLE_ROUND_OFFSET_MAX = 32;

export interface Hit {
  readonly key: string;
  readonly shard: ShardId;
  readonly revision: number;
  readonly score: number;
  /** What the order compares: the value of a field, a distance, or else the negated score. */
  readonly sortValue: SortValue;
  /** Nearest neighbors are chosen by their distance, and may then be sorted by this. */
  readonly finalValue?: SortValue;
  /** Only for an aggregation that `isPaged`. */
  readonly sortValues?: SortValues | undefined;
}

/** The memory of a `Hit` and its place in a list, without the content of its strings. */
const HIT_BYTES = 160;
const COMPARISON_US = 0.02;

export function bytesOfHit({ key, sortValue, finalValue = sortValue, sortValues }: Hit): number {
  const valueBytes = sortValues?.reduce<number>((sum, value) => sum + bytesOfValue(value ?? null), 0) ?? 0;
  return HIT_BYTES + key.length + valueBytes + (typeof finalValue === "string" ? finalValue.length : 0);
}

/**
 * Ties are broken by the time of the last write, as in Redis, and then by the key. Both are the same on all
 * replicas, so pages fit together after a failover.
 */
export function compareHits(a: Hit, b: Hit, isDescending: boolean): number {
  const order = compareTo(a.sortValue, a.revision, b, isDescending);
  return order || (a.key === b.key ? 0 : a.key < b.key === isDescending ? 1 : -1);
}

function compareTo(value: SortValue, revision: number, other: Hit, isDescending: boolean): number {
  if (value === other.sortValue) return isDescending ? other.revision - revision : revision - other.revision;
  if (value === undefined || other.sortValue === undefined) return value === undefined ? 1 : -1;
  return value < other.sortValue === isDescending ? 1 : -1;
}

/** Keeps the first `count` of the hits that it is offered. */
export class BestHits<Kept extends Hit = Hit> {
  /** See `bytesOfHit`. */
  bytes = 0;
  readonly #count: number;
  readonly isDescending: boolean;
  /** The worst hit is on top. */
  readonly #heap: Heap<Kept>;

  constructor(count: number, isDescending: boolean) {
    this.#count = count;
    this.isDescending = isDescending;
    this.#heap = new Heap((a, b) => compareHits(b, a, isDescending));
  }

  /** The value of the worst hit, once there are enough, and if it is a number. Otherwise NaN. */
  get limit(): number {
    const value = this.#heap.size < this.#count ? undefined : this.#heap.top!.sortValue;
    return typeof value === "number" ? value : Number.NaN;
  }

  /** A quick test that spares most rows the creation of a `Hit`. */
  mayAccept(sortValue: SortValue, revision: number): boolean {
    const heap = this.#heap;
    return heap.size < this.#count || compareTo(sortValue, revision, heap.top!, this.isDescending) <= 0;
  }

  offer(hit: Kept): void {
    this.#heap.add(hit);
    this.bytes += bytesOfHit(hit);
    if (this.#heap.size > this.#count) this.bytes -= bytesOfHit(this.#heap.takeTop()!);
  }

  /** Removes the hits, and returns them in order. */
  *takeSorted(): Job<Kept[]> {
    const hits: Kept[] = [];
    while (this.#heap.size > 0) {
      hits.push(this.#heap.takeTop()!);
      if (hits.length % 256 === 0) yield 256 * Math.log2(hits.length) * COMPARISON_US;
    }
    return hits.reverse();
  }
}
