/** Reads the data of a backup block by block. The caller owns the bytes. All functions throw `JobError`. */

import { decodeRows, type SnapshotRow } from "../../../protocol/client/backup-rows.ts";
import { shardsIn } from "../../../protocol/shard-range.ts";
import { damaged, isDamage } from "../store/store.ts";
import { type Backup, backupOf } from "./backups.ts";
import { type Change, decodeChanges, decodeCompletion, decodeRecords, type RecordBlock } from "./blocks.ts";
import { ARCHIVE_FILE, chained, type SavedGroup, type SavedRecords, segmentName } from "./manifest.ts";

/** Receives the number of stored bytes that were just read. They add up to `Backup.bytes`. */
export type OnBytes = (bytes: number) => void;

/** For each shard, the values and then the pages. They may belong to keyspaces that were dropped. */
export function snapshotRows(
  { files }: Backup,
  { file }: SavedGroup,
  onBytes?: OnBytes,
): AsyncGenerator<readonly SnapshotRow[]> {
  return files.read(file, decodeRows, onBytes);
}

export function leaderlessRecords(
  { files }: Backup,
  { file }: SavedRecords,
  onBytes?: OnBytes,
): AsyncGenerator<RecordBlock> {
  return files.read(file, decodeRecords, onBytes);
}

/**
 * The changes after the snapshots. Those of one shard are in log order; the times of different groups
 * interleave.
 */
export async function* archivedChanges(
  { archive, files, manifest }: Backup,
  onBytes?: OnBytes,
): AsyncGenerator<readonly Change[]> {
  const snapshotIndexes = manifest.groups.flatMap(({ index, shards }) => shardsIn(shards).map(() => index));
  // The archive begins before the snapshots. A record never spans a snapshot that has it and one that lacks
  // it.
  const isNew = (change: Change): boolean =>
    change.kind === "catalog"
      ? change.catalog.timeMs >= manifest.catalog.timeMs
      : change.mutations.some(({ shard }) => change.index > snapshotIndexes[shard]!);
  const decode = (block: Uint8Array): readonly Change[] => decodeChanges(block).filter(isNew);
  if (archive === undefined) return;
  let checksum = "";
  for (let number = 1; number <= archive.segments; number++)
    checksum = chained(checksum, yield* files.read({ name: segmentName(number) }, decode, onBytes));
  if (checksum !== archive.checksum)
    throw damaged(files.store, ARCHIVE_FILE, "does not match the files of changes");
}

/** The backup without its first missing or damaged file of changes, and the later ones. */
export async function beforeDamage({ archive, files, manifest }: Backup, onBytes: OnBytes): Promise<Backup> {
  const none = archive && { ...archive, segments: 0, bytes: 0, checksum: "", untilMs: 0 };
  let intact = none;
  try {
    while (intact !== undefined && intact.segments < archive!.segments) {
      const next = { ...intact, segments: intact.segments + 1 };
      const blocks = files.read(
        { name: segmentName(next.segments) },
        (block) => decodeCompletion(block) ?? next.untilMs,
        (bytes) => {
          next.bytes += bytes;
          onBytes(bytes);
        },
      );
      let step = await blocks.next();
      for (; !step.done; step = await blocks.next()) next.untilMs = step.value;
      intact = { ...next, checksum: chained(intact.checksum, step.value) };
    }
    // Each file is intact by itself, so any of them may be the wrong one.
    return backupOf(files, manifest, none);
  } catch (error) {
    if (!isDamage(error)) throw error;
    return backupOf(files, manifest, intact);
  }
}
