/**
 * Plans a requested compaction of a key range (RocksDB: `CompactRange`). Level by level, it moves each table
 * of the span into the next level until all data is in the deepest level that has any of the span; there it
 * rewrites tables with garbage. It sweeps each level once in key order, so it ends whatever is written
 * meanwhile. A pure function of the tables and the sweep's progress.
 */
import { compareBytes } from "../../lib/bytes.ts";
import type { KeySpan } from "../engine.ts";
import { endsBefore, firstNotBefore, type KeyRange, rangeOf } from "../key-range.ts";
import type { TableMeta } from "../manifest/manifest.ts";
import { LEVELS } from "../manifest/manifest.ts";
import { type CompactionPlan, type CompactionView, level0Component, oldestFirst } from "./compaction-plan.ts";
import { type CompactionLimits, conflicts, garbagePlan, level0Plan, pushPlan } from "./compaction-policy.ts";
import { levelTargets } from "./level-targets.ts";

/** How far the sweeps have come. */
export interface SpanProgress {
  readonly span: KeySpan;
  /** Tables of level 0 from this file number on were written after the request, and are left out. */
  readonly newTables: number;
  readonly level: number;
  /** Tables of `level` that begin before the end of this range are done; `undefined`: none is. */
  readonly done: KeyRange | undefined;
}

export interface SpanCompaction {
  /** `undefined`: the next compaction conflicts with a running compaction. */
  readonly plan: CompactionPlan | undefined;
  /** Where to continue once the plan has been carried out. */
  readonly progress: SpanProgress;
}

/** Starts a compaction of `span`. `newTables`: the file number of the next table. */
export function compactSpan(span: KeySpan, newTables: number): SpanProgress {
  return { span, newTables, level: 0, done: undefined };
}

/** The next compaction, or `undefined` if none is left. */
export function nextSpanCompaction(
  view: CompactionView,
  limits: CompactionLimits,
  progress: SpanProgress,
): SpanCompaction | undefined {
  const { span } = progress;
  let { level, done } = progress;
  if (level === 0) {
    const plan = level0Compaction(view, limits, progress);
    if (plan !== undefined) return { plan: conflicts(view, plan) ? undefined : plan, progress };
    level = 1;
  }
  const deepest = deepestOf(view.levels, span);
  for (; level <= deepest; level++, done = undefined) {
    for (const table of overlappingSpan(view.levels[level]!, span)) {
      if (done !== undefined && !endsBefore(done, table.smallestKey)) continue;
      const plan = compactionFor(view, limits, level, deepest, table);
      if (plan === undefined) continue;
      if (conflicts(view, plan)) return { plan: undefined, progress: { ...progress, level, done } };
      return { plan, progress: { ...progress, level, done: rangeAt(plan, level) } };
    }
  }
  return undefined;
}

/**
 * The oldest table of level 0 in the span: moved if nothing overlaps it, else merged with the tables
 * connected to it.
 */
function level0Compaction(
  view: CompactionView,
  limits: CompactionLimits,
  { span, newTables }: SpanProgress,
): CompactionPlan | undefined {
  const { levels } = view;
  const table = oldestFirst(levels[0]!).find((one) => one.number < newTables && inSpan(one, span));
  if (table === undefined) return undefined;
  const { base } = levelTargets(levels, limits);
  const component = level0Component(levels[0]!, table);
  return level0Plan(levels, "manual", base, component, limits);
}

function compactionFor(
  view: CompactionView,
  limits: CompactionLimits,
  level: number,
  deepest: number,
  table: TableMeta,
): CompactionPlan | undefined {
  if (level < deepest) return pushPlan(view, limits, "manual", level, table);
  const { tombstones, rangeTombstones, expiring, overwritten } = table;
  const clean = tombstones + rangeTombstones + expiring + overwritten === 0;
  return clean ? undefined : garbagePlan(view, limits, "manual", level, table, 0);
}

/** The range of the inputs from `level`: how far its sweep has come. */
function rangeAt({ inputs }: CompactionPlan, level: number): KeyRange {
  return rangeOf(inputs.filter((table) => table.level === level));
}

/** The deepest level with a table in the span; 0 if there is none. */
function deepestOf(levels: CompactionView["levels"], span: KeySpan): number {
  for (let level = LEVELS - 1; level > 0; level--) {
    if (overlappingSpan(levels[level]!, span).length > 0) return level;
  }
  return 0;
}

function overlappingSpan(tables: readonly TableMeta[], span: KeySpan): readonly TableMeta[] {
  const start = span.gte === undefined ? 0 : firstNotBefore(tables, span.gte);
  let end = start;
  while (end < tables.length && inSpan(tables[end]!, span)) end++;
  return tables.slice(start, end);
}

function inSpan(table: KeyRange, { gte, lt }: KeySpan): boolean {
  return (
    (gte === undefined || !endsBefore(table, gte)) &&
    (lt === undefined || compareBytes(table.smallestKey, lt) < 0)
  );
}
