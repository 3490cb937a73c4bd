import type { CollectionHeader } from "./collection-header.ts";
import type { Page, PageOwner } from "./tree/page.ts";

/**
 * A collection as its last write has left it, with the pages that commands have decoded so far. A read
 * discards it when the command ends. The leader keeps it for the next write
 * (`src/replica/write/kept-collections.ts`), which then neither reads nor parses those pages.
 */
export class DecodedCollection implements PageOwner {
  header: CollectionHeader;
  /** The length of the stored header; 0 while the collection is new. */
  headerBytes = 0;
  root: Page;
  deadline: number;
  /** The revision of the last write. */
  revision: number;
  /** By number, without the root. */
  pages: Map<number, Page> | undefined = undefined;
  /** No page that `pages` lacks was written after this revision. */
  missingRevision: number;
  /**
   * Whether a command has edited a page and not saved it. If that command fails, the pages are damaged and
   * must be read again.
   */
  isEdited = false;
  /** Where the leader keeps the collection. */
  keptIn: Map<string, DecodedCollection> | undefined = undefined;
  name = "";

  constructor(header: CollectionHeader, root: Page, deadline: number, revision: number) {
    this.header = header;
    this.root = root;
    this.deadline = deadline;
    this.revision = revision;
    this.missingRevision = revision;
  }

  evict(page: Page): void {
    if (page === this.root) {
      if (this.keptIn?.get(this.name) === this) this.keptIn.delete(this.name);
    } else if (this.pages?.get(page.number) === page) {
      this.pages.delete(page.number);
      this.missingRevision = Math.max(this.missingRevision, page.revision);
    }
  }
}
