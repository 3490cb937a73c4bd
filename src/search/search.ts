/**
 * This folder has the pure parts of search (`docs/internals/decisions/search.md`): the parsers of the `FT.*`
 * commands, the segments of an index, and the evaluation of queries. `src/replica/search` keeps each
 * replica's segments current, and `src/server/redis/search` asks the groups and merges their results.
 *
 * For example, the leader of a group answers `FT.SEARCH books roses` like this:
 *
 *     const task = parseSearch(["roses"], definition);   // search-command.ts
 *     const search = new Search(task, view, output);     // the view has the segments at one moment
 *     yield* search.run();                               // counts the matches, and keeps the best ten
 *
 * Names, keys and arguments are byte strings here: each character stands for one byte (`nameOfBytes`).
 * Long work is a `Job`, which yields often, so that the node can serve other clients in between.
 */
import { nameOfBytes } from "../lib/bytes.ts";
import type { Job } from "../time/background-work.ts";
import { BestMatches } from "./aggregate/best-matches.ts";
import { type GroupOutput, MatchGroups } from "./aggregate/match-groups.ts";
import { SegmentMatches } from "./aggregate/segment-matches.ts";
import type { Field } from "./definition.ts";
import { DOCUMENT_US } from "./document.ts";
import { SearchError } from "./errors.ts";
import { BestHits, bytesOfHit, type Hit, type SortValue } from "./hits.ts";
import { Matcher } from "./query/matcher.ts";
import { Scorer } from "./query/scorer.ts";
import { type Bits, countRows, hasRow, rowsOf } from "./segment/arrays.ts";
import type { FrozenSegment, Segment } from "./segment/segment.ts";
import type { Task } from "./task.ts";
import { type Distance, distanceTo, NearestRows } from "./vector/neighbors.ts";
import type { View } from "./view.ts";

const ROWS_PER_STEP = 2048;
const ROW_US = 0.005;

/** See `Scorer.ranksOf`. Unset if the task needs no scores. */
type Ranks = Float64Array | undefined;

interface RowValues {
  readonly ranks: Ranks;
  /** The results of `sortValueOf` by row, if they are numbers. They let most rows be rejected quickly. */
  readonly numbers: Float64Array | undefined;
  sortValueOf(row: number): SortValue;
}

/** One task on one view. */
export class Search {
  /** The number of matches so far, without those that the FILTER steps of a plan have removed. */
  total = 0;
  /**
   * The hits from the rank `skipped` on. A task with a `count` or a `plan` has them at the end of `run`. For
   * another task, `run` adds those of one segment at a time.
   */
  hits: Hit[] = [];
  skipped = 0;
  /** The error of a step of the plan. It has ended the search, and counts after the earlier results. */
  failure: string | undefined;
  readonly #task: Task;
  readonly #view: View;
  /** Kept between the two passes of a ranked search, because expanding a pattern is expensive. */
  readonly #matchers = new Map<Segment, Matcher>();
  readonly #nearest: NearestRows | undefined;
  readonly #steps: BestMatches | MatchGroups | undefined;

  constructor(task: Task, view: View, output: GroupOutput) {
    if (task.plan !== undefined) {
      const { last, rowSteps } = task.plan;
      this.#steps =
        last.kind === "group"
          ? new MatchGroups(last, rowSteps.length > 0, view, output)
          : new BestMatches(task, last, view);
    }
    this.#nearest = task.nearest && new NearestRows(view, task.nearest.distance, task.count!);
    this.#task = task;
    this.#view = view;
  }

  *run(): Job {
    const { count, needsScores, isDescending, tagField } = this.#task;
    const view = this.#view;
    if (tagField !== undefined) return yield* view.segments((frozen) => this.#addTags(frozen, tagField));
    const scorer = needsScores && count !== 0 ? new Scorer(this.#task) : undefined;
    if (scorer?.hasWords)
      yield* view.segments((frozen, isTemporary) => this.#count(scorer, frozen, isTemporary));
    const best = count === undefined ? undefined : new BestHits(count, isDescending);
    // Later documents tend to have higher values. If the best come first, most others are rejected quickly.
    const isNewestFirst = this.#steps instanceof BestMatches ? this.#steps.isNewestFirst : isDescending;
    try {
      yield* view.segments(
        (frozen, isTemporary) => this.#search(frozen, isTemporary, scorer, best),
        isNewestFirst,
      );
    } catch (error) {
      if (this.#steps === undefined || !(error instanceof SearchError)) throw error;
      this.failure = error.message;
    }
    scorer?.close();
    if (this.#steps instanceof BestMatches) this.hits = yield* this.#steps.takeSorted();
    else if (this.#steps !== undefined && this.failure === undefined) yield* this.#steps.flush();
    if (best !== undefined) this.hits = yield* best.takeSorted();
  }

  /** Forgets the hits before a rank. */
  skipTo(rank: number): void {
    const dropped = this.hits.splice(0, rank - this.skipped);
    this.skipped += dropped.length;
    this.#view.hold(-dropped.reduce((bytes, hit) => bytes + bytesOfHit(hit), 0));
  }

  *#count(scorer: Scorer, frozen: FrozenSegment, isTemporary: boolean): Job {
    const matcher = new Matcher(frozen.segment, this.#view);
    yield* scorer.count(matcher, frozen);
    if (isTemporary) matcher.close();
    else this.#matchers.set(frozen.segment, matcher);
  }

  *#search(
    { segment, live }: FrozenSegment,
    isTemporary: boolean,
    scorer: Scorer | undefined,
    best: BestHits | undefined,
  ): Job {
    const matcher = this.#matchers.get(segment) ?? new Matcher(segment, this.#view);
    this.#matchers.delete(segment);
    const matches = yield* matcher.match(this.#task.query, live);
    const count = countRows(matches);
    if (this.#nearest === undefined) this.total += count;
    if (count > 0 && (this.#task.count !== 0 || this.#nearest !== undefined)) {
      const rows = rowsOf(matches);
      const ranks = scorer && (yield* scorer.ranksOf(matcher, matches, rows));
      if (this.#nearest !== undefined)
        this.total += yield* this.#offerNearest(best!, segment, matches, ranks);
      else if (this.#steps !== undefined)
        this.total -= yield* this.#steps.add(
          new SegmentMatches(this.#task, this.#view, segment, rows, ranks),
          isTemporary,
        );
      else if (best === undefined) this.#addAll(segment, rows, ranks);
      else yield* this.#offerAll(best, segment, rows, ranks);
    }
    matcher.close();
    yield count * ROW_US;
  }

  *#addTags({ segment, live }: FrozenSegment, field: Field): Job {
    const { terms, postings } = segment.columns[field.number]!.terms!;
    for (let term = 1; term <= terms.count; term++) {
      const occurrence = postings.read(term);
      let isLive = false;
      while (!isLive && occurrence.next()) isLive = hasRow(live, occurrence.row);
      if (isLive) {
        const hit = { ...hitOf(segment, occurrence.row, undefined, undefined), key: terms.textOf(term) };
        this.#view.hold(bytesOfHit(hit));
        this.hits.push(hit);
      }
      yield ROW_US;
    }
  }

  #addAll(segment: Segment, rows: Uint16Array, ranks: Ranks): void {
    const hits = Array.from(rows, (row) => hitOf(segment, row, ranks, undefined));
    this.#view.hold(hits.reduce((bytes, hit) => bytes + bytesOfHit(hit), 0));
    this.hits = this.hits.concat(hits.sort((a, b) => a.revision - b.revision));
  }

  /** Returns the number of matches that have a vector. */
  #offerNearest(best: BestHits, segment: Segment, matches: Bits, ranks: Ranks): Job<number> {
    const { order, nearest } = this.#task;
    const finalValueOf = this.#sortValues(segment, ranks);
    return this.#nearest!.search(segment, matches, (row, distance) => {
      const { bytes } = best;
      const finalValue = order === nearest!.distance ? distance : finalValueOf(row);
      best.offer({ ...hitOf(segment, row, ranks, distance), finalValue });
      this.#view.hold(best.bytes - bytes);
    });
  }

  *#offerAll(best: BestHits, segment: Segment, rows: Uint16Array, ranks: Ranks): Job {
    const { order, isDescending } = this.#task;
    if (isDescending) rows.reverse();
    const isInDocument = order !== undefined && !isInColumn(order);
    const isNumeric = order !== undefined && "type" in order && order.type === "NUMERIC";
    const numbers = isNumeric ? segment.columns[order.number]!.numbers!.first : order ? undefined : ranks;
    const values = { numbers, ranks, sortValueOf: this.#sortValues(segment, ranks) };
    const rowsPerStep = isInDocument ? 1 : ROWS_PER_STEP;
    for (let first = 0; first < rows.length; first += rowsPerStep) {
      const { bytes } = best;
      offer(best, segment, rows, first, Math.min(rows.length, first + rowsPerStep), values);
      this.#view.hold(best.bytes - bytes);
      yield isInDocument ? DOCUMENT_US : 0;
    }
  }

  #sortValues(segment: Segment, ranks: Ranks): (row: number) => SortValue {
    const { order } = this.#task;
    if (order === undefined) return (row) => ranks?.[row] ?? 0;
    if (!("vector" in order) && isInColumn(order)) {
      const column = segment.columns[order.number]!;
      return (row) => column.sortValueAt(row);
    }
    return (row) => {
      const { key, shard } = segment.storedKeyOf(row);
      const document = this.#view.open(key, shard);
      if ("vector" in order) return distanceTo(document, order);
      const [value] = document.valuesOf(order);
      return value && nameOfBytes(value);
    };
  }
}

function isInColumn(order: Field | Distance): boolean {
  return !("vector" in order) && (order.type === "NUMERIC" || order.flags.has("SORTABLE"));
}

/** The hot loop is outside of the generator, where the compiler optimizes it better. */
function offer(
  best: BestHits,
  segment: Segment,
  rows: Uint16Array,
  first: number,
  end: number,
  { numbers, ranks, sortValueOf }: RowValues,
): void {
  const sign = best.isDescending ? -1 : 1;
  // A comparison with NaN, which stands for no limit or no value, is false.
  let limit = sign * best.limit;
  for (let at = first; at < end; at++) {
    const row = rows[at]!;
    if (numbers !== undefined && sign * numbers[row]! > limit) continue;
    const sortValue = sortValueOf(row);
    if (!best.mayAccept(sortValue, segment.revisionOf(row))) continue;
    best.offer(hitOf(segment, row, ranks, sortValue));
    limit = sign * best.limit;
  }
}

function hitOf(segment: Segment, row: number, ranks: Ranks, sortValue: SortValue): Hit {
  return {
    key: segment.keyOf(row),
    shard: segment.shardOf(row),
    revision: segment.revisionOf(row),
    score: ranks === undefined ? 0 : -ranks[row]!,
    sortValue,
  };
}
