/**
 * The codes of the vector sets that a node has searched. A search builds them, and brings them up to date by
 * comparing the hashes of rows with those that it sees in its transaction. So no write needs to report here,
 * and a snapshot, a discarded transaction or a replaced key only makes some rows differ.
 */
import type { Nearest, VectorCodes } from "../../data/vector-sets/nearest.ts";
import { decodeElement, hashAt, SPAN_ROWS, type VectorSet } from "../../data/vector-sets/vector-set.ts";
import { DISTANCE_MAX, directionOf, vectorBytesOf } from "../../data/vector-sets/vectors.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import { grown, SEGMENT_ROWS_MAX } from "../segment/arrays.ts";
import { Candidates } from "./candidates.ts";
import { DIMENSIONS_MAX } from "./space.ts";
import { VectorColumn } from "./vector-column.ts";

/** Smaller sets are read in full. */
const ROWS_MIN = 128;
/** The scan of a segment cannot pause. */
const SEGMENT_CODES_MAX = 16 * 1024 * 1024;
/** A filter reads longer attributes from the set. */
const ATTRIBUTES_BYTES_MAX = 1024;
/** The memory of a row besides its codes and the text of its attributes, and that of a column's dimension. */
const [ROW_BYTES, DIMENSION_BYTES] = [96, 72];
/** A segment that was not used for the first time makes room for others, and for the second it is freed. */
const [IDLE_MS, ABANDONED_MS] = [60_000, 24 * 3_600_000];
/** Covers the rounding of a distance to 32 bits. */
const ROUNDING = 1e-6;
const BYTES_PER_US = 1024;

export class SetCodes implements VectorCodes {
  bytes = 0;
  #bytesMax = 0;
  #nowMs = 0;
  /** The least recently used one comes first. */
  readonly #segments = new Map<string, Segment>();

  /** Call it about once a second, with the memory that the codes may take. */
  maintain(nowMs: number, bytesMax: number): void {
    this.#nowMs = nowMs;
    this.#bytesMax = bytesMax;
    this.#free(bytesMax, nowMs);
    this.#free(0, nowMs - ABANDONED_MS);
  }

  *search(name: string, nearest: Nearest): Generator<void, void> {
    const { set, query } = nearest;
    const { size, settings } = set;
    const { dimensions, quantization } = settings;
    if (size < ROWS_MIN || dimensions > DIMENSIONS_MAX) return yield* nearest.readAll(0, size);
    const spans = Math.ceil(SEGMENT_CODES_MAX / dimensions / SPAN_ROWS);
    const rowsMax = Math.min(SEGMENT_ROWS_MAX, SPAN_ROWS * spans);
    const direction = directionOf(query.vector, settings, new Float64Array(dimensions));
    const candidates = new ClampedCandidates(query.count, query.isExact);
    // A script or transaction cannot pause, and building takes several times as long as reading.
    let buildsLeft = set.collection.work.isShared ? 1 : Number.POSITIVE_INFINITY;
    for (let first = 0; first < size; first += rowsMax) {
      const end = Math.min(size, first + rowsMax);
      const id = `${first} ${dimensions} ${quantization} ${name}`;
      const mayUse = this.#segments.has(id) || buildsLeft-- > 0;
      const segment = mayUse ? this.#reserve(id, set, first, end) : undefined;
      if (segment === undefined) {
        yield* nearest.readAll(first, end);
        continue;
      }
      yield* segment.update(set, end, true);
      // Other searches may have put their own rows there during the pauses. None runs from here to the scan's
      // end.
      for (const _ of segment.update(set, end, false));
      candidates.lowerTo(nearest.limit);
      const untested = segment.scan(nearest, end, direction, candidates);
      for (const row of candidates.take()) {
        if (!untested.has(row) || query.filter!(untested.get(row)!)) nearest.read(first + row);
        yield candidates.lowerTo(nearest.limit);
      }
      yield;
    }
  }

  /** Returns `undefined` if there is no room. */
  #reserve(id: string, set: VectorSet, first: number, end: number): Segment | undefined {
    const segment = this.#segments.get(id) ?? new Segment(set, first);
    this.#drop(id);
    const { dimensions } = set.settings;
    const otherBytes = Math.min(
      ATTRIBUTES_BYTES_MAX,
      set.collection.bytes / set.size - vectorBytesOf(set.settings),
    );
    const rowBytes =
      (9 / 8) * dimensions + ROW_BYTES + (set.withAttributes > 0 ? Math.max(0, otherBytes) : 0);
    segment.bytes = Math.max(
      segment.bytes,
      Math.ceil((end - first) * rowBytes + DIMENSION_BYTES * dimensions),
    );
    this.#free(this.#bytesMax - segment.bytes, this.#nowMs - IDLE_MS);
    if (this.bytes + segment.bytes > this.#bytesMax) return undefined;
    segment.usedMs = this.#nowMs;
    this.bytes += segment.bytes;
    this.#segments.set(id, segment);
    return segment;
  }

  /** Drops segments that were last used up to `usedMsMax`, until the others have at most `bytesMax`. */
  #free(bytesMax: number, usedMsMax: number): void {
    for (const [id, { usedMs }] of this.#segments) {
      if (this.bytes <= bytesMax || usedMs > usedMsMax) return;
      this.#drop(id);
    }
  }

  #drop(id: string): void {
    this.bytes -= this.#segments.get(id)?.bytes ?? 0;
    this.#segments.delete(id);
  }
}

/** The bounds of a row may lie beyond the range of distances, at whose ends all such rows tie. */
class ClampedCandidates extends Candidates {
  override lowerTo(limit: number): void {
    if (limit + ROUNDING < DISTANCE_MAX) super.lowerTo(Math.max(0, limit) + ROUNDING);
  }
}

/** Consecutive rows of a set. */
class Segment {
  /** An estimate, which is charged before the rows are read. */
  bytes = 0;
  usedMs = 0;
  readonly #first: number;
  readonly #column: VectorColumn;
  /** By row: its hash plus 1. */
  #hashes = new Float64Array(0);
  readonly #attributes: (string | undefined)[] = [];
  /** By span: the result of `hashOfSpan` for which it has all rows. */
  readonly #spans = new Map<number, number>();

  constructor({ settings: { dimensions } }: VectorSet, first: number) {
    this.#first = first;
    this.#column = new VectorColumn({ dimensions, metric: "IP", algorithm: "HNSW" });
  }

  /** Encodes the rows up to `end` that differ, and yields after each. `mayPause`: the caller yields too. */
  *update(set: VectorSet, end: number, mayPause: boolean): Generator<void, void> {
    const { settings, collection } = set;
    this.#hashes = grown(this.#hashes, end - this.#first);
    for (let start = this.#first; start < end; start += SPAN_ROWS) {
      const span = start / SPAN_ROWS;
      const spanHash = set.hashOfSpan(span);
      if (this.#spans.get(span) === spanHash) continue;
      const direction = new Float64Array(settings.dimensions);
      const rows = set.rows(start, Math.min(end, start + SPAN_ROWS));
      for (let row = start - this.#first; rows.next(); row++) {
        const hash = hashAt(rows) + 1;
        if (this.#hashes[row] === hash) continue;
        const { vector, attributes } = decodeElement(rows.value(), settings)!;
        this.#spans.delete(span);
        this.#hashes[row] = hash;
        this.#column.set(row, directionOf(vector, settings, direction));
        this.#attributes[row] =
          attributes.length > ATTRIBUTES_BYTES_MAX ? undefined : nameOfBytes(attributes);
        yield collection.work.chargeBytes(16 * settings.dimensions);
      }
      if (!mayPause) this.#spans.set(span, spanHash);
    }
  }

  /** Leaves slow tests to the caller, which can pause. Returns the attributes that it has of those rows. */
  scan(
    { set, query: { filter } }: Nearest,
    end: number,
    direction: Float64Array,
    candidates: Candidates,
  ): ReadonlyMap<number, string> {
    const count = end - this.#first;
    const within = new Int32Array(Math.ceil(count / 32)).fill(-1);
    if (count % 32 > 0) within[count >> 5] = ~(-1 << count);
    const untested = new Map<number, string>();
    const passes = (row: number): boolean | undefined => {
      const attributes = this.#attributes[row];
      if (attributes === undefined) return undefined;
      return filter!(attributes, true) ?? void untested.set(row, attributes);
    };
    for (const us of this.#column.scan(direction, within, candidates, filter && passes))
      set.collection.work.chargeBytes(BYTES_PER_US * us);
    return untested;
  }
}
