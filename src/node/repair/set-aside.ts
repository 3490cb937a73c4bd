/**
 * A node in the middle of a rebuild has set its damaged tables aside, and has a new engine. The new engine
 * has the data of only those groups whose snapshots have arrived. If the peers are lost now, the repair
 * returns to the old tables, and copies those groups into them.
 */
import { groupId, SYSTEM_GROUP } from "../../../protocol/ids.ts";
import { hasShard } from "../../../protocol/shard-range.ts";
import type { FileSystem } from "../../env/env.ts";
import { readUint } from "../../lib/big-endian.ts";
import { compareBytes } from "../../lib/bytes.ts";
import { shardsInMeta } from "../../replica/group-meta.ts";
import { shardOfEngineKey, spanOfShards } from "../../replica/state/engine-keys.ts";
import type { LeveledEntry } from "../../storage/tools/readable-entries.ts";
import { EncodedBatch } from "../../storage/write-batch.ts";
import { isMetaRow, metasOf, type StoredTables } from "./stored-tables.ts";

export const SET_ASIDE = "damaged";
export const UNFINISHED_REBUILD = "the node has set these tables aside, and has not finished its rebuild";
const BATCH_BYTES = 4 * 1024 * 1024;

/**
 * The stores that the node has set aside, newest first. None if `engine` has the data of all groups again.
 */
export function setAsideStores(fs: FileSystem, directory: string, engine: StoredTables): string[] {
  const numbers = fs.list(`${directory}/${SET_ASIDE}`).map(Number).filter(Number.isInteger);
  if (hasAllData(engine)) return [];
  return numbers.sort((a, b) => b - a).map((number) => `${directory}/${SET_ASIDE}/${number}`);
}

/** Whether no replica had given up its data in these tables. */
export function hasAllData(tables: StoredTables): boolean {
  const metas = [...metasOf(tables).values()];
  return metas.length > 0 && !metas.some(({ hasLostData }) => hasLostData);
}

/** The rows of `old`, except for the groups whose data `rebuilt` has. `copies` makes that true on disk. */
export function withRebuiltGroups(
  old: StoredTables,
  rebuilt: StoredTables,
): StoredTables & { copies(): Iterable<EncodedBatch> } {
  const metas =
    rebuilt.lostRanges.length > 0 ? [] : [...metasOf(rebuilt)].filter(([, { hasLostData }]) => !hasLostData);
  const groups = new Set(metas.map(([group]) => group));
  const ranges = metas.flatMap(([group, { meta }]) =>
    group === SYSTEM_GROUP ? [] : [shardsInMeta(group, meta)],
  );
  const isRebuilt = (row: LeveledEntry): boolean =>
    isMetaRow(row)
      ? groups.has(groupId(readUint(row.entry.key, 1, 2)))
      : ranges.some((shards) => hasShard(shards, shardOfEngineKey(row.entry.key)));
  // These rows are above every level, so no lost range of `old` can hide a newer version.
  const newRows = () =>
    Iterator.from(rebuilt.rows())
      .filter(isRebuilt)
      .map(({ entry }) => ({ entry, level: -1 }));
  return {
    ...old,
    rows: () =>
      merged(
        Iterator.from(old.rows()).filter((row) => !isRebuilt(row)),
        newRows(),
      ),
    *copies() {
      const batch = new EncodedBatch();
      for (const shards of ranges) batch.deleteRange(...spanOfShards(shards));
      for (const { entry } of newRows()) {
        batch.put(entry.key, entry.value, entry.expiresAt, entry.revision, entry.isCollection);
        if (batch.byteLength < BATCH_BYTES) continue;
        yield batch;
        batch.clear();
      }
      yield batch;
    },
  };
}

function* merged(
  rows: Iterable<LeveledEntry>,
  others: IteratorObject<LeveledEntry, undefined>,
): Generator<LeveledEntry> {
  try {
    let other = others.next().value;
    for (const row of rows) {
      for (; other && compareBytes(other.entry.key, row.entry.key) < 0; other = others.next().value)
        yield other;
      yield row;
    }
    for (; other; other = others.next().value) yield other;
  } finally {
    others.return?.();
  }
}
