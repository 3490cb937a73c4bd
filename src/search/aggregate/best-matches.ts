import { Heap } from "../../lib/heap.ts";
import type { Job } from "../../time/background-work.ts";
import { bytesOfHit, type Hit, SINGLE_ROUND_OFFSET_MAX } from "../hits.ts";
import type { FrozenSegment } from "../segment/segment.ts";
import type { Task } from "../task.ts";
import type { View } from "../view.ts";
import { type Column, IN_DOCUMENT, SegmentMatches, type Visitor } from "./segment-matches.ts";
import {
  type Arrangement,
  chargeSorting,
  compareSortValues,
  type SortKey,
  type SortValues,
  sortValuesOf,
} from "./steps.ts";
import type { Value } from "./values.ts";

interface Candidate {
  readonly hit: Hit & { readonly sortValues: SortValues };
  /** With the revision, these give the place among the rows that enter the steps. */
  readonly segment: number;
  readonly row: number;
}

const CANDIDATE_BYTES = 128;
const CANDIDATE_US = 0.3;
const SKIPPED_ROWS_MAX = 2048;
/** The number of values from which a trend is guessed. */
const SAMPLES = 5;
const NO_ROWS = new Uint16Array(0);

type Sample = ReturnType<Column["at"]>;

/**
 * The matches of a leader that SORTBY and LIMIT could keep. Only their sort values are held, so the leader
 * reads the other properties just for those that it sends.
 */
export class BestMatches {
  /**
   * The order in which `add` must get the segments. Values such as times grow with the segments, and with the
   * rows of each. If the best come first, most others are rejected quickly.
   */
  readonly isNewestFirst: boolean;
  readonly #order: Arrangement["order"];
  readonly #count: number;
  readonly #isPaged: boolean;
  readonly #hasRowSteps: boolean;
  readonly #view: View;
  readonly #worstFirst = new Heap<Candidate>((b, a) => this.#compare(a, b));
  #segmentCount = 0;
  /** The place of the current segment among the others. */
  #segment = 0;

  constructor(task: Task, step: Arrangement, view: View) {
    const { order, offset, limit } = step;
    this.#isPaged = isPaged(step);
    this.#order = order;
    this.#count = offset + limit;
    this.#hasRowSteps = task.plan!.rowSteps.length > 0;
    this.#view = view;
    const sampleOf = ({ segment }: FrozenSegment): Sample =>
      new SegmentMatches(task, view, segment, NO_ROWS, undefined).columns.get(order[0]!.property)?.at(0);
    this.isNewestFirst =
      !this.#hasRowSteps && order.length > 0 && isImproving(view.frozen, sampleOf, order[0]!);
  }

  /** Returns how many of the matches a FILTER has removed. */
  *add(matches: SegmentMatches, isTemporary: boolean): Job<number> {
    this.#segment = ++this.#segmentCount * (this.isNewestFirst && !isTemporary ? -1 : 1);
    if (this.#count === 0 && !this.#hasRowSteps) return 0;
    // An expression can fail, so it must see all rows, and in their order.
    if (this.#hasRowSteps) matches.rows.sort(matches.compareRows);
    return yield* matches.visit({
      skip: this.#hasRowSteps ? undefined : this.#skipper(matches),
      visit: (number, row, charge) => {
        chargeSorting(this.#order, row, charge);
        this.#offer(matches, number, sortValuesOf(this.#order, row));
      },
    });
  }

  /** Returns the hits in order. They stay held. */
  *takeSorted(): Job<Hit[]> {
    const hits: Hit[] = [];
    for (; this.#worstFirst.size > 0; yield CANDIDATE_US) {
      const { hit } = this.#worstFirst.takeTop()!;
      hits.push(this.#isPaged ? hit : { ...hit, sortValues: undefined });
      this.#view.hold(bytesOfHit(hits.at(-1)!) - bytesOfHit(hit) - CANDIDATE_BYTES);
    }
    return hits.reverse();
  }

  #compare(a: Candidate, b: Candidate): number {
    const order = compareSortValues(this.#order, a.hit.sortValues, b.hit.sortValues, this.#view.charge);
    return order || a.segment - b.segment || a.hit.revision - b.hit.revision || a.row - b.row;
  }

  #offer(matches: SegmentMatches, row: number, sortValues: SortValues): void {
    const { segment } = matches;
    const [key, shard, score] = [segment.keyOf(row), segment.shardOf(row), matches.scoreOf(row)];
    const hit = { key, shard, revision: segment.revisionOf(row), score, sortValue: undefined, sortValues };
    const candidate = { hit, segment: this.#segment, row };
    const worstFirst = this.#worstFirst;
    const isFull = worstFirst.size === this.#count;
    if (isFull && (this.#count === 0 || this.#compare(candidate, worstFirst.top!) > 0)) return;
    this.#view.hold(bytesOfHit(hit) + (isFull ? -bytesOfHit(worstFirst.takeTop()!.hit) : CANDIDATE_BYTES));
    worstFirst.add(candidate);
  }

  /** Rejects rows by those of the first sort keys that the index has. */
  #skipper({ segment, rows, columns }: SegmentMatches): Visitor["skip"] {
    const firstUnknown = this.#order.findIndex(({ property }) => !columns.has(property));
    const order = firstUnknown < 0 ? this.#order : this.#order.slice(0, firstUnknown);
    const known = order.map(({ property }) => columns.get(property)!);
    if (known.length === 0) return undefined;
    const sign = order[0]!.isDescending ? -1 : 1;
    if (isImproving(rows, known[0]!.at, order[0]!)) rows.reverse();
    const values: (Value | undefined)[] = [];
    const mayEnter = (row: number, worst: Candidate): boolean => {
      for (let at = 0; at < known.length; at++) {
        const value = known[at]!.at(row);
        if (value === IN_DOCUMENT) return true;
        values[at] = value;
      }
      const found = compareSortValues(order, values, worst.hit.sortValues, this.#view.charge);
      if (found !== 0) return found < 0;
      return (
        firstUnknown >= 0 ||
        (this.#segment - worst.segment || segment.revisionOf(row) - worst.hit.revision) <= 0
      );
    };
    const { numbers } = known[0]!;
    return (from) => {
      if (this.#worstFirst.size < this.#count) return from;
      const worst = this.#worstFirst.top!;
      const [bound] = worst.hit.sortValues;
      const end = Math.min(rows.length, from + SKIPPED_ROWS_MAX);
      for (let at = from; at < end; at++) {
        if (numbers !== undefined && typeof bound === "number")
          at = nextWithin(numbers, rows, at, end, sign, bound);
        if (at < end && mayEnter(rows[at]!, worst)) return at;
      }
      return end;
    };
  }
}

/** Whether most hits are before the page. Then they have their `sortValues`, so that lists can be merged. */
export function isPaged({ order, offset, limit }: Arrangement): boolean {
  return order.length > 0 && limit > 0 && offset >= limit && offset > SINGLE_ROUND_OFFSET_MAX;
}

/** The first position in [from, end) whose number is no worse than `bound`, or `end`. */
function nextWithin(
  numbers: Float64Array,
  rows: Uint16Array,
  from: number,
  end: number,
  sign: number,
  bound: number,
): number {
  const limit = sign * bound;
  let at = from;
  // A comparison with a missing value is false.
  while (at < end && !(sign * numbers[rows[at]!]! <= limit)) at++;
  return at;
}

function isImproving<Item>(items: ArrayLike<Item>, sampleOf: (item: Item) => Sample, key: SortKey): boolean {
  const length = Math.min(SAMPLES, items.length);
  if (length < 2) return false;
  const samples = Array.from({ length }, (_, at) =>
    sampleOf(items[Math.floor((at * (items.length - 1)) / (length - 1))]!),
  ).filter((value) => typeof value === "number" || typeof value === "string");
  return samples
    .slice(1)
    .every((value, at) => (key.isDescending ? value > samples[at]! : value < samples[at]!));
}
