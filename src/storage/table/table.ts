import { assert } from "../../lib/assert.ts";
import type { TableMeta } from "../manifest/manifest.ts";
import { FragmentedTombstones, NO_TOMBSTONES } from "../range-tombstones/fragmented-tombstones.ts";
import type { TableCache } from "./table-cache.ts";
import type { TableReader } from "./table-reader.ts";

/**
 * A table: an immutable, sorted file of entries (an SSTable), and the references to it. `table-format.ts`
 * shows the file format, `table-writer.ts` writes tables, `table-reader.ts` reads them.
 *
 * **Structure.** Entries are in data blocks of some kilobytes. Every few blocks, a partition follows with
 * their index and bloom filter. A lookup reads the top index (in memory), one partition and one data block;
 * the last two are usually in the block cache.
 *
 * **Open files.** A table is opened when it is first read. The table cache may close it again to limit the
 * number of open files. A cursor, which lives longer than one call, must `pin` the table.
 *
 * **References.** Each version of the levels that contains the table holds it. Once the manifest has durably
 * dropped the table, its file is removed with the last `release`.
 *
 * **Not here.** A table does not know which other tables are newer or older: see `levels.ts`.
 */
export class Table {
  /** Replaced when the table moves to another level, which is then the only change. */
  meta: TableMeta;
  /** Set by every use except the one that opens the table. Cleared by the table cache. */
  used = false;
  /** The table's index in the table cache. */
  position = -1;
  readonly #cache: TableCache;
  #reader: TableReader | undefined;
  #rangeTombstones: FragmentedTombstones | undefined;
  #holders = 0;
  #pins = 0;
  #dropped = false;

  /** Starts without a holder. */
  constructor(meta: TableMeta, cache: TableCache) {
    this.meta = meta;
    this.#cache = cache;
  }

  /** The reader, to be used before another table's reader is requested. Throws `CORRUPT` or `FileError`. */
  get reader(): TableReader {
    const reader = this.#reader;
    if (reader === undefined) return this.#open();
    this.used = true;
    return reader;
  }

  /**
   * The table's range tombstones. Kept in memory while the table is open. Throws `CORRUPT` or `FileError`.
   */
  get rangeTombstones(): FragmentedTombstones {
    if (this.meta.rangeTombstones === 0) return NO_TOMBSTONES;
    this.#rangeTombstones ??= FragmentedTombstones.of(this.reader.rangeTombstones());
    return this.#rangeTombstones;
  }

  /** The reader, kept open until `unpin`. Throws `CORRUPT` or `FileError`, and then does not pin. */
  pin(): TableReader {
    const { reader } = this;
    this.#pins++;
    return reader;
  }

  unpin(): void {
    assert(this.#pins > 0, `table ${this.meta.number} is unpinned more often than pinned`);
    this.#pins--;
  }

  get pinned(): boolean {
    return this.#pins > 0;
  }

  /** Keeps the file until `release`. */
  hold(): void {
    this.#holders++;
  }

  release(): void {
    assert(this.#holders > 0, `table ${this.meta.number} is released more often than held`);
    this.#holders--;
    if (this.#holders > 0) return;
    if (this.#reader !== undefined) {
      this.#cache.forget(this);
      this.closeReader();
    }
    if (this.#dropped) this.#cache.removeFile(this.meta.number);
  }

  /** Called when the manifest has durably dropped the table: the last `release` removes the file. */
  drop(): void {
    this.#dropped = true;
  }

  /** Called by the table cache. */
  closeReader(): void {
    this.#reader?.close();
    this.#reader = undefined;
    this.#rangeTombstones = undefined;
  }

  #open(): TableReader {
    assert(this.#holders > 0, `table ${this.meta.number} is read without a holder`);
    this.#cache.makeRoom();
    this.#reader = this.#cache.open(this.meta.number);
    this.used = false;
    this.#cache.remember(this);
    return this.#reader;
  }
}
