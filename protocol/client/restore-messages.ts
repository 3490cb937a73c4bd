/**
 * The requests with which `flotilla restore` fills an empty cluster.
 * `docs/internals/decisions/moving-data.md#restore` explains their order.
 */

import { errorResponse } from "../errors.ts";
import type { ShardId } from "../ids.ts";
import { boolean, keyspaceIdSchema, list, optional, type RecordOf, record, whole } from "../schema.ts";
import type { InKeyspace, SessionStamp } from "./data-messages.ts";
import { librariesSchema } from "./function-libraries.ts";
import { keyspacesSchema, type SizeLimit, sizeLimitSchema } from "./keyspaces.ts";
import { indexesSchema } from "./search-indexes.ts";

export const RESTORE_CHANGES = ["check", "begin", "addKeyspaces", "finish", "abandon"] as const;
export const RESTORE_PHASES = ["check", "begin", "add", "replay", "readPages", "merge"] as const;

/** Changes the restoring state of the cluster. */
export interface ChangeRestore {
  readonly kind: "changeRestore";
  /**
   * `check` changes nothing, and fails if `begin` would. `begin` replaces a running restore, and returns the
   * new epoch.
   */
  readonly action: (typeof RESTORE_CHANGES)[number];
  /** A random number that identifies one run of the command. With `abandon`, 0 stands for any. */
  readonly token: number;
  /** `undefined` with `abandon`. */
  readonly catalog: RestoreCatalog | undefined;
  readonly forwarded: boolean;
}

/** What a backup holds besides keys. */
export interface RestoreCatalog extends RecordOf<typeof restoreCatalog> {}
const restoreCatalog = {
  shards: whole(1, Number.MAX_SAFE_INTEGER),
  /** Unused, but version 0.9.0 requires the field. */
  isPinned: boolean,
  nextKeyspace: keyspaceIdSchema,
  /** Sorted by id. */
  keyspaces: keyspacesSchema,
  /** The size limit of the default keyspace. */
  defaultLimit: optional<SizeLimit | undefined>(sizeLimitSchema),
  defaultRedeliver: optional<boolean | undefined>(boolean),
  /** As the cluster metadata stores them. The system group's leader validates them. */
  users: list((user) => user),
  libraries: librariesSchema,
  /** Missing if there are none. */
  indexes: optional(indexesSchema),
};
export const restoreCatalogSchema = record<RestoreCatalog>(restoreCatalog);

/** A step of a restore in the group of `shard`. Each can be repeated. */
export interface RestoreData extends InKeyspace {
  readonly kind: "restoreData";
  readonly stamp: SessionStamp;
  readonly shard: ShardId;
  /** The response to the `begin` of `changeRestore`. */
  readonly epoch: number;
  /**
   * - `check`, `begin`: fail if the group has keys, and return the end of its range of shards. `begin` closes
   *   the group to clients, deletes what an earlier restore wrote, and raises the revision above `position`.
   * - `add`, `replay`: `data` holds mutations, and `position` counts the group's earlier ones. They return
   *   how many the group has now, and the client sends the rest again. With `add`, all keys are new.
   * - `readPages`: `data` holds a `copyPages` mutation. Returns `putPage` mutations with the same effect,
   *   from the page `position` on.
   * - `merge`: `data` holds keys and records of a leaderless keyspace.
   */
  readonly step: (typeof RESTORE_PHASES)[number];
  readonly position: number;
  readonly data: Uint8Array;
}

export const RESTORING = errorResponse(
  "RESTORING",
  "the cluster is being restored from a backup; nothing was done. If the restore was interrupted, run it again or run: flotilla restore --abandon",
);
