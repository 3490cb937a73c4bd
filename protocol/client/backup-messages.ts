/** The requests of `flotilla backup`. */
import type { KeyspaceId, NodeId, ShardId } from "../ids.ts";

export type BackupRequest = OpenBackup | ReadBackup | ReadRecords | ReadCatalog | RecordBackup;

/**
 * Makes the leader of the group that begins at `shard` take a snapshot. The response is a CBOR map with the group's state and the `node`
 * that keeps the snapshot. The node releases it when it has not been read for `BACKUP_LEASE_MS`.
 */
export interface OpenBackup {
  readonly kind: "openBackup";
  readonly shard: ShardId;
  /** A random number that names the snapshot. The same request, sent again, opens no second one. */
  readonly stream: number;
  readonly forwarded: boolean;
}

/** Reads a part of a snapshot (`backup-rows.ts`). After the last part, the response has no value. Any node passes it on to `node`. */
export interface ReadBackup {
  readonly kind: "readBackup";
  readonly node: NodeId;
  readonly stream: number;
  /** The next part, counted from 0, or the last one again. `undefined` releases the snapshot. */
  readonly part: number | undefined;
}

/** Reads the next live records of a leaderless keyspace from a majority. The values of the entries are encoded records. */
export interface ReadRecords {
  readonly kind: "readRecords";
  readonly shard: ShardId;
  /** The keyspace. */
  readonly id: KeyspaceId;
  /** The last key of the previous page; `undefined`: this is the first page. */
  readonly after: Uint8Array | undefined;
  readonly forwarded: boolean;
}

/** Reads the keyspaces, users and functions, as a CBOR map with the `version` of the cluster metadata. */
export interface ReadCatalog {
  readonly kind: "readCatalog";
  /** If the version is still this one, the response has no value. */
  readonly known: number | undefined;
  readonly forwarded: boolean;
}

/** Notes in the cluster metadata that a complete backup covers this time. */
export interface RecordBackup {
  readonly kind: "recordBackup";
  readonly timeMs: number;
  readonly forwarded: boolean;
}

export const BACKUP_LEASE_MS = 60_000;
