import type { PageRow, SnapshotRow } from "../../../protocol/client/backup-rows.ts";
import { quoteKey } from "../../../protocol/quote-key.ts";
import { newBuffer } from "../../data/buffer-pool.ts";
import { headerBytesOf, usageOf } from "../../data/collection-header.ts";
import { overflowPageOf } from "../../data/tree/fields.ts";
import { Page, ROOT } from "../../data/tree/page.ts";

/** What a page of a tree refers to. */
interface Links {
  readonly height: number;
  readonly children: readonly number[];
  readonly overflows: readonly number[];
}

interface Root {
  readonly key: Uint8Array;
  readonly links: Links | undefined;
}

/** A longer page is an overflow page. */
const TREE_PAGE_BYTES_MAX = 64 * 1024;
const PLAIN_LEAF: Links = { height: 0, children: [], overflows: [] };

/**
 * Checks that the collections in a snapshot have all their pages. Checksums do not show that if the pages were missing when the file was
 * written, and a node stops when it reads such a collection. The check keeps the roots of one shard and the page numbers of one collection.
 */
export class PageCheck {
  readonly #refuse: (finding: string) => never;
  #shard: number | undefined;
  /** The collections whose pages have not been checked, by keyspace and id. */
  readonly #roots = new Map<string, Root>();
  #current = "";
  /** The pages of the current collection. Only the tree tells which of them are overflow pages, whose links mean nothing. */
  readonly #pages = new Map<number, Links | undefined>();

  constructor(refuse: (finding: string) => never) {
    this.#refuse = refuse;
  }

  /** The rows must come in the order of the snapshot. */
  add(row: SnapshotRow): void {
    if (row.shard !== this.#shard) this.finish();
    this.#shard = row.shard;
    if (row.kind === "page") this.#addPage(row);
    else if (row.isCollection) {
      const links = linksOf(row.value.subarray(headerBytesOf(row.value)));
      if (links !== PLAIN_LEAF)
        this.#roots.set(`${row.keyspace}/${usageOf(row.value).id}`, { key: new Uint8Array(row.key), links });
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
    this.#pages.set(page, value.length > TREE_PAGE_BYTES_MAX ? undefined : linksOf(value));
  }

  #check(name: string): void {
    const root = this.#roots.get(name);
    if (root !== undefined && !this.#isComplete(root.links, root.links?.height ?? 0))
      this.#refuse(`lacks a valid page of the collection ${quoteKey(root.key)}`);
    this.#roots.delete(name);
    this.#pages.clear();
  }

  /** Takes each page that it visits, because a tree refers to a page only once. */
  #isComplete(links: Links | undefined, height: number): boolean {
    const pages = this.#pages;
    if (links?.height !== height || !links.overflows.every((number) => pages.has(number))) return false;
    return links.children.every((number) => {
      const child = pages.get(number);
      return pages.delete(number) && this.#isComplete(child, height - 1);
    });
  }
}

/** `undefined`: the bytes are not a page of a tree. */
function linksOf(bytes: Uint8Array): Links | undefined {
  const page = Page.load({ take: newBuffer }, ROOT, bytes);
  if (page.size !== bytes.length) return undefined;
  const { height } = page;
  const children: number[] = [];
  const overflows: number[] = [];
  for (let item = 0; item < page.length; item++) {
    if (height > 0) children.push(page.childNumber(item));
    for (const at of [page.keyAt(item), page.valueAt(item)])
      if (page.isOverflow(at)) overflows.push(overflowPageOf(page, at));
  }
  return height === 0 && overflows.length === 0 ? PLAIN_LEAF : { height, children, overflows };
}
