/**
 * Ranks the matches of a query. The statistics are those of one group's documents, at the moment of the view.
 */
import type { Job } from "../../time/background-work.ts";
import { type Bits, borrowNumbers, countRows, hasRow, isEmpty, returnNumbers } from "../segment/arrays.ts";
import type { PostingReader } from "../segment/postings.ts";
import type { FrozenSegment, Segment } from "../segment/segment.ts";
import type { Matcher } from "./matcher.ts";
import { hasTerms, type Query, type Terms } from "./query.ts";

export const SCORERS = ["BM25STD", "BM25", "TFIDF", "TFIDF.DOCNORM", "DOCSCORE"] as const;
export type ScorerName = (typeof SCORERS)[number];

/** The usual parameters of BM25 (Robertson and Zaragoza, "The Probabilistic Relevance Framework"). */
const [K1, B] = [1.2, 0.75];
const ROW_US = 0.01;

export interface Ranking {
  readonly scorer: ScorerName;
  readonly query: Query;
  /**
   * The terms that count: the words, and the tags if the query boosts one. Otherwise a filter by tags would
   * be ranked by statistics that change between two pages.
   */
  readonly scored: readonly Terms[];
}

export class Scorer {
  readonly #name: ScorerName;
  readonly #query: Query;
  /** For each term that counts, the number of documents that have it. */
  readonly #frequencies: Map<Terms, number>;
  #documents = 0;
  #length = 0;
  /** By row: how often the current word occurs. Those of the matches are 0 between two words. */
  readonly #counts = borrowNumbers();
  readonly #sums = borrowNumbers();

  constructor({ scorer: name, query, scored }: Ranking) {
    this.#name = name;
    this.#query = query;
    this.#frequencies = new Map(name === "DOCSCORE" ? [] : scored.map((terms) => [terms, 0]));
  }

  /** If not, a document's score is its own factor, and `count` is not needed. */
  get hasWords(): boolean {
    return this.#frequencies.size > 0;
  }

  /** Adds a segment to the statistics. Call it for all segments before `ranksOf`. */
  *count(matcher: Matcher, { live, length }: FrozenSegment): Job {
    this.#documents += countRows(live);
    this.#length += length;
    for (const [terms, frequency] of this.#frequencies)
      if (matcher.mayMatch(terms))
        this.#frequencies.set(terms, frequency + countRows(yield* matcher.match(terms, live)));
  }

  /**
   * Returns the negated scores by row, until the next call. Only those of `matches` are set, and `rows` lists
   * these.
   */
  *ranksOf(matcher: Matcher, matches: Bits, rows: Uint16Array): Job<Float64Array> {
    const sums = this.#sums;
    fillRows(sums, rows, this.hasWords ? 0 : 1);
    if (this.hasWords) {
      fillRows(this.#counts, rows, 0);
      yield* this.#add(sums, matcher, this.#query, matches, 1);
    }
    toRanks(sums, rows, matcher.segment);
    return sums;
  }

  close(): void {
    returnNumbers(this.#sums, this.#counts);
  }

  /** Adds the scores of `query` to `sums`, for the `rows` that match it. */
  *#add(sums: Float64Array, matcher: Matcher, query: Query, rows: Bits, weight: number): Job {
    if (!hasTerms(query, (terms) => this.#frequencies.has(terms))) return;
    if (query.kind === "terms") yield* this.#addTerms(sums, matcher, query, rows, weight);
    else if (query.kind === "weighted")
      yield* this.#add(sums, matcher, query.child, rows, weight * query.weight);
    else if (query.kind === "and")
      for (const child of query.children) yield* this.#add(sums, matcher, child, rows, weight);
    else if (query.kind === "or" || query.kind === "optional")
      for (const child of query.kind === "or" ? query.children : [query.child]) {
        const matching = child.kind === "terms" ? rows : yield* matcher.match(child, rows);
        if (!isEmpty(matching)) yield* this.#add(sums, matcher, child, matching, weight);
      }
  }

  *#addTerms(sums: Float64Array, matcher: Matcher, terms: Terms, rows: Bits, weight: number): Job {
    const frequency = this.#frequencies.get(terms)!;
    if (frequency === 0) return;
    const counted: number[] = [];
    yield* matcher.read(terms, (occurrences, field) => {
      if (field.weight > 0) countOccurrences(occurrences, rows, field.weight, this.#counts, counted);
    });
    this.#addCounted(sums, matcher.segment, counted, weight * this.#rarity(frequency));
    yield counted.length * ROW_US;
  }

  #addCounted(sums: Float64Array, segment: Segment, rows: readonly number[], factor: number): void {
    const counts = this.#counts;
    // An empty text matches with INDEXEMPTY, but has no length.
    const meanLength = this.#length / this.#documents || 1;
    for (let at = 0; at < rows.length; at++) {
      const row = rows[at]!;
      sums[row]! += factor * this.#relevance(counts[row]!, segment, row, meanLength);
      counts[row] = 0;
    }
  }

  /** The inverse document frequency. */
  #rarity(frequency: number): number {
    return this.#name === "BM25STD"
      ? Math.log(1 + (this.#documents - frequency + 0.5) / (frequency + 0.5))
      : Math.floor(Math.log2(1 + this.#documents / frequency));
  }

  #relevance(count: number, segment: Segment, row: number, meanLength: number): number {
    if (this.#name === "BM25STD")
      return (count * (K1 + 1)) / (count + K1 * (1 - B + (B * segment.lengthOf(row)) / meanLength));
    // Redis' older scorer of this name ignores the length of the document.
    if (this.#name === "BM25") return count / (count + (K1 * (1 + meanLength)) / 2);
    return count / ((this.#name === "TFIDF" ? segment.countMaxOf(row) : segment.lengthOf(row)) || 1);
  }
}

function fillRows(numbers: Float64Array, rows: Uint16Array, value: number): void {
  for (let at = 0; at < rows.length; at++) numbers[rows[at]!] = value;
}

/** Zero times an infinite weight or factor counts as 0, because NaN has no place in an order. */
function toRanks(sums: Float64Array, rows: Uint16Array, segment: Segment): void {
  for (let at = 0; at < rows.length; at++) {
    const row = rows[at]!;
    sums[row] = -(sums[row]! * segment.scoreOf(row) || 0);
  }
}

/** Adds `weight` to the count of each occurrence's row, and lists the rows whose count was 0. */
function countOccurrences(
  occurrence: PostingReader,
  rows: Bits,
  weight: number,
  counts: Float64Array,
  counted: number[],
): void {
  while (occurrence.next()) {
    const { row } = occurrence;
    if (!hasRow(rows, row)) continue;
    if (counts[row] === 0) counted.push(row);
    counts[row]! += weight;
  }
}
