/**
 * This folder has the pure parts of search (`docs/internals/decisions/search.md`): the parsers of the `FT.*`
 * commands, the segments of an index, and the evaluation of queries. `src/replica/search` keeps each
 * replica's segments current, and `src/server/redis/search` asks the groups and merges their results.
 *
 * For example, the leader of a group answers `FT.SEARCH books roses` like this:
 *
 *     const task = parseSearch(["roses"], definition);   // search-command.ts
 *     const search = new Search(task, view);             // the view has the segments at one moment
 *     yield* search.run();                               // counts the matches, and keeps the best ten
 *
 * Names, keys and arguments are byte strings here: each character stands for one byte (`nameOfBytes`).
 * Long work is a `Job`, which yields often, so that the node can serve other clients in between.
 */
import { nameOfBytes } from "../lib/bytes.ts";
import type { Job } from "../time/background-work.ts";
import type { Field } from "./definition.ts";
import { DOCUMENT_US } from "./document.ts";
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

/** One task on one view. */
export class Search {
  /** The number of matches so far. */
  total = 0;
  /**
   * The hits from the rank `skipped` on. A task with a `count` has them at the end of `run`. For another
   * task, `run` adds those of one segment at a time.
   */
  hits: Hit[] = [];
  skipped = 0;
  readonly #task: Task;
  readonly #view: View;
  /** Kept between the two passes of a ranked search, because expanding a pattern is expensive. */
  readonly #matchers = new Map<Segment, Matcher>();
  readonly #nearest: NearestRows | undefined;

  constructor(task: Task, view: View) {
    this.#nearest = task.nearest && new NearestRows(view, task.nearest.distance, task.count!);
    this.#task = task;
    this.#view = view;
  }

  *run(): Job {
    const { count, query, needsScores, isDescending, tagField } = this.#task;
    const view = this.#view;
    if (tagField !== undefined) return yield* view.segments((frozen) => this.#addTags(frozen, tagField));
    const scorer = needsScores && count !== 0 ? new Scorer(this.#task.scorer, query) : undefined;
    if (scorer?.hasWords)
      yield* view.segments((frozen, isTemporary) => this.#count(scorer, frozen, isTemporary));
    const best = count === undefined ? undefined : new BestHits(count, isDescending);
    // Later documents tend to have higher values. If the best come first, most others are rejected quickly.
    yield* view.segments((frozen) => this.#search(frozen, scorer, best), isDescending);
    scorer?.close();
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

  *#search({ segment, live }: FrozenSegment, scorer: Scorer | undefined, best: BestHits | undefined): Job {
    const matcher = this.#matchers.get(segment) ?? new Matcher(segment, this.#view);
    this.#matchers.delete(segment);
    const matches = yield* matcher.match(this.#task.query, live);
    const count = countRows(matches);
    const scoreOf =
      scorer === undefined || count === 0 ? (): number => 0 : yield* scorer.scoresOf(matcher, matches);
    if (this.#nearest !== undefined)
      this.total += yield* this.#offerNearest(best!, segment, matches, scoreOf);
    else {
      this.total += count;
      if (best === undefined) this.#addAll(segment, matches, scoreOf);
      else if (this.#task.count !== 0) yield* this.#offerAll(best, segment, matches, scoreOf);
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
        const hit = { ...hitOf(segment, occurrence.row, 0, undefined), key: terms.textOf(term) };
        this.#view.hold(bytesOfHit(hit));
        this.hits.push(hit);
      }
      yield ROW_US;
    }
  }

  #addAll(segment: Segment, matches: Bits, scoreOf: (row: number) => number): void {
    const hits = Array.from(rowsOf(matches), (row) => hitOf(segment, row, scoreOf(row), undefined));
    this.#view.hold(hits.reduce((bytes, hit) => bytes + bytesOfHit(hit), 0));
    this.hits = this.hits.concat(hits.sort((a, b) => a.revision - b.revision));
  }

  /** Returns the number of matches that have a vector. */
  #offerNearest(
    best: BestHits,
    segment: Segment,
    matches: Bits,
    scoreOf: (row: number) => number,
  ): Job<number> {
    const { order, nearest } = this.#task;
    const finalValueOf = this.#sortValues(segment, scoreOf);
    return this.#nearest!.search(segment, matches, (row, distance) => {
      const { bytes } = best;
      const finalValue = order === nearest!.distance ? distance : finalValueOf(row);
      best.offer({ ...hitOf(segment, row, scoreOf(row), distance), finalValue });
      this.#view.hold(best.bytes - bytes);
    });
  }

  *#offerAll(best: BestHits, segment: Segment, matches: Bits, scoreOf: (row: number) => number): Job {
    const { order, isDescending } = this.#task;
    const rows = isDescending ? rowsOf(matches).reverse() : rowsOf(matches);
    const isInDocument = order !== undefined && !isInColumn(order);
    const sortValueOf = this.#sortValues(segment, scoreOf);
    const rowsPerStep = isInDocument ? 1 : ROWS_PER_STEP;
    for (let first = 0; first < rows.length; first += rowsPerStep) {
      const { bytes } = best;
      offer(best, segment, rows.subarray(first, first + rowsPerStep), sortValueOf, scoreOf);
      this.#view.hold(best.bytes - bytes);
      yield isInDocument ? DOCUMENT_US : 0;
    }
  }

  #sortValues(segment: Segment, scoreOf: (row: number) => number): (row: number) => SortValue {
    const { order } = this.#task;
    if (order === undefined) return (row) => -scoreOf(row);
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
  sortValueOf: (row: number) => SortValue,
  scoreOf: (row: number) => number,
): void {
  const { isDescending } = best;
  for (let at = 0, { limit } = best; at < rows.length; at++) {
    const row = rows[at]!;
    const sortValue = sortValueOf(row);
    // A comparison with `undefined` is false.
    if (isDescending ? sortValue! < limit! : sortValue! > limit!) continue;
    if (!best.mayAccept(sortValue, segment.revisionOf(row))) continue;
    best.offer(hitOf(segment, row, scoreOf(row), sortValue));
    limit = best.limit;
  }
}

function hitOf(segment: Segment, row: number, score: number, sortValue: SortValue): Hit {
  const [key, shard, revision] = [segment.keyOf(row), segment.shardOf(row), segment.revisionOf(row)];
  return { key, shard, revision, score, sortValue };
}
