/**
 * Decides which tables to compact next: levelled compaction (O'Neil et al., "The Log-Structured Merge-Tree",
 * 1996), with the levels of LevelDB and the level sizes of RocksDB. Level 0 holds flushed memtables, which
 * overlap. Every deeper level is one sorted run of disjoint tables.
 *
 * The policy picks the first action that applies:
 *
 * 1. Drop tables of which no reader can see anything.
 * 2. Compact the level that is most over its target into the next one.
 * 3. Merge level 0 into the next level if many reads had to search level 0 (`compactor.ts`).
 * 4. Remove garbage (tombstones, expired values, versions kept for old snapshots): merge a table with the
 *    tables that its tombstones hide, or rewrite it if they hide nothing. The merge must free enough bytes
 *    relative to those that it reads. This rule assumes entries of average size, and leaves out level 0.
 * 5. In a store with few writes, remove the garbage that a survey has measured (`garbage-timer.ts`).
 *
 * In a level that is too full, the policy picks the table that overlaps the fewest bytes of the next level,
 * relative to its own size. The oldest table wins a tie. With uniform updates this is as good as LevelDB's
 * round robin over the key space. With skewed updates it avoids merges that rewrite much data in order to
 * move little.
 *
 * The policy does not run anything (`compactor.ts` does), and it never sees entries, only the tables'
 * metadata. It is a pure function, so tests and `bench/engine/sim-store.ts` run it without a disk.
 */

import { endsBefore, type KeyRange, overlap, overlapping } from "../key-range.ts";
import { bytesOf, LEVELS, type TableMeta } from "../manifest/manifest.ts";
import {
  type CompactionPlan,
  type CompactionView,
  conflict,
  level0Component,
  mergePlan,
  oldestFirst,
  overlapsFrom,
  planOf,
} from "./compaction-plan.ts";
import { type LevelLimits, levelScore, levelTargets } from "./level-targets.ts";

export interface CompactionLimits extends LevelLimits {
  /**
   * The target size of an output table. A compaction starts a new table after the key that reaches this size.
   */
  readonly tableBytes: number;
  /**
   * A merge whose only purpose is to remove garbage must free at least this fraction of the bytes it reads.
   */
  readonly garbageShare: number;
}

/**
 * Limits how much of the next level a new or moved table may overlap, as a multiple of `tableBytes`. This
 * bounds the cost of compacting that table later.
 */
export const BELOW_TABLES = 10;

/**
 * Returns the most urgent compaction that can run now, or `undefined`. Repeated calls cannot go on forever,
 * because every plan moves bytes to a deeper level or removes garbage.
 */
export function pickCompaction(view: CompactionView, limits: CompactionLimits): CompactionPlan | undefined {
  return (
    pickDrop(view) ??
    pickFullLevel(view, limits) ??
    pickRead(view, limits) ??
    pickGarbage(view, limits) ??
    pickMeasuredGarbage(view, limits)
  );
}

// --- Tables of which no reader can see anything.

function pickDrop(view: CompactionView): CompactionPlan | undefined {
  const { levels, now } = view;
  for (let level = LEVELS - 1; level > 0; level--) {
    const tables: TableMeta[] = [];
    for (const table of levels[level]!) {
      if (pointGarbageOf(table, now) !== table.entries || garbageOf(table, now) === 0) continue;
      if (!overlapsFrom(levels, level + 1, table) && !isBusy(view, table)) tables.push(table);
    }
    if (tables.length > 0) return planOf("drop", levels, causeOf(tables[0]!, now), level, level, tables);
  }
  return undefined;
}

/**
 * Counts the entries of a table that only hide older versions: tombstones and expired values. Expired values
 * are counted only once the table's last expiry time has passed.
 */
function pointGarbageOf({ tombstones, expiring, latestExpiry }: TableMeta, now: number): number {
  return tombstones + (latestExpiry <= now ? expiring : 0);
}

function garbageOf(table: TableMeta, now: number): number {
  return pointGarbageOf(table, now) + table.rangeTombstones;
}

function causeOf(table: TableMeta, now: number): "tombstones" | "expiry" | "versions" {
  if (table.tombstones + table.rangeTombstones > 0) return "tombstones";
  return garbageOf(table, now) > 0 ? "expiry" : "versions";
}

// --- Levels that are too full.

function pickFullLevel(view: CompactionView, limits: CompactionLimits): CompactionPlan | undefined {
  const { levels } = view;
  const targets = levelTargets(levels, limits);
  const full: { level: number; score: number }[] = [];
  for (let level = 0; level < LEVELS - 1; level++) {
    const score = levelScore(targets, level, levels[0]!.length, limits);
    if (score >= 1) full.push({ level, score });
  }
  // On a tie, prefer the lower level number, because a full level 0 slows down reads and writes the most.
  full.sort((a, b) => b.score - a.score || a.level - b.level);
  for (const { level } of full) {
    const plan = level === 0 ? pickLevel0(view, limits, targets.base) : pickPush(view, limits, level);
    if (plan !== undefined && !conflicts(view, plan)) return plan;
  }
  return undefined;
}

/**
 * Plans a compaction of level 0 to speed up reads, even if the level is not full. Returns `undefined` if the
 * level is empty.
 */
export function readPlan(view: CompactionView, limits: CompactionLimits): CompactionPlan | undefined {
  if (view.levels[0]!.length === 0) return undefined;
  return pickLevel0(view, limits, levelTargets(view.levels, limits).base, "reads");
}

function pickRead(view: CompactionView, limits: CompactionLimits): CompactionPlan | undefined {
  const { levels, readUpTo } = view;
  if (readUpTo === undefined || !levels[0]!.some(({ number }) => number <= readUpTo)) return undefined;
  const plan = readPlan(view, limits)!;
  return conflicts(view, plan) ? undefined : plan;
}

/**
 * Plans a compaction of level 0 into `base`, the first deeper level in use. The plan preferably moves tables
 * down without rewriting them. If no table can be moved, the plan merges the oldest table and all level 0
 * tables that overlap it, directly or through other tables.
 */
function pickLevel0(
  { levels }: CompactionView,
  limits: CompactionLimits,
  base: number,
  cause: "level 0" | "reads" = "level 0",
): CompactionPlan {
  const level0 = oldestFirst(levels[0]!);
  const movable = level0.filter(
    (table) =>
      !level0.some((other) => other !== table && overlap(other, table)) &&
      canMove(levels, base, table, limits),
  );
  if (movable.length > 0) return planOf("move", levels, cause, 0, base, movable);
  return level0Plan(levels, cause, base, level0Component(level0, level0[0]!), limits);
}

/**
 * Plans the compaction of some level 0 tables into the level `base`. The tables in `component` must not
 * overlap any table that stays in level 0.
 */
export function level0Plan(
  levels: CompactionView["levels"],
  cause: "level 0" | "reads" | "manual",
  base: number,
  component: readonly TableMeta[],
  limits: CompactionLimits,
): CompactionPlan {
  return component.length === 1 && canMove(levels, base, component[0]!, limits)
    ? planOf("move", levels, cause, 0, base, component)
    : mergePlan(levels, cause, 0, base, component, limits.tableBytes);
}

function pickPush(view: CompactionView, limits: CompactionLimits, level: number): CompactionPlan | undefined {
  const table = cheapestTable(view, level);
  return table === undefined ? undefined : pushPlan(view, limits, "size", level, table);
}

/**
 * Plans the compaction of one table into the next level. Moving the table without a rewrite is cheapest. But
 * a table with much removable garbage is rewritten even if it could be moved.
 */
export function pushPlan(
  view: CompactionView,
  limits: CompactionLimits,
  cause: "size" | "manual",
  level: number,
  table: TableMeta,
): CompactionPlan {
  const { levels } = view;
  const cleaned =
    garbageOf(table, view.now) > limits.garbageShare * table.entries && canBeCleaned(view, level, table);
  if (!cleaned && canMove(levels, level + 1, table, limits)) {
    return planOf("move", levels, cause, level, level + 1, [table]);
  }
  return mergePlan(levels, cause, level, level + 1, [table], limits.tableBytes);
}

/**
 * Whether a table can move to `level` without a rewrite. It must overlap nothing in `level`, and little in
 * `level + 1`, because its next compaction has to rewrite whatever it overlaps there. A table with range
 * tombstones is soon merged all the way down, so for it every deeper level counts.
 */
function canMove(
  levels: CompactionView["levels"],
  level: number,
  table: TableMeta,
  { tableBytes }: CompactionLimits,
): boolean {
  if (overlapping(levels[level]!, table).length > 0) return false;
  const below = levels.slice(level + 1, table.rangeTombstones > 0 ? LEVELS : level + 2);
  return below.every((tables) => bytesOf(overlapping(tables, table)) <= BELOW_TABLES * tableBytes);
}

/**
 * Picks the table of `level` that overlaps the fewest bytes of the next level, relative to its own size.
 * Tables that a running compaction uses are skipped.
 */
function cheapestTable(view: CompactionView, level: number): TableMeta | undefined {
  const next = view.levels[level + 1]!;
  let best: TableMeta | undefined;
  let bestCost = Number.POSITIVE_INFINITY;
  let from = 0;
  for (const table of view.levels[level]!) {
    while (from < next.length && endsBefore(next[from]!, table.smallestKey)) from++;
    let bytes = 0;
    let entries = 0;
    for (let i = from; i < next.length && !endsBefore(table, next[i]!.smallestKey); i++) {
      bytes += next[i]!.bytes;
      entries += next[i]!.entries;
    }
    // Favor tables with tombstones. `hidden` estimates the bytes that they would free in the next level: one
    // entry of average size for each tombstone.
    const hidden = entries === 0 ? 0 : Math.min(bytes, (garbageOf(table, view.now) * bytes) / entries);
    const cost = bytes / (table.bytes + hidden);
    if (cost > bestCost || (cost === bestCost && table.number > best!.number)) continue;
    if (isBusy(view, table)) continue;
    best = table;
    bestCost = cost;
  }
  return best;
}

// --- Garbage.

/** A nearly idle store can afford merges that free less, so it multiplies `garbageShare` by this factor. */
export const IDLE_SHARE = 1 / 4;

/**
 * Looks for a table whose garbage is worth removing. The search starts at the deepest level, where a table
 * can be rewritten alone. Later merges into that level then have less to read.
 */
function pickGarbage(view: CompactionView, limits: CompactionLimits): CompactionPlan | undefined {
  for (let level = LEVELS - 1; level > 0; level--) {
    for (const table of view.levels[level]!) {
      if (garbageOf(table, view.now) + table.overwritten === 0) continue;
      const plan = garbagePlan(view, limits, causeOf(table, view.now), level, table, limits.garbageShare);
      if (plan !== undefined && !conflicts(view, plan)) return plan;
    }
  }
  return undefined;
}

/**
 * Looks for a merge that frees enough of the measured garbage. The search starts at level 0, so that all
 * newer versions are together before they are merged with the largest level.
 */
function pickMeasuredGarbage(view: CompactionView, limits: CompactionLimits): CompactionPlan | undefined {
  const { levels, garbage, now } = view;
  if (garbage === undefined) return undefined;
  for (const table of levels.flat()) {
    if (!garbage.has(table.number)) continue;
    const { level } = table;
    const cause = causeOf(table, now);
    const plan =
      level === 0
        ? mergePlan(
            levels,
            cause,
            0,
            levelTargets(levels, limits).base,
            level0Component(levels[0]!, table),
            limits.tableBytes,
          )
        : garbagePlan(view, limits, cause, level, table, 0);
    if (plan === undefined || conflicts(view, plan)) continue;
    let freed = 0;
    for (const input of plan.inputs) if (input.level === level) freed += garbage.get(input.number) ?? 0;
    if (freed >= limits.garbageShare * IDLE_SHARE * bytesOf(plan.inputs)) return plan;
  }
  return undefined;
}

/**
 * Plans the removal of a table's garbage. The table is merged with the deeper tables that it overlaps, or is
 * rewritten alone if there are none. Returns `undefined` if the plan would free less than the fraction
 * `share` of the bytes it reads. A table with a range tombstone is always assumed to free enough.
 */
export function garbagePlan(
  view: CompactionView,
  limits: CompactionLimits,
  cause: "tombstones" | "expiry" | "versions" | "manual",
  level: number,
  table: TableMeta,
  share: number,
): CompactionPlan | undefined {
  const { levels, now } = view;
  const garbage = pointGarbageOf(table, now);
  const own = (table.bytes * garbage) / Math.max(1, table.entries);
  const isWorthIt = (freed: number, read: number): boolean =>
    table.rangeTombstones > 0 || freed >= share * read;
  for (let below = level + 1; below < LEVELS; below++) {
    const hidden = overlapping(levels[below]!, table);
    if (hidden.length === 0) continue;
    const bytes = bytesOf(hidden);
    let entries = 0;
    for (const other of hidden) entries += other.entries;
    const freed = own + (Math.min(garbage, entries) * bytes) / Math.max(1, entries);
    if (!isWorthIt(freed, table.bytes + bytes)) return undefined;
    return mergePlan(levels, cause, level, below, [table], limits.tableBytes);
  }
  // `kept` estimates the bytes of overwritten versions that the table holds because snapshots needed them. A
  // rewrite may free those too.
  const kept = (table.bytes * table.overwritten) / Math.max(1, table.entries);
  return canBeCleaned(view, level, table) && isWorthIt(own + kept, table.bytes)
    ? mergePlan(levels, cause, level, level, [table], limits.tableBytes)
    : undefined;
}

/**
 * Whether rewriting the table removes all its garbage. This requires that no deeper table overlaps it, and
 * that no snapshot is older than its newest entry.
 */
function canBeCleaned({ levels, oldestSnapshot }: CompactionView, level: number, table: TableMeta): boolean {
  return table.largestSequence <= oldestSnapshot && !overlapsFrom(levels, level + 1, table);
}

// --- Imports.

/**
 * Plans to split a table of the last level that reaches across one of the `ranges`, in which it has no keys.
 * Returns `undefined` if there is no such table.
 */
export function splitPlan(
  { levels }: CompactionView,
  { tableBytes }: CompactionLimits,
  ranges: readonly KeyRange[],
): CompactionPlan | undefined {
  const last = LEVELS - 1;
  for (const range of ranges) {
    const across = overlapping(levels[last]!, range);
    if (across.length > 0) return mergePlan(levels, "import", last, last, across, tableBytes);
  }
  return undefined;
}

// --- Running compactions.

function isBusy({ running }: CompactionView, table: TableMeta): boolean {
  return running.some(({ inputs }) => inputs.some(({ number }) => number === table.number));
}

export function conflicts({ running }: CompactionView, plan: CompactionPlan): boolean {
  return running.some((other) => conflict(other, plan));
}
