/**
 * The requests about a _moment_: the snapshots of all Raft groups at one point in time, which exports and
 * backups read. They need feature level 10. `docs/internals/decisions/moving-data.md#moments` explains the
 * steps.
 */

import { logIndex, shardId } from "../ids.ts";
import { SHARDS_MAX } from "../limits.ts";
import { boolean, list, node, optional, type RecordOf, record, type Schema, whole } from "../schema.ts";
import type { ShardRange } from "../shard-range.ts";
import {
  BOOL,
  BYTES,
  choice,
  KEY,
  KEYSPACE,
  listOf,
  NODE,
  orNil,
  SHARD,
  TEXT,
  tupleOf,
  UINT,
  type ValueOf,
} from "./body-items.ts";
import { adminRequest, arrayBody, type RequestOf } from "./declare-request.ts";
import { librariesSchema } from "./function-libraries.ts";
import { keyspacesSchema } from "./keyspaces.ts";
import type { RequestContext } from "./request-context.ts";
import { indexesSchema } from "./search-indexes.ts";

/** A node releases its snapshots of a moment that has not been renewed for this long. */
export const MOMENT_LEASE_MS = 60_000;
/** The most keys that one response to `readMoment` looks at. */
export const MOMENT_PAGE_KEYS_MAX = 8192;

const count = whole(0, Number.MAX_SAFE_INTEGER);
const shard = (value: unknown, path: string) => shardId(whole(0, SHARDS_MAX)(value, path));

/**
 * The snapshot of one group, and the `node` that keeps it. The other fields are those of a backup's group.
 */
export interface MomentGroup extends RecordOf<typeof momentGroup> {}
const momentGroup = {
  node,
  shards: record<ShardRange>({ first: shard, end: shard }),
  index: (value: unknown, path: string) => logIndex(count(value, path)),
  logTimeMs: count,
  clockMs: count,
  wallMs: count,
  revision: count,
};
export const momentGroupSchema = record<MomentGroup>(momentGroup);

/** The response to `openMoment`. The libraries and indexes are those that the user may read. */
export interface Moment extends RecordOf<typeof moment> {}
const moment = {
  id: count,
  /** In the order of their shards. */
  groups: list(momentGroupSchema),
  /** Without the default keyspace. */
  keyspaces: keyspacesSchema,
  libraries: librariesSchema,
  indexes: indexesSchema,
  hidesLibraries: boolean,
  /** The ids of the keyspaces with indexes that the user may not read. The default keyspace is 0. */
  hidesIndexesOf: list(count),
  /** For a backup, what `readCatalog` would have answered at the moment. */
  catalog: optional(((value) => value) as Schema<unknown>),
};
export const momentSchema = record<Moment>(moment);

/** Makes the leader of shard 0 fix a new moment. The response is the CBOR map `Moment`. */
export interface OpenMoment extends RequestOf<typeof openMoment>, RequestContext {}
const openMoment = adminRequest({
  type: 102,
  needsShards: true,
  target: "backup",
  body: arrayBody("openMoment", { isBackup: BOOL, forwarded: BOOL }),
  describe: () => "snapshot of all groups",
});

/**
 * Makes the leader of the group with the shards from `shard` to `end` hold its writes, and take a snapshot.
 * The response is the CBOR map `MomentGroup`.
 */
export interface HoldGroup extends RequestOf<typeof holdGroup> {}
const holdGroup = adminRequest({
  type: 103,
  needsShards: true,
  target: "backup",
  body: arrayBody("holdGroup", {
    shard: SHARD,
    end: UINT,
    /** `undefined`: the leader only confirms that it could do so. */
    moment: orNil(UINT),
    /** The user who has opened the moment, and to whose limit it counts. */
    user: TEXT,
    forwarded: BOOL,
  }),
});

/**
 * Concerns all snapshots that `node` keeps of a moment. Any node passes it on. `confirm` fails if a group has
 * changed since its snapshot, and lets the writes continue.
 */
export interface KeepMoment extends RequestOf<typeof keepMoment> {}
const keepMoment = adminRequest({
  type: 104,
  needsShards: true,
  target: "backup",
  body: arrayBody("keepMoment", {
    node: NODE,
    moment: UINT,
    action: choice("action", ["confirm", "renew", "release"]),
  }),
  describe: ({ node: keeper }) => `lease of the snapshots on ${keeper}`,
});

/** Where `readMoment` continues: at `key`, or with a `page`, at that page of the collection `key`. */
export type MomentPosition = ValueOf<typeof POSITION>;
const POSITION = tupleOf({ shard: SHARD, key: KEY, page: orNil(UINT) });

/** The response to `readMoment`. */
export type MomentPage = ValueOf<typeof MOMENT_PAGE>;
export const MOMENT_PAGE = tupleOf({
  /** See `backup-rows.ts`. The pages of a collection follow its key, in ascending order. */
  rows: BYTES,
  /** The keys that are left out because the user may not run a command that reads them. */
  refused: listOf(tupleOf({ key: KEY, command: TEXT }), MOMENT_PAGE_KEYS_MAX, "refused keys"),
  /** Whether keys are left out because they match none of the user's patterns. */
  hidesKeys: BOOL,
  next: orNil(POSITION),
});

/**
 * Reads the next keys of a keyspace from the snapshot of one group, as far as the user may read them. Any
 * node passes it on to `node`.
 */
export interface ReadMoment extends RequestOf<typeof readMoment> {}
const readMoment = adminRequest({
  type: 105,
  needsShards: true,
  target: "backup",
  body: arrayBody("readMoment", {
    node: NODE,
    moment: UINT,
    /** The keyspace; `undefined`: the default one. */
    id: orNil(KEYSPACE),
    prefix: KEY,
    from: POSITION,
  }),
  describe: ({ node: keeper }) => `read of a snapshot on ${keeper}`,
});

/**
 * Makes all rows of one group's snapshot available to `readBackup`, under the random number `stream`. Any
 * node passes it on to `node`.
 */
export interface StreamMoment extends RequestOf<typeof streamMoment> {}
const streamMoment = adminRequest({
  type: 106,
  needsShards: true,
  target: "backup",
  body: arrayBody("streamMoment", { node: NODE, moment: UINT, shard: SHARD, stream: UINT }),
  describe: ({ node: keeper }) => `read of a snapshot on ${keeper}`,
});

export const MOMENT_REQUESTS = { openMoment, holdGroup, keepMoment, readMoment, streamMoment };
