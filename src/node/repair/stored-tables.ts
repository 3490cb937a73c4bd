/** The tables of a node's Raft keyspaces, as a repair of their files leaves them. */
import { type GroupId, groupId } from "../../../protocol/ids.ts";
import { readUint } from "../../lib/big-endian.ts";
import { decodeMeta, type GroupMeta } from "../../replica/group-meta.ts";
import { DATA_PREFIX_BYTES } from "../../replica/state/engine-keys.ts";
import { isInside, type LostRange } from "../../storage/tools/lost-ranges.ts";
import { type LeveledEntry, readableEntries } from "../../storage/tools/readable-entries.ts";
import type { RepairPlan } from "../../storage/tools/repair-plan.ts";

export interface StoredTables {
  readonly directory: string;
  /** In the order of their keys: first the metas of the groups, then the data of the shards. */
  rows(): Iterable<LeveledEntry>;
  readonly lostRanges: readonly LostRange[];
}

export interface StoredMeta {
  readonly meta: GroupMeta;
  /** The newest meta may be lost. The data is then ahead of this one. */
  readonly isOutdated: boolean;
  /** The replica has given up its data, perhaps in the middle of the entry that follows `meta.applied`. */
  readonly hasLostData: boolean;
}

export function tablesOf({ pages, directory, kept, salvaged, lostRanges }: RepairPlan): StoredTables {
  return { directory, lostRanges, rows: () => readableEntries(pages.fs, directory, [...kept, ...salvaged]) };
}

/** The lost ranges that may have held a newer version of a row, or its deletion. */
export function rangesAbove({ lostRanges }: StoredTables, { entry, level }: LeveledEntry): LostRange[] {
  return lostRanges.filter(
    (range) => level >= range.level && entry.sequence < range.largestSequence && isInside(range, entry.key),
  );
}

export function isMetaRow({ entry }: LeveledEntry): boolean {
  return entry.key.length < DATA_PREFIX_BYTES;
}

export function metasOf(tables: StoredTables): Map<GroupId, StoredMeta> {
  const metas = new Map<GroupId, StoredMeta>();
  for (const row of tables.rows()) {
    if (!isMetaRow(row)) break;
    const { lostAfter, ...meta } = decodeMeta(row.entry.value);
    const isOutdated = rangesAbove(tables, row).length > 0;
    metas.set(groupId(readUint(row.entry.key, 1, 2)), {
      meta: { ...meta, applied: lostAfter ?? meta.applied },
      isOutdated,
      hasLostData: lostAfter !== undefined,
    });
  }
  return metas;
}
