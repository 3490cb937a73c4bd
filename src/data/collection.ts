import { equalBytes } from "../lib/bytes.ts";
import {
  type CollectionHeader,
  type CollectionType,
  decodeHeader,
  emptyHeader,
  encodeMetadata,
  headerBytesOf,
  type PageUsage,
  pageBytesOf,
  typeOf,
} from "./collection-header.ts";
import { wrongType } from "./errors.ts";
import { NO_EVENT, type Transaction } from "./transaction.ts";
import { NO_BYTES, Page, ROOT } from "./tree/page.ts";
import { PageCache } from "./tree/page-cache.ts";
import { Tree } from "./tree/tree.ts";
import type { Work } from "./work-meter.ts";

/** Metadata up to this size is logged whole, which costs less than its edits. */
const WHOLE_BYTES_MAX = 160;
/** Each edit of the metadata repeats the key in the log. */
const ROOT_EDITS_MAX = 4;

/**
 * A hash, list, set, sorted set or stream during one command: a tree, and a few bytes of state. Changes reach the transaction only with
 * `save`. A command must not change one key through two objects.
 */
export class Collection {
  readonly type: CollectionType;
  readonly tree: Tree;
  /** See `CollectionHeader.state`. Replace the array to change it. */
  state: Uint8Array;
  readonly #transaction: Transaction;
  readonly #key: Uint8Array;
  readonly #deadline: number;
  readonly #pages: PageCache;
  /** The stored header; `undefined`: the collection is new. */
  #saved: { readonly bytes: number; readonly state: Uint8Array; readonly usage: PageUsage } | undefined;

  private constructor(
    transaction: Transaction,
    key: Uint8Array,
    { type, state, usage }: CollectionHeader,
    root: Page,
    deadline: number,
  ) {
    this.type = type;
    this.state = state;
    this.#transaction = transaction;
    this.#key = key;
    this.#deadline = deadline;
    this.#pages = new PageCache(transaction, transaction.scope.shardOf(key), usage);
    this.tree = new Tree(this.#pages, root);
  }

  /** `undefined`: the key does not exist. Throws `DataError` (WRONG_TYPE) if it has another type. */
  static open(transaction: Transaction, key: Uint8Array, type: CollectionType): Collection | undefined {
    const entry = transaction.get(key);
    if (entry === undefined) return undefined;
    if (typeOf(entry) !== type) throw wrongType();
    const { value, expiresAt } = entry;
    const headerBytes = headerBytesOf(value);
    const root = Page.load(transaction.buffers, ROOT, value, headerBytes);
    const collection = new Collection(transaction, key, decodeHeader(value), root, expiresAt);
    collection.#noteSaved(headerBytes);
    return collection;
  }

  /** An empty collection. `save` replaces whatever the key holds. */
  static create(transaction: Transaction, key: Uint8Array, type: CollectionType, deadline = 0): Collection {
    return new Collection(transaction, key, emptyHeader(type), Page.create(ROOT, 0, NO_BYTES), deadline);
  }

  /** The estimated size of the items. */
  get bytes(): number {
    return this.tree.root.size + pageBytesOf(this.#pages.usage);
  }

  get work(): Work {
    return this.#transaction.work;
  }

  /** Keeps at most this many unchanged pages in memory. */
  limitCache(pagesMax: number): void {
    this.#pages.cleanPagesMax = pagesMax;
  }

  /**
   * Writes the changes, and reports `event`. As in Redis, an empty collection other than a stream is deleted, with the event `del`; a new
   * one then reports nothing else. Call it at most once after the collection has become empty.
   */
  save(event: string): void {
    this.#pages.save();
    if (this.tree.root.length === 0 && this.type !== "stream") this.#delete(event);
    else this.#saveMetadata(event);
  }

  #delete(event: string): void {
    const transaction = this.#transaction;
    const isNew = this.#saved === undefined;
    if (isNew && transaction.get(this.#key) === undefined) return;
    if (!isNew) transaction.notify(this.#key, event);
    // The pages of an emptied collection were deleted one by one.
    transaction.delete(this.#key, "del", !isNew);
  }

  #saveMetadata(event: string): void {
    const { type, state } = this;
    const { root } = this.tree;
    const transaction = this.#transaction;
    const key = this.#key;
    const saved = this.#saved;
    const { usage } = this.#pages;
    const { edits } = root;
    root.edits = [];
    if (
      saved === undefined ||
      edits === undefined ||
      edits.length > ROOT_EDITS_MAX ||
      root.size <= WHOLE_BYTES_MAX
    ) {
      const metadata = encodeMetadata({ type, state, usage }, root.copy());
      transaction.putCollection(key, metadata, this.#deadline, event);
      this.#noteSaved(headerBytesOf(metadata));
      return;
    }
    let unreported = event;
    for (const { offset, length, value } of edits) {
      transaction.splice(key, saved.bytes + offset, length, value, unreported);
      unreported = NO_EVENT;
    }
    // Each change must write the key, because that gives it a new revision.
    if (edits.length > 0 && isSameUsage(saved.usage, usage) && equalBytes(saved.state, state)) return;
    const header = encodeMetadata({ type, state, usage }, NO_BYTES);
    transaction.splice(key, 0, saved.bytes, header, unreported);
    this.#noteSaved(header.length);
  }

  #noteSaved(bytes: number): void {
    const { id, nextPage, treePages, overflowBytes } = this.#pages.usage;
    this.#saved = { bytes, state: this.state, usage: { id, nextPage, treePages, overflowBytes } };
  }
}

function isSameUsage(a: PageUsage, b: PageUsage): boolean {
  return a.nextPage === b.nextPage && a.treePages === b.treePages && a.overflowBytes === b.overflowBytes;
}
