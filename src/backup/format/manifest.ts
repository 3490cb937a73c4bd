/** What the two JSON files of a backup say. `docs/internals/formats/backup.md` describes them. */

import type { SnapshotRow } from "../../../protocol/client/backup-rows.ts";
import { type KeyspaceId, type LogIndex, logIndex, shardId } from "../../../protocol/ids.ts";
import { CALL_BYTES_MAX, SHARDS_MAX } from "../../../protocol/limits.ts";
import type { Mutation } from "../../../protocol/log/mutations.ts";
import { holdsReceipts } from "../../../protocol/log/receipt-keyspaces.ts";
import {
  boolean,
  keyspaceIdSchema,
  list,
  optional,
  record,
  type Schema,
  text,
  whole,
} from "../../../protocol/schema.ts";
import type { ShardRange } from "../../../protocol/shard-range.ts";
import { utf8 } from "../../lib/bytes.ts";
import { xxh64 } from "../../lib/hash.ts";
import { type Catalog, catalogSchema, count } from "./catalog.ts";

/** Written last, and never changed. A backup without it is incomplete. */
export const MANIFEST_FILE = "manifest.json";
/** Replaced whenever `--follow` has archived more. */
export const ARCHIVE_FILE = "archive.json";

const PAGE_MARGIN_BYTES = 64;

export interface Manifest {
  /** The name that the backup's directory was given. */
  readonly id: string;
  /** The version of Flotilla that took the backup. */
  readonly version: string;
  readonly clusterId: string;
  /** The number of shards. */
  readonly shards: number;
  /** As of the last group's snapshot. */
  readonly catalog: Catalog;
  /** In the order of their shards, which they cover once. */
  readonly groups: readonly SavedGroup[];
  readonly leaderless: readonly SavedRecords[];
  /** Whether the backup has an `Archive`. */
  readonly hasArchive: boolean;
  /** Set for a backup without `--follow` whose archive only brings the snapshots to the same time. */
  readonly isOneMoment?: boolean;
}

/** The state of a Raft group at one index of its log. */
export interface GroupHead {
  readonly shards: ShardRange;
  readonly index: LogIndex;
  /** The time of the entry at `index`. */
  readonly logTimeMs: number;
  /** When the snapshot was taken: by the clock of the log, which may be ahead, and by the wall clock. */
  readonly clockMs: number;
  readonly wallMs: number;
  /** The highest revision that the group has used. */
  readonly revision: number;
  /** Unused, but version 0.9.0 requires the field. */
  readonly isPinned: boolean;
  /**
   * Set if the group has heard of a coordinator. Its snapshot may then hold a part of a transaction that
   * another snapshot lacks.
   */
  readonly hasBatches?: boolean;
}

/**
 * The size that a cluster must allow for a value in order to hold this row or change. A page or a receipt has
 * some bytes besides its element.
 */
export function valueBytesOf(item: SnapshotRow | Mutation): number {
  if (item.kind === "splice") return item.offset + item.value.length;
  if (!("value" in item)) return 0;
  const { length } = item.value;
  if ((item.kind === "value" || item.kind === "put") && !holdsReceipts(item.keyspace)) return length;
  return length > CALL_BYTES_MAX ? length - PAGE_MARGIN_BYTES : 0;
}

export interface SavedGroup extends GroupHead {
  readonly file: FileSummary;
}

/** The records of a leaderless keyspace. */
export interface SavedRecords {
  readonly keyspace: KeyspaceId;
  readonly file: FileSummary;
}

export interface FileSummary {
  readonly name: string;
  readonly bytes: number;
  /** XXH64, in hexadecimal. */
  readonly checksum: string;
}

/** How far the changes after the snapshots are archived. */
export interface Archive {
  /** The id of the backup. */
  readonly id: string;
  /** A random number of the process that appends to it. */
  readonly writer: number;
  /** The number of files, their total size, and their `chained` checksums. */
  readonly segments: number;
  readonly bytes: number;
  readonly checksum: string;
  /** The files hold every change with a log time up to this one. */
  readonly untilMs: number;
  /**
   * The latest commit time of a transaction across groups in the files. Those after `untilMs` may lack parts.
   */
  readonly commitMs?: number;
  /** The cluster and its epoch, as the change feed names them. */
  readonly history: string;
  readonly positions: readonly ArchivePosition[];
}

/** Where the archive continues in a group's log. */
export interface ArchivePosition {
  readonly shards: ShardRange;
  /** The next entry. */
  readonly index: LogIndex;
  /**
   * No later change of these shards gets an earlier time, except for a part of a transaction across groups.
   */
  readonly timeMs: number;
}

/**
 * Whether the snapshots may divide a transaction, so that they can be restored only together with the
 * archive.
 */
export function needsArchive({ groups }: Pick<Manifest, "groups">): boolean {
  return groups.length > 1 && groups.some(({ hasBatches }) => hasBatches);
}

/** The checksum of an archive after one more file. It is empty before the first one. */
export function chained(archiveChecksum: string, fileChecksum: string): string {
  return hexOf(xxh64(utf8(archiveChecksum + fileChecksum)));
}

export function hexOf(checksum: bigint): string {
  return checksum.toString(16).padStart(16, "0");
}

/** The name of the archive's file with this number, which counts from 1. */
export function segmentName(number: number): string {
  return `changes-${String(number).padStart(9, "0")}`;
}

const index: Schema<LogIndex> = (value, path) => logIndex(count(value, path));
const shard: Schema<ShardRange["first"]> = (value, path) => shardId(whole(0, SHARDS_MAX)(value, path));

const file = record<FileSummary>({
  name: (value, path) => {
    const name = text(value, path);
    if (/^[a-z]+-\d+$/.test(name)) return name;
    throw new Error(`${path} is not the name of a file in a backup`);
  },
  bytes: count,
  checksum: text,
});

export const GROUP_HEAD_FIELDS = {
  shards: record<ShardRange>({ first: shard, end: shard }),
  index,
  logTimeMs: count,
  clockMs: count,
  wallMs: count,
  revision: count,
  isPinned: boolean,
  hasBatches: optional(boolean),
} as const;

export const manifestSchema: Schema<Manifest> = record<Manifest>({
  id: text,
  version: text,
  clusterId: text,
  shards: whole(1, SHARDS_MAX),
  catalog: catalogSchema,
  groups: list(
    record<SavedGroup>({
      ...GROUP_HEAD_FIELDS,
      file,
    }),
  ),
  leaderless: list(record<SavedRecords>({ keyspace: keyspaceIdSchema, file })),
  hasArchive: boolean,
  isOneMoment: optional(boolean),
});

export const archiveSchema: Schema<Archive> = record<Archive>({
  id: text,
  segments: count,
  bytes: count,
  writer: count,
  checksum: text,
  untilMs: count,
  commitMs: optional(count),
  history: text,
  positions: list(record<ArchivePosition>({ shards: GROUP_HEAD_FIELDS.shards, index, timeMs: count })),
});
