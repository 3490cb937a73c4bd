import type { PageRow, SnapshotRow } from "../../../protocol/client/backup-rows.ts";
import type { KeyspaceId } from "../../../protocol/ids.ts";
import { BufferPool } from "../../data/buffer-pool.ts";
import { headerBytesOf, typeOf, usageOf } from "../../data/collection-header.ts";
import { overflowPageOf } from "../../data/tree/fields.ts";
import { Page, ROOT } from "../../data/tree/page.ts";

/** What a page of a tree refers to. */
interface Links {
  readonly height: number;
  readonly children: readonly number[];
  readonly overflows: readonly number[];
}

export interface CheckedCollection {
  readonly keyspace: KeyspaceId | undefined;
  readonly key: Uint8Array;
  readonly id: number;
}

interface Root extends CheckedCollection {
  readonly links: Links | undefined;
}

/** A longer page is an overflow page. */
const TREE_PAGE_BYTES_MAX = 64 * 1024;
const WORD_BITS = 30;
const PLAIN_LEAF: Links = { height: 0, children: [], overflows: [] };

/**
 * Checks that the collections in a snapshot have all their pages. Checksums do not show that if the pages
 * were missing when the file was written, and a node stops when it reads such a collection. The check keeps
 * the roots of one shard and the page numbers of one collection. A JSON document has no tree.
 */
export class PageCheck {
  readonly #onIncomplete: (collection: CheckedCollection) => void;
  readonly #buffers = new BufferPool();
  #shard: number | undefined;
  /** The collections whose pages have not been checked, by keyspace and id. */
  readonly #roots = new Map<string, Root>();
  #current = "";
  /**
   * The pages of the current collection. Only the tree tells which of them are overflow pages, whose links
   * mean nothing.
   */
  readonly #pages = new PageSet();
  readonly #plainLeaves = new PageSet();
  readonly #links = new Map<number, Links>();

  constructor(onIncomplete: (collection: CheckedCollection) => void) {
    this.#onIncomplete = onIncomplete;
  }

  /** The rows must come in the order of the snapshot. */
  add(row: SnapshotRow): void {
    if (row.shard !== this.#shard) this.finish();
    this.#shard = row.shard;
    if (row.kind === "page") this.#addPage(row);
    else if (row.isCollection && typeOf(row) !== "json") {
      const links = linksOf(this.#buffers, row.value.subarray(headerBytesOf(row.value)));
      if (links === PLAIN_LEAF) return;
      const { keyspace } = row;
      const { id } = usageOf(row.value);
      this.#roots.set(`${keyspace}/${id}`, { keyspace, key: new Uint8Array(row.key), id, links });
    }
  }

  /** Checks the remaining collections. */
  finish(): void {
    this.#check(this.#current);
    for (const name of this.#roots.keys()) this.#check(name);
  }

  #addPage({ keyspace, id, page, value }: PageRow): void {
    const name = `${keyspace}/${id}`;
    if (name !== this.#current) this.#check(this.#current);
    this.#current = name;
    this.#pages.add(page);
    const links = value.length > TREE_PAGE_BYTES_MAX ? undefined : linksOf(this.#buffers, value);
    if (links === PLAIN_LEAF) this.#plainLeaves.add(page);
    else if (links !== undefined) this.#links.set(page, links);
  }

  #check(name: string): void {
    const root = this.#roots.get(name);
    if (root !== undefined && !this.#isComplete(root.links, root.links?.height ?? 0))
      this.#onIncomplete(root);
    this.#roots.delete(name);
    this.#pages.clear();
    this.#plainLeaves.clear();
    this.#links.clear();
  }

  /** Takes each page that it visits, because a tree refers to a page only once. */
  #isComplete(links: Links | undefined, height: number): boolean {
    const pages = this.#pages;
    if (links?.height !== height || !links.overflows.every((number) => pages.has(number))) return false;
    return links.children.every((number) => {
      const child = this.#plainLeaves.has(number) ? PLAIN_LEAF : this.#links.get(number);
      return pages.delete(number) && this.#isComplete(child, height - 1);
    });
  }
}

/**
 * A sparse bitmap. A `Set` would take hundreds of megabytes for the pages of a collection of some gigabytes.
 */
class PageSet {
  readonly #words = new Map<number, number>();

  add(page: number): void {
    this.#words.set(wordOf(page), (this.#words.get(wordOf(page)) ?? 0) | bitOf(page));
  }

  has(page: number): boolean {
    return ((this.#words.get(wordOf(page)) ?? 0) & bitOf(page)) !== 0;
  }

  delete(page: number): boolean {
    if (!this.has(page)) return false;
    this.#words.set(wordOf(page), this.#words.get(wordOf(page))! ^ bitOf(page));
    return true;
  }

  clear(): void {
    this.#words.clear();
  }
}

const wordOf = (page: number): number => Math.floor(page / WORD_BITS);
const bitOf = (page: number): number => 1 << (page % WORD_BITS);

/** `undefined`: the bytes are not a page of a tree. */
function linksOf(buffers: BufferPool, bytes: Uint8Array): Links | undefined {
  buffers.reset();
  const page = Page.load(buffers, ROOT, bytes);
  if (page.size !== bytes.length) return undefined;
  const { height } = page;
  const children: number[] = [];
  const overflows: number[] = [];
  for (let item = 0; item < page.length; item++) {
    if (height > 0) children.push(page.childNumber(item));
    for (const at of [page.keyAt(item), page.valueAt(item)])
      if (page.isOverflow(at)) overflows.push(overflowPageOf(page, at));
  }
  if (height === 0 && overflows.length === 0) return PLAIN_LEAF;
  // A copy has no spare capacity.
  return { height, children: children.slice(), overflows: overflows.slice() };
}
