/**
 * Adds sorted data to the last level, so that it passes neither the store's memtable nor compactions
 * (RocksDB: `IngestExternalFile`). `docs/internals/decisions/raft.md#snapshots` has the reasons.
 *
 * 1. The caller adds key ranges in which the store holds nothing, and writes their entries in order. The
 *    store flushes its memtable, and reserves one sequence number for all entries.
 * 2. The background thread writes tables (`import-writer.ts`). The manifest does not name them yet, so a
 *    crash or `cancel` leaves no data behind.
 * 3. Meanwhile the compactor splits each table of the last level that reaches across one of the ranges.
 * 4. Between two compactions, one manifest edit adds all tables.
 *
 * **Example.** The last level has one table, with the keys `a1` and `c1`. An import of [`b`, `c`) splits that
 * table in two, and puts its own tables between them.
 */
import { assert } from "../../lib/assert.ts";
import { compareBytes } from "../../lib/bytes.ts";
import { JobStopped } from "../compaction/job-control.ts";
import type { TableImport, WriteBatch } from "../engine.ts";
import { containsKey, endsBefore, type KeyRange, rangeBetween } from "../key-range.ts";
import type { TableMeta } from "../manifest/manifest.ts";
import type { Memtable } from "../memtable/memtable.ts";
import type { StoreHealth } from "../store-health.ts";
import { BATCH_HEADER_BYTES, encodedBatch } from "../write-batch.ts";
import type { ImportWriter, WritingImport } from "./import-writer.ts";

export interface ImportHost {
  readonly health: StoreHealth;
  readonly writer: ImportWriter;
  /** Whether no memtable or table has an entry or a tombstone in the range, and no compaction is blocked. */
  mayImport(range: KeyRange): boolean;
  /** Seals the memtable, and resolves after its flush, with a sequence number between it and the next one. */
  reserveSequence(): Promise<number>;
  /** Called when a range was added, which a table of the last level may reach across. */
  rangeAdded(): void;
  /** See `Compactor.whenClear`. */
  whenClear(ranges: readonly KeyRange[], commit: () => Promise<void>): Promise<void>;
  /** Adds the tables to the store, durably. */
  commit(tables: readonly TableMeta[]): Promise<void>;
  /** Writes range tombstones to the store's memtable. */
  deleteRanges(ranges: readonly KeyRange[]): void;
}

export class PendingImport implements TableImport, WritingImport {
  /** Ascending. `cancel` empties the array, so that the compactor splits no more tables for this import. */
  readonly ranges: KeyRange[] = [];
  readonly onProgress: () => void;
  readonly #host: ImportHost;
  #state: "writing" | "committing" | "ended" = "writing";
  /** Carries the entries of the next table to the background thread. No reader sees it. */
  #memtable: Memtable | undefined;
  #bytes = 0;
  /** The sequence number of all entries. It is 0 if the store has ended before it was reserved. */
  #sequence: Promise<number> | undefined;
  /** In key order. A table is `undefined` if the import or the store ended before the table was written. */
  readonly #tables: Promise<TableMeta | undefined>[] = [];

  constructor(host: ImportHost, onProgress: () => void) {
    this.#host = host;
    this.onProgress = onProgress;
    host.writer.join(this);
  }

  get isBusy(): boolean {
    return this.#host.writer.isBusy;
  }

  addRange(gte: Uint8Array, lt: Uint8Array): boolean {
    this.#checkWriting();
    const last = this.ranges.at(-1);
    assert(compareBytes(gte, lt) < 0, "the range of an import is empty");
    assert(last === undefined || endsBefore(last, gte), "the ranges of an import must ascend");
    const range = rangeBetween(gte.slice(), lt.slice());
    if (!this.#host.mayImport(range)) return false;
    this.#endTable();
    this.ranges.push(range);
    this.#sequence ??= this.#host.reserveSequence().catch(() => 0);
    this.#host.rangeAdded();
    return true;
  }

  write(batch: WriteBatch): void {
    this.#checkWriting();
    const { bytes, byteLength, count } = encodedBatch(batch);
    if (count === 0) return;
    const { writer } = this.#host;
    this.#memtable ??= writer.newMemtable();
    this.#memtable.insert(bytes, BATCH_HEADER_BYTES, byteLength, count, 1, -1);
    this.#bytes += byteLength;
    if (this.#bytes >= writer.tableBytes) this.#endTable();
  }

  async finish(): Promise<void> {
    this.#checkWriting();
    const host = this.#host;
    this.#endTable();
    try {
      const written = await Promise.all(this.#tables);
      this.#checkWriting();
      const tables = written as TableMeta[];
      this.#checkOrder(tables);
      await host.whenClear(this.ranges, async () => {
        if (this.#state !== "writing") return;
        this.#state = "committing";
        // Otherwise the compactor would find the new tables in these ranges, and split them.
        host.writer.leave(this);
        await host.commit(tables);
      });
      if (this.#state !== "committing") throw cancelled();
    } catch (error) {
      this.cancel();
      throw error;
    }
    this.#end();
  }

  cancel(): void {
    const host = this.#host;
    if (this.#state === "writing") for (const table of this.#tables) host.writer.remove(table);
    // The manifest edit cannot be taken back, and a failed one may still be durable. So the files stay.
    else if (this.#state === "committing" && host.health.refusal === undefined)
      host.deleteRanges(this.ranges);
    this.#end();
  }

  #end(): void {
    this.#state = "ended";
    this.#memtable = undefined;
    this.ranges.length = 0;
    this.#host.writer.leave(this);
  }

  #endTable(): void {
    if (this.#memtable === undefined) return;
    this.#tables.push(this.#host.writer.write(this, this.#memtable, this.#sequence!));
    this.#memtable = undefined;
    this.#bytes = 0;
  }

  #checkWriting(): void {
    const { refusal } = this.#host.health;
    if (refusal !== undefined) throw refusal;
    if (this.#state !== "writing") throw cancelled();
  }

  /** A table out of place would make the last level overlap, and the manifest would store that. */
  #checkOrder(tables: readonly TableMeta[]): void {
    let at = 0;
    for (const [index, { smallestKey, largestKey }] of tables.entries()) {
      while (at < this.ranges.length && endsBefore(this.ranges[at]!, smallestKey)) at++;
      const range = this.ranges[at];
      assert(
        range !== undefined && containsKey(range, smallestKey) && containsKey(range, largestKey),
        "an import has a key outside of its ranges",
      );
      assert(index === 0 || endsBefore(tables[index - 1]!, smallestKey), "the keys of an import must ascend");
    }
  }
}

function cancelled(): JobStopped {
  return new JobStopped("the import was cancelled");
}
