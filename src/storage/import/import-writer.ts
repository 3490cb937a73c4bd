/**
 * Writes the tables of all imports, one at a time, on the background thread. The imports share its memory:
 * about one memtable for the entries that they collect, and `WAITING_MAX` tables.
 */
import type { Background } from "../../env/env.ts";
import { FLUSH_JOB } from "../background-jobs.ts";
import type { FlushArgument } from "../compaction/flush-job.ts";
import { filePath } from "../files/file-names.ts";
import type { FileRemovals } from "../files/file-removals.ts";
import type { KeyRange } from "../key-range.ts";
import type { Catalog } from "../manifest/catalog.ts";
import { LEVELS, metaOf, type TableMeta } from "../manifest/manifest.ts";
import type { Memtable } from "../memtable/memtable.ts";
import { MemtablePool } from "../memtable/memtable-pool.ts";
import { isShortage } from "../storage-error.ts";
import type { StoreHealth } from "../store-health.ts";
import type { TableOptions, WrittenTable } from "../table/table-writer.ts";

/** One table is being written, and another is ready, so that the background thread is never idle. */
const WAITING_MAX = 2;

export interface ImportWriterHost {
  readonly background: Background;
  readonly directory: string;
  readonly catalog: Catalog;
  readonly health: StoreHealth;
  readonly removals: FileRemovals;
  /** The options of the last level, for a store that has `moreBytes` more than now. */
  table(moreBytes: number): TableOptions;
}

/** What the writer needs of an import. */
export interface WritingImport {
  readonly ranges: readonly KeyRange[];
  readonly onProgress: () => void;
  cancel(): void;
}

export class ImportWriter {
  readonly #host: ImportWriterHost;
  readonly #limits: { readonly tableBytes: number; readonly memtableBytes: number };
  /** The imports in progress, with the bytes of their finished tables. */
  readonly #imports = new Map<WritingImport, number>();
  /** Exists only while there are imports. */
  #pool: MemtablePool | undefined;
  #waiting = 0;
  #last: Promise<unknown> = Promise.resolve();

  constructor(
    host: ImportWriterHost,
    limits: { readonly tableBytes: number; readonly memtableBytes: number },
  ) {
    this.#host = host;
    this.#limits = limits;
  }

  /** The ranges of all imports in progress. */
  get ranges(): readonly KeyRange[] {
    return [...this.#imports.keys()].flatMap(({ ranges }) => ranges);
  }

  get isBusy(): boolean {
    return this.#waiting >= WAITING_MAX;
  }

  /** The size at which an import ends a table now. */
  get tableBytes(): number {
    return Math.min(this.#limits.tableBytes, this.#limits.memtableBytes / this.#imports.size);
  }

  join(pending: WritingImport): void {
    this.#imports.set(pending, 0);
  }

  leave(pending: WritingImport): void {
    this.#imports.delete(pending);
    if (this.#imports.size === 0) this.#pool = undefined;
  }

  newMemtable(): Memtable {
    const bytes = Math.min(this.#limits.tableBytes, this.#limits.memtableBytes);
    this.#pool ??= new MemtablePool(bytes + (bytes >> 2));
    return this.#pool.newMemtable();
  }

  /**
   * Resolves with the synced table, or with `undefined` if the import or the store has ended. Waits while the
   * disk is full.
   */
  write(
    pending: WritingImport,
    memtable: Memtable,
    sequence: Promise<number>,
  ): Promise<TableMeta | undefined> {
    this.#waiting++;
    const table = this.#last.then(async () => {
      const written = await this.#write(pending, memtable, await sequence);
      this.#host.health.endShortage("import");
      this.#waiting--;
      this.#pool?.retire(memtable);
      for (const { onProgress } of [...this.#imports.keys()]) onProgress();
      return written && metaOf(written, LEVELS - 1);
    });
    this.#last = table;
    return table;
  }

  /** Removes a result of `write` from the disk. */
  remove(table: Promise<TableMeta | undefined>): void {
    const { removals, directory } = this.#host;
    void table.then((meta) => meta && removals.remove(filePath(directory, meta.number, "table")));
  }

  /** Cancels all imports, and resolves when no table is being written. */
  async stop(): Promise<void> {
    for (const pending of [...this.#imports.keys()]) pending.cancel();
    await this.#last;
  }

  async #write(
    pending: WritingImport,
    memtable: Memtable,
    sequence: number,
  ): Promise<WrittenTable | undefined> {
    const { background, catalog, directory, health } = this.#host;
    while (this.#imports.has(pending) && health.refusal === undefined) {
      const argument: FlushArgument = {
        directory,
        fileNumber: catalog.newFileNumber(),
        memtable: memtable.share(),
        snapshots: [],
        now: 0,
        sequence,
        table: this.#host.table(this.#imports.get(pending)!),
      };
      try {
        const written = (await background.run(FLUSH_JOB, argument)) as WrittenTable;
        const bytes = this.#imports.get(pending);
        if (bytes !== undefined) this.#imports.set(pending, bytes + written.bytes);
        return written;
      } catch (error) {
        if (!isShortage(error)) health.fail(error);
        else if (!health.hasFreedFiles(error)) {
          health.reportShortage("import", error);
          await health.retryDelay();
        }
      }
    }
    return undefined;
  }
}
