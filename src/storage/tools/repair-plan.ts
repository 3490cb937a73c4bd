/**
 * Plans the repair of a damaged store: what must be done so that it opens again, and what is lost. It reads
 * the whole store and changes nothing.
 *
 * If the manifest is readable, each damaged table is replaced by its readable entries, at the same level.
 * Otherwise only the tables are known, but not their levels, which say which of two tables has the newer
 * versions of a key. So tables that overlap are then merged by the sequence numbers of their entries.
 */
import type { FileSystem } from "../../env/env.ts";
import { counted } from "../../lib/counted.ts";
import { CURRENT, fileName, filePath } from "../files/file-names.ts";
import { byStart, overlap, rangeOf } from "../key-range.ts";
import { WAL_MAGIC } from "../log/wal-files.ts";
import { surveyWal } from "../log/wal-recovery.ts";
import { type ManifestState, metaOf, readManifest, type TableMeta } from "../manifest/manifest.ts";
import { corrupt, StorageError } from "../storage-error.ts";
import type { TableProperties } from "../table/table-format.ts";
import { entriesOf } from "./data-block.ts";
import { surveyLog } from "./log-survey.ts";
import { type KeyInterval, type LostRange, lostIntervals, showBounds, wholeTable } from "./lost-ranges.ts";
import { type ManifestSurvey, surveyManifests } from "./manifest-survey.ts";
import { showBytes, showSize } from "./printable.ts";
import type { Problem } from "./problem.ts";
import { type LogSalvage, salvageLog } from "./salvage-log.ts";
import { attempt, surveyTable } from "./table-survey.ts";
import { UnreadablePages } from "./unreadable-pages.ts";
import { type Inventory, inventoryOf, missingCurrent, missingText, type Progress } from "./verify.ts";
import { verifyTable } from "./verify-table.ts";

export interface RepairOptions {
  /** Also use the log's batches behind the first damage. */
  readonly afterDamage: boolean;
}

export interface RepairPlan {
  readonly directory: string;
  /** Problems that keep the store from being opened or read. Empty: nothing to repair. */
  readonly problems: readonly Problem[];
  /** What the repair will do, one sentence each. */
  readonly steps: readonly string[];
  /** What is lost, and what is uncertain, one sentence each. */
  readonly losses: readonly string[];
  readonly lostRanges: readonly LostRange[];

  /** The repair must read the files as the plan has read them. */
  readonly pages: UnreadablePages;
  readonly inventory: Inventory;
  readonly options: RepairOptions;
  /** Tables that stay as they are. */
  readonly kept: readonly TableMeta[];
  /** Tables to replace by their readable entries, and their levels. */
  readonly salvaged: readonly { readonly number: number; readonly level: number }[];
  /** The levels are unknown: tables that overlap are merged. */
  readonly merges: boolean;
  /** The readable part of the log is written to tables, and a new log begins. */
  readonly replacesLog: boolean;
  readonly nextFileNumber: number;
  readonly lastSequence: number;
  /** The last log record that is in tables, before and after the repair. */
  readonly flushedBefore: number;
  readonly flushedRecord: number;
}

/** Reads the whole store in `directory` and plans its repair. Throws `FileError` and `NEWER`. */
export function planRepair(
  fs: FileSystem,
  directory: string,
  options: RepairOptions,
  progress: Progress,
): RepairPlan {
  return new Planning(fs, directory, options, progress).plan();
}

class Planning {
  readonly #pages: UnreadablePages;
  readonly #fs: FileSystem;
  readonly #directory: string;
  readonly #options: RepairOptions;
  readonly #progress: Progress;
  readonly #inventory: Inventory;
  readonly #problems: Problem[] = [];
  readonly #steps: string[] = [];
  readonly #losses: string[] = [];
  readonly #lostRanges: LostRange[] = [];
  readonly #kept: TableMeta[] = [];
  readonly #salvaged: { number: number; level: number }[] = [];
  #lastSequence = 0;

  constructor(fs: FileSystem, directory: string, options: RepairOptions, progress: Progress) {
    this.#pages = new UnreadablePages(fs);
    this.#fs = this.#pages.fs;
    this.#directory = directory;
    this.#options = options;
    this.#progress = progress;
    this.#inventory = inventoryOf(fs, directory);
  }

  plan(): RepairPlan {
    const { tables, logs, manifests } = this.#inventory;
    const paths = [
      ...tables.map((number) => filePath(this.#directory, number, "table")),
      ...logs.map((number) => filePath(this.#directory, number, "wal")),
    ];
    this.#progress.begin(paths.reduce((sum, path) => sum + this.#size(path), 0));
    const survey = surveyManifests(this.#fs, this.#directory, manifests);
    const state = this.#state(survey);
    const flushedRecord = state?.flushedRecord ?? Math.max(survey.flushedRecord, this.#firstRecord() - 1);
    this.#lastSequence = Math.max(state?.lastSequence ?? 0, survey.lastSequence);
    if (state === undefined) this.#planWithoutManifest(survey);
    else this.#planTables(state);
    const salvage = this.#planLog(flushedRecord, state !== undefined);
    const numbers = [...tables, ...logs, ...manifests].map((number) => number + 1);
    return {
      directory: this.#directory,
      problems: [...this.#pages.found, ...this.#problems],
      steps: this.#steps,
      losses: this.#losses,
      lostRanges: this.#lostRanges,
      pages: this.#pages,
      inventory: this.#inventory,
      options: this.#options,
      kept: this.#kept,
      salvaged: this.#salvaged,
      merges: state === undefined,
      replacesLog: salvage !== undefined,
      nextFileNumber: Math.max(1, survey.nextFileNumber, state?.nextFileNumber ?? 0, ...numbers),
      lastSequence: this.#lastSequence,
      flushedBefore: flushedRecord,
      flushedRecord: salvage?.highest ?? flushedRecord,
    };
  }

  /** The store's tables, if they can be determined. */
  #state(survey: ManifestSurvey): ManifestState | undefined {
    const { tables } = this.#inventory;
    let problem: Problem;
    try {
      const state = readManifest(this.#fs, this.#directory);
      // An unreadable last edit looks like one that a crash has interrupted.
      const [unreadable] = this.#pages.found;
      if (unreadable !== undefined) throw corrupt(unreadable.path, unreadable.offset, "edits may be lost");
      if (state !== undefined) return this.#trusted(state);
      throw missingCurrent(this.#fs, this.#directory);
    } catch (error) {
      if (!(error instanceof StorageError) || error.damage === undefined) throw error;
      problem = error.damage;
    }
    this.#problems.push(problem);
    // Use another manifest only if it describes exactly the tables in the directory. Otherwise it may be an
    // older one.
    const { state } = survey;
    if (state === undefined || state.tables.length !== tables.length) return undefined;
    if (!state.tables.every(({ number }) => tables.includes(number))) return undefined;
    this.#steps.push(
      "uses the manifest found in the directory, which describes exactly the tables found there",
    );
    return this.#trusted(state);
  }

  /** Returns `state`, unless it does not fit the tables in the directory. */
  #trusted(state: ManifestState): ManifestState | undefined {
    const { tables: present } = this.#inventory;
    const missing = state.tables.filter(({ number }) => !present.includes(number));
    // If some tables are missing and unknown ones exist, the manifest's last edits may be lost.
    if (
      missing.length > 0 &&
      present.some((number) => state.tables.every((table) => table.number !== number))
    ) {
      for (const meta of missing)
        this.#problems.push({ path: this.#directory, offset: 0, what: missingText(meta) });
      this.#losses.push(
        "The manifest names missing tables, and there are tables that it does not name. These may have replaced the missing ones, if the manifest's last edits are lost. So the repair uses all tables in the directory.",
      );
      return undefined;
    }
    for (const [level, tables] of Map.groupBy(state.tables, (table) => table.level)) {
      const sorted = tables.toSorted(byStart);
      for (let i = 1; level > 0 && i < sorted.length; i++) {
        if (!overlap(sorted[i - 1]!, sorted[i]!)) continue;
        const what = `tables ${sorted[i - 1]!.number} and ${sorted[i]!.number} of level ${level} overlap`;
        this.#problems.push({ path: `${this.#directory}/${CURRENT}`, offset: 0, what });
        return undefined;
      }
    }
    return state;
  }

  #planTables(state: ManifestState): void {
    const present = new Set(this.#inventory.tables);
    for (const meta of state.tables) {
      if (!present.has(meta.number)) {
        this.#lose([wholeTable(meta)], meta, state.tables);
        this.#problems.push({ path: this.#directory, offset: 0, what: missingText(meta) });
        this.#losses.push(`${missingText(meta)}; its keys ${OLDER}`);
        this.#steps.push(`${fileName(meta.number, "table")}: removed from the manifest`);
        continue;
      }
      if (this.#isFine(meta.number, meta)) this.#kept.push(meta);
      else this.#salvage(meta.number, meta, state.tables);
    }
  }

  #planWithoutManifest(survey: ManifestSurvey): void {
    if (this.#inventory.tables.length === 0) {
      this.#steps.push("makes a new manifest without tables");
      this.#losses.push("No table is left, so every key is lost unless the log still has it.");
      return;
    }
    const dead = this.#inventory.tables.filter((number) => survey.removed.has(number));
    const tables = this.#inventory.tables.filter((number) => !survey.removed.has(number));
    for (const number of tables) {
      const properties = this.#isFine(number, undefined) ? this.#propertiesOf(number) : undefined;
      if (properties === undefined) this.#salvage(number, undefined, []);
      else {
        const bytes = this.#size(filePath(this.#directory, number, "table"));
        this.#kept.push(metaOf({ ...properties, number, bytes }, 0));
        this.#lastSequence = Math.max(this.#lastSequence, properties.largestSequence);
      }
    }
    const groups = overlapGroups(this.#kept).filter((group) => group.length > 1);
    const bytes = groups.flat().reduce((sum, table) => sum + table.bytes, 0);
    this.#steps.push(
      `makes a new manifest from the tables in the directory (${tables.length}), and merges those that overlap (${showSize(bytes)}), which temporarily needs the same space again`,
    );
    if (dead.length > 0)
      this.#steps.push(
        `leaves out ${counted(dead.length, "table")} that an earlier manifest edit had removed: ${dead.map((n) => fileName(n, "table")).join(", ")}`,
      );
    this.#losses.push(
      survey.edits === 0
        ? "The manifest can't be read at all. If tables are missing, any key may be lost or have an older value."
        : `Only ${counted(survey.edits, "edit")} of the manifests can be read. If the others added tables that are now missing, any key may be lost or have an older value.`,
      "A table that a compaction had replaced may still have its file, and then counts as part of the store: deleted keys may reappear, but overwritten values do not.",
      "Log batches that were already in tables are applied again. That only matters for keys that were also written without the log (`wal: false`): they may revert to an older value.",
    );
  }

  /** Whether a table can stay as it is. Records its problems otherwise. */
  #isFine(number: number, meta: TableMeta | undefined): boolean {
    const path = filePath(this.#directory, number, "table");
    const { problems } = verifyTable(this.#fs, path, number, meta, (bytes) => this.#progress.advance(bytes));
    const size = this.#size(path);
    const isWhole = meta === undefined || meta.bytes === size;
    this.#problems.push(...problems);
    if (!isWhole && problems.length === 0)
      this.#problems.push({
        path,
        offset: size,
        what: `the file has ${size} bytes, expected ${meta.bytes}`,
      });
    return problems.length === 0 && isWhole;
  }

  #propertiesOf(number: number): TableProperties | undefined {
    for (const part of surveyTable(this.#fs, filePath(this.#directory, number, "table"), number))
      if (part.kind === "properties") return part.properties;
    return undefined;
  }

  /** `tables` are those of the manifest, if it is readable. */
  #salvage(number: number, meta: TableMeta | undefined, tables: readonly TableMeta[]): void {
    const level = meta?.level ?? 0;
    const path = filePath(this.#directory, number, "table");
    let entries = 0;
    let ranges = 0;
    let properties: TableProperties | undefined;
    for (const part of surveyTable(this.#fs, path, number)) {
      if (part.kind === "data") {
        for (const { sequence } of entriesOf(part.block)) {
          entries++;
          if (sequence > this.#lastSequence) this.#lastSequence = sequence;
        }
      } else if (part.kind === "rangeTombstones") ranges += part.tombstones.length;
      else if (part.kind === "properties") properties = part.properties;
    }
    const had = meta ?? properties;
    this.#salvaged.push({ number, level });
    const of = had === undefined ? "" : ` of ${had.entries}`;
    this.#steps.push(
      entries + ranges === 0
        ? `${fileName(number, "table")}: nothing can be read`
        : `${fileName(number, "table")}: ${counted(entries, "entry", "entries")}${of} are written to a new table`,
    );
    const lost = had === undefined ? undefined : had.entries - entries;
    const lostRanges = had === undefined ? undefined : had.rangeTombstones - ranges;
    if (lost === 0 && lostRanges === 0) return;
    const intervals =
      lostRanges === 0 ? lostIntervals(surveyTable(this.#fs, path, number), had) : [wholeTable(had)];
    this.#lose(
      intervals,
      { level, largestSequence: had?.largestSequence ?? Number.POSITIVE_INFINITY },
      tables,
    );
    const bounds = intervals
      .map((interval) => showBounds(interval, showBytes) || "of any range")
      .join(" and ");
    this.#losses.push(
      `${fileName(number, "table")}: ${lost === undefined ? "an unknown number of entries is" : `${counted(lost, "entry is", "entries are")}`} lost${bounds && `: the keys ${bounds} ${OLDER}`}`,
    );
    if (lostRanges !== undefined && lostRanges > 0)
      this.#losses.push(
        `${fileName(number, "table")}: ${counted(lostRanges, "range deletion is", "range deletions are")} lost: the deleted keys may reappear`,
      );
  }

  #lose(
    intervals: readonly KeyInterval[],
    { level, largestSequence }: Pick<TableMeta, "level" | "largestSequence">,
    tables: readonly TableMeta[],
  ): void {
    // Only a table of level 0 holds the writes of one period, which follows that of all older tables.
    const older = level === 0 ? tables.filter((table) => table.largestSequence < largestSequence) : [];
    const newerThan = older.reduce((max, table) => Math.max(max, table.largestSequence), 0);
    for (const interval of intervals)
      this.#lostRanges.push({ ...interval, level, newerThan, largestSequence });
  }

  /** Plans what happens to the log; `undefined`: it is undamaged and stays. */
  #planLog(flushedRecord: number, isKnown: boolean): LogSalvage | undefined {
    const { logs } = this.#inventory;
    const survey = attempt(() => surveyWal(this.#fs, this.#directory, logs, flushedRecord));
    const isUnreadable = this.#pages.found.some(({ path }) => path.endsWith(".wal"));
    if (!survey.ok)
      this.#problems.push(survey.damage ?? { path: this.#directory, offset: 0, what: survey.what });
    else if (!isUnreadable) return undefined;
    else this.#losses.push("the log: if the unreadable part held its last batches, they are lost");
    const { afterDamage } = this.#options;
    const batches = salvageLog(this.#fs, this.#directory, logs, flushedRecord, afterDamage);
    let batch = batches.next();
    while (batch.done !== true) batch = batches.next();
    const salvage = batch.value;
    this.#steps.push(
      `the log: writes the batches that are not in tables yet (${salvage.applied}) to tables, and starts a new log`,
    );
    for (const [first, last] of salvage.gaps) {
      const records =
        last === undefined
          ? `from record ${first} on`
          : first === last
            ? `record ${first}`
            : `records ${first} to ${last}`;
      this.#losses.push(
        `the log: ${records} can't be read${last === undefined ? ", if there were any more" : ""}: these batches are lost`,
      );
    }
    if (salvage.passedOver > 0)
      this.#losses.push(
        `the log: ${counted(salvage.passedOver, "readable batch is", "readable batches are")} behind the damage and left out, so that the store is as it was at one moment; --after-damage includes them`,
      );
    if (!isKnown && salvage.gaps.length > 0)
      this.#losses.push(
        "the log: it is unknown which batches were already in tables, so keys written in the lost batches may revert to an older value",
      );
    return salvage;
  }

  /**
   * The number of the log's first record. All records before it are in tables, or the log would still have
   * them.
   */
  #firstRecord(): number {
    for (const number of this.#inventory.logs) {
      for (const part of surveyLog(this.#fs, filePath(this.#directory, number, "wal"), WAL_MAGIC, number)) {
        if (part.kind !== "header") break;
        if (part.mark > 0) return part.mark;
      }
    }
    return 1;
  }

  #size(path: string): number {
    const handle = this.#fs.open(path, "read");
    try {
      return handle.size();
    } finally {
      handle.close();
    }
  }
}

const OLDER = "may revert to an older value, and deleted ones may reappear";

/** Groups of tables that are connected by overlaps. */
export function overlapGroups<Table extends TableMeta>(tables: readonly Table[]): Table[][] {
  const groups: Table[][] = [];
  for (const table of tables.toSorted(byStart)) {
    const last = groups.at(-1);
    if (last !== undefined && overlap(rangeOf(last), table)) last.push(table);
    else groups.push([table]);
  }
  return groups;
}
