/**
 * Ranks the matches of a query. The statistics are those of one group's documents, at the moment of the view.
 */
import type { Job } from "../../time/background-work.ts";
import { type Bits, borrowNumbers, countRows, hasRow, isEmpty, returnNumbers } from "../segment/arrays.ts";
import type { FrozenSegment, Segment } from "../segment/segment.ts";
import { type Matcher, wordsIn } from "./matcher.ts";
import { hasWords, type Query, type Terms } from "./query.ts";

export const SCORERS = ["BM25STD", "BM25", "TFIDF", "TFIDF.DOCNORM", "DOCSCORE"] as const;
export type ScorerName = (typeof SCORERS)[number];

/** The usual parameters of BM25 (Robertson and Zaragoza, "The Probabilistic Relevance Framework"). */
const [K1, B] = [1.2, 0.75];
const ROW_US = 0.01;

export class Scorer {
  readonly #name: ScorerName;
  readonly #query: Query;
  /** For each word of the query, the number of documents that have it. */
  readonly #frequencies: Map<Terms, number>;
  #documents = 0;
  #length = 0;
  /** By row: how often the current word occurs. All are 0 between two words. */
  #counts: Float64Array | undefined;
  #sums: Float64Array | undefined;

  constructor(name: ScorerName, query: Query) {
    this.#name = name;
    this.#query = query;
    this.#frequencies = new Map(name === "DOCSCORE" ? [] : wordsIn(query).map((terms) => [terms, 0]));
  }

  /** If not, a document's score is its own factor, and `count` is not needed. */
  get hasWords(): boolean {
    return this.#frequencies.size > 0;
  }

  /** Adds a segment to the statistics. Call it for all segments before `scoresOf`. */
  *count(matcher: Matcher, { live, length }: FrozenSegment): Job {
    this.#documents += countRows(live);
    this.#length += length;
    for (const [terms, frequency] of this.#frequencies)
      if (matcher.mayMatch(terms))
        this.#frequencies.set(terms, frequency + countRows(yield* matcher.match(terms, live)));
  }

  /** Returns a function that gives the score of each row among `matches`, until the next call. */
  *scoresOf(matcher: Matcher, matches: Bits): Job<(row: number) => number> {
    const { segment } = matcher;
    if (!this.hasWords) return (row) => segment.scoreOf(row);
    this.#counts ??= borrowNumbers().fill(0);
    this.#sums ??= borrowNumbers();
    const sums = this.#sums;
    sums.fill(0, 0, 32 * matches.length);
    yield* this.#add(sums, matcher, this.#query, matches, 1);
    return (row) => sums[row]! * segment.scoreOf(row);
  }

  close(): void {
    if (this.#sums !== undefined) returnNumbers(this.#sums, this.#counts!);
  }

  /** Adds the scores of `query` to `sums`, for the `rows` that match it. */
  *#add(sums: Float64Array, matcher: Matcher, query: Query, rows: Bits, weight: number): Job {
    if (!hasWords(query)) return;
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
    const counts = this.#counts!;
    const counted: number[] = [];
    yield* matcher.read(terms, (occurrence, field) => {
      while (field.weight > 0 && occurrence.next()) {
        if (!hasRow(rows, occurrence.row)) continue;
        if (counts[occurrence.row] === 0) counted.push(occurrence.row);
        counts[occurrence.row]! += field.weight;
      }
    });
    this.#addCounted(sums, matcher.segment, counted, weight * this.#rarity(frequency));
    yield counted.length * ROW_US;
  }

  #addCounted(sums: Float64Array, segment: Segment, rows: readonly number[], factor: number): void {
    const counts = this.#counts!;
    for (const row of rows) {
      sums[row]! += factor * this.#relevance(counts[row]!, segment, row);
      counts[row] = 0;
    }
  }

  /** The inverse document frequency. */
  #rarity(frequency: number): number {
    return this.#name === "BM25STD"
      ? Math.log(1 + (this.#documents - frequency + 0.5) / (frequency + 0.5))
      : Math.floor(Math.log2(1 + this.#documents / frequency));
  }

  #relevance(count: number, segment: Segment, row: number): number {
    const meanLength = this.#length / this.#documents;
    if (this.#name === "BM25STD")
      return (count * (K1 + 1)) / (count + K1 * (1 - B + (B * segment.lengthOf(row)) / meanLength));
    // Redis' older scorer of this name ignores the length of the document.
    if (this.#name === "BM25") return count / (count + (K1 * (1 + meanLength)) / 2);
    return count / (this.#name === "TFIDF" ? segment.countMaxOf(row) : segment.lengthOf(row));
  }
}
