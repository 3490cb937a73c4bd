import type { Coordinates } from "../../data/geo/geohash.ts";
import { distanceBetween } from "../../data/geo/search.ts";
import { unreachable } from "../../lib/assert.ts";
import type { Job } from "../../time/background-work.ts";
import type { Field } from "../definition.ts";
import { addRow, type Bits, deleteRow, hasRow, isEmpty, unite, without } from "../segment/arrays.ts";
import type { PostingReader } from "../segment/postings.ts";
import type { Segment } from "../segment/segment.ts";
import { rowsWithin } from "../vector/neighbors.ts";
import type { View } from "../view.ts";
import { areNear } from "./nearness.ts";
import { expand } from "./patterns.ts";
import { type And, hasTerms, isWord, type Query, type Terms, wordsIn } from "./query.ts";

const POSTING_BYTES_PER_US = 1000;
/** What an operation on a set of rows costs for each 32 rows, and a scan of their numbers. */
const WORD_US = 0.002;
const NUMBERS_US = 0.03;
const POSITION_BYTES = 16;
/** A little less than the length of a degree of latitude. */
const METERS_PER_DEGREE = 111_000;
/** Conditions whose cost depends on the number of candidates are evaluated after the others. */
const LATE_KINDS: readonly Query["kind"][] = ["range", "radius", "near", "not"];

/** Evaluates the parts of one query on one segment. */
export class Matcher {
  readonly segment: Segment;
  readonly #view: View;
  /** For each field of a `Terms`, the terms that match. */
  readonly #expansions = new Map<Terms, readonly (readonly number[])[]>();
  #heldBytes = 0;

  constructor(segment: Segment, view: View) {
    this.segment = segment;
    this.#view = view;
  }

  /** Returns the rows among `within` that match. The result may be `within` itself. */
  *match(query: Query, within: Bits): Job<Bits> {
    yield within.length * WORD_US;
    const { columns } = this.segment;
    switch (query.kind) {
      case "all":
      case "optional":
        return within;
      case "none":
        return new Int32Array(within.length);
      case "weighted":
        return yield* this.match(query.child, within);
      case "not":
        return without(within, yield* this.match(query.child, within));
      case "and":
        return yield* this.#matchAll(query, within);
      case "or":
      case "terms": {
        const found = new Int32Array(within.length);
        for (const child of query.kind === "or" ? query.children : [query])
          if (child.kind !== "terms") unite(found, yield* this.match(child, within));
          else if (this.mayMatch(child))
            yield* this.read(child, (occurrences) => addRows(occurrences, within, found));
        return found;
      }
      case "range":
        yield within.length * NUMBERS_US;
        return columns[query.field.number]!.numbers!.inRange(within, query.low, query.high);
      case "radius":
        yield within.length * NUMBERS_US;
        return columns[query.field.number]!.numbers!.filter(within, isWithin(query.center, query.meters));
      case "near":
        return yield* rowsWithin(this.#view, this.segment, query.distance, within);
      case "missing":
        return without(within, columns[query.field.number]!.present);
      case "keys":
        yield query.keys.length * NUMBERS_US;
        return this.segment.rowsWithKeys(query.keys, within);
      default:
        return unreachable(query, "a part of a query");
    }
  }

  /** A quick test for a single word. Most words have no other forms, so their stems match nothing. */
  mayMatch({ fields, patterns }: Terms): boolean {
    const [pattern] = patterns;
    if (patterns.length !== 1 || (pattern!.kind !== "exact" && pattern!.kind !== "stem")) return true;
    const { kind, bytes } = pattern!;
    return fields.some(({ number }) => {
      const column = this.segment.columns[number]!.terms!;
      return kind === "exact" ? column.terms.find(bytes) !== 0 : column.wordsOf(bytes).length > 0;
    });
  }

  /** Calls `visit` with the occurrences of each term that matches. */
  *read(query: Terms, visit: (occurrences: PostingReader, field: Field) => void): Job {
    const expansions = this.#expansions.get(query) ?? (yield* this.#expand(query));
    for (const [index, field] of query.fields.entries()) {
      const { postings } = this.segment.columns[field.number]!.terms!;
      for (const term of expansions[index]!) {
        const occurrences = postings.read(term);
        visit(occurrences, field);
        yield occurrences.bytes / POSTING_BYTES_PER_US + NUMBERS_US;
      }
    }
  }

  /** Releases the memory that this object has accounted for. */
  close(): void {
    this.#view.hold(-this.#heldBytes);
  }

  *#expand(query: Terms): Job<readonly (readonly number[])[]> {
    const expansions: number[][] = [];
    for (const field of query.fields) {
      const column = this.segment.columns[field.number]!.terms!;
      const found: number[] = [];
      for (const pattern of query.patterns) {
        const before = found.length;
        yield* expand(pattern, column, found, this.#view.charge);
        this.#hold(POSITION_BYTES * (found.length - before));
        yield NUMBERS_US;
      }
      expansions.push(found);
    }
    this.#hold(POSITION_BYTES * expansions.length);
    this.#expansions.set(query, expansions);
    return expansions;
  }

  *#matchAll(query: And, within: Bits): Job<Bits> {
    let found = within;
    for (const isLate of [false, true])
      for (const child of query.children) {
        if (LATE_KINDS.includes(child.kind) !== isLate) continue;
        found = yield* this.match(child, found);
        if (isEmpty(found)) return found;
      }
    return query.slop === undefined && !query.isOrdered ? found : yield* this.#keepNear(query, found.slice());
  }

  *#keepNear(query: And, found: Bits): Job<Bits> {
    const parts = query.children.filter((child) => child.kind !== "optional" && hasTerms(child, isWord));
    if (parts.length < 2) return found;
    const byRow = new Map<number, number[][]>();
    let bytes = 0;
    for (const [index, part] of parts.entries())
      for (const terms of wordsIn(part))
        yield* this.read(terms, (occurrence) => {
          let added = 0;
          while (occurrence.next()) {
            if (!hasRow(found, occurrence.row)) continue;
            const lists = byRow.get(occurrence.row) ?? [];
            if (lists.length === 0) byRow.set(occurrence.row, lists);
            if (lists[index] === undefined) added += 4 * POSITION_BYTES;
            lists[index] ??= [];
            lists[index].push(occurrence.position);
            added += POSITION_BYTES;
          }
          this.#hold(added);
          bytes += added;
        });
    for (const [row, sparse] of byRow) {
      // A part has no list if the row matches it by a tag or a number.
      const lists = sparse.filter((list) => list.sort((a, b) => a - b));
      if (!(yield* areNear(lists, query))) deleteRow(found, row);
      yield lists.length * NUMBERS_US;
    }
    this.#hold(-bytes);
    return found;
  }

  #hold(bytes: number): void {
    this.#view.hold(bytes);
    this.#heldBytes += bytes;
  }
}

function addRows(occurrence: PostingReader, within: Bits, found: Bits): void {
  while (occurrence.next()) if (hasRow(within, occurrence.row)) addRow(found, occurrence.row);
}

function isWithin(center: Coordinates, meters: number): (numbers: Float64Array, at: number) => boolean {
  return (numbers, at) =>
    Math.abs(numbers[at + 1]! - center.latitude) * METERS_PER_DEGREE <= meters &&
    distanceBetween(center, { longitude: numbers[at]!, latitude: numbers[at + 1]! }) <= meters;
}
