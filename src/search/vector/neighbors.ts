/** Finds the rows of a segment by their distance from a vector. */
import { Heap } from "../../lib/heap.ts";
import type { Job } from "../../time/background-work.ts";
import type { Field } from "../definition.ts";
import { DOCUMENT_US, type Document } from "../document.ts";
import { addRow, type Bits, returnNumbers, rowsOf } from "../segment/arrays.ts";
import type { Segment } from "../segment/segment.ts";
import type { View } from "../view.ts";
import { distanceOf, vectorOf } from "./space.ts";

/** The distance of a document from a vector of the query. */
export interface Distance {
  readonly field: Field;
  readonly vector: Float64Array;
  /** A document that is further away has no distance. */
  readonly radius: number;
}

/** If a document has several vectors, the nearest counts. */
export function distanceTo(document: Document, { field, vector, radius }: Distance): number | undefined {
  let nearest: number | undefined;
  for (const blob of document.valuesOf(field)) {
    const distance = distanceOf(vector, vectorOf(blob, field.space!), field.space!);
    if (distance <= (nearest ?? radius)) nearest = distance;
  }
  return nearest;
}

function readDistance(view: View, segment: Segment, row: number, distance: Distance): number | undefined {
  const { key, shard } = segment.storedKeyOf(row);
  return distanceTo(view.open(key, shard), distance);
}

function rowsUpTo(limit: number, rows: Uint16Array, lower: Float64Array): number[] {
  const found: number[] = [];
  for (let at = 0; at < rows.length; at++) if (lower[rows[at]!]! <= limit) found.push(rows[at]!);
  return found;
}

/** The rows among `within` that are within the radius. */
export function* rowsWithin(view: View, segment: Segment, distance: Distance, within: Bits): Job<Bits> {
  const { field, vector, radius } = distance;
  const { rows, lower, upper } = yield* segment.columns[field.number]!.vectors!.bound(vector, within);
  const found = new Int32Array(within.length);
  for (const row of rowsUpTo(radius, rowsOf(rows), lower)) {
    const isCertain = upper[row]! <= radius;
    if (isCertain || readDistance(view, segment, row, distance) !== undefined) addRow(found, row);
    if (!isCertain) yield DOCUMENT_US;
  }
  returnNumbers(lower, upper);
  return found;
}

/** Finds the `count` nearest rows of all segments. It may find further ones on the way. */
export class NearestRows {
  readonly #view: View;
  readonly #distance: Distance;
  readonly #count: number;
  /** The lowest exact distances so far, with the highest on top. */
  readonly #found = new Heap<number>((a, b) => b - a);

  constructor(view: View, distance: Distance, count: number) {
    this.#view = view;
    this.#distance = distance;
    this.#count = count;
  }

  /** Calls `visit` for each row that may be among the nearest. Returns the number of rows with a vector. */
  *search(segment: Segment, within: Bits, visit: (row: number, distance: number) => void): Job<number> {
    const { field, vector } = this.#distance;
    const bounds = yield* segment.columns[field.number]!.vectors!.bound(vector, within);
    const { lower, upper } = bounds;
    const rows = rowsOf(bounds.rows);
    if (this.#count === 0) return rows.length;
    let limit = this.#limitBy(rows, upper);
    const candidates = rowsUpTo(limit, rows, lower);
    for (const row of candidates.sort(
      (a, b) => Number(lower[a]! > lower[b]!) - Number(lower[a]! < lower[b]!),
    )) {
      if (lower[row]! > limit) break;
      const distance = readDistance(this.#view, segment, row, this.#distance)!;
      visit(row, distance);
      limit = Math.min(limit, this.#add(this.#found, distance));
      yield DOCUMENT_US;
    }
    returnNumbers(lower, upper);
    return rows.length;
  }

  /** No wanted row is further away than this. */
  #limitBy(rows: Uint16Array, upper: Float64Array): number {
    const uppers = new Heap<number>((a, b) => b - a);
    let limit = this.#limitOf(this.#found);
    for (let at = 0; at < rows.length; at++)
      if (upper[rows[at]!]! < limit) limit = Math.min(limit, this.#add(uppers, upper[rows[at]!]!));
    return limit;
  }

  /** Keeps the lowest `count` numbers, and returns the new limit. */
  #add(heap: Heap<number>, number: number): number {
    heap.add(number);
    if (heap.size > this.#count) heap.takeTop();
    return this.#limitOf(heap);
  }

  #limitOf(heap: Heap<number>): number {
    return heap.size < this.#count ? Number.POSITIVE_INFINITY : heap.top!;
  }
}
