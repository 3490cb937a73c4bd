/** Finds the rows of a segment by their distance from a vector. */
import { Heap } from "../../lib/heap.ts";
import type { Job } from "../../time/background-work.ts";
import type { Field } from "../definition.ts";
import { DOCUMENT_US, type Document } from "../document.ts";
import { addRow, type Bits } from "../segment/arrays.ts";
import type { Segment } from "../segment/segment.ts";
import type { View } from "../view.ts";
import { Candidates, keepLowest } from "./candidates.ts";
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

/** The rows among `within` that are within the radius. */
export function* rowsWithin(view: View, segment: Segment, distance: Distance, within: Bits): Job<Bits> {
  const { field, vector, radius } = distance;
  const found = new Int32Array(within.length);
  const uncertain: number[] = [];
  yield* segment.columns[field.number]!.vectors!.scan(vector, within, {
    limit: radius,
    isExact: true,
    add: (row, _, upper) => (upper <= radius ? addRow(found, row) : uncertain.push(row)),
  });
  for (const row of uncertain) {
    if (readDistance(view, segment, row, distance) !== undefined) addRow(found, row);
    yield DOCUMENT_US;
  }
  return found;
}

/** Finds the `count` nearest rows of all segments. It may find further ones on the way. */
export class NearestRows {
  readonly #view: View;
  readonly #distance: Distance;
  readonly #count: number;
  readonly #candidates: Candidates;
  /** The lowest exact distances so far, with the highest on top. */
  readonly #found = new Heap<number>((a, b) => b - a);

  constructor(view: View, distance: Distance, count: number) {
    this.#view = view;
    this.#distance = distance;
    this.#count = count;
    this.#candidates = new Candidates(count, false);
    if (count === 0) this.#candidates.lowerTo(Number.NEGATIVE_INFINITY);
  }

  /** Calls `visit` for each row that may be among the nearest. Returns the number of rows with a vector. */
  *search(segment: Segment, within: Bits, visit: (row: number, distance: number) => void): Job<number> {
    const { field, vector } = this.#distance;
    const candidates = this.#candidates;
    const total = yield* segment.columns[field.number]!.vectors!.scan(vector, within, candidates);
    for (const row of this.#count === 0 ? [] : candidates.take()) {
      const distance = readDistance(this.#view, segment, row, this.#distance)!;
      visit(row, distance);
      candidates.lowerTo(keepLowest(this.#found, this.#count, distance));
      yield DOCUMENT_US;
    }
    return total;
  }
}
