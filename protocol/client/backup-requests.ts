/** The requests of `flotilla backup`. */

import type { NodeId, ShardId } from "../ids.ts";
import { BOOL, KEY, KEYSPACE, NODE, orNil, SHARD, UINT } from "./body-items.ts";
import { adminRequest, arrayBody, type Body, type RequestOf } from "./declare-request.ts";

export const BACKUP_LEASE_MS = 60_000;
/** The most parts of a snapshot that a client may have requested and not received. */
export const BACKUP_WINDOW = 8;

/**
 * Makes the leader of the group that begins at `shard` take a snapshot. The response is a CBOR map with the
 * group's state and the `node` that keeps the snapshot. The node releases it when it has not been read for
 * `BACKUP_LEASE_MS`. The map has a `window` if the client may use `ReadBackup.firstMissing`.
 */
export interface OpenBackup {
  readonly kind: "openBackup";
  readonly shard: ShardId;
  /** A random number that names the snapshot. The same request, sent again, opens no second one. */
  readonly stream: number;
  readonly forwarded: boolean;
}
const OPEN_BACKUP_BODY: Body<OpenBackup> = {
  byteFields: {},
  encode(writer, { shard, stream, forwarded }) {
    writer.arrayHeader(4);
    writer.uint(shard);
    writer.uint(stream);
    writer.bool(forwarded);
    // Nodes of 0.9.0 may refuse the request without this item.
    writer.bool(true);
  },
  decode(reader) {
    const items = reader.arrayHeader();
    if (items !== 3 && items !== 4) reader.refuse(`an array of ${items} items`);
    const request = {
      kind: "openBackup",
      shard: SHARD.decode(reader),
      stream: reader.uint(),
      forwarded: reader.bool(),
    } as const;
    // The backup program of 0.9.0 first tries without the fourth item.
    if (items === 4) reader.bool();
    return request;
  },
};
const openBackup = adminRequest({
  type: 80,
  needsShards: true,
  target: "backup",
  body: OPEN_BACKUP_BODY,
  describe: ({ shard }) => `snapshot of the group of shard ${shard}`,
});

/**
 * Reads a part of a snapshot (`backup-rows.ts`). After the last part, the response has no value. Any node
 * passes it on to `node`.
 */
export interface ReadBackup {
  readonly kind: "readBackup";
  readonly node: NodeId;
  readonly stream: number;
  /** Counted from 0. `undefined` releases the snapshot. */
  readonly part: number | undefined;
  /**
   * The client has received all earlier parts. The default is `part`. If the node has no room for a later
   * part than this one, it responds with an empty value, and the client asks again.
   */
  readonly firstMissing?: number;
}
const PART = orNil(UINT);
const READ_BACKUP_BODY: Body<ReadBackup> = {
  byteFields: {},
  encode(writer, { node, stream, part, firstMissing }) {
    writer.arrayHeader(firstMissing === undefined ? 3 : 4);
    NODE.encode(writer, node);
    writer.uint(stream);
    PART.encode(writer, part);
    if (firstMissing !== undefined) writer.uint(firstMissing);
  },
  decode(reader) {
    const items = reader.arrayHeader();
    if (items !== 3 && items !== 4) reader.refuse(`an array of ${items} items`);
    const request = {
      kind: "readBackup",
      node: NODE.decode(reader),
      stream: reader.uint(),
      part: PART.decode(reader),
    } as const;
    return items === 4 ? { ...request, firstMissing: reader.uint() } : request;
  },
};
const readBackup = adminRequest({
  type: 81,
  needsShards: true,
  target: "backup",
  body: READ_BACKUP_BODY,
  describe: ({ node }) => `read of a snapshot on ${node}`,
});

/**
 * Reads the next live records of a leaderless keyspace from a majority. The values of the entries are encoded
 * records.
 */
export interface ReadRecords extends RequestOf<typeof readRecords> {}
const readRecords = adminRequest({
  type: 82,
  needsShards: true,
  target: "backup",
  body: arrayBody("readRecords", {
    shard: SHARD,
    /** The keyspace. */
    id: KEYSPACE,
    /** The last key of the previous page; `undefined`: this is the first page. */
    after: orNil(KEY),
    forwarded: BOOL,
  }),
  describe: ({ shard }) => `read of the leaderless records of shard ${shard}`,
});

/** Reads the keyspaces, users and functions, as a CBOR map with the `version` of the cluster metadata. */
export interface ReadCatalog extends RequestOf<typeof readCatalog> {}
const readCatalog = adminRequest({
  type: 83,
  needsShards: true,
  target: "administration",
  body: arrayBody("readCatalog", {
    /** If the version is still this one, the response has no value. */
    known: orNil(UINT),
    forwarded: BOOL,
  }),
  describe: () => "read of the keyspaces, users and functions",
});

/** Notes in the cluster metadata that a complete backup covers this time. */
export interface RecordBackup extends RequestOf<typeof recordBackup> {}
const recordBackup = adminRequest({
  type: 84,
  needsShards: true,
  changesCluster: () => true,
  target: "administration",
  body: arrayBody("recordBackup", { timeMs: UINT, forwarded: BOOL }),
  describe: () => "record of the backup's time",
});

export const BACKUP_REQUESTS = { openBackup, readBackup, readRecords, readCatalog, recordBackup };
