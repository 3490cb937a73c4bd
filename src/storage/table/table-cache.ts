import type { FileSystem } from "../../env/env.ts";
import { filePath } from "../files/file-names.ts";
import type { BlockCache } from "./block-cache.ts";
import type { DiskReads } from "./disk-reads.ts";
import { TableReader } from "./table-reader.ts";

/** What the cache needs from a `Table`. */
interface CachedTable {
  used: boolean;
  position: number;
  readonly pinned: boolean;
  closeReader(): void;
}

/**
 * After this many tables were opened without a shortage of file descriptors, the limit grows by one again.
 */
const OPENED_PER_GROWTH = 16;
/**
 * The share of the limit for tables whose opening waits for a fetch. Beyond it, opening a table waits for the
 * disk.
 */
const OPENING_SHARE = 1 / 4;

/**
 * Limits the number of open tables: each takes a file descriptor and memory for its top index. CLOCK (Corbató
 * 1968) chooses which table to close. A table that a cursor is in stays open, so cursors may exceed the
 * limit.
 *
 * When the process runs out of descriptors, the limit is halved, and then slowly grows back.
 */
export class TableCache {
  readonly #fs: FileSystem;
  readonly #remove: (path: string) => void;
  readonly #directory: string;
  readonly #blocks: BlockCache;
  readonly #disk: DiskReads | undefined;
  readonly #openTablesMax: number;
  /** The current limit. */
  #openTables: number;
  #openedSinceGrowth = 0;
  readonly #open: CachedTable[] = [];
  #hand = 0;

  /** `openTables`: maximum number of open tables. */
  constructor(
    fs: FileSystem,
    directory: string,
    blocks: BlockCache,
    openTables: number,
    remove: (path: string) => void = (path) => fs.remove(path),
    disk?: DiskReads,
  ) {
    this.#disk = disk;
    this.#fs = fs;
    this.#remove = remove;
    this.#directory = directory;
    this.#blocks = blocks;
    this.#openTablesMax = openTables;
    this.#openTables = openTables;
  }

  /** Whether `bytes` belong to a block that the cache has refused, and that the next read overwrites. */
  isTransient(bytes: Uint8Array): boolean {
    return this.#blocks.readBuffer.holds(bytes);
  }

  /** Number of open tables. */
  get size(): number {
    return this.#open.length;
  }

  /** Opens the file of table `number`. Throws `CORRUPT` or `FileError`. */
  open(number: number): TableReader {
    const disk = this.#disk;
    const mayWait = disk?.mayWait ?? true;
    if (disk !== undefined && disk.heldFiles >= this.#openTables * OPENING_SHARE) disk.mayWait = true;
    try {
      const path = filePath(this.#directory, number, "table");
      return TableReader.open(this.#fs, path, number, this.#blocks, 0, disk);
    } finally {
      if (disk !== undefined) disk.mayWait = mayWait;
    }
  }

  removeFile(number: number): void {
    this.#remove(filePath(this.#directory, number, "table"));
  }

  /** Closes unpinned tables until another one may be opened. */
  makeRoom(): void {
    this.#closeUntil(this.#openTables - 1 - (this.#disk?.heldFiles ?? 0));
  }

  /**
   * Closes half of the tables, because the process has too many files open. Returns false if none could be
   * closed.
   */
  closeHalf(): boolean {
    const before = this.#open.length;
    this.#closeUntil(before >> 1);
    this.#openTables = Math.max(1, this.#open.length);
    this.#openedSinceGrowth = 0;
    return this.#open.length < before;
  }

  #closeUntil(size: number): void {
    const open = this.#open;
    // Two rounds: the first one clears the flags of used tables.
    for (let steps = open.length * 2; steps > 0 && open.length > size; steps--) {
      if (this.#hand >= open.length) this.#hand = 0;
      const table = open[this.#hand]!;
      if (table.pinned || table.used) {
        table.used = false;
        this.#hand++;
      } else {
        this.forget(table);
        table.closeReader();
      }
    }
  }

  /** Called when a table was opened. */
  remember(table: CachedTable): void {
    table.position = this.#open.length;
    this.#open.push(table);
    if (this.#openTables === this.#openTablesMax || ++this.#openedSinceGrowth < OPENED_PER_GROWTH) return;
    this.#openedSinceGrowth = 0;
    this.#openTables++;
  }

  /** Called when a table is closed. */
  forget(table: CachedTable): void {
    const last = this.#open.pop()!;
    if (last !== table) {
      last.position = table.position;
      this.#open[table.position] = last;
    }
    table.position = -1;
  }
}
