/**
 * Status messages have one row per shard. The rows of one Raft group repeat
 * its state.
 */

import { type ShardRange, shardRange, shardsIn, widthOf } from "../shard-range.ts";

/** The number that stands for the system group in a status. */
export const SYSTEM_SHARD = -1;

/**
 * A reachable replica that lags by fewer entries than this catches up within moments, and counts as current.
 */
export const LAG_ENTRIES_MAX = 1000;

export interface ShardRow {
  readonly shard: number;
  /** All shards of the Raft group. Missing if the group serves only this shard, and for the system group. */
  readonly group?: ShardRange;
}

/** The start of the row of one shard of a group. */
export function shardRow(group: ShardRange, shard: number = group.first): ShardRow {
  return widthOf(group) === 1 ? { shard } : { shard, group };
}

/** The shards of the row's group, which must not be the system group. */
export function rangeOf({ shard, group }: ShardRow): ShardRange {
  return group ?? shardRange(shard);
}

/** Repeats the row of each group for all of its shards. */
export function onePerShard<Row extends ShardRow>(groups: readonly Row[]): Row[] {
  return groups.flatMap((row) =>
    row.group === undefined ? row : shardsIn(row.group).map((shard) => ({ ...row, shard })),
  );
}

/** Keeps the row of the first shard of each group. */
export function onePerGroup<Row extends ShardRow>(rows: readonly Row[]): Row[] {
  return rows.filter(({ shard, group }) => group === undefined || group.first === shard);
}

/** Whether any of the groups serves several shards. */
export function isGrouped(rows: readonly ShardRow[]): boolean {
  return rows.some(({ group }) => group !== undefined);
}

/** The row's group in a table: `system`, `5` or `0-31`. */
export function shardsLabel({ shard, group }: ShardRow): string {
  if (group !== undefined) return `${group.first}-${group.end - 1}`;
  return shard < 0 ? "system" : String(shard);
}

/** The heading of the column of `shardsLabel`. */
export function shardsHeading(rows: readonly ShardRow[]): string {
  return isGrouped(rows) ? "shards" : "shard";
}
