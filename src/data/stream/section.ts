import { nameOfBytes, prefixEnd } from "../../lib/bytes.ts";
import { copyBytes } from "../../lib/copy-bytes.ts";
import type { Cursor } from "../tree/cursor.ts";
import { type ItemTest, readField } from "../tree/fields.ts";
import type { Tree } from "../tree/tree.ts";
import { adjacentId, type StreamId } from "./id.ts";

/** The ranks from `from` up to `to`, which is excluded. */
export interface Span {
  readonly from: number;
  readonly to: number;
}

/**
 * The items of a stream's tree whose keys have one prefix. Methods take and return keys without it. Ranks are
 * those of the whole tree.
 */
export class Section {
  readonly #tree: Tree;
  readonly #prefix: Uint8Array;

  constructor(tree: Tree, prefix: Uint8Array) {
    this.#tree = tree;
    this.#prefix = prefix;
  }

  get size(): number {
    const { from, to } = this.all();
    return to - from;
  }

  has(key: Uint8Array): boolean {
    return this.#tree.has(this.#fullKey(key));
  }

  get(key: Uint8Array): Uint8Array | undefined {
    return this.#tree.get(this.#fullKey(key));
  }

  set(key: Uint8Array, value: Uint8Array, isLikelyLast = false): void {
    this.#tree.set(this.#fullKey(key), value, isLikelyLast);
  }

  /** Returns whether the key existed. */
  delete(key: Uint8Array): boolean {
    return this.#tree.delete(this.#fullKey(key));
  }

  /**
   * In a section whose keys are ids: deletes those from `start` to `end`, both included, unless `kept` has
   * their `nameOfBytes`.
   */
  deleteBetween(start: StreamId, end: StreamId, kept: ReadonlySet<string>): void {
    const { from, to } = this.between(start, end);
    const isDeleted: ItemTest = (pages, leaf, index) =>
      !kept.has(nameOfBytes(readField(pages, leaf, leaf.keyAt(index), this.#prefix.length)));
    if (kept.size === 0) this.#tree.removeRange(from, to);
    else this.#tree.removeSpans([from, to], isDeleted);
  }

  clear(): void {
    const { from, to } = this.all();
    this.#tree.removeRange(from, to);
  }

  all(): Span {
    return { from: this.#tree.rankOf(this.#prefix), to: this.#end() };
  }

  /** In a section whose keys are ids: the first `countMax` from `start` to `end`, both included. */
  between(start: StreamId, end: StreamId, countMax = Number.POSITIVE_INFINITY): Span {
    const from = this.rankOf(start);
    return { from, to: Math.max(from, Math.min(from + countMax, this.#rankAfter(end))) };
  }

  /** In a section whose keys are ids: the first `countMax` that are greater than `id`. */
  after(id: StreamId, countMax: number): Span {
    const from = this.#rankAfter(id);
    return { from, to: Math.min(from + countMax, this.#end()) };
  }

  rankOf(key: Uint8Array): number {
    return this.#tree.rankOf(this.#fullKey(key));
  }

  keyAt(rank: number): Uint8Array {
    return this.#tree.keyAt(rank, this.#prefix.length);
  }

  /** Pass the cursor to `keyOf`. */
  range({ from, to }: Span = this.all(), isReverse = false): Cursor {
    return this.#tree.range(from, to, isReverse);
  }

  keyOf(cursor: Cursor): Uint8Array {
    return cursor.key(this.#prefix.length);
  }

  #rankAfter(id: StreamId): number {
    const next = adjacentId(id, 1);
    return next === undefined ? this.#end() : this.rankOf(next);
  }

  #end(): number {
    const end = prefixEnd(this.#prefix);
    return end === undefined ? this.#tree.size : this.#tree.rankOf(end);
  }

  #fullKey(key: Uint8Array): Uint8Array {
    const prefix = this.#prefix;
    const fullKey = new Uint8Array(prefix.length + key.length);
    copyBytes(fullKey, 0, prefix, 0, prefix.length);
    copyBytes(fullKey, prefix.length, key, 0, key.length);
    return fullKey;
  }
}
