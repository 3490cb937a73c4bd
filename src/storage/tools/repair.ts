/**
 * Carries out a repair plan. Nothing is destroyed: files that the repair replaces are kept in `lost/N` in the
 * store's directory.
 *
 * New tables are written first. Then the files to be removed are linked into `lost/N`. When that is durable,
 * the new manifest takes over in one step, with `CURRENT`. Finally the replaced files lose their old names.
 * If the power fails at any time, the repair is either done or can be started again.
 */
import { FileError, type FileSystem } from "../../env/env.ts";
import { compactTables } from "../compaction/compaction-job.ts";
import { flushMemtable } from "../compaction/flush-job.ts";
import { makeDurableDirectory } from "../files/durable-directory.ts";
import { CURRENT, fileName, filePath } from "../files/file-names.ts";
import { syncOrFail } from "../log/record-log.ts";
import { isAnchor } from "../log/wal-anchor.ts";
import { LSM_DEFAULTS, tableOptions } from "../lsm-options.ts";
import { ManifestWriter, metaOf, type TableMeta } from "../manifest/manifest.ts";
import { Memtable } from "../memtable/memtable.ts";
import type { WrittenTable } from "../table/table-writer.ts";
import { BATCH_HEADER_BYTES, type EncodedBatch } from "../write-batch.ts";
import { overlapGroups, type RepairPlan } from "./repair-plan.ts";
import { type SalvagedBatch, salvageLog } from "./salvage-log.ts";
import { salvageTable } from "./salvage-table.ts";

/** The folder for replaced files, in the store's directory. */
const LOST = "lost";
/** The level of merged tables: nothing is below them. */
const DEEPEST = 6;

export interface Repaired {
  /** The names of the replaced files (there may be none). */
  readonly moved: readonly string[];
  /** Number of tables written. */
  readonly written: number;
}

/**
 * Carries out the plan, and keeps the replaced files in the new folder `lost`. The batches in `corrections`
 * take effect together with the repair. Throws `FileError`; then the store is unchanged, or the repair can be
 * started again.
 */
export function repairStore(
  plan: RepairPlan,
  lost: string,
  corrections?: Iterable<EncodedBatch>,
): Promise<Repaired> {
  return new Repair(plan).run(lost, corrections);
}

/** The name of a new folder for the files that a repair in `directory` replaces. */
export function newLostFolder(fs: FileSystem, directory: string): string {
  const numbers = fs.list(`${directory}/${LOST}`).map(Number).filter(Number.isInteger);
  return `${directory}/${LOST}/${Math.max(0, ...numbers) + 1}`;
}

class Repair {
  readonly #fs: FileSystem;
  readonly #plan: RepairPlan;
  readonly #directory: string;
  /** Tables of the repaired store. */
  #tables: TableMeta[];
  /** File numbers that this repair has used. */
  readonly #written = new Set<number>();
  #nextFileNumber: number;
  #lastSequence: number;

  constructor(plan: RepairPlan) {
    this.#fs = plan.pages.fs;
    this.#plan = plan;
    this.#directory = plan.directory;
    this.#tables = [...plan.kept];
    this.#nextFileNumber = plan.nextFileNumber;
    this.#lastSequence = plan.lastSequence;
  }

  async run(lost: string, corrections: Iterable<EncodedBatch> | undefined): Promise<Repaired> {
    const fs = this.#fs;
    const directory = this.#directory;
    const { inventory, options, flushedBefore, pages } = this.#plan;
    const unreadable = pages.found.length;
    let moved: readonly string[];
    let linked: readonly string[];
    try {
      this.#salvageTables();
      if (this.#plan.merges) await this.#merge();
      if (this.#plan.replacesLog)
        await this.#write(salvageLog(fs, directory, inventory.logs, flushedBefore, options.afterDamage));
      await this.#write(
        Iterator.from(corrections ?? []).map(({ bytes, byteLength, count }) => ({
          operations: bytes.subarray(BATCH_HEADER_BYTES, byteLength),
          count,
        })),
      );
      // The plan has not named the keys of such a page.
      const further = pages.found[unreadable];
      if (further !== undefined) throw new FileError("EIO", `${further.what}; run the repair again`);
      await syncOrFail(fs.syncDirectory(directory), directory);
      moved = this.#leaving();
      // Corrections may delete readable entries of any table.
      const tables = corrections ? inventory.tables.map((number) => fileName(number, "table")) : [];
      linked = [...new Set([...moved, ...tables, ...(inventory.hasCurrent ? [CURRENT] : [])])];
      makeDurableDirectory(fs, lost);
      for (const name of linked) fs.link(`${directory}/${name}`, `${lost}/${name}`);
      await syncOrFail(fs.syncDirectory(lost), lost);
    } catch (error) {
      // The old manifest is still the current one, so the new tables are not needed.
      for (const number of this.#written) fs.remove(filePath(directory, number, "table"));
      throw error;
    }
    const number = this.#nextFileNumber++;
    const { flushedRecord } = this.#plan;
    const manifest = await ManifestWriter.create(fs, directory, number, {
      nextFileNumber: this.#nextFileNumber,
      lastSequence: this.#lastSequence,
      flushedRecord,
      tables: this.#tables,
    });
    manifest.close();
    for (const name of moved) fs.remove(`${directory}/${name}`);
    await syncOrFail(fs.syncDirectory(directory), directory);
    const written = this.#tables.filter((table) => this.#written.has(table.number)).length;
    return { moved: linked, written };
  }

  #salvageTables(): void {
    for (const { number, level } of this.#plan.salvaged) {
      const newNumber = this.#newNumber();
      const options = tableOptions(LSM_DEFAULTS, level);
      const { table } = salvageTable(this.#fs, this.#directory, number, newNumber, options);
      if (table !== undefined) this.#tables.push(metaOf(table, level));
    }
  }

  /** Moves all tables into the deepest level, merging those that overlap. */
  async #merge(): Promise<void> {
    const merged: TableMeta[] = [];
    for (const group of overlapGroups(this.#tables)) {
      if (group.length === 1) {
        merged.push({ ...group[0]!, level: DEEPEST });
        continue;
      }
      const bytes = group.reduce((sum, table) => sum + table.bytes, 0);
      const { tableBytes } = LSM_DEFAULTS;
      const outputs = Array.from({ length: Math.ceil((bytes * 1.25) / tableBytes) + 1 }, () =>
        this.#newNumber(),
      );
      const written = await compactTables(
        this.#fs,
        {
          directory: this.#directory,
          inputs: group.map(({ number }) => [number]),
          withRangeTombstones: group.filter((table) => table.rangeTombstones > 0).map(({ number }) => number),
          sharedBytes: 0,
          // Everything that a tombstone can hide is in the group.
          deeper: [],
          below: [],
          belowBytesMax: Number.POSITIVE_INFINITY,
          separate: [],
          isLastLevel: true,
          snapshots: [],
          now: 0,
          outputs,
          tableBytes,
          table: tableOptions(LSM_DEFAULTS, DEEPEST),
          stop: new Int32Array(new SharedArrayBuffer(4)),
        },
        async () => {},
      );
      for (const table of written) merged.push(metaOf(table, DEEPEST));
      // A table that was salvaged only for this merge is no longer needed.
      for (const { number } of group)
        if (this.#written.has(number)) this.#fs.remove(filePath(this.#directory, number, "table"));
    }
    this.#tables = merged;
  }

  /** Writes batches as tables of level 0, in order. */
  async #write(batches: Iterable<SalvagedBatch>): Promise<void> {
    const { memtableBytes } = LSM_DEFAULTS;
    let memtable = new Memtable(memtableBytes);
    for (const { operations, count } of batches) {
      memtable.insert(operations, 0, operations.length, count, this.#lastSequence + 1);
      this.#lastSequence += count;
      if (memtable.byteLength < memtableBytes) continue;
      this.#tables.push(metaOf(await this.#flush(memtable), 0));
      memtable = new Memtable(memtableBytes);
    }
    if (!memtable.isEmpty) this.#tables.push(metaOf(await this.#flush(memtable), 0));
  }

  #flush(memtable: Memtable): Promise<WrittenTable> {
    const argument = {
      directory: this.#directory,
      fileNumber: this.#newNumber(),
      memtable: memtable.share(),
      snapshots: [],
      now: 0,
      table: tableOptions(LSM_DEFAULTS, 0),
    };
    return flushMemtable(this.#fs, argument, () => Promise.resolve());
  }

  /** Files that are not part of the repaired store. */
  #leaving(): string[] {
    const { inventory, replacesLog } = this.#plan;
    const stays = new Set(this.#tables.map(({ number }) => number));
    return [
      ...inventory.tables.filter((number) => !stays.has(number)).map((number) => fileName(number, "table")),
      ...(replacesLog ? inventory.temporary.filter(isAnchor) : []),
      ...(replacesLog ? inventory.logs : []).map((number) => fileName(number, "wal")),
      ...inventory.manifests.map((number) => fileName(number, "manifest")),
    ];
  }

  #newNumber(): number {
    const number = this.#nextFileNumber++;
    this.#written.add(number);
    return number;
  }
}
