/**
 * An index is a list of segments. A segment has one row for each version of a document that it has received.
 * Rows are only appended: a write removes the document's row from the set of live rows, and adds a new row to
 * the last segment. So a query that has copied the live rows keeps its view while writes continue.
 *
 * For example, after `HSET book:1 year 1999` and `HSET book:1 year 2001`, the column `year` holds 1999 and
 * 2001, and only the second row is live.
 */
import { type ShardId, shardId } from "../../../protocol/ids.ts";
import { hasShard, type ShardRange } from "../../../protocol/shard-range.ts";
import { hasExpired } from "../../data/deadlines.ts";
import type { Job } from "../../time/background-work.ts";
import type { Charge } from "../../time/time-budget.ts";
import type { Definition, Field } from "../definition.ts";
import { type Content, type Document, EXCLUDED, InvalidDocument } from "../document.ts";
import { addRow, type Bits, deleteRow, grown, hasRow, rowsOf } from "./arrays.ts";
import { Dictionary } from "./dictionary.ts";
import { FieldColumn } from "./field-column.ts";

/** The memory of the objects of a segment, for each field. */
const COLUMN_BYTES = 1024;
/** The digest of a row whose document is invalid. */
const FAILED = -1;

const [REVISION, DEADLINE, DIGEST, VERSION_FACTS] = [0, 1, 2, 3];
const [KEY, SHARD, PLACE_FACTS] = [0, 1, 2];
const [LENGTH, COUNT_MAX, SCORE, RANKING_FACTS] = [0, 1, 2, 3];

export interface StoredKey {
  readonly key: Uint8Array;
  readonly shard: ShardId;
}

/** A segment as it was at one moment. */
export interface FrozenSegment {
  readonly segment: Segment;
  readonly live: Bits;
  /** The sum of `lengthOf` the live rows. */
  readonly length: number;
}

export class Segment {
  readonly columns: readonly FieldColumn[];
  readonly keys: Dictionary;
  rows = 0;
  /** The rows that are the latest of their key, and those among them whose document is valid. */
  currentRows = 0;
  liveRows = 0;
  /** The current rows whose document is invalid. */
  failedRows = 0;
  /** No current row has an earlier deadline. */
  firstDeadline = Number.POSITIVE_INFINITY;
  lastFailure: { readonly key: string; readonly message: string } | undefined;
  readonly #definition: Definition;
  #live: Bits = new Int32Array(0);
  /** For each key, one more than its current row, or 0. */
  #rowEnds = new Uint16Array(0);
  #versions = new Float64Array(0);
  #places = new Uint16Array(0);
  /** Stays empty if no row needs it. */
  #ranking = new Float32Array(0);
  /** The rows for which a field is among the `irregularFields` of the document. Most fields have none. */
  readonly #irregular = new Map<number, Bits>();
  #length = 0;
  #addedLength = 0;
  readonly #shards = { first: Number.POSITIVE_INFINITY, last: 0 };
  #sealedBytes: number | undefined;
  /** The result of `freeze` for all shards, until the next change. */
  #frozen: FrozenSegment | undefined;

  constructor(definition: Definition, seed: number) {
    this.#definition = definition;
    this.keys = new Dictionary(seed);
    this.columns = definition.fields.map((field) => new FieldColumn(field, seed));
  }

  get isSealed(): boolean {
    return this.#sealedBytes !== undefined;
  }

  /** Whether most of its rows, or most of its words, belong to earlier versions. */
  get isSparse(): boolean {
    return 2 * this.currentRows < this.rows || 2 * this.#length < this.#addedLength;
  }

  get bytes(): number {
    if (this.#sealedBytes !== undefined) return this.#sealedBytes;
    let bytes = this.keys.bytes + this.#live.byteLength + this.#rowEnds.byteLength;
    bytes += this.#versions.byteLength + this.#places.byteLength + this.#ranking.byteLength;
    for (const column of this.columns) bytes += COLUMN_BYTES + column.bytes;
    for (const bits of this.#irregular.values()) bytes += bits.byteLength;
    return bytes;
  }

  /**
   * Appends a row for a key that has no current one. An invalid document gets a row that is not live. For a
   * large document, this returns a job, which must finish before any other change of the segment.
   */
  add(
    { key, shard }: StoredKey,
    document: Document,
    content: Content | InvalidDocument,
    charge: Charge,
  ): Job | undefined {
    const row = this.rows++;
    const term = this.keys.add(key);
    this.#live = grown(this.#live, (row >> 5) + 1);
    this.#rowEnds = grown(this.#rowEnds, term + 1);
    this.#versions = grown(this.#versions, VERSION_FACTS * this.rows);
    this.#places = grown(this.#places, PLACE_FACTS * this.rows);
    this.#rowEnds[term] = row + 1;
    this.#places[PLACE_FACTS * row + KEY] = term;
    this.#places[PLACE_FACTS * row + SHARD] = shard;
    this.#shards.first = Math.min(this.#shards.first, shard);
    this.#shards.last = Math.max(this.#shards.last, shard);
    this.currentRows++;
    this.renew(row, document);
    if (content === EXCLUDED) return undefined;
    if (content instanceof InvalidDocument) {
      this.#versions[VERSION_FACTS * row + DIGEST] = FAILED;
      this.failedRows++;
      this.lastFailure = { key: this.keys.textOf(term), message: content.message };
      return undefined;
    }
    for (const field of document.irregularFields ?? []) {
      const bits = grown(this.#irregular.get(field) ?? new Int32Array(0), (row >> 5) + 1);
      addRow(bits, row);
      this.#irregular.set(field, bits);
    }
    const job = this.#addContent(row, content, charge);
    if (content.isLarge) return job;
    while (!job.next().done);
    return undefined;
  }

  /** The current row of a key, or -1. `hash` is the `Dictionary.hashOf` the key. */
  find(key: Uint8Array, hash: number): number {
    const term = this.keys.find(key, key.length, hash);
    return term === 0 ? -1 : this.#rowEnds[term]! - 1;
  }

  /** The rows among `within` that have one of the keys. Unlike `find`, this works for earlier moments too. */
  rowsWithKeys(keys: readonly Uint8Array[], within: Bits): Bits {
    const terms = new Set(keys.map((key) => this.keys.find(key)));
    const found = new Int32Array(within.length);
    for (const row of rowsOf(within))
      if (terms.has(this.#places[PLACE_FACTS * row + KEY]!)) addRow(found, row);
    return found;
  }

  isCurrent(row: number): boolean {
    return this.#rowEnds[this.#places[PLACE_FACTS * row + KEY]!] === row + 1;
  }

  hasContent(row: number, content: Content | InvalidDocument): boolean {
    return (
      !(content instanceof InvalidDocument) &&
      hasRow(this.#live, row) &&
      this.#versions[VERSION_FACTS * row + DIGEST] === content.digest
    );
  }

  /** Follows a write that has changed no indexed value. */
  renew(row: number, { revision, deadline }: Document): void {
    this.#versions[VERSION_FACTS * row + REVISION] = revision;
    this.#versions[VERSION_FACTS * row + DEADLINE] = deadline;
    if (deadline !== 0) this.firstDeadline = Math.min(this.firstDeadline, deadline);
  }

  remove(row: number): void {
    this.#rowEnds[this.#places[PLACE_FACTS * row + KEY]!] = 0;
    this.currentRows--;
    if (this.#versions[VERSION_FACTS * row + DIGEST] === FAILED) this.failedRows--;
    if (!hasRow(this.#live, row)) return;
    deleteRow(this.#live, row);
    this.#frozen = undefined;
    this.liveRows--;
    this.#length -= this.lengthOf(row);
  }

  /** Returns the keys whose deadline has passed. The caller must read them again. */
  takeDue(logMs: number): readonly StoredKey[] {
    const due: StoredKey[] = [];
    this.firstDeadline = Number.POSITIVE_INFINITY;
    for (let row = 0; row < this.rows; row++) {
      const deadline = this.#versions[VERSION_FACTS * row + DEADLINE]!;
      if (deadline === 0 || !this.isCurrent(row)) continue;
      if (hasExpired(deadline, logMs)) due.push(this.storedKeyOf(row));
      else this.firstDeadline = Math.min(this.firstDeadline, deadline);
    }
    return due;
  }

  /** Leaves out the rows of other shards than `shards`. */
  freeze(shards: ShardRange): FrozenSegment {
    this.#frozen ??= {
      segment: this,
      live: this.#live.slice(0, (this.rows + 31) >> 5),
      length: this.#length,
    };
    if (this.#shards.first >= shards.first && this.#shards.last < shards.end) return this.#frozen;
    const live = this.#frozen.live.slice();
    let length = this.#length;
    for (const row of rowsOf(live)) {
      if (hasShard(shards, this.shardOf(row))) continue;
      deleteRow(live, row);
      length -= this.lengthOf(row);
    }
    return { segment: this, live, length };
  }

  /** Frees the unused room. No `add` may follow. */
  seal(): void {
    this.keys.trim();
    for (const column of this.columns) column.trim();
    this.#versions = this.#versions.slice(0, VERSION_FACTS * this.rows);
    this.#places = this.#places.slice(0, PLACE_FACTS * this.rows);
    this.#ranking = this.#ranking.slice(0, RANKING_FACTS * this.rows);
    this.#sealedBytes = this.bytes;
  }

  /** The key as a byte string. */
  keyOf(row: number): string {
    return this.keys.textOf(this.#places[PLACE_FACTS * row + KEY]!);
  }

  shardOf(row: number): ShardId {
    return shardId(this.#places[PLACE_FACTS * row + SHARD]!);
  }

  storedKeyOf(row: number): StoredKey {
    return { key: this.keys.bytesOf(this.#places[PLACE_FACTS * row + KEY]!), shard: this.shardOf(row) };
  }

  revisionOf(row: number): number {
    return this.#versions[VERSION_FACTS * row + REVISION]!;
  }

  /** The rows whose reply for a numeric or sortable field is not the value in its column. */
  irregularRowsOf({ number }: Field): Bits | undefined {
    return this.#irregular.get(number);
  }

  /** See `WordCounts`, for these two. */
  lengthOf(row: number): number {
    return this.#ranking[RANKING_FACTS * row + LENGTH] ?? 0;
  }

  countMaxOf(row: number): number {
    return this.#ranking[RANKING_FACTS * row + COUNT_MAX] ?? 0;
  }

  /** The factor of the document's score. */
  scoreOf(row: number): number {
    const { scoreSource, defaultScore } = this.#definition;
    return scoreSource === undefined ? defaultScore : this.#ranking[RANKING_FACTS * row + SCORE]!;
  }

  *#addContent(number: number, { values, numbers, score, digest }: Content, charge: Charge): Job {
    const { stopWords, scoreSource } = this.#definition;
    const words = { position: 0, length: 0, countMax: 0 };
    const row = { number, words, stopWords, charge };
    for (const [field, column] of this.columns.entries()) {
      if (values[field]!.length === 0) continue;
      column.add(row, values[field]!, numbers[field]);
      if (column.terms !== undefined) yield* column.addTerms(row, values[field]!);
    }
    if (words.length > 0 || scoreSource !== undefined) {
      this.#ranking = grown(this.#ranking, RANKING_FACTS * this.rows);
      this.#ranking.set([words.length, words.countMax, score], RANKING_FACTS * number);
      this.#length += this.lengthOf(number);
      this.#addedLength += this.lengthOf(number);
    }
    this.#versions[VERSION_FACTS * number + DIGEST] = digest;
    addRow(this.#live, number);
    this.#frozen = undefined;
    this.liveRows++;
  }
}
