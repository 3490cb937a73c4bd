/**
 * What a compaction does, and which tables it must include. All reads rely on this: of two tables that
 * overlap, range tombstones included, the deeper one is older. To keep that true, a plan also takes the
 * tables of the output level that overlap its inputs. In level 0, where tables overlap, it takes all tables
 * that are connected by overlaps.
 */
import { disjoint, firstNotBefore, type KeyRange, overlap, overlapping, rangeOf } from "../key-range.ts";
import type { TableMeta } from "../manifest/manifest.ts";

/** Why tables are compacted. */
export type CompactionCause =
  | "level 0"
  | "reads"
  | "size"
  | "tombstones"
  | "expiry"
  | "versions"
  | "manual"
  | "import";

/**
 * One compaction. Plans are made by `compaction-policy.ts` and `span-compaction.ts`, and carried out by
 * `compactor.ts`.
 */
export interface CompactionPlan {
  /**
   * `merge`: rewrites the inputs as new tables. `move`: moves the inputs to the output level unchanged.
   * `drop`: removes the inputs, because no reader can see any of their entries and they hide nothing.
   */
  readonly kind: "merge" | "move" | "drop";
  readonly cause: CompactionCause;
  readonly level: number;
  /**
   * The level of the output: below `level`, or `level` itself when tables are rewritten to remove garbage.
   */
  readonly outputLevel: number;
  readonly inputs: readonly TableMeta[];
  /**
   * Disjoint, sorted ranges in which tables below the output level that overlap the inputs have keys.
   * Tombstones in these ranges must be kept.
   */
  readonly deeper: readonly KeyRange[];
  /**
   * Tables directly below the output level that overlap the inputs. An output table must not overlap too many
   * of them.
   */
  readonly below: readonly BelowTable[];
}

/** A table below the output level: its largest key, and its length in bytes. */
export interface BelowTable {
  readonly largestKey: Uint8Array;
  readonly bytes: number;
}

/** What a compaction depends on: the store's tables, the time and the oldest snapshot. */
export interface CompactionView {
  /** Level 0 newest first, the others by key. */
  readonly levels: readonly (readonly TableMeta[])[];
  /** The store's time in milliseconds: what expires at or before it is gone for all readers. */
  readonly now: number;
  /** The sequence number of the oldest snapshot; `SEQUENCE_MAX` without any. */
  readonly oldestSnapshot: number;
  /**
   * Set while a store with few writes removes its garbage. By file number, the measured bytes that are freed
   * if the table is merged with all that it overlaps (`garbage-survey.ts`).
   */
  readonly garbage?: ReadonlyMap<number, number> | undefined;
  /**
   * Tables of level 0 up to this number should be merged because they were read so often, although the level
   * is not full.
   */
  readonly readUpTo?: number | undefined;
  /** Plans that are being carried out. */
  readonly running: readonly CompactionPlan[];
}

/** A merge may take more inputs up to this many times the target length of a table. */
const WIDENED_TABLES = 25;

/**
 * Plans the merge of `tables` into `outputLevel`, with the tables there that overlap them. `tables` are of
 * `level`; no other table of it overlaps them. `tableBytes`: target length of a table.
 */
export function mergePlan(
  levels: CompactionView["levels"],
  cause: CompactionCause,
  level: number,
  outputLevel: number,
  tables: readonly TableMeta[],
  tableBytes: number,
): CompactionPlan {
  let upper = tables;
  let lower = outputLevel === level ? [] : overlapping(levels[outputLevel]!, rangeOf(upper));
  if (level > 0 && outputLevel === level + 1 && lower.length > 0) {
    // Take more of the upper level if that adds nothing to the lower one (as LevelDB does).
    const wider = overlapping(levels[level]!, rangeOf([...upper, ...lower]));
    if (wider.length > upper.length && sum(wider) + sum(lower) <= WIDENED_TABLES * tableBytes) {
      const widerLower = overlapping(levels[outputLevel]!, rangeOf(wider));
      if (widerLower.length === lower.length) {
        upper = wider;
        lower = widerLower;
      }
    }
  }
  return planOf("merge", levels, cause, level, outputLevel, [...upper, ...lower]);
}

export function planOf(
  kind: CompactionPlan["kind"],
  levels: CompactionView["levels"],
  cause: CompactionCause,
  level: number,
  outputLevel: number,
  inputs: readonly TableMeta[],
): CompactionPlan {
  const range = rangeOf(inputs);
  const deeper = levels.slice(outputLevel + 1).flatMap((tables) => overlapping(tables, range));
  const next = levels[outputLevel + 1];
  const below =
    next === undefined
      ? []
      : overlapping(next, range).map(({ largestKey, bytes }) => ({ largestKey, bytes }));
  return { kind, cause, level, outputLevel, inputs, deeper: disjoint(deeper), below };
}

/**
 * Whether two plans must not run at the same time: they use the same table, or one writes where the other
 * reads or writes. Plans for separate levels are independent, because deeper tables stay deeper.
 */
export function conflict(a: CompactionPlan, b: CompactionPlan): boolean {
  if (a.outputLevel < b.level || b.outputLevel < a.level) return false;
  return overlap(rangeOf(a.inputs), rangeOf(b.inputs));
}

/** Whether a table of `level` or deeper may hold entries for the keys of `range`. */
export function overlapsFrom(levels: CompactionView["levels"], level: number, range: KeyRange): boolean {
  for (let below = level; below < levels.length; below++) {
    const tables = levels[below]!;
    const index = firstNotBefore(tables, range.smallestKey);
    if (index < tables.length && overlap(tables[index]!, range)) return true;
  }
  return false;
}

/** The tables of level 0 that are connected with `table` by overlaps, itself included, oldest first. */
export function level0Component(level0: readonly TableMeta[], table: TableMeta): TableMeta[] {
  const chosen = new Set([table]);
  let range: KeyRange = table;
  for (let grown = true; grown; ) {
    grown = false;
    for (const other of level0) {
      if (chosen.has(other) || !overlap(other, range)) continue;
      chosen.add(other);
      range = rangeOf([range, other]);
      grown = true;
    }
  }
  return oldestFirst([...chosen]);
}

/** Tables of level 0 in flush order. */
export function oldestFirst(level0: readonly TableMeta[]): TableMeta[] {
  return [...level0].sort((a, b) => a.largestSequence - b.largestSequence || a.number - b.number);
}

function sum(tables: readonly TableMeta[]): number {
  let bytes = 0;
  for (const table of tables) bytes += table.bytes;
  return bytes;
}
